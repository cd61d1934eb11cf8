"""The rules by which a node validates events and queries, for the test kit. tests/test_rules.py compares them with a node."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from ._appends import as_list, form_of
from ._event import Event, new_id
from ._json import decoder, encode
from ._trace import TRACEPARENT
from ._writes import Writes

_CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f]")
_STRING_OR_BRACKET = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"|[\[\]{}]')

_MAX_STREAM = 512
_MAX_TEXT = 256
_MAX_TAGS = 32


def check_append(events: Sequence[Event], history: Sequence[Event]) -> None:
    """Raise ValueError or TypeError if a node that has stored history would reject events. Each event must name its stream."""
    _within("number of events", len(events), 10_000)
    _within("bytes of the append", sum(map(check_event, events)), 2 << 20)
    forms = [{"id": new_id()} | form_of(event, event.stream, {}) for event in events]
    _within("bytes of the request", len(encode({"events": forms}).encode()), 3 << 20)
    if any(_repeats(events, history[i:i + len(events)]) for i in range(len(history) - len(events) + 1)):
        return
    known = {(event.stream, event.id) for event in history}
    for event in events:
        if event.compensates and (event.stream, event.compensates) not in known:
            raise ValueError(f"compensates: stream {event.stream} has no event with the ID {event.compensates!r}")
        if event.id and (event.stream, event.id) in known:
            raise ValueError(f"id: {event.id!r} is already used in stream {event.stream}")
        known.add((event.stream, event.id))


def check_timers(writes: Writes, stream: str) -> None:
    """Raise ValueError if a node would reject the timers that an append to stream sets or cancels. Their conditions are not evaluated."""
    _within("number of timers", len(writes.timers), 16)
    _within("number of cancelled timers", len(writes.cancel_timers), 16)
    keys = [timer.key for timer in writes.timers if timer.key]
    for name in [*keys, *writes.cancel_timers]:
        _name("timer key or ID", name)
    if len(set(keys)) < len(keys):
        raise ValueError(f"timer keys: remove the duplicate from {keys!r}")
    for timer in writes.timers:
        events = [replace(event, stream=event.stream or stream) for event in as_list(timer.events)]
        if not events:
            raise ValueError("a timer requires at least one event")
        _within("bytes of a timer", sum(map(check_event, events)), 64 << 10)


def _repeats(events: Sequence[Event], stored: Sequence[Event]) -> bool:
    """Report whether a node would acknowledge events as a duplicate of stored."""
    def content(event: Event, erased: bool) -> Any:
        ignored = ("schema", "history", "traceparent", "tracestate", *(("data", "data_base64", "meta") if erased else ()))
        form = form_of(event, event.stream, {})
        form["tags"] = sorted(form.get("tags", ()))
        return comparable(decoder(True)(encode({name: value for name, value in form.items() if name not in ignored})))

    return all(new.id == old.id and content(new, old.erased) == content(old, old.erased) for new, old in zip(events, stored, strict=True))


def comparable(value: Any) -> Any:
    """Return a value for comparison in which True differs from 1, as it does in JSON."""
    if value.__class__ is dict:
        return {name: comparable(member) for name, member in value.items()}
    if value.__class__ is list:
        return [comparable(member) for member in value]
    return isinstance(value, bool), value


def check_event(event: Event) -> int:
    """Validate the fields of an event, and return how many bytes it counts toward the limit of an append."""
    form: dict[str, Any] = {"id": new_id()} | form_of(event, event.stream, {})
    _check_json(encode({"events": [form]}))
    size = _stream("stream", form["stream"]) + _name("type", form["type"])
    size += sum(_text(field, form.get(field, "")) for field in ("id", "correlation_id", "causation_id", "compensates", "content_type"))
    tags = form.get("tags", [])
    size += sum(_name("tags", tag) for tag in tags)
    _within("number of tags", len(tags), _MAX_TAGS)
    if len(set(tags)) < len(tags):
        raise ValueError(f"tags: remove the duplicate from {tags!r}")
    _text("tracestate", form.get("tracestate", ""), 512)
    if (event.traceparent or event.tracestate) and not TRACEPARENT.fullmatch(str(event.traceparent)):
        raise ValueError(f"traceparent: expected the W3C Trace Context format, got {event.traceparent!r}")
    schema = form.get("schema", 0)
    if type(schema) not in (int, float) or schema % 1 or not 0 <= schema < 1 << 32:
        raise ValueError(f"schema: expected a version number, got {schema!r}")
    if event.content_type == "application/json":
        raise ValueError("content_type: omit it for JSON, and pass the decoded value as data")
    if "meta" in form:
        if form["meta"].__class__ is not dict:
            raise ValueError(f"meta: expected a dict, got {event.meta!r:.100}")
        size += _within("bytes of meta", len(encode(form["meta"]).encode()), 64 << 10)
    return size + _within("bytes of data", len(event.data if event.content_type else encode(form.get("data")).encode()), 1 << 20)


def _check_json(text: str) -> None:
    def unique(members: list[tuple[str, object]]) -> None:
        if len(dict(members)) < len(members):
            raise ValueError("data or meta: two keys of a dict have the same JSON form, as 1 and '1' do")

    depth = 0
    for token in _STRING_OR_BRACKET.findall(text):
        depth += (token in "[{") - (token in "]}")
        _within("nesting depth of the request", depth, 128)
    json.loads(text, object_pairs_hook=unique)


def _check_prefix(prefix: str, category: str | None, streams: Sequence[str]) -> None:
    _name("query stream_prefix", prefix, _MAX_STREAM)
    fits_category = category is None or f"{category}-".startswith(prefix) or prefix.startswith(f"{category}-")
    fits_streams = not streams or any(name.startswith(prefix) and category in (None, name.partition("-")[0]) for name in streams)
    if prefix[0] == "$" or not fits_category or not fits_streams:
        raise ValueError(f"query stream_prefix: {prefix!r} cannot match: it must agree with category and streams, and not begin with '$'")


def check_selection(streams: Sequence[str], query: Any) -> None:
    """Raise ValueError if a node would reject the streams or the query of a decision. query consists of JSON values."""
    for stream in streams:
        _name("streams", stream, _MAX_STREAM)
    _check_members(query, ["items", "category", "stream_prefix", "streams"])
    if None in query.values():
        raise ValueError(f"query: omit the keys whose value is None from {query!r}")
    items, within = _list(query, "items"), _list(query, "streams")
    for stream in within:
        _stream("query streams", stream)
    _within("streams and queries of a decision", len(set(streams)) + any(query.values()), 64)
    if "category" in query:
        category = query["category"]
        _name("query category", category, _MAX_STREAM)
        excludes_streams = within and all(stream.partition("-")[0] != category for stream in within)
        if "-" in category or category[0] == "$" or excludes_streams:
            raise ValueError(f"query category: {category!r} cannot match: use the part of the stream names before the first '-'")
    if "stream_prefix" in query:
        _check_prefix(query["stream_prefix"], query.get("category"), within)
    terms = len(items) + len(within)
    for item in items:
        _check_members(item, ["types", "tags"])
        terms += len([_name(f"query {field}", name) for field in item for name in _list(item, field)])
        _within("query tags", len(set(_list(item, "tags"))), _MAX_TAGS)
    _within("query terms", terms, 256)


def _check_members(value: Any, known: list[str]) -> None:
    if value.__class__ is not dict or not set(value) <= set(known):
        raise ValueError(f"query: expected a dict with keys from {known}, got {value!r}")


def _list(members: dict[str, Any], field: str) -> list[Any]:
    value: Any = members.get(field)
    if value is not None and value.__class__ is not list:
        raise ValueError(f"query {field}: expected a list, got {value!r}")
    return value or []


def _stream(field: str, name: str) -> int:
    size = _name(field, name, _MAX_STREAM)
    if name in (".", "..") or name[0] == "$":
        raise ValueError(f"{field}: {name!r} is reserved, as are '.', '..' and all names that begin with '$'")
    return size


def _name(field: str, name: str, limit: int = _MAX_TEXT) -> int:
    size = _text(field, name, limit)
    if not name or _CONTROL.search(name):
        raise ValueError(f"{field}: expected a non-empty string without control characters, got {name!r}")
    return size


def _text(field: str, text: object, limit: int = _MAX_TEXT) -> int:
    if isinstance(text, str):
        return _within(f"bytes of {field}", len(text.encode()), limit)
    raise ValueError(f"{field}: expected a string, got {text!r}")


def _within(what: str, size: int, limit: int) -> int:
    if size > limit:
        raise ValueError(f"{what}: {size} is over the limit of {limit}")
    return size
