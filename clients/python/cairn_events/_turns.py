"""The decisions of one client that compete for a stream or a query go one after the other, in the order in which they came.

Otherwise they would refuse each other, and the same one could lose each time. Turns only save work: the conditions of
the appends still decide. A queue begins with a conflict, and ends when it is empty. So decisions without competition
never wait. A decision that competes in several places needs all their turns at once. It takes them in the order of
their keys, so no two decisions wait for each other.
"""

from __future__ import annotations

import threading
import time
from dataclasses import dataclass, field

from ._io import IO, Waiter

TURN_LIMIT = 1.0
"""Seconds that one turn may take. Then the queue ends and all its decisions go on, so that they don't depend on a
function that blocks, or that decides about the same stream itself."""


@dataclass(slots=True)
class _Queue:
    key: str
    begun: float
    """When the current turn began."""
    waiters: list[Waiter] = field(default_factory=lambda: [])
    """One for each decision. The first has the turn; none = the queue has ended."""


class Turns:
    """The queues of one client."""

    def __init__(self, io: IO) -> None:
        self.io = io
        self.lock = threading.Lock()
        """Guards the queues and all that is in them."""
        self.queues: dict[str, _Queue] = {}


class Place:
    """The places of one decision in queues. The decision must leave them at its end."""

    def __init__(self, turns: Turns) -> None:
        self._turns = turns
        self._in: dict[str, tuple[_Queue, Waiter]] = {}
        self.has_queued = False

    async def take_turn(self, key: str) -> bool:
        """Wait for the turn in the queue with that key, and for those that it had so far. Tell whether others were before it."""
        if key in self._in and self._in[key][0] is self._turns.queues.get(key):
            return False
        keys = sorted({key, *(held for held in self._in if held > key)})
        for held in keys:
            self._leave(held)
        return any([await self._join(wanted) for wanted in keys])

    async def _join(self, key: str) -> bool:
        turns = self._turns
        waiter = turns.io.waiter()
        with turns.lock:
            queue = turns.queues.setdefault(key, _Queue(key, time.monotonic()))
            self._in[key], self.has_queued = (queue, waiter), True
            queue.waiters.append(waiter)
            if len(queue.waiters) == 1:
                return False
        while not await waiter.wait(queue.begun + TURN_LIMIT - time.monotonic()):
            with turns.lock:
                if queue.waiters and time.monotonic() >= queue.begun + TURN_LIMIT:
                    for other in queue.waiters[1:]:
                        other.wake()
                    queue.waiters.clear()
                    del turns.queues[key]
        return True

    def leave(self) -> None:
        for key in list(self._in):
            self._leave(key)

    def _leave(self, key: str) -> None:
        if key not in self._in:
            return
        queue, waiter = self._in.pop(key)
        with self._turns.lock:
            if waiter not in queue.waiters:
                return
            had_turn = queue.waiters[0] is waiter
            queue.waiters.remove(waiter)
            if not queue.waiters:
                del self._turns.queues[queue.key]
            elif had_turn:
                queue.begun = time.monotonic()
                queue.waiters[0].wake()
