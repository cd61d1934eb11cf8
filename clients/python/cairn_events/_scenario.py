"""Given/when/then tests of deciders, without a cluster."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import asdict, dataclass, replace
from datetime import datetime, timedelta, timezone
from typing import Any, Generic, TypeVar

from ._appends import as_list, form_of
from ._decide import decided_events
from ._event import Event, rfc3339
from ._json import decoder, encode
from ._payload import payload
from ._reads import query_of, texts
from ._state import preserving, protected_parts
from .errors import Erased
from .types import Query, QueryItem

S = TypeVar("S")

_NAME = re.compile(r"[^\x00-\x1f\x7f-\x9f]+")
_START = datetime(2030, 1, 1, tzinfo=timezone.utc)
# The prefix of a failure in the first and in the second run.
_RUNS = ("", "a second run had a different result, so fold or decide is not deterministic: ")


def erased(event: Event) -> Event:
    """Return an event as fold receives it after an erasure."""
    return replace(event, erased=True, data=None, meta=None)


def given(
    history: Iterable[Event], *, begin: S, fold: Callable[[S, Event], S], streams: str | Iterable[str] = (),
    query: Iterable[QueryItem] | Query = (), fail_on_erased: bool = False, decimals: bool = False,
) -> Given[S]:
    """Start a test of a decider. The options are those of Cairn.decide, and decimals that of Cairn.

    As in a cluster, the events get positions, versions and times, their data passes through JSON, and fold receives only those
    that streams or query select, or all if both are omitted. Each test runs twice to detect impure functions."""
    events, names, selection, decode = list(history), texts(streams), query_of(query), decoder(decimals)
    _check_query(decode(encode(selection)))
    default_stream = names[0] if names else "" if any(selection.values()) else "test"
    protected = begin if protected_parts(begin) else None

    def store(event: Event) -> Event:
        data = event.data if event.content_type else decode(encode(payload(event.data)))
        return replace(event, data=data, meta=payload(event.meta), tags=texts(event.tags), stream=event.stream or default_stream or "test")

    def run(decide: Callable[[S], Event | Iterable[Event]]) -> list[Event]:
        state = begin
        for event in _recorded(map(store, events)):
            if _selects(names, selection, event):
                if fail_on_erased and event.erased:
                    raise Erased(event.stream, event.version, event.position)
                with preserving(protected) as outcome:
                    outcome.value = fold(state, event)
                state = outcome.value
        with preserving(protected) as outcome:
            outcome.value = decided_events(decide(state))
        decided: list[Event] = outcome.value
        for event in decided:
            _check_event(form_of(event, event.stream or default_stream, {}))
        return decided

    return Given(run, store)


@dataclass(frozen=True)
class Given(Generic[S]):
    """A decider with a history."""

    _run: Callable[[Callable[[S], Event | Iterable[Event]]], list[Event]]
    _store: Callable[[Event], Event]

    def when(self, decide: Callable[[S], Event | Iterable[Event]]) -> Scenario:
        """Set the command under test: the decide function of the decider."""
        return Scenario(lambda: self._run(decide), self._store)


@dataclass(frozen=True)
class Scenario:
    """Assertions about a command."""

    _run: Callable[[], list[Event]]
    _store: Callable[[Event], Event]

    def then_events(self, expected: Event | Iterable[Event]) -> None:
        """Assert the new events: their type and data, and any other attribute that the expected event sets."""
        patterns = as_list(expected)
        wanted = [self._compared(event, event) for event in patterns]
        for prefix in _RUNS:
            got = [self._compared(event, patterns[i] if i < len(patterns) else event) for i, event in enumerate(self._run())]
            if _typed(got) != _typed(wanted):
                raise AssertionError(f"{prefix}the events differ\n     got: {got}\nexpected: {wanted}")

    def then_raises(self, expected: type[Exception], match: str = "") -> None:
        """Assert an exception of this class, whose message contains the regular expression match."""
        for prefix in _RUNS:
            try:
                events = self._run()
            except expected as error:
                if not re.search(match, str(error)):
                    raise AssertionError(f"{prefix}{error!r} does not match {match!r}") from error
            else:
                raise AssertionError(f"{prefix}expected {expected.__name__}, got the events {[event.type for event in events]}")

    def _compared(self, event: Event, pattern: Event) -> dict[str, Any]:
        return {name: value for name, value in asdict(self._store(event)).items() if name == "data" or getattr(pattern, name)}


def _typed(value: Any) -> Any:
    """Return a value for comparison in which True differs from 1, as it does in JSON."""
    if value.__class__ is dict:
        return {name: _typed(member) for name, member in value.items()}
    if value.__class__ is list:
        return [_typed(member) for member in value]
    return isinstance(value, bool), value


def _check_names(field: str, names: Any) -> None:
    if names.__class__ is not list or not all(isinstance(name, str) and _NAME.fullmatch(name) for name in names):
        raise ValueError(f"{field}: expected a list of non-empty strings without control characters, got {names!r}")


def _check_event(form: dict[str, Any]) -> None:
    tags = form.get("tags", [])
    _check_names("stream and type", [form["stream"], form["type"]])
    _check_names("tags", tags)
    if len(set(tags)) < len(tags):
        raise ValueError(f"tags: remove the duplicate from {tags!r}")


def _check_members(value: Any, known: list[str]) -> None:
    if value.__class__ is not dict or not set(value) <= set(known):
        raise ValueError(f"query: expected a dict with keys from {known}, got {value!r}")


def _check_query(query: Any) -> None:
    _check_members(query, ["items", "category", "streams"])
    _check_names("query streams", query.get("streams") or [])
    for item in query.get("items") or ():
        _check_members(item, ["types", "tags"])
        for field, names in item.items():
            _check_names(f"query {field}", [] if names is None else names)


def _recorded(events: Iterable[Event]) -> Iterator[Event]:
    versions: Counter[str] = Counter()
    for i, event in enumerate(events):
        versions[event.stream] += 1
        time = event.time or rfc3339(_START + timedelta(seconds=i))
        yield replace(event, id=event.id or f"event-{i + 1}", position=i + 1, version=versions[event.stream], time=time)


def _selects(streams: list[str], query: Query, event: Event) -> bool:
    def allows(names: list[str] | None, name: str) -> bool:
        return not names or name in names

    if not any(query.values()):
        return allows(streams, event.stream)
    in_scope = allows(query.get("streams"), event.stream) and query.get("category") in (None, event.stream.partition("-")[0])
    items = query.get("items") or [QueryItem()]
    matches = any(allows(item.get("types"), event.type) and set(item.get("tags", ())) <= set(event.tags) for item in items)
    return event.stream in streams or in_scope and matches
