"""Events, as programs write and read them."""

from __future__ import annotations

import base64
import hashlib
import os
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from typing import TYPE_CHECKING, Any

from .types import Settlement


class _Stated:
    """Records the keyword arguments if one is empty, so that the test kit can distinguish meta=None from an omitted meta."""

    __slots__ = ("_stated",)

    if not TYPE_CHECKING:  # type checkers must use the signature of __init__

        def __new__(cls, /, *_: object, **given: object) -> _Stated:
            event = object.__new__(cls)
            if "log" not in given:  # reads and dataclasses.replace pass fields that nobody stated
                for name, value in given.items():
                    if name != "data" and not value:
                        event._stated = tuple(given)
            return event


@dataclass(slots=True)
class Event(_Stated):
    """An event. To append one, give its type and data. The cluster sets the members from position on.

    Events can be matched by type and data::

        match event:
            case Event("OrderPaid", {"amount": amount}): ...
    """

    __match_args__ = ("type", "data")

    type: str
    data: Any = None
    """A JSON value: what json.loads returns, or Decimal. It is bytes if content_type is set. An append converts
    dataclasses, Pydantic models, enums, dates, times and UUIDs to JSON. It is None if the event was erased."""
    stream: str = field(default="", kw_only=True)
    id: str = field(default="", kw_only=True)
    """Unique in its stream. Without one, the client makes it."""
    tags: Sequence[str] = field(default=(), kw_only=True)
    correlation_id: str = field(default="", kw_only=True)
    causation_id: str = field(default="", kw_only=True)
    traceparent: str = field(default="", kw_only=True)
    """W3C trace context of the request that appended it; tracestate is the rest."""
    tracestate: str = field(default="", kw_only=True)
    compensates: str = field(default="", kw_only=True)
    """Id of an event of the same stream."""
    meta: dict[str, Any] | None = field(default=None, kw_only=True)
    schema: int = field(default=0, kw_only=True)
    """Number of the type's schema; 0 = none, or the one that the client was made with."""
    content_type: str = field(default="", kw_only=True)
    """Media type of data that is not JSON."""
    history: bool = field(default=False, kw_only=True)
    """It records the past. Workflows never receive it, and consumer groups only if they ask for history."""

    position: int = field(default=0, kw_only=True)
    """Place in the whole log, from 1."""
    version: int = field(default=0, kw_only=True)
    """Place in the stream, from 1."""
    time: str = field(default="", kw_only=True)
    """When it was appended, in UTC with nanoseconds. appended_at has it as a datetime."""
    by: str = field(default="", kw_only=True)
    """Name of the token with which it was appended."""
    erased: bool = field(default=False, kw_only=True)
    """Its data and meta were erased."""
    upcast_error: str = field(default="", kw_only=True)
    """Why it could not be brought to the newest schema of its type."""
    settles: Sequence[Settlement] = field(default=(), kw_only=True)
    """Events of groups that its append answered."""
    log: str = field(default="", kw_only=True)
    """Id of the log that position and version belong to."""

    @property
    def appended_at(self) -> datetime:
        """The time with microseconds, which is all that a datetime has. To read a state, pass time."""
        return datetime_of(self.time)


@dataclass(slots=True)
class Delivery(Event):
    """An event that a group has handed out to a worker."""

    __match_args__ = ("type", "data")

    group: str = field(default="", kw_only=True)
    key: str = field(default="", kw_only=True)
    """Events with the same key are handled one after the other. "" = the event waits for no other."""
    attempt: int = field(default=0, kw_only=True)
    """Number of this attempt, from 1. One that ended with RetryIn does not count."""
    redelivered: bool = field(default=False, kw_only=True)
    """An earlier attempt may have begun the event. So its effects outside the log may have happened: a card was
    charged, or a model was asked."""
    fence: int = field(default=0, kw_only=True)
    """Rises each time the event is handed out. A receiver outside of Cairn that knows a higher one for the
    same key can refuse a worker that was too slow."""


def new_id() -> str:
    """Return a UUIDv7: unique, and later ones are greater."""
    n = time.time_ns() // 1_000_000 << 80 | int.from_bytes(os.urandom(10), "big")
    n = n & ~(0xF << 76) & ~(0x3 << 62) | 0x7 << 76 | 0x2 << 62
    h = f"{n:032x}"
    return f"{h[:8]}-{h[8:12]}-{h[12:16]}-{h[16:20]}-{h[20:]}"


def reaction_id(event: Event, name: str, n: int = 0) -> str:
    """Return an id for an event that a program appends in reaction to another one. name names the reaction, and n numbers
    its events from 0.

    The same arguments always give the same id, in all languages. So a program that does not know whether it has reacted
    can react again, in the same stream: the event is stored once."""
    parts = [text.encode() for text in (event.stream, event.id, name)]
    content = b"".join(len(part).to_bytes(8, "big") + part for part in parts) + n.to_bytes(8, "big")
    return base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")


def datetime_of(time: str) -> datetime:
    """Read a time of a node, in UTC with up to nanoseconds."""
    whole, _, fraction = time.rstrip("Z").partition(".")
    at = datetime.strptime(whole, "%Y-%m-%dT%H:%M:%S").replace(tzinfo=timezone.utc)
    return at + timedelta(microseconds=int(fraction[:6].ljust(6, "0")))


def rfc3339(when: datetime | str) -> str:
    """Return a time as requests have it."""
    if isinstance(when, str):
        return when
    if not hasattr(when, "astimezone"):
        raise TypeError(f"expected a datetime with a time zone or an RFC 3339 string, got {when!r}")
    if when.tzinfo is None:
        raise ValueError(f"{when!r} has no time zone; use datetime.now(timezone.utc), for example")
    return when.astimezone(timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
