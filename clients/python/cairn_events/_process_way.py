"""What the functions of processes came to."""

from __future__ import annotations

import threading

from ._event import Event

MOST = 1000
"""How many processes a worker remembers."""


class Ways:
    """What functions came to when they last ran here. When one runs again, it has to come to the same, in the same order: this is the
    same program, and steps and waits return the same again.

    A process is known by the place of the event with which it began. After a restore the log has another id: it may lack steps that
    the worker has seen, and they may return something else when they are done again."""

    def __init__(self) -> None:
        self._all: dict[tuple[str, int], list[str]] = {}
        self._turn = threading.Lock()

    def find(self, begun: Event) -> list[str]:
        """Return the way of the process that began with an event. Its function adds what it comes to."""
        key = begun.log, begun.position
        with self._turn:
            way = self._all.pop(key, [])
            while len(self._all) >= MOST:
                del self._all[next(iter(self._all))]
            self._all[key] = way
            return way

    def forget(self, begun: Event) -> None:
        """Forget a process that has ended."""
        with self._turn:
            self._all.pop((begun.log, begun.position), None)
