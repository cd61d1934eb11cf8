"""Appends of events."""

from __future__ import annotations

import base64
import random
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import quote

from ._event import Delivery, Event, new_id
from ._json import encode
from ._model import Model
from ._payload import payload
from ._reads import Reads, texts
from ._record import recorded
from ._requests import Request, may_hold_later
from ._shared import FailedLine, Sharing
from ._times import parse_time
from ._trace import current_trace
from ._warn import warn
from ._writes import NewTimer, Writes
from .errors import CairnError, DiskFull, LogChanged, OutcomeUnknown, Problem, ProjectionBuilding, Unavailable
from .types import Appended, Condition

_OPTIONAL = ("id", "correlation_id", "causation_id", "traceparent", "tracestate", "compensates", "meta", "schema", "history")
_MAX_BODY = 3 << 20


_NO_READ: Any = object()
"""The default of decided_on. None and "" are rejected, because a read that was lost must not make the append unconditional."""

_AMBIGUOUS_WATCH = ("no_later_events watches several streams, or one that the append neither reads nor writes, and any event there stops the timer: "
                    'list the events that should stop it instead, as in unless=Event("HoldPaid")')

MIN_PAUSE = 0.02
MAX_PAUSE = 1.0

# After one of these, the same request may still succeed.
PASSING = (Unavailable, OutcomeUnknown, DiskFull, ProjectionBuilding)


@dataclass(slots=True)
class Held:
    """An event of a group that a worker of this program has."""

    event: Delivery
    lease: float
    until: float
    ends: Callable[[], bool]
    """Tells whether the worker ends."""
    tags: Sequence[str] = ()
    """What the events inherit that answer it. They are the same in each attempt, so events with an id get them, too."""
    lost: bool = False
    """Another worker may have it."""
    settled: bool = False
    """A node has settled it, while the handler ran."""
    refused: Exception | None = None
    """The last error of an append that would have answered it."""
    settle_earlier: Callable[[], Awaitable[None]] | None = None
    """Settles the events that were handled before it: those of a key are settled in their order."""

    def is_over(self) -> bool:
        """Tell whether the handler can't go on: the worker ends, or another one may have the event."""
        return self.lost or self.ends()


def lease_of(event: Delivery) -> tuple[str, int, int]:
    """Identify a lease. If one ends early, two handlers of this program can have the same event."""
    return event.group, event.position, event.fence


class Appends(Reads):
    """The methods that append."""

    _sharing: Sharing
    _appending: list[None]
    _handled: dict[tuple[str, int, int], Held]
    """The events that handlers have at the moment, by lease."""

    async def append(
        self, stream: str | None, events: Event | Iterable[Event], *, version: int | Event | None = None,
        exists: bool | None = None, conditions: Iterable[Condition] = (), key: str = "", settles: Delivery | None = None,
        timers: Iterable[NewTimer] = (), cancel_timers: str | Iterable[str] = (), decided_on: str = _NO_READ,
    ) -> Appended:
        """Append events, all or none. When it returns, they are on the disks of a majority.

        With a stream, a new event that names another one raises ValueError; events that were read are copied.
        Without a stream, each event names its own. version is the version that the stream must have; 0 = it must
        not exist yet. It can also be the last event that you have read of the stream. Then LogChanged is raised if
        the cluster was restored since and lacks that event; a number could mean another event there. exists only
        says whether the stream must exist. conditions are more of them, in the form of POST /v1/append. If one does
        not hold, ConditionFailed is raised; decide reads and decides again.

        A program that may be restarted gives its events ids, or passes a key. The same append is then in the log
        once, however often it is made. settles is an event of a group that the append answers, in one step. It is the
        cause of the new events, unless they name another one, or the program gives ids or a key.

        decided_on is the read of an earlier load or missed. The append then commits only if no event that it selects has been appended,
        erased, deleted or upcast since, and the new events record the selection in their meta. After ConditionFailed, missed returns
        the new events. It requires cluster version 9. From version 12, a key stores only one answer for a selection: other events
        raise IdReused, even in other streams.

        timers are set if and only if the append commits, and are listed in ["timers"] of the result. They require cluster version 9.
        cancel_timers are the IDs of timers to cancel in the same step. Finished and unknown ones are skipped, and ["cancelled_timers"]
        lists the others. That requires cluster version 10.
        """
        last = version if isinstance(version, Event) else Event("")
        required = conditions_of(stream, version.version if isinstance(version, Event) else version, exists, conditions)
        batch = as_list(events)
        if settles and last.log:  # both are checked: here the event, and by the request what it settles
            self._caller.history.log_for(last.log, last.position, True)
        streams, is_final = [stream_for(event, stream) for event in batch], None
        if decided_on is not _NO_READ:
            model = Model.continuing(self._caller, decided_on)
            batch = [recorded(event, model.selection()) for event in batch]
            is_final = None if required else model.is_final  # other conditions may hold again after they have failed
            required += model.conditions()  # they name their log, so the request need not
        return await self._append(streams, Writes(batch, list(timers), texts(cancel_timers)), stream,
                                  required, key, settles, last.log, last.position, is_final, is_answer=decided_on is not _NO_READ)

    async def _append(
        self, streams: Sequence[str], writes: Writes, stream: str | None, conditions: Sequence[Condition], key: str = "",
        settles: Delivery | None = None, log: str = "", position: int = 0, is_final: Callable[[Problem], bool] | None = None,
        is_answer: bool = False,
    ) -> Appended:
        """Append each event to its stream; stream is the default for timers. The versions in the conditions were read in log, up to position.

        If that answers an event that a handler has, it goes on until the cluster has decided. The work of the handler
        would be lost otherwise. With is_final, an unknown outcome is retried for retry_for seconds, and remains unknown until the append
        succeeds or gets a rejection for which is_final is true."""
        held = self._handled.get(lease_of(settles)) if settles else None
        try:
            if held and held.settle_earlier:
                await held.settle_earlier()
            writes.check()
            writes = writes if key else answers(settles, writes)
            events = writes.events
            own = _own_streams([*streams, stream or ""], conditions) if writes.timers else ()
            timers = [timer_form(timer, stream, self._form, own) for timer in writes.timers]
            if held and held.tags:
                events = [replace(event, tags=[*dict.fromkeys([*texts(event.tags), *held.tags])]) for event in events]
                for form in (form for timer in timers for form in timer["events"]):
                    form["tags"] = [*dict.fromkeys([*form.get("tags", ()), *held.tags])]
            ids = [event.id or (f"{key}/{i}" if key else new_id()) for i, event in enumerate(events)]  # as the cluster would make them
            trace = current_trace()
            members = self._members(streams, events, ids, conditions, settles, trace) + _timer_members(timers, writes.cancel_timers, trace)
            trace_is_too_large = bool(trace) and len(members) + len("{}") > _MAX_BODY
            if trace_is_too_large:
                members = self._members(streams, events, ids, conditions, settles, {}) + _timer_members(timers, writes.cancel_timers, {})
            all_conditions = [*conditions, *(c for timer in timers for c in timer["conditions"])]
            self._caller.options.pinned.check_conditions(all_conditions)
            request = self._request(members, all_conditions, settles, log, position)
            if trace_is_too_large:  # the node copies the header to the events
                request.header["traceparent"] = trace["traceparent"]
            may_warn = b"*" in members and "*" in repr(conditions)  # a shared connection cannot carry the warning about a pattern
            request.alone = bool(timers or writes.cancel_timers or may_warn)
            if key and all(event.id for event in events):  # then it tells a repeated append from that of another program
                request.header["Idempotency-Key"] = key
            if key and is_answer:
                request.header["Cairn-Answer-Key"] = quote(f"{key}", safe="")  # as in the IDs, a key may be a UUID or a number
            request.is_final = is_final
            return await self._repeat(request, members, any("query" in c for c in conditions), ids, held)
        except Exception as error:
            if held:
                # The worker acts on the last rejection, because parking or retrying the event also stops a delayed attempt.
                held.refused = error.__cause__ if isinstance(error, OutcomeUnknown) and isinstance(error.__cause__, Problem) else error
            raise

    async def _repeat(self, request: Request, members: bytes, query: bool, ids: Sequence[str], held: Held | None) -> Appended:
        pause, end = MIN_PAUSE, time.monotonic() + self._caller.options.retry_for
        unknown = False
        while True:
            try:
                return await self._send(request, members, query)
            except CairnError as error:
                if isinstance(error, OutcomeUnknown):
                    error.ids, unknown = ids, True
                if isinstance(error, Problem) and (request.is_final(error) if request.is_final else not may_hold_later(error)):
                    raise
                has_lease = isinstance(error, PASSING) and held and not held.is_over()
                may_resolve = unknown and request.is_final and not self._caller.closed and not isinstance(error, LogChanged)
                if not has_lease and not (may_resolve and time.monotonic() < end):
                    if unknown and not isinstance(error, OutcomeUnknown):
                        raise OutcomeUnknown(error, ids) from error
                    raise
            await self._caller.io.sleep(pause * random.uniform(1, 2))
            pause = min(2 * pause, MAX_PAUSE)

    def _request(
        self, members: bytes, conditions: Sequence[Condition], settles: Delivery | None, log: str, position: int,
    ) -> Request:
        position = max(position, highest(conditions))
        if settles:
            self._caller.history.log_for(settles.log, settles.fence, True)  # the request checks only the later place
            if settles.fence > position:
                log, position = settles.log, settles.fence
        return Request("/v1/append", "POST", b"{%b}" % members, log=log, position=position, leader=True, write=True)

    async def _send(self, request: Request, members: bytes, query: bool) -> Appended:
        """Send an append: with others over one connection, if there are others."""
        failed = None
        self._appending.append(None)
        try:
            if len(self._appending) > 1 and not request.header and not request.alone:
                try:
                    named = self._caller.history.log_for(request.log, request.position, True)
                    answer: Appended | None = await self._sharing.append(members, named, query)
                    if answer:
                        self._caller.history.note(named, answer["last_position"])
                        return self._note_deleted(answer)
                except FailedLine as line:
                    failed = line.attempt
            response = await self._caller.do(request, failed)
        finally:
            self._appending.pop()
        return self._note_deleted(self._caller.decode(response.body))

    def _note_deleted(self, result: Appended) -> Appended:
        """Make session reads reflect the deletion that a duplicate reports, which follows the duplicate's position."""
        if result.get("deleted"):
            self._caller.session.note_unplaced()
        return result

    def _members(
        self, streams: Sequence[str], events: Sequence[Event], ids: Sequence[str], conditions: Sequence[Condition],
        settles: Delivery | None, trace: dict[str, str],
    ) -> bytes:
        """Return the members of an append, as JSON without the braces."""
        form: dict[str, Any] = {"events": [({} if event.traceparent else trace) | self._form(event, stream) | {"id": payload(id)}
                                           for event, stream, id in zip(events, streams, ids)]}
        if conditions:
            form["conditions"] = conditions
        if settles:
            form["settles"] = [{"group": settles.group, "position": settles.position, "fence": settles.fence}]
        return encode(form)[1:-1].encode()

    def _form(self, event: Event, stream: str) -> dict[str, Any]:
        self._caller.options.pinned.check([event.type])
        return form_of(event, stream, self._caller.options.schemas)


def traced_timer(timer: dict[str, Any], trace: dict[str, str]) -> dict[str, Any]:
    """Return a result of timer_form with the trace context in each event that has none."""
    return timer | {"events": [event if event.get("traceparent") else trace | event for event in timer["events"]]}


def _timer_members(timers: Sequence[dict[str, Any]], cancelled: Sequence[str], trace: dict[str, str]) -> bytes:
    """Return the JSON members with which an append sets and cancels timers, each after a comma."""
    members = b',"timers":' + encode([traced_timer(timer, trace) for timer in timers]).encode() if timers else b""
    if cancelled:
        members += b',"cancel_timers":' + encode(cancelled).encode()
    return members


def conditions_of(stream: str | None, version: int | None, exists: bool | None, more: Iterable[Condition]) -> list[Condition]:
    required: list[Condition] = []
    if (version is not None or exists is not None) and not stream:
        raise ValueError("version and exists require a stream")
    if stream and version is not None:
        required.append({"stream": stream, "version": version})
    if stream and exists is not None:
        required.append({"stream": stream, "exists": exists})
    required.extend(more)
    return required


def _own_streams(written: Iterable[str], conditions: Iterable[Mapping[str, Any]]) -> Collection[str]:
    """Return the streams that an append reads or writes, or none if a query makes them unknown."""
    read = [condition.get("stream") for condition in conditions]
    return () if None in read else {stream for stream in (*written, *read) if stream}


def timer_form(
    timer: NewTimer, stream: str | None, event_form: Callable[[Event, str], dict[str, Any]], own: Collection[str] = (), *, warns: bool = True,
) -> dict[str, Any]:
    """Return a timer as a request has it. stream is the stream of the append, and own has all streams that it reads or writes."""
    member, due = parse_time(timer.when)
    events = [event_form(event, event.stream or stream or "") for event in as_list(timer.events)]
    conditions = conditions_of(stream, timer.version, None, timer.conditions)
    if timer.no_later_events:
        watched: list[str] = list(dict.fromkeys(event["stream"] for event in events))
        is_foreign = bool(own) and any(name not in own for name in watched)
        if warns and (len(watched) > 1 or is_foreign):
            warn(_AMBIGUOUS_WATCH)
        conditions.extend({"stream": name, "no_later_events": True} for name in watched)
    conditions.extend(_unless_conditions(as_list(timer.unless), stream))
    form: dict[str, Any] = {member: due, "events": events, "conditions": conditions}
    if timer.key:
        form["key"] = timer.key
    return form


def _unless_conditions(events: list[Event], stream: str | None) -> list[Condition]:
    """Return the conditions that none of the events is appended. Their order is canonical, because a rescheduled timer continues only an
    identical condition."""
    types: dict[str, set[str]] = {}
    for event in events:
        if event != Event(event.type, stream=event.stream):
            raise ValueError("an event in unless has only a type and a stream: use a condition with a query to match tags")
        watched = event.stream or stream
        if not watched:
            raise ValueError(f"the event {event.type!r} in unless has no stream")
        types.setdefault(watched, set()).add(event.type)
    return [{"query": {"streams": [name], "items": [{"types": sorted(types[name])}]}, "no_later_events": True} for name in sorted(types)]


def form_of(event: Event, stream: str, schemas: Mapping[str, int]) -> dict[str, Any]:
    """Return an event as an append has it."""
    if stream in ("", ".", ".."):
        raise ValueError(f"the event {event.type!r} has no stream" if not stream else f"{stream!r} can't be the name of a stream")
    form: dict[str, Any] = {"stream": stream, "type": event.type}
    if event.content_type:
        form["content_type"], form["data_base64"] = event.content_type, base64.b64encode(event.data).decode()
    elif event.data is not None:
        form["data"] = payload(event.data)
    form.update({name: payload(value) for name in _OPTIONAL if (value := getattr(event, name))})
    if event.tags:
        form["tags"] = texts(event.tags)
    if not event.schema and event.type in schemas:
        form["schema"] = schemas[event.type]
    return form


def stream_for(event: Event, stream: str | None) -> str:
    """Return the stream to which an append writes an event. Only an event that was read may name another one: it is being copied."""
    if stream and event.stream and event.stream != stream and not event.position:
        raise ValueError(f"the event {event.type!r} names the stream {event.stream!r}, but the append names {stream!r}: "
                         "pass None as the stream to append to several streams")
    return stream or event.stream


def as_list(events: Event | Iterable[Event]) -> list[Event]:
    return [events] if isinstance(events, Event) else list(events)


def answers(delivery: Delivery | None, writes: Writes) -> Writes:
    """Return writes with the cause and the correlation of answers to a delivery. Events with an id stay as they are:
    they may be in the log already, and the same id with another cause is refused. If all have one, so do their timers."""
    if not delivery or all(event.id for event in writes.events):
        return writes
    cause, correlation = delivery.id, delivery.correlation_id or delivery.id

    def caused(events: Iterable[Event]) -> list[Event]:
        return [event if event.id else replace(event, causation_id=event.causation_id or cause, correlation_id=event.correlation_id or correlation)
                for event in events]

    return replace(writes, events=caused(writes.events), timers=[replace(timer, events=caused(as_list(timer.events))) for timer in writes.timers])


def highest(conditions: Iterable[Condition]) -> int:
    """Return the highest position in conditions."""
    forms: Iterable[Mapping[str, Any]] = conditions
    return max((form.get("after", 0) for form in forms), default=0)
