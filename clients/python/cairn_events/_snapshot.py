"""Copies of a cached state that behave like the original.

A deep copy differs from its original if code outside the state also refers to one of its objects: a marker such as CLOSED is no
longer identical to itself, and a closure keeps reading the original. Such an object has more references than its copy.

If two independent folds produce the same such object, it is a constant, and all copies share it. Until then the state is not cached,
so an unnecessary suspicion costs time but never changes a decision."""

from __future__ import annotations

import copy
import sys
from collections.abc import Callable, Hashable, Mapping
from types import FunctionType
from typing import Any

from ._objects import counterparts, is_mutable, reachable
from ._warn import warn

Objects = Mapping[int, object]
"""Objects by their id."""


def snapshot(box: list[Any], earlier: Objects) -> tuple[Callable[[], Any] | None, Objects]:
    """Return a function that makes copies of the state box[0], or None if a copy might differ. The caller must hold no other reference
    to the state. Also return the objects with outside references, to be passed as earlier together with the result of another fold."""
    parts = {id(part): part for part in reachable(box, earlier)}
    del parts[id(box)]
    constants = {key: part for key, part in parts.items() if key in earlier or type(part) is object}
    memo = dict(constants)
    try:
        saved = copy.deepcopy(box, memo)
    except (TypeError, copy.Error) as error:
        raise TypeError(f"the state cannot be cached ({error}): pass the Aggregate a clone function that copies it") from error
    copies = {key: memo[key] for key in parts if key in memo}
    memo.clear()  # it holds temporary objects, which would distort the reference counts
    suspects = {key: parts[key] for key in parts if key not in constants and _may_be_shared(key, parts, copies)}
    if suspects:
        return None, constants | suspects
    return lambda: copy.deepcopy(saved[0], dict(constants)), constants


def snapshot_by_clone(box: list[Any], earlier: Objects, clone: Callable[[Any], Any]) -> tuple[Callable[[], Any] | None, Objects]:
    """Like snapshot, but use the application's clone unless its result is doubtful."""
    parts = {id(part): part for part in reachable(box[0], earlier)}
    constants = {key: part for key, part in parts.items() if key in earlier or type(part) is object}
    saved = [clone(box[0])]
    copies = counterparts(box[0], saved[0], constants)
    doubtful = {key for key in copies if _is_doubtful(key, parts, copies)} if copies else set[int]()
    if copies is not None and not doubtful:
        return lambda: clone(saved[0]), constants
    parts, copies, saved = {}, None, []  # they would distort the reference counts
    try:
        copier, shared = snapshot(box, earlier)
    except Exception:  # noqa: BLE001 - classes refuse copying with arbitrary exceptions
        copier, shared = None, constants | {id(part): part for part in reachable(box, earlier) if id(part) in doubtful}
    may_be_constants = shared.keys() > earlier.keys()  # the next fold will show it
    if not copier and not may_be_constants:
        warn("the state is not cached: clone must return an exact, deep copy in which constants keep their identity")
    return copier, shared


def _is_doubtful(key: int, parts: Objects, copies: Objects) -> bool:
    if parts[key] is not copies[key]:
        return _may_be_shared(key, parts, copies)
    return is_mutable(parts[key]) or not isinstance(parts[key], Hashable) or _may_be_shared(key, parts, {})


def _may_be_shared(key: int, parts: Objects, copies: Objects) -> bool:
    if key in copies:
        return not hasattr(sys, "getrefcount") or sys.getrefcount(parts[key]) > sys.getrefcount(copies[key])
    part = parts[key]
    return isinstance(part, FunctionType) and bool(part.__closure__ or part.__defaults__)  # deepcopy does not copy its variables
