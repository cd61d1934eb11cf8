"""What the handler of an event says about it."""

from __future__ import annotations

import asyncio
import inspect
import math
from collections.abc import Callable, Iterable, Mapping
from datetime import timedelta
from typing import Any, TypeGuard

from ._event import Event
from ._writes import CancelTimer, NewTimer, Write
from .errors import reduced

# How long a group lets an event wait at most, in seconds.
_LONGEST = 24 * 3600.0
# How much of a reason a group keeps.
_REASON = 4000


class Park(Exception):
    """A handler raises it to leave an event to a person, who reads the reason."""


class RetryIn(Exception):
    """A handler raises it to get an event again after some seconds, or a timedelta. This does not count as an attempt.

    After a longer time than a day, the event comes after a day: the handler then decides again."""

    def __init__(self, seconds: float | timedelta, reason: str = "") -> None:
        super().__init__(reason)
        if isinstance(seconds, str):
            raise TypeError(f"RetryIn takes seconds or a timedelta, not {seconds!r:.100}")
        self.seconds = seconds.total_seconds() if isinstance(seconds, timedelta) else float(seconds)
        if math.isnan(self.seconds):
            raise ValueError("RetryIn takes seconds or a timedelta, not NaN")

    @property
    def pause(self) -> str:
        """The time as a group takes it."""
        return f"{min(max(self.seconds, 0), _LONGEST):f}s"

    def __reduce__(self) -> tuple[Any, ...]:
        return reduced(self)


def reason_of(error: BaseException, kind: bool = True) -> str:
    """Return what a person reads about an error, with its kind or without. Any text is a reason."""
    try:
        text = str(error)
    except Exception:  # its own __str__ fails
        text = "no message"
    text = f"{type(error).__name__}: {text}" if kind else text
    # Half of an emoji can't be sent.
    return text[:_REASON].encode("utf-16", "surrogatepass").decode("utf-16", "replace")


async def answer_of(returned: Any) -> Any:
    """Return what a handler returns, when it is an async function or not."""
    try:
        while inspect.isawaitable(returned):  # also what an async function forgot to await
            returned = await returned
        if inspect.isasyncgen(returned):
            return [one async for one in returned]
    except asyncio.CancelledError as error:
        if _is_cancelled():
            raise
        raise RuntimeError("something that the handler waited for was cancelled") from error
    return returned


def _is_cancelled() -> bool:
    """Tell whether the worker itself has to end."""
    try:
        task = asyncio.current_task()
    except RuntimeError:  # it is a thread
        return False
    requests: Callable[[], int] = getattr(task, "cancelling", lambda: 1)  # in Python 3.10 only the client's own tasks can tell
    return requests() > 0


def events_of(answer: Any, handled: Event) -> tuple[list[Write], list[Any]]:
    """Return the events and timer changes of an answer, and what else it has, such as the handled event itself."""
    events: list[Write] = []
    others: list[Any] = []
    for one in _members(answer) if _has_several(answer) else [answer]:
        if isinstance(one, (Event, NewTimer, CancelTimer)) and one is not handled:
            events.append(one)
        elif inspect.iscoroutine(one):
            one.close()
            raise TypeError(f"the handler returned {one.__qualname__}, which has not run: await it")
        elif one is not None:
            others.append(one)
    return events, others


def _members(answer: Iterable[Any]) -> list[Any]:
    """Return what an answer has. The cursor of a database raises an error if its statement returns no rows: then it is no
    answer, and the handler is done."""
    found: list[Any] = []
    try:
        found.extend(answer)
    except Exception:
        # A generator, or map, runs code of the handler.
        if type(answer).__module__ in ("builtins", "itertools") or any(isinstance(one, (Event, NewTimer, CancelTimer)) for one in found):
            raise
        return [answer]
    return found


def _has_several(answer: object) -> TypeGuard[Iterable[Any]]:
    return isinstance(answer, Iterable) and not isinstance(answer, (str, bytes, Mapping))
