"""Time arguments of timers, sleeps and waits."""

from __future__ import annotations

import re
from datetime import datetime, timedelta
from typing import Literal, TypeAlias

from ._event import rfc3339

When: TypeAlias = datetime | timedelta | str
"""A point in time or a duration. A string is an RFC 3339 timestamp, or a duration such as "15m" or "2d"."""

_UNITS = {"d": 86400.0, "h": 3600.0, "m": 60.0, "s": 1.0, "ms": 1e-3, "us": 1e-6, "µs": 1e-6, "ns": 1e-9}
_TIMESTAMP = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)", re.IGNORECASE)
_DURATION = re.compile(r"0|-?(\d+(\.\d+)?(d|h|ms|m|s|us|µs|ns))+")


def duration(time: timedelta) -> str:
    """Format a duration for the API, such as 900s or -1.5s."""
    whole, rest = divmod(abs(time) // timedelta(microseconds=1), 1_000_000)
    return ("-" if time < timedelta(0) else "") + f"{whole}.{rest:06}".rstrip("0").rstrip(".") + "s"


def seconds(duration: str) -> float:
    """Read a duration such as 1m30s or 2d."""
    return sum(float(number) * _UNITS.get(unit, 0) for number, unit in re.findall(r"([\d.]+)([a-zµ]+)", duration))


def parse_time(when: object) -> tuple[Literal["at", "in"], str]:
    """Classify a time argument as absolute ("at") or relative ("in"), and format it for the API."""
    if isinstance(when, timedelta):
        return "in", duration(when)
    if isinstance(when, datetime):
        return "at", rfc3339(when)
    if not isinstance(when, str):
        raise TypeError(f"expected a timedelta, a datetime or a string, got {when!r}")
    if _TIMESTAMP.fullmatch(when):
        return "at", when.upper()
    if _DURATION.fullmatch(when):
        return "in", when
    raise ValueError(f"expected a duration such as '15m' or an RFC 3339 timestamp with a time zone, got {when!r}")
