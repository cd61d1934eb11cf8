"""Keeps running agents from writing back what was erased."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from weakref import WeakKeyDictionary

from ._client import Client
from ._event import Event
from .errors import ConditionFailed, Forbidden
from .types import Appended, Condition

# The cluster notes there what is erased.
_ERASURES = "$erasures"

# By client, the version of that stream when an append last failed for it.
_met: WeakKeyDictionary[Client, int] = WeakKeyDictionary()


class SinceRead:
    """Appends what agents make of events that they have read. If there was any erasure since, those events are looked at again
    before anything is appended."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._version: int | None = _met.get(client, 0)
        """Of erasures up to this version it is known that they don't matter; None = the token may not ask."""

    async def append(
        self, client: Client, stream: str, events: Event | Sequence[Event], conditions: Iterable[Condition], check: Callable[[], Awaitable[None]],
    ) -> Appended:
        """Append events. check raises an error if something was erased that the agent has read."""
        required = list(conditions)
        while True:
            none: list[Condition] = [] if self._version is None else [{"stream": _ERASURES, "version": self._version}]
            try:
                return await client.append(stream, events, conditions=[*required, *none])
            except Forbidden as error:
                if not none or not error.right.endswith(_ERASURES):
                    raise
                self._version = None  # nodes before 0.4 allow it to few
            except ConditionFailed as error:
                if error.stream != _ERASURES:
                    raise
                await check()
                self._version = _met[self._client] = error.actual
