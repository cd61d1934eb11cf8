"""Appends that depend on what was read."""

from __future__ import annotations

import inspect
import math
import random
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Generic, TypeVar

from ._appends import MAX_PAUSE, MIN_PAUSE, Appends, answers, as_list
from ._calls import Caller
from ._event import Delivery, Event, new_id
from ._http import Response
from ._json import encode
from ._objects import reachable, watch
from ._reads import query_of, read_events
from ._requests import Request, may_hold_later, path, with_query
from ._state import preserving, protected_parts
from ._turns import Place
from .errors import ConditionFailed, Deleted, Erased, IdReused, NotFound, OutcomeUnknown, Problem
from .types import Appended, Condition, Query, QueryItem

S = TypeVar("S")

_PAGE = 1000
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
    """The response to the append."""
    tries: int = 0
    """How often the decision was made."""


def decided_events(returned: Event | Iterable[Event] | None) -> list[Event]:
    """Return the result of a decide callback as a list."""
    if returned is None:
        raise TypeError("decide returned None: return an Event, a list of events, or [] if there is nothing to do")
    return as_list(returned)


def _matches(item: QueryItem, event: Event) -> bool:
    types = item.get("types")
    return (not types or event.type in types) and all(tag in event.tags for tag in item.get("tags") or ())


class Decides(Appends):
    """The method that decides."""

    async def decide(
        self, streams: str | Iterable[str] = (), *, begin: S, fold: Callable[[S, Event], S | Awaitable[S]],
        decide: Callable[[S], Event | Iterable[Event] | Awaitable[Event | Iterable[Event]] | AsyncIterator[Event]],
        query: Iterable[QueryItem] | Query = (), settles: Delivery | None = None, tries: int | None = None, fail_on_erased: bool = False,
    ) -> Decision[S]:
        """Append what depends on other events, and only if none of those was added meanwhile.

        fold gets each event of the streams, and each that the query matches, once and in their order, and returns the
        new state; the first is begin, which is restored if a callback modifies it (the README has the limits).
        decide returns the events to append, to the first stream unless they name
        another. If another program was faster, the new events are read, and decide is called again. So it must have
        no side effects. After so many tries, ConditionFailed is raised. None = 30, and more until retry_for is over.
        If decide modified the state, the retry reads and folds all events again.

        An event whose data were erased has erased set, and None as its data. With fail_on_erased, the decision raises
        Erased instead of passing it to fold.

        Decisions of one client that compete for a stream, or for the same query, take turns in the order in which they
        came. If one takes longer than a second, the others go on without it.
        """
        io = self._caller.io
        io.check_callable("fold", fold)
        io.check_callable("decide", decide)
        names = [streams] if isinstance(streams, str) else list(streams)
        model = _Model(self._caller, names, query_of(query))
        parts = protected_parts(begin)
        begin_is_lost = watch(begin if parts is None else None)  # a protected begin is always restored
        modified = False  # decide has modified made.state, so it is no longer the fold of the events
        made = Decision(begin)
        most, patience = (_TRIES, time.monotonic() + self._caller.options.retry_for) if tries is None else (tries, -math.inf)

        def may_try_again() -> bool:
            return made.tries < most or time.monotonic() < patience

        place = Place(self._caller.turns)
        decided: list[Event] = []  # none = it has to decide again
        conflicts = 0
        try:
            while True:
                begun = time.monotonic()
                try:
                    new = await model.read()
                except Deleted:  # the state has events of a stream that was deleted since
                    made.tries += 1
                    if not may_try_again() or parts is None:
                        raise
                    model = _Model(self._caller, names, model.query)
                    made.state, decided, modified = begin, [], False
                    continue
                if modified and (new or not decided):
                    if begin_is_lost():
                        raise TypeError("cannot retry: decide modified the state, and begin cannot be restored; leave the state unchanged in decide")
                    model = _Model(self._caller, names, model.query)
                    made.state, decided, modified = begin, [], False
                    continue
                made.state = await self._folded(begin if parts else None, made.state, new, fold, fail_on_erased)
                if new or not decided:
                    made.tries += 1
                    # Protecting begin makes other threads wait, so skip it if the callback cannot reach begin.
                    shares = parts and any(id(part) in parts for part in reachable(made.state))
                    made.state, decided, modified = await self._decided(begin if shares else None, made.state, decide)
                if not decided:
                    return made
                # Another program may append exactly the same. With ids of its own, only a key tells them apart.
                key = new_id() if all(event.id for event in decided) else ""
                events = [replace(event, id=event.id or new_id(), stream=event.stream or model.first) for event in answers(settles, decided)]
                if not place.has_queued and may_try_again() and (queue := model.contested(events)):
                    await place.take_turn(queue)  # it must not overtake those that wait
                    continue
                try:
                    made.appended = await self._append_known(model, events, key, settles)
                except ConditionFailed as conflict:
                    if not may_try_again():
                        raise
                    decided, conflicts, took = [], conflicts + 1, time.monotonic() - begun
                    queue = conflict.stream if conflict.stream in names else model.query_key
                    if not await place.take_turn(queue) and conflicts > 1:
                        await self._spread_out(conflicts, took)
                    continue
                made.events = events
                return made
        finally:
            place.leave()

    async def _decided(self, protected: object, state: Any, decide: Callable[[Any], Any]) -> tuple[Any, list[Event], bool]:
        """Return the state after decide, the new events, and whether decide modified the state."""
        with preserving(protected) as outcome:
            is_modified = watch(state)
            returned = decide(state)
            outcome.awaited = isinstance(returned, (Awaitable, AsyncIterator))
            outcome.value = state, decided_events(await self._caller.io.result("decide", returned))
            modified = is_modified()
        return outcome.value[0], outcome.value[1], modified

    async def _folded(self, protected: object, state: Any, events: list[Event], fold: Callable[[Any, Event], Any], fail_on_erased: bool) -> Any:
        """Return the state after these events."""
        for event in events:
            if fail_on_erased and event.erased:
                raise Erased(event.stream, event.version, event.position)
            if protected is not None:
                with preserving(protected) as outcome:
                    returned = fold(state, event)
                    outcome.awaited = inspect.isawaitable(returned)
                    outcome.value = await self._caller.io.result("fold", returned)
                state = outcome.value
                continue
            before, state = state, fold(state, event)
            if type(state) is not type(before) and inspect.isawaitable(state):  # the first test is much quicker
                state = await self._caller.io.result("fold", state)
        return state

    async def _spread_out(self, conflicts: int, took: float) -> None:
        """Pause after a try that took so long and lost against another program. The pause shrinks with each conflict: if it
        grew, newer decisions would win for ever."""
        await self._caller.io.sleep(random.uniform(0, min(took * max(_CROWD // conflicts, 1), MAX_PAUSE)))

    async def _append_known(self, model: _Model, events: Sequence[Event], key: str, settles: Delivery | None) -> Appended:
        """Append, and repeat it while the outcome is unknown."""
        end = time.monotonic() + self._caller.options.retry_for
        pause = MIN_PAUSE
        unknown: OutcomeUnknown | None = None
        streams = [event.stream for event in events]
        while True:
            try:
                return await self._append(streams, events, model.conditions(), key, settles, model.log, model.position)
            except OutcomeUnknown as error:
                unknown = error
            except Problem as error:
                # An earlier attempt may still arrive. Only a refusal that holds for good tells its outcome.
                final = isinstance(error, IdReused) or isinstance(error, ConditionFailed) and not may_hold_later(error)
                if not unknown or final:
                    raise
            if time.monotonic() > end:
                raise unknown
            await self._caller.io.sleep(pause * random.uniform(1, 2))
            pause = min(2 * pause, MAX_PAUSE)


@dataclass(slots=True)
class _Model:
    """The events that a decision depends on."""

    caller: Caller
    streams: list[str]
    query: Query
    position: int = 0
    """All chosen events up to here were read."""
    log: str = ""
    _versions: dict[str, int] = field(default_factory=lambda: {})
    _at: int = 0
    """As of which everything is read this time; 0 until the first response."""

    def __post_init__(self) -> None:
        if self.query == {"items": []}:  # there is none; a node would take it for all events
            self.query = {}
        if not self.streams and not self.query:
            raise ValueError("decide requires streams or a query")
        self._versions = dict.fromkeys(self.streams, 0)

    @property
    def first(self) -> str:
        """The stream of events that name none."""
        return self.streams[0] if self.streams else ""

    @property
    def query_key(self) -> str:
        """The key of the query's queue. No stream has such a name."""
        return "\0" + encode(self.query)

    def contested(self, events: Sequence[Event]) -> str:
        """Return the key of a queue whose decisions would lose against these events, or "" if there is none."""
        queues = self.caller.turns.queues
        if not queues:
            return ""
        for event in events:
            if event.stream in queues and event.stream in self._versions:
                return event.stream
        if self.query and self.query_key in queues:
            items = self.query.get("items") or [{}]
            if any(_matches(item, event) for item in items for event in events):
                return self.query_key
        return ""

    def conditions(self) -> list[Condition]:
        """Require that no chosen event was added since the last read."""
        all: list[Condition] = [{"stream": stream, "version": version} for stream, version in self._versions.items()]
        if self.query:
            all.append({"query": self.query, "after": self.position})
        return all

    async def read(self) -> list[Event]:
        """Return the chosen events that are new since the last call, in their order."""
        found: dict[int, Event] = {}
        self._at = 0
        for stream, version in self._versions.items():
            request = Request(path("streams", stream, "events"))
            try:
                page = await self._pages(request, found, {"from": version + 1, "min_position": self.position or None})
            except NotFound as missing:
                if version or not missing.as_of:
                    raise
                self._at, self.log = missing.as_of, missing.log or self.log
                continue
            self._versions[stream] = page["version"]
        if self.query:
            body = encode({"query": self.query, "after": self.position}).encode()
            await self._pages(Request("/v1/query", "POST", body), found, {})
        self.position = self._at
        return [found[position] for position in sorted(found)]

    async def _pages(self, request: Request, found: dict[int, Event], parameters: dict[str, Any]) -> Any:
        """Add the events of all pages to found. Return the first page."""
        caller, schemas = self.caller, self.caller.schemas()
        target = with_query(request.target, parameters | {"at_position": self._at or None, "limit": _PAGE, "schema": schemas})
        first = None
        while target:
            request.target, request.log, request.position = target, self.log, max(self.position, self._at)
            response = await caller.do(request)
            await self._note(response)
            page = caller.decode(response.body)
            first = first or page
            for event in read_events(page["events"], response.log):
                found[event.position] = event
            target = caller.next_page(response, page)
        return first

    async def _note(self, response: Response) -> None:
        """Note as of when a response is. Its log must have all events that were read before."""
        await self.caller.check_continues(response, self.log, self.position)
        self.log, self._at = response.log, response.position
