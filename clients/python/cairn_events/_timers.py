"""Appends that wait for their time."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, Iterable
from dataclasses import replace
from datetime import datetime, timedelta

from ._appends import Appends, as_list, conditions_of, highest, stream_for, timer_form, traced_timer
from ._event import Event, datetime_of, new_id, reaction_id
from ._json import encode
from ._requests import Request, path, with_query
from ._times import When, parse_time, seconds
from ._trace import current_trace
from ._writes import NewTimer
from .errors import AlreadySettled, IdReused, InvalidRequest, NotFound
from .types import Condition, Timer, TimerSet

# Allows for clock skew and commit latency when due times are compared.
_DUE_TOLERANCE = timedelta(minutes=1)


def _state_of(timer: Timer) -> str:
    """An erased timer stays pending until it is due, but has no events."""
    return "erased or is unreadable with this token" if timer["state"] == "waiting" and "events" not in timer else timer["state"]


def _is_set_for(timer: Timer, when: When) -> bool:
    kind, text = parse_time(when)
    due = datetime_of(timer["at"])
    delay = due - datetime_of(timer["set"])
    if kind == "in":
        return abs(delay - timedelta(seconds=seconds(text))) < _DUE_TOLERANCE
    at = datetime.strptime(re.sub(r"(\.\d{6})\d+", r"\1", text), "%Y-%m-%dT%H:%M:%S" + (".%f%z" if "." in text else "%z"))
    return at == due or (at < due and delay < _DUE_TOLERANCE)  # a node replaces a past date with the current time


def _timer(
    when: When, stream: str | None, events: Event | Iterable[Event], conditions: list[Condition], no_later_events: bool,
    unless: Event | Iterable[Event],
) -> NewTimer:
    addressed = [replace(event, stream=stream_for(event, stream)) for event in as_list(events)]
    stopping = [replace(event, stream=event.stream or stream or "") for event in as_list(unless)]
    return NewTimer(when, addressed, conditions=conditions, no_later_events=no_later_events, unless=stopping)


class Timers(Appends):
    """The methods about timers."""

    async def append_at(
        self, when: When, stream: str | None, events: Event | Iterable[Event], *, version: int | None = None,
        exists: bool | None = None, conditions: Iterable[Condition] = (), key: str = "", no_later_events: bool = False,
        unless: Event | Iterable[Event] = (),
    ) -> TimerSet:
        """Have an append wait until a time, or for a while. Its conditions are checked then. Return the timer.

        unless and no_later_events are as in NewTimer.

        If the outcome is unknown, repeat it with the same key: then there is one timer. A repetition sets nothing, also
        if that timer has fired, so each tick of a reminder needs its own key. If the timer was cancelled, or ended
        and the call is not a repetition, the error is AlreadySettled.
        Reusing the key with a different date raises IdReused: see reschedule_timer.
        A retry that computes now + delay again is an exception: if the new date is not earlier, and the delay is within one
        minute of the first call's, the result is the existing timer with its original date."""
        timer = _timer(when, stream, events, conditions_of(stream, version, exists, conditions), no_later_events, unless)
        return await self._set_timer(timer, key)

    async def _set_timer(self, new: NewTimer, key: str, replaces: str | None = None) -> TimerSet:
        form = traced_timer(timer_form(new, None, self._form), current_trace())
        self._caller.options.pinned.check_conditions(form["conditions"])
        if replaces is not None:
            form["replaces"] = replaces
        request = Request("/v1/append", "POST", encode(form).encode(), {"Idempotency-Key": key or new_id()}, position=highest(new.conditions),
                          leader=True, write=True)
        timer: TimerSet = await self._caller.fetch(request)
        return timer

    async def reschedule_timer(
        self, id: str, when: When, stream: str | None, events: Event | Iterable[Event], *, version: int | None = None,
        exists: bool | None = None, conditions: Iterable[Condition] = (), key: str = "", no_later_events: bool = False,
        unless: Event | Iterable[Event] = (),
    ) -> TimerSet:
        """Replace the timer id with a new one, and return it for the next change. The arguments are those of append_at, but key
        must be empty: it is derived from id, so a timer has at most one replacement, even with concurrent calls. Raise
        AlreadySettled if the old timer has finished, was cancelled or erased, or has a different replacement.

        The replacement is atomic, and the call is safe to repeat. Below cluster version 9 it takes several requests, so both
        timers may be pending until an interrupted call is repeated."""
        if key:
            raise InvalidRequest({"status": 400, "detail": "omit the key: rescheduling derives it from the ID of the old timer"})
        key = reaction_id(Event("", id=id), "reschedule")
        timer = _timer(when, stream, events, conditions_of(stream, version, exists, conditions), no_later_events, unless)
        try:
            return await self._set_timer(timer, key, id)
        except InvalidRequest as error:
            if '"replaces"' not in error.detail:
                raise
        replacement = f"{key}/0"
        if (state := _state_of(await self.timer(id))) != "waiting":
            try:
                await self.timer(replacement)
            except NotFound:
                raise AlreadySettled({"status": 409, "detail": f"timer {id} was {state}: set a new timer instead"}) from None
        try:
            new = await self._set_timer(timer, key)
        except (IdReused, AlreadySettled):
            new = None  # another call set the replacement, but may have been interrupted before cancelling the old timer
        try:
            await self.cancel_timer(id)
        except AlreadySettled:  # the old timer finished in between
            await self.cancel_timer(replacement)
            raise
        stored = await self.timer(replacement)
        if new and "events" in stored and _is_set_for(stored, when):
            return new
        detail = f"timer {id} was already replaced by {replacement} ({_state_of(stored)}, due at {stored['at']}): use that ID"
        raise AlreadySettled({"status": 409, "detail": detail})

    async def timers(self) -> list[Timer]:
        """Return the timers that wait, the earliest first."""
        return [timer async for timer in self._list_timers("/v1/timers")]

    async def refused_timers(self, *, unexpected: bool = False) -> AsyncGenerator[Timer, None]:
        """Iterate over the timers whose append was rejected, newest first. unexpected omits those whose own condition failed."""
        async for timer in self._list_timers(with_query("/v1/timers", {"state": "refused", "unexpected": unexpected})):
            yield timer

    async def _list_timers(self, target: str) -> AsyncGenerator[Timer, None]:
        while target:
            response = await self._caller.do(Request(target))
            page = self._caller.decode(response.body)
            for timer in page["timers"]:
                yield timer
            target = self._caller.next_page(response, page)

    async def timer(self, id: str) -> Timer:
        """Return a timer, also one that has ended."""
        return await self._send_to_timer(id, Request(path("timers", id)))

    async def cancel_timer(self, id: str) -> Timer:
        """Cancel a timer. One that has ended is AlreadySettled."""
        return await self._send_to_timer(id, Request(path("timers", id), "DELETE", leader=True, write=True))

    async def _send_to_timer(self, id: str, request: Request) -> Timer:
        """Send a request about one timer. The ID contains a slash, which many proxies decode or reject in a path, so it goes into the
        query. Nodes up to release 0.7 accept it only in the path."""
        timer: Timer
        try:
            timer = await self._caller.fetch(replace(request, target=with_query("/v1/timers/-", {"id": id})))
        except InvalidRequest:
            timer = await self._caller.fetch(request)
        return timer
