"""The results of load and missed."""

from __future__ import annotations

from typing import Generic, NamedTuple, TypeVar

from ._event import Event

S = TypeVar("S")


class Loaded(tuple[S, int], Generic[S]):
    """The result of load. It unpacks to the state and the position."""

    read: str
    """Identifies the selection and the moment at which it was loaded. Pass it to append as decided_on, or to missed. It contains no
    event data and grants no permission. Any client of the cluster can use it, in any process or language."""

    @property
    def state(self) -> S:
        return self[0]

    @property
    def position(self) -> int:
        """The log position at which the state was read."""
        return self[1]


class Missed(NamedTuple):
    """The result of missed."""

    events: list[Event]
    """The selected events that were appended since the earlier read, in log order."""
    read: str
    """The earlier read, continued to include them."""
