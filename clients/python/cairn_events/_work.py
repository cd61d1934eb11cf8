"""Work shared with other programs: a group hands each event out to one of its workers."""

from __future__ import annotations

import contextlib
import logging
import os
import socket
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from typing import Any, Protocol, TypeAlias

from ._appends import MAX_PAUSE, PASSING, Appends, Held, lease_of
from ._blocking import is_async
from ._calls import Caller
from ._event import Delivery, Event, new_id
from ._json import encode
from ._reads import read_event, texts
from ._requests import Request, path, with_query
from ._times import seconds
from ._trace import in_trace_of
from ._verdicts import Park, RetryIn, answer_of, events_of, reason_of
from ._writes import Write, writes_of
from .errors import (
    AlreadySettled,
    CairnError,
    FoldFailed,
    Forbidden,
    GuardFailed,
    IdReused,
    InvalidEvent,
    InvalidRequest,
    LeaseLost,
    LogChanged,
    OutcomeUnknown,
    SchemaUnknown,
    SchemaViolation,
    TooLarge,
    Unavailable,
)
from .types import Group, GroupDefinition

log = logging.getLogger("cairn_events")

Answer: TypeAlias = "Event | Iterable[Write] | None"
Handler: TypeAlias = "Callable[[Delivery], Answer | Awaitable[Answer] | AsyncIterator[Write]]"

# How long a node waits for events. Stopping takes so much longer at most.
_WAIT = 2.0
# How long events may wait in this program. If the handler is quick, the client asks for several at once.
_AHEAD = 0.1
_MOST = 100


class Stop(Protocol):
    """What tells work to end, such as threading.Event or asyncio.Event."""

    def is_set(self) -> bool: ...


# An answer that gets one of these can never be stored: because of its events, or because the token lacks a right.
_WRONG = (TypeError, ValueError, RecursionError, InvalidRequest, InvalidEvent, TooLarge, Forbidden, IdReused, GuardFailed, FoldFailed,
          SchemaUnknown, SchemaViolation)


class Works(Appends):
    """The methods about groups."""

    async def define_group(self, name: str, definition: GroupDefinition) -> Group:
        """Define a group, such as {"match": {"category": "order"}, "start": "beginning"}. If it is there, its options,
        such as the lease, are changed."""
        target, body = path("groups", name), encode(definition).encode()
        group: Group = await self._caller.fetch(Request(target, "PUT", body, leader=True, write=True))
        return group

    async def work(
        self, group: str, handle: Handler, *, parallel: int = 1, worker: str = "",
        stop: Stop | None = None, erased: bool = False, inherit_tags: bool = False,
    ) -> None:
        """Handle the events of a group, as Cairn.work does. handle may be an async function.

        A handler that blocks the event loop for longer than the lease loses its event to another worker. Cancel the
        task, or set stop, to end the work. What has not ended 5 s after the cancellation, such as a handler that
        catches it, is cancelled again.
        """
        await self._work(group, handle, parallel, worker, stop, erased, _MOST, inherit_tags)

    async def _work(
        self, group: str, handle: Handler, parallel: int, worker: str, stop: Stop | None, erased: bool,
        most: int, inherit_tags: bool = False,
    ) -> None:
        """Handle the events of a group. Each lane asks for up to most events at once."""
        if stop is not None and is_async(stop.is_set):
            raise TypeError("stop.is_set is an async function, but it must return immediately: use an asyncio.Event")

        async def answer(event: Delivery, events: list[Write]) -> None:
            writes = writes_of(events)
            await self._append([one.stream or event.stream for one in writes.events], writes, event.stream, [], settles=event)

        work = _Work(self._caller, group, handle, answer, self._handled, worker or f"{socket.gethostname()}/{os.getpid()}", stop,
                     max(parallel, 1), erased, most, inherit_tags)
        await self._caller.io.together([work.lane() for _ in range(work.lanes)] + [work.keep()])


class _Work:
    """One call of work. Each lane handles one event after the other."""

    def __init__(
        self, caller: Caller, group: str, handle: Callable[[Delivery], object],
        answer: Callable[[Delivery, list[Write]], Awaitable[None]], handled: dict[tuple[str, int, int], Held], worker: str,
        stop: Stop | None, lanes: int, erased: bool, most: int, inherit_tags: bool,
    ) -> None:
        self._caller = caller
        self._group = group
        self._handle = handle
        self._answer = answer
        self._handled = handled
        self._worker = worker
        self._stop = stop
        self.lanes = lanes
        self._erased = erased
        self._most = most
        self._inherit_tags = inherit_tags
        self._counting = threading.Lock()
        self._ending = False
        self._warned: set[str] = set()
        self._held: dict[tuple[str, int, int], Held] = {}
        self._took = 0.0
        """Seconds that a handler takes on average; 0 = none has returned yet."""
        self._lease_time = 1.0
        """Of the group; the shortest that there can be until it is known."""
        self._kept = time.monotonic()
        """When keep was awake last."""
        self._done = self._caller.io.waiter()

    def _ends(self) -> bool:
        return self._ending or self._stop is not None and self._stop.is_set()

    async def lane(self) -> None:
        """Handle events until work ends."""
        key = new_id()
        asking = False
        try:
            while not self._ends():
                asking = True
                try:
                    events = await self._lease(key, _WAIT)
                except (Unavailable, OutcomeUnknown) as error:
                    log.warning("cannot lease events of group %s, retrying: %s", self._group, error)
                    continue  # the same key gets what a node may have handed out
                asking = False
                key = new_id()
                await self._handle_all(events)
        except BaseException as error:
            self._ending = True  # the other lanes end too
            if asking and not isinstance(error, CairnError):  # a node may have handed out events: give them back
                with contextlib.suppress(CairnError):
                    await self._handle_all(await self._lease(key, 0))
            raise
        finally:
            with self._counting:
                self.lanes -= 1
                if self.lanes == 0:
                    self._done.wake()

    async def _lease(self, key: str, wait: float) -> list[Delivery]:
        """Ask for events."""
        most = min(max(int(_AHEAD / self._took), 1), self._most) if self._took else 1
        form = {"worker": self._worker, "max": most, "run": most, "wait": f"{wait:g}s"}
        target = with_query(path("groups", self._group, "lease"), {"schema": self._caller.schemas()})
        request = Request(target, "POST", encode(form).encode(), {"Idempotency-Key": key}, leader=True, write=True,
                          limit=wait + self._caller.options.attempt_timeout)
        response = await self._caller.do(request)
        now = time.monotonic()
        events: list[Delivery] = []
        for delivery in self._caller.decode(response.body)["deliveries"]:
            redelivered = delivery.get("redelivered", delivery["attempt"] > 1)  # older nodes do not say it
            event = read_event(delivery["event"], response.log, Delivery, group=self._group, key=delivery.get("key", ""),
                               attempt=delivery["attempt"], fence=delivery["fence"], redelivered=redelivered)
            left = seconds(delivery["expires_in"])
            self._lease_time = max(self._lease_time, left)
            self._held[lease_of(event)] = Held(event, self._lease_time, now + left, self._ends, texts(event.tags) if self._inherit_tags else ())
            events.append(event)
        return events

    async def _handle_all(self, events: list[Delivery]) -> None:
        """Handle events. After one that was not done, the others of its key go back: they would come too early."""
        done: list[Delivery] = []
        begun: list[Delivery] = []
        left = list(events)
        over: set[str] = set()
        try:
            while left and not self._ends():
                event = left.pop(0)
                if event.key and event.key in over:
                    await self._give_back([event])
                    continue
                begun.append(event)
                if not await self._handle_one(event, done):
                    over.add(event.key)
                begun.clear()
        except BaseException:
            self._ending = True
            raise
        finally:
            await self._settle(done, "done")
            await self._settle(begun, "retry", {"in": "0s"})
            await self._give_back(left)

    async def _handle_one(self, event: Delivery, done: list[Delivery]) -> bool:
        """Handle an event, and tell whether it is done. Those without an answer are settled together, later."""
        held = self._held[lease_of(event)]
        if held.lost:
            del self._held[lease_of(event)]
            return False
        if event.erased and not self._erased:
            self._warn("erased", "the data of the event at position %d were erased, so it is acknowledged without calling the handler, like all erased events; "
                       "work(…, erased=True) changes that", event.position)
            done.append(event)
            return True

        async def settle_earlier() -> None:
            await self._settle(done, "done")
            done.clear()

        held.settle_earlier = settle_earlier
        self._handled[lease_of(event)] = held
        try:
            with in_trace_of(event):
                events = await self._call(event, held)
                if events:
                    await self._answer(event, events)
                if events or held.settled:
                    self._held.pop(lease_of(event), None)
                else:
                    done.append(event)
            return True
        except Exception as error:  # whatever a handler raises
            await self._fail(event, error, held.refused if error is held.refused or error.__cause__ is held.refused else None)
        finally:
            del self._handled[lease_of(event)]
        self._held.pop(lease_of(event), None)
        return False

    async def _call(self, event: Delivery, held: Held) -> list[Write]:
        """Call the handler, and return the events of its answer."""
        begun = time.monotonic()
        try:
            events, others = events_of(await answer_of(self._handle(event)), event)
        finally:
            self._warn_if_stalled(held)
        took = time.monotonic() - begun
        self._took += (max(took, 1e-5) - self._took) / (8 if self._took else 1)
        if others:
            self._warn("returned", "the handler of group %s returned %.200r, which is not a new event, so it is ignored, and the handled "
                       "event is acknowledged. A handler may return None, an Event or a list of them", self._group, others[0])
        return events

    def _warn(self, reason: str, text: str, *values: object) -> None:
        """Warn once for each reason."""
        if reason not in self._warned:
            self._warned.add(reason)
            log.warning(text, *values)

    async def _fail(self, event: Delivery, error: Exception, refused: Exception | None) -> None:
        """Tell the group that an event was not handled. refused: why its answer was not accepted, if that is the reason."""
        if isinstance(error, Park):
            await self._settle([event], "park", {"reason": reason_of(error, False)})
        elif isinstance(error, RetryIn):
            await self._settle([event], "retry", {"in": error.pause, "reason": reason_of(error, False)})
        elif isinstance(refused, (LeaseLost, AlreadySettled, LogChanged)):
            log.warning("the handler's append for the event at position %d was rejected: %s", event.position, refused)
        elif isinstance(refused, PASSING):
            log.warning("the event at position %d will be redelivered: %s", event.position, refused)
        elif isinstance(refused, _WRONG):
            reason = reason_of(error, not isinstance(error, CairnError))
            log.error("the event at position %d is parked, because the handler's append was rejected permanently: %s", event.position, reason,
                      exc_info=error)
            await self._settle([event], "park", {"reason": reason})
        else:
            log.error("the handler failed for the event at position %d, attempt %d", event.position, event.attempt, exc_info=error)
            await self._settle([event], "retry", {"reason": reason_of(error)})

    async def _give_back(self, events: Sequence[Delivery]) -> None:
        """Have events handed out again that no handler has begun."""
        await self._settle(events, "retry", {"in": "0s", "begun": False})

    async def _settle(self, events: Sequence[Delivery], result: str, more: dict[str, Any] = {}) -> bool:
        """Tell the group what became of events, and return whether it knows."""
        if not events:
            return True
        try:
            answer = await self._tell(events, result, more)
        except CairnError as error:
            log.warning("group %s will redeliver %d events, because their results could not be reported: %s",
                        self._group, len(events), error)
            return False
        finally:
            if result != "extend":
                for event in events:
                    self._held.pop(lease_of(event), None)
        for event, settled in zip(events, answer["results"]):
            if settled["status"] != 200 and result in ("done", "extend") and settled["type"].endswith("lease-lost"):
                log.warning("another worker may have received the event at position %d too, because its lease had expired", event.position)
                if lease_of(event) in self._held:
                    self._held[lease_of(event)].lost = True
        return True

    async def _tell(self, events: Sequence[Delivery], result: str, more: dict[str, Any]) -> Any:
        """Send results until a node takes them. Otherwise handlers that are done would run again."""
        while True:
            results = [more | {"position": event.position, "fence": event.fence, "result": result} for event in events]
            body = encode({"worker": self._worker, "results": results}).encode()
            request = Request(path("groups", self._group, "settle"), "POST", body, log=events[0].log,
                              position=max(event.fence for event in events), leader=True, write=True)
            try:
                return await self._caller.fetch(request)
            except InvalidRequest:
                if "begun" not in more:
                    raise
                more = {name: value for name, value in more.items() if name != "begun"}  # older nodes do not know it
            except PASSING:
                if result == "extend" or self._ends():
                    raise
                await self._caller.io.sleep(MAX_PAUSE)

    async def keep(self) -> None:
        """Lengthen the leases of all events while the handlers run."""
        try:
            await self._keep()
        finally:
            self._ending = True  # after a cancellation, lanes also end if their handlers swallow it

    async def _keep(self) -> None:
        while not await self._done.wait(min(1.0, self._lease_time / 8)):
            now = self._kept = time.monotonic()
            due = [one for one in self._held.copy().values() if not one.lost and one.until - now < one.lease * 2 / 3]
            for name in {one.event.log for one in due}:
                these = [one for one in due if one.event.log == name]
                if await self._settle([one.event for one in these], "extend"):
                    for one in these:
                        one.until = now + one.lease

    def _warn_if_stalled(self, held: Held) -> None:
        """Say why a lease has ended if keep could not run in time."""
        now = time.monotonic()
        if now > held.until and now - self._kept > held.lease / 2:
            what, advice = self._caller.io.stalled
            log.warning("%s for %.1f s, and the lease of %.1f s has expired: another worker may have received the event at position %d "
                        "too. %s", what, now - self._kept, held.lease, held.event.position, advice)
