"""Appends that wait for their time."""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Any

from ._appends import Appends, as_list, highest, stream_for
from ._event import Event, datetime_of, new_id, reaction_id
from ._json import encode
from ._requests import Request, path
from ._times import When, parse_time, seconds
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


class Timers(Appends):
    """The methods about timers."""

    async def append_at(
        self, when: When, stream: str | None, events: Event | Iterable[Event], *, version: int | None = None,
        exists: bool | None = None, conditions: Iterable[Condition] = (), key: str = "",
    ) -> TimerSet:
        """Have an append wait until a time, or for a while. Its conditions are checked then. Return the timer.

        If the outcome is unknown, repeat it with the same key: then there is one timer. After it has ended,
        the error is AlreadySettled. Reusing the key with a different date raises IdReused: see reschedule_timer.
        A retry that computes now + delay again is an exception: if the new date is not earlier, and the delay is within one
        minute of the first call's, the result is the existing timer with its original date."""
        return await self._set_timer(when, stream, events, self._conditions(stream, version, exists, conditions), key)

    async def _set_timer(
        self, when: When, stream: str | None, events: Event | Iterable[Event], required: list[Condition], key: str, replaces: str | None = None,
    ) -> TimerSet:
        form: dict[str, Any] = {"events": [self._form(event, stream_for(event, stream)) for event in as_list(events)]}
        if required:
            form["conditions"] = required
        if replaces is not None:
            form["replaces"] = replaces
        member, time = parse_time(when)
        form[member] = time
        request = Request("/v1/append", "POST", encode(form).encode(), {"Idempotency-Key": key or new_id()}, position=highest(required),
                          leader=True, write=True)
        timer: TimerSet = await self._caller.fetch(request)
        return timer

    async def reschedule_timer(
        self, id: str, when: When, stream: str | None, events: Event | Iterable[Event], *, version: int | None = None,
        exists: bool | None = None, conditions: Iterable[Condition] = (), key: str = "",
    ) -> TimerSet:
        """Replace the timer id with a new one, and return it for the next change. The arguments are those of append_at, but key
        must be empty: it is derived from id, so a timer has at most one replacement, even with concurrent calls. Raise
        AlreadySettled if the old timer has finished, was cancelled or erased, or has a different replacement.

        The replacement is atomic, and the call is safe to repeat. Below cluster version 9 it takes several requests, so both
        timers may be pending until an interrupted call is repeated."""
        if key:
            raise InvalidRequest({"status": 400, "detail": "omit the key: rescheduling derives it from the ID of the old timer"})
        key = reaction_id(Event("", id=id), "reschedule")
        events, required = as_list(events), self._conditions(stream, version, exists, conditions)
        try:
            return await self._set_timer(when, stream, events, required, key, id)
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
            new = await self._set_timer(when, stream, events, required, key)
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
        timers: list[Timer] = []
        target = "/v1/timers"
        while target:
            response = await self._caller.do(Request(target))
            page = self._caller.decode(response.body)
            timers += page["timers"]
            target = self._caller.next_page(response, page)
        return timers

    async def timer(self, id: str) -> Timer:
        """Return a timer, also one that has ended."""
        timer: Timer = await self._caller.fetch(Request(path("timers", id)))
        return timer

    async def cancel_timer(self, id: str) -> Timer:
        """Cancel a timer. One that has ended is AlreadySettled."""
        timer: Timer = await self._caller.fetch(Request(path("timers", id), "DELETE", leader=True, write=True))
        return timer
