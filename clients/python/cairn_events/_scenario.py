"""Given/when/then tests of deciders, without a cluster."""

from __future__ import annotations

import inspect
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, fields, replace
from datetime import datetime, timedelta, timezone
from typing import Any, Generic, TypeVar, overload

from ._aggregate import Aggregate
from ._appends import as_list, timer_form
from ._decide import OMITTED, decided_writes
from ._event import Event, rfc3339
from ._factory import SharedParts
from ._json import decoder, encode
from ._payload import payload
from ._reads import query_of, texts
from ._rules import check_append, check_event, check_selection, check_timers, comparable
from ._snapshot import snapshot
from ._state import factory_of, preserving, protected_parts
from ._times import seconds
from ._writes import NewTimer, Write, Writes, writes_of
from .errors import Erased
from .types import Query, QueryItem

S = TypeVar("S")

_START = datetime(2030, 1, 1, tzinfo=timezone.utc)
# The prefix of a failure in the first and in the second run.
_RUNS = ("", "a second run had a different result, so fold or decide is not deterministic: ")


def erased(event: Event) -> Event:
    """Return an event as fold receives it after an erasure."""
    return replace(event, erased=True, data=None, meta=None, content_type="")


@overload  # mypy cannot infer the state from a union of both forms of begin
def given(
    history: Iterable[Event], *, begin: Callable[[], S], fold: Callable[[S, Event], S] | None = None, streams: str | Iterable[str] = (),
    query: Iterable[QueryItem] | Query = (), fail_on_erased: bool = False, decimals: bool = False, aggregate: Aggregate[S] | None = None,
) -> Given[S]: ...


@overload
def given(
    history: Iterable[Event], *, begin: S = OMITTED, fold: Callable[[S, Event], S] | None = None, streams: str | Iterable[str] = (),
    query: Iterable[QueryItem] | Query = (), fail_on_erased: bool = False, decimals: bool = False, aggregate: Aggregate[S] | None = None,
) -> Given[S]: ...


def given(
    history: Iterable[Event], *, begin: Any = OMITTED, fold: Callable[[S, Event], S] | None = None, streams: str | Iterable[str] = (),
    query: Iterable[QueryItem] | Query = (), fail_on_erased: bool = False, decimals: bool = False, aggregate: Aggregate[S] | None = None,
) -> Given[S]:
    """Start a test of a decider. The options are those of Cairn.decide, and decimals that of Cairn.

    As in a cluster, the events get positions, versions and times, their data passes through JSON, and fold receives only those
    that streams or query select, or all if both are omitted. Each test runs twice to detect impure functions. It fails if a node
    would reject the events, except for schemas, guards and permissions, which only a node knows."""
    step: Callable[[Any, Event], Any] | None = aggregate.fold if aggregate else fold
    if step is None or (fold is None) != (begin is OMITTED) or aggregate and fold:
        raise TypeError("given requires either begin and fold, or aggregate")
    if inspect.iscoroutinefunction(step):
        raise TypeError("given cannot await fold: test an async function with start_node and AsyncCairn")
    apply = step
    names, selection, decode = texts(streams), query_of(query), decoder(decimals)
    check_selection(names, decode(encode(selection)))
    default_stream = names[0] if names else "" if any(selection.values()) else "test"
    create = aggregate.begin if aggregate else factory_of(begin)
    shared = aggregate.shared_parts if aggregate else SharedParts(create)
    protected = begin if not create and protected_parts(begin) else None
    events = list(_recorded(replace(event, stream=event.stream or default_stream or "test") for event in history))
    for event in events:
        if event.stream not in names or not event.stream.startswith("$"):  # a decision may read a system stream
            check_event(event)

    def store(event: Event) -> Event:
        data = event.data if event.content_type else decode(encode(payload(event.data)))
        meta = decode(encode(payload(event.meta or None)))
        return replace(event, data=data, meta=meta, tags=texts(event.tags), stream=event.stream or default_stream)

    def guarded(decide: Callable[[S], Event | Iterable[Write]]) -> Writes | Exception:
        with shared.guard():
            return run(decide)

    def run(decide: Callable[[S], Event | Iterable[Write]]) -> Writes | Exception:
        """Return the new events or the rejection. An exception that is raised instead is a defect in the code under test."""
        state: Any = create() if create else begin
        for event in map(store, events):
            if _selects(names, selection, event):
                if fail_on_erased and event.erased:
                    return Erased(event.stream, event.version, event.position)
                with preserving(protected) as outcome:
                    outcome.value = apply(state, event)
                state = outcome.value
        if aggregate and aggregate.cache.clone:
            state = aggregate.cache.clone(state)
        elif aggregate:
            snapshot([state], {})  # raises if the state requires a clone function
        try:
            with preserving(protected) as outcome:
                returned = decide(state)
                outcome.value = list(returned) if isinstance(returned, Iterator) else returned
        except Exception as rejection:  # noqa: BLE001 - the assertion examines it
            return rejection
        decided = decided_writes(outcome.value)
        check_append([replace(event, stream=event.stream or default_stream) for event in decided.events], events)
        check_timers(decided, default_stream)
        return decided

    return Given(guarded, store, default_stream)


@dataclass(frozen=True)
class Given(Generic[S]):
    """A decider with a history."""

    _run: Callable[[Callable[[S], Event | Iterable[Write]]], Writes | Exception]
    _store: Callable[[Event], Event]
    _stream: str

    def when(self, decide: Callable[[S], Event | Iterable[Write]]) -> Scenario:
        """Set the command under test: the decide function of the decider."""
        return Scenario(lambda: self._run(decide), self._store, self._stream)


@dataclass(frozen=True)
class Scenario:
    """Assertions about a command."""

    _run: Callable[[], Writes | Exception]
    _store: Callable[[Event], Event]
    _stream: str

    def then_events(self, expected: Event | Iterable[Write]) -> None:
        """Assert the new events: their type and data, and any other attribute that the expected event sets, even to an empty value.
        expected must also list the timers that the command sets or cancels."""
        patterns = writes_of(expected)
        wanted = self._compared_writes(patterns, patterns)
        for prefix in _RUNS:
            result = self._run()
            if isinstance(result, Exception):
                raise result
            got = self._compared_writes(result, patterns)
            if comparable(got) != comparable(wanted):
                raise AssertionError(f"{prefix}the events differ\n     got: {got}\nexpected: {wanted}")

    def then_raises(self, expected: type[Exception], match: str = "") -> None:
        """Assert that decide raises an exception of this class, whose message contains the regular expression match.
        Erased also counts, with fail_on_erased. An exception of fold or an invalid event fails the test."""
        for prefix in _RUNS:
            try:
                result = self._run()
            except Exception as error:
                raise AssertionError(f"{prefix}{error!r} was not raised by decide, but while folding or validating events") from error
            if isinstance(result, expected):
                if not re.search(match, str(result)):
                    raise AssertionError(f"{prefix}{result!r} does not match {match!r}") from result
                continue
            if isinstance(result, Exception):
                raise result
            raise AssertionError(f"{prefix}expected {expected.__name__}, got the events {[event.type for event in result.events]}")

    def _compared_writes(self, writes: Writes, patterns: Writes) -> list[dict[str, Any]]:
        compared = self._compared_events(writes.events, patterns.events)
        for i, timer in enumerate(writes.timers):
            compared.append(self._compared_timer(timer, patterns.timers[i] if i < len(patterns.timers) else timer))
        return compared + [{"cancel_timer": timer_id} for timer_id in writes.cancel_timers]

    def _compared_timer(self, timer: NewTimer, pattern: NewTimer) -> dict[str, Any]:
        form = timer_form(timer, self._stream, lambda _, stream: {"stream": stream}, warns=False)
        if "in" in form:
            form["in"] = 0 if form["in"].startswith("-") else seconds(form["in"])
        form["events"] = self._compared_events(as_list(timer.events), as_list(pattern.events))
        return form

    def _compared_events(self, events: list[Event], patterns: list[Event]) -> list[dict[str, Any]]:
        return [self._compared(event, patterns[i] if i < len(patterns) else event) for i, event in enumerate(events)]

    def _compared(self, event: Event, pattern: Event) -> dict[str, Any]:
        explicit = ("data", *getattr(pattern, "_stated", ()))
        stated = [field.name for field in fields(Event) if field.name in explicit or getattr(pattern, field.name) != field.default]
        stored = self._store(event)
        return {name: getattr(stored, name) for name in stated}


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
    in_scope = in_scope and event.stream.startswith(query.get("stream_prefix", ""))
    items = query.get("items") or [QueryItem()]
    matches = any(allows(item.get("types"), event.type) and set(item.get("tags", ())) <= set(event.tags) for item in items)
    return event.stream in streams or in_scope and matches
