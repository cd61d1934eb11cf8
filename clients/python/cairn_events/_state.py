"""Isolates the initial state of a decision from the callbacks that modify it.

A callback receives the original objects, because applications compare them by identity. If it modifies some, the decision
continues with copies of those, and the originals are restored."""

from __future__ import annotations

import copy
import inspect
import threading
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any, cast, get_origin

from ._objects import Contents, detached, is_mutable, reachable
from ._warn import warn

_TURN = 1.0
"""Seconds for which a callback excludes other threads. Without a limit, callbacks that wait for each other would deadlock."""

_BATCH = 0.005
"""Seconds after which a series of callbacks lets other threads take their turn."""

_OVERLAP = "fold or decide modified begin while another decision was using it: pass a new begin to each decision, or a function that creates it"


@dataclass(slots=True)
class _Loan:
    """An object that running callbacks can reach."""

    original: Contents
    thread: int
    exclusive_until: float = field(default_factory=lambda: time.monotonic() + _TURN)
    users: int = 0
    shared: bool = False
    """A second thread has used the object after the first one's turn expired."""
    spoiled: bool = False
    """Several suspended callbacks could have made or seen a modification."""


# Process-wide, because clients can share an initial state. _returned guards _loans, whose keys are object ids.
_loans: dict[int, _Loan] = {}
_returned = threading.Condition()


@dataclass(slots=True)
class Outcome:
    """What a callback produced. Read value after the with block, which may replace it with a copy."""

    loans: list[_Loan]
    value: Any = None
    awaited: bool = False
    until: float = field(default_factory=lambda: time.monotonic() + _BATCH)

    def may_continue(self) -> bool:
        """Report whether another callback may run in the same block, which is much cheaper than starting a new one."""
        return not self.awaited and time.monotonic() < self.until and not any(loan.original.is_outdated() for loan in self.loans)


@contextmanager
def preserving(begin: object) -> Generator[Outcome, None, None]:
    """Undo the block's modifications of begin, but keep them in the outcome. Threads that share a part of begin take turns."""
    loans = _borrow(begin)
    outcome = Outcome(loans)
    try:
        yield outcome
    finally:
        modified = [loan for loan in loans if loan.original.is_outdated()]
        try:
            overlaps = outcome.awaited or any(loan.shared for loan in loans)
            for loan in modified:
                loan.spoiled |= overlaps and loan.users > 1
            if overlaps and any(loan.spoiled for loan in loans):
                raise TypeError(_OVERLAP)
            if modified:
                outcome.value = detached(outcome.value, [loan.original.owner for loan in modified])
        finally:
            for loan in modified:
                loan.original.restore()
            _release(loans)


def factory_of(begin: Any) -> Callable[[], Any] | None:
    """Return begin if it is a class or a function. Any other object is the initial state itself, even if it has a __call__ method."""
    is_factory = callable(begin) and (isinstance(begin, (type, partial)) or inspect.isroutine(begin) or get_origin(begin) is not None)
    return cast("Callable[[], Any]", begin) if is_factory else None


def protected_parts(begin: object) -> set[int] | None:
    """Return the ids of the mutable objects in begin, or None if it holds a resource that cannot be restored, such as a socket."""
    loans = _borrow(begin)
    try:
        copy.deepcopy(begin)
    except Exception as error:  # noqa: BLE001 - classes refuse copying with arbitrary exceptions
        warn(f"begin cannot be copied ({error}): pass a function that creates the initial state")
        return None
    finally:
        _release(loans)
    return {id(loan.original.owner) for loan in loans}


def _borrow(begin: object) -> list[_Loan]:
    thread = threading.get_ident()
    with _returned:
        while _loans and (remaining := _turn_remaining(begin, thread)) > 0:
            _returned.wait(remaining)
        loans = [_loans.get(id(part)) or _Loan(Contents(part), thread) for part in reachable(begin) if is_mutable(part)]
        if any(loan.users and loan.original.is_outdated() for loan in loans):
            raise TypeError(_OVERLAP)
        for loan in loans:
            loan.users += 1
            loan.shared |= loan.thread != thread
            _loans[id(loan.original.owner)] = loan
        return loans


def _turn_remaining(begin: object, thread: int) -> float:
    """Return the seconds for which other threads still have exclusive use of a part of begin."""
    loans = (_loans.get(id(part)) for part in reachable(begin))
    return max((loan.exclusive_until - time.monotonic() for loan in loans if loan and loan.thread != thread), default=0.0)


def _release(loans: list[_Loan]) -> None:
    with _returned:
        for loan in loans:
            loan.users -= 1
            if not loan.users:
                del _loans[id(loan.original.owner)]
        _returned.notify_all()
