"""Copies of a cached state that behave like the original.

A deep copy differs from its original if code outside the state also refers to one of its objects: a marker such as CLOSED is no
longer identical to itself, and a closure keeps reading the original. Such an object has more references than its copy.

If two independent folds produce the same such object, it is a constant, and all copies share it. Until then the state is not cached,
so an unnecessary suspicion costs time but never changes a decision."""

from __future__ import annotations

import copy
import sys
from collections.abc import Callable, Mapping
from types import FunctionType
from typing import Any

from ._objects import reachable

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


def _may_be_shared(key: int, parts: Objects, copies: Objects) -> bool:
    if key in copies:
        return not hasattr(sys, "getrefcount") or sys.getrefcount(parts[key]) > sys.getrefcount(copies[key])
    part = parts[key]
    return isinstance(part, FunctionType) and bool(part.__closure__ or part.__defaults__)  # deepcopy does not copy its variables
