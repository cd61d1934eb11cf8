"""Where the state of a decision comes from: a fold of events, or a row."""

from __future__ import annotations

import inspect
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable
from itertools import takewhile
from typing import Any, NoReturn

from ._aggregate import Aggregate
from ._calls import Caller
from ._event import Event
from ._factory import SharedParts
from ._fallback import Stale
from ._model import Model
from ._objects import reachable, watch
from ._requests import Request, path
from ._state import factory_of, preserving, protected_parts
from .errors import Closed, Deleted, Erased, Problem, RowStopped, Unavailable
from .types import Condition

# How often a stale read is repeated at least, even if retry_for has passed.
_RESTARTS = 30


class Source(ABC):
    """The state of one decision, and the append conditions that validate it."""

    def __init__(self, model: Model) -> None:
        self.model = model
        self.state: Any = None
        self.shared_parts = SharedParts(None)
        self.modified = False
        """decide has modified the state, so it is no longer the fold of the events."""

    async def refresh(self, needed: bool) -> bool:
        """Bring the state up to date, and return whether it changed. needed means that decide runs in any case."""
        reads, end = 0, time.monotonic() + self.model.caller.options.retry_for
        while reads <= _RESTARTS or time.monotonic() < end:
            try:
                return await self._read(needed) or reads > 0
            except Stale:
                reads += 1
        detail = f"the selected events were erased, deleted or upcast during each of {reads} reads"
        raise Problem.of({"type": "urn:cairn:error:condition-failed", "status": 409, "detail": detail})

    @abstractmethod
    async def _read(self, needed: bool) -> bool:
        """Make one attempt of refresh. Raise Stale, with the state discarded, if another is required."""

    def conditions(self) -> list[Condition]:
        return self.model.conditions()

    def selection(self) -> dict[str, object]:
        """Return the value of meta["decided_on"]. It has no position, so every attempt of a decision records the same."""
        return self.model.selection()

    def shared(self) -> object:
        """Return what must be protected while decide runs, if anything."""
        return None


class Folded(Source):
    """A state that the client folds from events. With an aggregate, begin is None."""

    def __init__(
        self, model: Model, begin: object, fold: Callable[[Any, Event], Any], aggregate: Aggregate[Any] | None, *, fail_on_erased: bool, local: bool,
    ) -> None:
        super().__init__(model)
        model.caller.io.check_callable("fold", fold)
        self._create = aggregate.begin if aggregate else factory_of(begin)
        if inspect.iscoroutinefunction(self._create):
            raise TypeError("begin must not be an async function")
        begin = None if self._create else begin
        self._begin, self._fold, self._aggregate, self._fail_on_erased = begin, fold, aggregate, fail_on_erased
        self._key = (model.caller, tuple(model.streams), model.query_key, fail_on_erased) if aggregate else None
        self.shared_parts = aggregate.shared_parts if aggregate else SharedParts(self._create)
        self._parts = protected_parts(begin)
        self._begin_is_lost = watch(begin if self._parts is None else None)  # a protected begin is always restored
        self._start(use_cache=True)
        model.local = local and self._parts is not None and model.caller.has_basis and not model.caller.history.is_floor_lost()

    def _start(self, use_cache: bool) -> None:
        cached = self._aggregate.cache.get(self._key) if self._aggregate and use_cache else None
        self.state, cursor = cached or (self._create() if self._create else self._begin, None)
        self.model.reset(cursor)
        self.modified = self._offered = False

    def _offer(self) -> None:
        """Offer the state to the cache, unless decide has already seen it."""
        if self._aggregate and not self._offered and self.model.basis:
            box, self.state = [self.state], None
            self._aggregate.cache.put(self._key, box, self.model.cursor())
            self.state = box[0]
        self._offered = True

    def shared(self) -> object:
        # Protecting begin makes other threads wait, so skip it if the callback cannot reach begin.
        parts = self._parts
        return self._begin if parts and any(id(part) in parts for part in reachable(self.state)) else None

    async def _read(self, needed: bool) -> bool:
        if self.model.position and not self.model.basis and not self._begin_is_lost():
            self._start(use_cache=False)
        try:
            events = await self.model.read()
            changed = bool(events)
            if not self.modified:
                with self.shared_parts.guard():
                    await self._apply(events)
                events.clear()  # the cache would take their data for shared objects
                self._offer()
                return changed
        except (Unavailable, Closed):
            raise
        except Exception as error:
            if self._aggregate:
                self._aggregate.cache.drop(self._key)
            # A cached state or a local read may have caused any error. The next read is complete and linearizable.
            if not self.model.provisional and not isinstance(error, (Stale, Deleted)):
                raise
            self._restart("events were erased, deleted or upcast", use_cache=False)
        if changed or needed:
            self._restart("decide modified the state", use_cache=True)
        return False

    def _restart(self, why: str, use_cache: bool) -> NoReturn:
        if self._begin_is_lost():
            raise TypeError(f"cannot retry: {why}, and begin cannot be restored; leave the state unchanged or pass a function as begin")
        self._start(use_cache)
        raise Stale

    async def _apply(self, events: list[Event]) -> None:
        state, fold, io = self.state, self._fold, self.model.caller.io
        erased = next((event for event in events if event.erased), None) if self._fail_on_erased else None
        pending = deque(takewhile(lambda event: event is not erased, events) if erased else events)
        while self._parts and pending:
            with preserving(self._begin) as outcome:
                while pending:
                    before, state = state, fold(state, pending.popleft())
                    if type(state) is not type(before):
                        outcome.awaited = inspect.isawaitable(state)
                        state = await io.result("fold", state)
                    if not outcome.may_continue():
                        break
                outcome.value = state
            state = outcome.value
        for event in pending:
            before, state = state, fold(state, event)
            if type(state) is not type(before) and inspect.isawaitable(state):  # the first test is much quicker
                state = await io.result("fold", state)
        if erased:
            raise Erased(erased.stream, erased.version, erased.position)
        self.state = state


class RowSource(Source):
    """A state that is read from a row of a projection that is keyed by stream."""

    def __init__(self, caller: Caller, projection: str, key: str) -> None:
        super().__init__(Model(caller, [key], {}))
        self._name, self._key, self._exists = projection, key, False

    async def _read(self, needed: bool) -> bool:
        model = self.model
        pins = {"Cairn-Schemas": model.caller.pins}  # the node rejects a row in another unit
        target = path("projections", self._name, "rows", self._key)
        response = await model.caller.do(Request(target, header=pins, may_be_missing=True, outside_session=True))
        body = model.caller.decode(response.body)
        if body.get("stale"):
            raise Stale
        row: dict[str, Any] = body if response.status == 200 else {}
        model.log, model.position = response.log, row.get("as_of", response.position)
        live = model.caller.projections.get((self._name, model.log))
        if not live or live["generation"] != row.get("generation"):
            live = model.caller.projections[self._name, model.log] = await model.caller.fetch(Request(path("projections", self._name)))
        same_definition = live["generation"] == row["generation"] if row else 0 < live.get("since", 0) <= model.position
        if not same_definition:
            raise Stale
        if not _covers(live["definition"], self._key):
            raise ValueError(f"projection {self._name} must be keyed by event.stream and match stream {self._key}")
        await model.validate(body.get("basis", ""), model.position)
        if failed := row.get("failed"):
            raise RowStopped(self._name, self._key, failed["position"], failed["reason"])
        self.state, self._exists = row["state"] if row else live["definition"]["init"], bool(row)
        return True

    def selection(self) -> dict[str, object]:
        return {"row": {"projection": self._name, "key": self._key}}

    def conditions(self) -> list[Condition]:
        if self.model.basis:
            return [{"projection": self._name, "stream": self._key, "basis": self.model.basis}]
        conditions: list[Condition] = [{"query": {"streams": [self._key]}, "after": self.model.position}]
        if self._exists:  # a query condition does not detect the deletion of the stream
            conditions.append({"stream": self._key, "exists": True})
        return conditions + self.model.system


def _covers(definition: dict[str, Any], stream: str) -> bool:
    """Return whether a projection folds a stream into a row of the same name."""
    match = definition["match"]
    return (
        definition["key"].strip() == "event.stream"
        and match.get("category") in (None, stream.partition("-")[0])
        and stream.startswith(match.get("stream_prefix", ""))
        and stream in match.get("streams", [stream])
        and any(stream.startswith(pattern[:-1]) if pattern.endswith("*") else stream == pattern for pattern in match.get("within", ["*"]))
    )
