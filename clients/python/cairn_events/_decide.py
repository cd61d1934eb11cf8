"""Appends that depend on what was read."""

from __future__ import annotations

import math
import random
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any, Generic, TypeVar, overload

from ._aggregate import Aggregate
from ._appends import MAX_PAUSE, Appends, answers
from ._event import Delivery, Event, new_id
from ._fallback import Stale
from ._loaded import Loaded, Missed
from ._model import Model
from ._objects import watch
from ._reads import query_of, texts
from ._record import recorded
from ._sources import Folded, RowSource, Source
from ._state import preserving
from ._turns import Place
from ._writes import Write, Writes, writes_of
from .errors import ConditionFailed, Deleted, Problem
from .types import Appended, Query, QueryItem

S = TypeVar("S")

OMITTED: Any = object()
"""The default of a parameter for which None has another meaning."""

_TRIES = 30
# For how many tries of other programs a decision pauses at most.
_CROWD = 16


@dataclass(slots=True)
class Decision(Generic[S]):
    """The result of decide."""

    state: S
    """On which the decision is based."""
    events: Sequence[Event] = ()
    """The events as sent; empty if there was nothing to do. Their positions, versions and time are only in appended."""
    appended: Appended | None = None
    """The response to the append. It has duplicate if the events repeat an earlier append with the same IDs. If it also has deleted or
    erased, the original was removed, and its payload may not have been compared."""
    tries: int = 0
    """How often the decision was made."""
    position: int = 0
    """A position that includes the state and the new events, also if there are none. Pass it as min_position to read your writes."""


def decided_writes(returned: Write | Iterable[Write] | None) -> Writes:
    """Validate the result of a decide callback, and sort it by kind."""
    if returned is None:
        raise TypeError("decide returned None: return an Event, a list of events, or [] if there is nothing to do")
    writes = writes_of(returned)
    writes.check()
    return writes


class Decides(Appends):
    """The methods that load and decide."""

    async def load(
        self, aggregate: Aggregate[S], streams: str | Iterable[str] = (), *, query: Iterable[QueryItem] | Query = (), fail_on_erased: bool = False,
    ) -> Loaded[S]:
        """Return the state of an aggregate, and the position at which it was read. The read is linearizable, or a session read.

        If deciding is slow or has side effects, as a call to a language model does, pass the result's read to append as decided_on."""
        model = Model(self._caller, texts(streams), query_of(query), in_session=True)
        source = Folded(model, None, aggregate.fold, aggregate, fail_on_erased=fail_on_erased, local=False)
        await source.refresh(True)
        loaded: Loaded[S] = Loaded((source.state, model.position))
        loaded.read = model.encode()
        return loaded

    async def missed(self, read: str) -> Missed:
        """Return the selected events that were appended since a read, and a new read that includes them.

        If selected events were erased, deleted or upcast, or the log was restored, new events do not describe the change. Then
        ConditionFailed or LogChanged is raised, and you must load the state again."""
        model = Model.continuing(self._caller, read)
        try:
            events = await model.read()
        except (Stale, Deleted):
            detail = "the selected events were erased, deleted or upcast since the read, or the log was restored: load the state again"
            raise Problem.of({"type": "urn:cairn:error:condition-failed", "status": 409, "detail": detail}) from None
        return Missed(events, model.encode())

    @overload  # mypy cannot infer the state from a union of both forms of begin
    async def decide(
        self, streams: str | Iterable[str] = (), *, begin: Callable[[], S], fold: Callable[[S, Event], S | Awaitable[S]] | None = None,
        decide: Callable[[S], Event | Iterable[Write] | Awaitable[Event | Iterable[Write]] | AsyncIterator[Write]],
        query: Iterable[QueryItem] | Query = (), settles: Delivery | None = None, tries: int | None = None, fail_on_erased: bool = False,
        aggregate: Aggregate[S] | None = None, row: tuple[str, str] | None = None, linearizable: bool = False,
    ) -> Decision[S]: ...

    @overload
    async def decide(
        self, streams: str | Iterable[str] = (), *, begin: S = OMITTED, fold: Callable[[S, Event], S | Awaitable[S]] | None = None,
        decide: Callable[[S], Event | Iterable[Write] | Awaitable[Event | Iterable[Write]] | AsyncIterator[Write]],
        query: Iterable[QueryItem] | Query = (), settles: Delivery | None = None, tries: int | None = None, fail_on_erased: bool = False,
        aggregate: Aggregate[S] | None = None, row: tuple[str, str] | None = None, linearizable: bool = False,
    ) -> Decision[S]: ...

    async def decide(
        self, streams: str | Iterable[str] = (), *, begin: Any = OMITTED, fold: Callable[[S, Event], S | Awaitable[S]] | None = None,
        decide: Callable[[S], Event | Iterable[Write] | Awaitable[Event | Iterable[Write]] | AsyncIterator[Write]],
        query: Iterable[QueryItem] | Query = (), settles: Delivery | None = None, tries: int | None = None, fail_on_erased: bool = False,
        aggregate: Aggregate[S] | None = None, row: tuple[str, str] | None = None, linearizable: bool = False,
    ) -> Decision[S]:
        """Append what depends on other events, and only if none of those was added, erased, deleted or upcast meanwhile.

        fold gets each event of the streams, and each that the query matches, once and in their order, and returns the
        new state. begin is a class or a function that creates the initial state. Any other value is the initial state itself, and is
        restored if a callback modifies it. That excludes data in C extensions, and raises TypeError if such callbacks overlap.
        decide returns the events to append, to the first stream unless they name
        another. If another program was faster, the new events are read, and decide is called again. So it must have
        no side effects. After so many tries, ConditionFailed is raised. None = 30, and more until retry_for is over.
        If decide modified the state, the retry reads and folds all events again.

        Beside at least one event, decide may return NewTimer and CancelTimer, which commit atomically with the events.

        aggregate replaces begin and fold, and caches the state between calls. row, a projection that is keyed by stream and a key,
        also replaces streams and query: the state is that of the row, or the projection's init. A failed row raises RowStopped.

        The first read is local, which saves a quorum round, so the callbacks may first see a state that lacks recent writes of
        other clients, but nothing that this client has written or read. The outcome is never based on such a state.
        linearizable, row, settles and tries=1 make every read linearizable.

        An event whose data were erased has erased set, and None as its data. With fail_on_erased, the decision raises
        Erased instead of passing it to fold.

        Decisions of one client that compete for a stream, or for the same query, take turns in the order in which they
        came. If one takes longer than a second, the others go on without it.
        """
        self._caller.io.check_callable("decide", decide)
        local = not linearizable and settles is None and (tries is None or tries > 1)
        source = self._source(streams, query, begin, fold, aggregate, row, fail_on_erased=fail_on_erased, local=local)
        return await self._run_decision(source, decide, settles, tries)

    def _source(
        self, streams: str | Iterable[str], query: Iterable[QueryItem] | Query, begin: object, fold: Callable[[Any, Event], Any] | None,
        aggregate: Aggregate[Any] | None, row: tuple[str, str] | None, *, fail_on_erased: bool, local: bool,
    ) -> Source:
        """Validate the arguments of a decision, and return where its state comes from."""
        if (fold is None) != (begin is OMITTED) or sum(given is not None for given in (fold, aggregate, row)) != 1:
            raise TypeError("decide requires exactly one of: begin and fold, aggregate, or row")
        fold = aggregate.fold if aggregate else fold
        if fold is not None:
            model = Model(self._caller, texts(streams), query_of(query))
            return Folded(model, None if aggregate else begin, fold, aggregate, fail_on_erased=fail_on_erased, local=local)
        if not isinstance(row, tuple) or streams or query or fail_on_erased:
            raise TypeError("row must be a tuple (projection, key), and cannot be combined with streams, query or fail_on_erased")
        return RowSource(self._caller, *row)

    async def _run_decision(self, source: Source, decide: Callable[[Any], Any], settles: Delivery | None, tries: int | None) -> Decision[Any]:
        """Decide and append. Only the conditions of an append validate a local read, so any outcome for which the cluster has not
        evaluated them is confirmed by a linearizable read."""
        model = source.model
        made: Decision[Any] = Decision(None)
        most, patience = (_TRIES, time.monotonic() + self._caller.options.retry_for) if tries is None else (tries, -math.inf)

        def may_try_again() -> bool:
            return made.tries < most or time.monotonic() < patience

        place = Place(self._caller.turns)
        decided: Writes | Exception | None = None  # the events or the refusal in the current state
        conflicts = 0
        try:
            while True:
                begun = time.monotonic()
                if await source.refresh(decided is None) or decided is None:
                    made.tries += 1
                    decided = await self._decided(source, decide)
                    made.state = source.state
                # Events with the caller's ids may duplicate an earlier append, which succeeds regardless of the conditions.
                if model.local and (isinstance(decided, Exception) or all(event.id for event in decided.events)):
                    model.local = False
                    continue
                if isinstance(decided, Exception):
                    raise decided
                if not decided.events:
                    made.position = model.position
                    return made
                # Another program may append exactly the same. With ids of its own, only a key tells them apart.
                key = new_id() if all(event.id for event in decided.events) else ""
                writes = answers(settles, decided)
                events = [replace(event, id=event.id or new_id(), stream=event.stream or model.first) for event in writes.events]
                if not place.has_queued and may_try_again() and (queue := model.contested(events)):
                    await place.take_turn(queue)  # it must not overtake those that wait
                    continue
                try:
                    made.appended = await self._append([event.stream for event in events], replace(writes, events=events), model.first,
                                                       source.conditions(), key, settles, model.log, model.position, model.is_final)
                except Problem as problem:
                    local, model.local = model.local, False
                    if local and problem.status not in (409, 412):  # rejected before the conditions were evaluated
                        decided = problem
                        continue
                    if not isinstance(problem, ConditionFailed) or not may_try_again():
                        raise
                    decided, conflicts, took = None, conflicts + 1, time.monotonic() - begun
                    queue = problem.stream if problem.stream in model.streams else model.query_key if model.query else model.first
                    if not await place.take_turn(queue) and conflicts > 1:
                        await self._spread_out(conflicts, took)
                    continue
                made.events, made.position = events, max(model.position, made.appended["last_position"])
                return made
        finally:
            place.leave()

    async def _decided(self, source: Source, decide: Callable[[Any], Any]) -> Writes | Exception:
        """Return the events or the exception of decide, and record in source whether it modified the state."""
        try:
            with source.shared_parts.guard(), preserving(source.shared()) as outcome:
                is_modified = watch(source.state)
                try:
                    returned = decide(source.state)
                    outcome.awaited = isinstance(returned, (Awaitable, AsyncIterator))
                    outcome.value = source.state, decided_writes(await self._caller.io.result("decide", returned))
                finally:
                    source.modified = is_modified()
        except Exception as refusal:  # noqa: BLE001 - it is raised once the state is confirmed
            return refusal
        writes: Writes
        source.state, writes = outcome.value
        if self._caller.options.record_decisions:
            return replace(writes, events=[recorded(event, source.selection()) for event in writes.events])
        return writes

    async def _spread_out(self, conflicts: int, took: float) -> None:
        """Pause after a try that took so long and lost against another program. The pause shrinks with each conflict: if it
        grew, newer decisions would win for ever."""
        await self._caller.io.sleep(random.uniform(0, min(took * max(_CROWD // conflicts, 1), MAX_PAUSE)))
