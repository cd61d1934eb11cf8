"""What one append writes: events, and the timers that it sets or cancels."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import KW_ONLY, dataclass
from typing import TypeAlias

from ._event import Event
from ._times import When
from .types import Condition


@dataclass(frozen=True, slots=True)
class NewTimer:
    """A timer to set atomically with an append. Pass it to append, or return it beside the events of decide or of a work handler.
    Events without a stream, and version, refer to the append's stream.

    unless stops the timer if one of its events, such as Event("HoldPaid"), is appended after this append, even if that is deleted
    later. Each has only a type and a stream. With no_later_events, which suits a timeout for inactivity, the timer fires only if the
    streams of its events receive no other event after this append, and are not deleted. Both require cluster version 10.

    version and conditions are also checked when the timer fires. key determines the timer's ID as in append_at, and must be unused."""

    when: When
    events: Event | Sequence[Event]
    _: KW_ONLY
    version: int | None = None
    conditions: Sequence[Condition] = ()
    key: str = ""
    no_later_events: bool = False
    unless: Event | Sequence[Event] = ()


@dataclass(frozen=True, slots=True)
class CancelTimer:
    """Cancels a timer atomically with the events beside which decide or a work handler returns it. A timer that has finished or does
    not exist is skipped. It requires cluster version 10."""

    id: str


Write: TypeAlias = Event | NewTimer | CancelTimer


@dataclass(frozen=True, slots=True)
class Writes:
    """The result of a callback, sorted by kind."""

    events: list[Event]
    timers: list[NewTimer]
    cancel_timers: list[str]

    def check(self) -> None:
        """Raise ValueError if there are timers but no events."""
        if not self.events and (self.timers or self.cancel_timers):
            raise ValueError("setting or cancelling a timer requires an event, by which retries are recognized: "
                             "add one, or call append_at or cancel_timer")


def writes_of(returned: Write | Iterable[object]) -> Writes:
    """Sort the result of a callback by kind."""
    writes = Writes([], [], [])
    for one in [returned] if isinstance(returned, (Event, NewTimer, CancelTimer)) else returned:
        if isinstance(one, Event):
            writes.events.append(one)
        elif isinstance(one, NewTimer):
            writes.timers.append(one)
        elif isinstance(one, CancelTimer):
            writes.cancel_timers.append(one.id)
        else:
            raise TypeError(f"expected an Event, a NewTimer or a CancelTimer, got {one!r:.100}")
    return writes
