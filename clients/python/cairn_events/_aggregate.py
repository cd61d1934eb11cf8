"""A fold with a cache of its results."""

from __future__ import annotations

import os
import threading
import time
import weakref
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Hashable
from functools import cached_property
from typing import Any, Generic, NamedTuple, TypeVar

from ._event import Event
from ._factory import SharedParts
from ._model import Cursor
from ._snapshot import Objects, snapshot, snapshot_by_clone

S = TypeVar("S")


class Aggregate(Generic[S]):
    """A fold with an in-memory cache of its results, so that decide and load read only new events. They fold all events again
    after an erasure, a deletion, a schema change or a restore, and always before cluster version 9.

    begin is a class or a function that creates the initial state. fold may modify the state, which must depend only on the events.
    clone returns a deep copy, and is not used if that is doubtful. Constants such as marker objects keep their identity, and a state is
    not cached if a copy could behave differently: it contains a closure, or fold has stored a part of it elsewhere.

    The cache holds up to entries states, and drops each after max_age seconds without use, which limits how long erased data
    remains in memory. Create one Aggregate per fold. Threads and clients may share it."""

    def __init__(
        self, *, begin: Callable[[], S], fold: Callable[[S, Event], S | Awaitable[S]], clone: Callable[[S], S] | None = None,
        entries: int = 1000, max_age: float = 600,
    ) -> None:
        if not callable(begin):
            raise TypeError("begin must be a class or a function that creates the initial state")
        if entries < 0 or max_age <= 0:
            raise ValueError("entries must be 0 or more, and max_age more than 0")
        self.begin = begin
        self.fold = fold
        self.cache = StateCache(clone, entries, max_age)

    @cached_property
    def shared_parts(self) -> SharedParts:
        """For internal use."""
        return SharedParts(self.begin, allow_services=True)


class _Entry(NamedTuple):
    copy: Callable[[], Any] | None
    """Returns a copy of the state; None if the state could not be cached."""
    cursor: Cursor
    shared: Objects
    expires: float


class StateCache(Generic[S]):
    """Copies of folded states. Any thread may call all methods."""

    def __init__(self, clone: Callable[[S], S] | None, entries: int, max_age: float) -> None:
        self.clone, self._entries, self._max_age = clone, entries, max_age
        self.reset()
        _caches.add(self)

    def reset(self) -> None:
        """Start empty. A forked process needs this, because it inherits neither the timer nor the holder of the lock."""
        self._lock = threading.Lock()
        self._states: OrderedDict[Hashable, _Entry] = OrderedDict()  # earliest expiry first
        self._timer: threading.Timer | None = None

    def get(self, key: Hashable) -> tuple[S, Cursor] | None:
        with self._lock:
            cached = self._states.get(key)
        return (cached.copy(), cached.cursor) if cached and cached.copy else None

    def put(self, key: Hashable, box: list[S], cursor: Cursor) -> None:
        """Store a copy of box[0]. Pass each state only once, because an object that occurs in two calls is taken for a constant."""
        with self._lock:
            earlier = self._states.get(key)
        shared: Objects = earlier.shared if earlier else {}
        copy, shared = snapshot_by_clone(box, shared, self.clone) if self.clone else snapshot(box, shared)
        if earlier and not copy:
            copy, cursor = earlier.copy, earlier.cursor
        with self._lock:
            self._states[key] = _Entry(copy, cursor, shared, time.monotonic() + self._max_age)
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
            left = next(iter(self._states.values())).expires - time.monotonic()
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
