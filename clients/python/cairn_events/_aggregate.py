"""A fold with a cache of its results."""

from __future__ import annotations

import copy
import os
import threading
import time
import weakref
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Hashable
from typing import Any, Generic, TypeVar

from ._event import Event
from ._model import Cursor

S = TypeVar("S")


class Aggregate(Generic[S]):
    """A fold with an in-memory cache of its results, so that decide and load read only new events. They fold all events again
    after an erasure, a deletion, a schema change or a restore, and always with nodes before release 0.6.

    begin returns a new initial state. fold may modify the state, which must depend only on the events. clone returns a deep copy.
    The cache holds up to entries states, and drops each after max_age seconds without use, which limits how long erased data
    remains in memory. Create one Aggregate per fold. Threads and clients may share it."""

    def __init__(
        self, *, begin: Callable[[], S], fold: Callable[[S, Event], S | Awaitable[S]], clone: Callable[[S], S] = copy.deepcopy,
        entries: int = 1000, max_age: float = 600,
    ) -> None:
        if not callable(begin):
            raise TypeError("begin must be a function that returns the initial state")
        if entries < 0 or max_age <= 0:
            raise ValueError("entries must be 0 or more, and max_age more than 0")
        self.begin = begin
        self.fold = fold
        self.cache = StateCache(clone, entries, max_age)


class StateCache(Generic[S]):
    """Copies of folded states. Any thread may call all methods."""

    def __init__(self, clone: Callable[[S], S], entries: int, max_age: float) -> None:
        self._clone, self._entries, self._max_age = clone, entries, max_age
        self.reset()
        _caches.add(self)

    def reset(self) -> None:
        """Start empty. A forked process needs this, because it inherits neither the timer nor the holder of the lock."""
        self._lock = threading.Lock()
        self._states: OrderedDict[Hashable, tuple[S, Cursor, float]] = OrderedDict()  # with their expiry, earliest first
        self._timer: threading.Timer | None = None

    def get(self, key: Hashable) -> tuple[S, Cursor] | None:
        with self._lock:
            cached = self._states.get(key)
        return (self._clone(cached[0]), cached[1]) if cached else None

    def put(self, key: Hashable, state: S, cursor: Cursor) -> None:
        state = self._clone(state)
        with self._lock:
            self._states[key] = state, cursor, time.monotonic() + self._max_age
            self._states.move_to_end(key)
            if len(self._states) > self._entries:
                self._states.popitem(last=False)
            if not self._timer:
                self._expire_locked()

    def drop(self, key: Hashable) -> None:
        with self._lock:
            self._states.pop(key, None)

    def _expire_locked(self) -> None:
        """Drop the expired states, and set a timer for the next one."""
        self._timer = None
        while self._states and not self._timer:
            left = next(iter(self._states.values()))[2] - time.monotonic()
            if left <= 0:
                self._states.popitem(last=False)
                continue
            self._timer = threading.Timer(min(left, threading.TIMEOUT_MAX), self._expire, [weakref.ref(self)])
            self._timer.daemon = True
            self._timer.start()

    @staticmethod
    def _expire(reference: weakref.ref[StateCache[Any]]) -> None:
        if cache := reference():
            with cache._lock:
                cache._expire_locked()

    def __del__(self) -> None:
        if self._timer:
            self._timer.cancel()


_caches: weakref.WeakSet[StateCache[Any]] = weakref.WeakSet()


def _after_fork() -> None:
    for cache in _caches:
        cache.reset()


if hasattr(os, "register_at_fork"):  # not on Windows
    os.register_at_fork(after_in_child=_after_fork)
