"""Isolates the initial state of a decision from the functions that modify it."""

from __future__ import annotations

import copy
import gc
from typing import TypeVar

S = TypeVar("S")

_SENTINEL_DEPTH = 4


def copy_state(state: S) -> S:
    """Return a deep copy in which sentinels, made with object(), keep their identity so that `is` still recognizes them."""
    sentinels: dict[int, object] = {}
    level: list[object] = [state]
    for _ in range(_SENTINEL_DEPTH):
        sentinels |= {id(value): value for value in level if type(value) is object}
        level = gc.get_referents(*(value for value in level if not callable(value)))
    return copy.deepcopy(state, sentinels)
