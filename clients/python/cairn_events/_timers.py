"""Appends that wait for their time."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from ._appends import Appends, as_list, highest
from ._event import Event, new_id
from ._json import encode
from ._requests import Request, path
from ._times import When, parse_time
from .errors import AlreadySettled
from .types import Condition, Timer, TimerSet


class Timers(Appends):
    """The methods about timers."""

    async def append_at(
        self, when: When, stream: str | None, events: Event | Iterable[Event], *, version: int | None = None,
        exists: bool | None = None, conditions: Iterable[Condition] = (), key: str = "",
    ) -> TimerSet:
        """Have an append wait until a time, or for a while. Its conditions are checked then. Return the timer.

        If the outcome is unknown, repeat it with the same key: then there is one timer. After it has ended,
        the error is AlreadySettled. Reusing the key with a different date raises IdReused: see reschedule_timer."""
        form: dict[str, Any] = {"events": [self._form(event, stream or event.stream) for event in as_list(events)]}
        if required := self._conditions(stream, version, exists, conditions):
            form["conditions"] = required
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
        """Replace the timer id with a new one, which takes the arguments of append_at and needs its own key. Raise AlreadySettled
        if the old timer has fired.

        The new timer is set before the old one is cancelled, so a failure never leaves you without a timer. If the call is
        interrupted, both may be pending: repeat it with the same key."""
        if (await self.timer(id))["state"] != "waiting":
            await self.cancel_timer(id)  # raises unless the timer was cancelled, as by an earlier attempt of this call
        new = await self.append_at(when, stream, events, version=version, exists=exists, conditions=conditions, key=key)
        if new["timer"] == id:
            raise ValueError("the new timer needs a different key than the timer that it replaces")
        try:
            await self.cancel_timer(id)
        except AlreadySettled:  # the old timer fired in between
            await self.cancel_timer(new["timer"])
            raise
        return new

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
