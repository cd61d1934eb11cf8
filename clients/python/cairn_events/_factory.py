"""Detects state that leaks between decisions because the results of a factory share an object."""

from __future__ import annotations

from collections.abc import Callable, Generator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any

from ._objects import Contents, class_attributes, is_mutable, is_record, reachable
from ._warn import warn

_REUSED = (
    "an object that all results of begin share was modified: create it inside begin (in __init__, not as a class attribute), "
    "or keep it out of the state"
)

# Modified objects by their id. Later decisions must not start from them either.
_corrupted: dict[int, object] = {}


class SharedParts:
    """The mutable objects that two results of a factory share, including class attributes.

    With allow_services, those that may be services or caches only cause a warning: nested instances, and class attributes with
    private or upper-case names."""

    def __init__(self, create: Callable[[], object] | None, allow_services: bool = False) -> None:
        self._parts: list[Any] = []
        if not create:
            return
        state = create()
        own = {id(part): part for part in reachable(state)}
        shared = [part for part in reachable(create(), own) if id(part) in own] if own else []
        inherited = [item for part in own.values() for item in class_attributes(part)]
        roots = (*shared, *(member for _, member in inherited))
        self._parts = [part for part in reachable(roots) if is_mutable(part)]
        self._strict = {id(part) for part in self._parts}
        if allow_services:
            services = {id(part) for part in self._parts if part is not state and is_record(part.__class__) and not isinstance(part, (dict, list))}
            public = (state, *(member for name, member in inherited if name[0].islower()))
            self._strict &= {id(part) for part in reachable(public, services)} - services

    def guard(self) -> AbstractContextManager[None]:
        """Raise TypeError after the block if it, or an earlier one, has modified a shared object."""
        return self._guard() if self._parts else nullcontext()

    @contextmanager
    def _guard(self) -> Generator[None, None, None]:
        originals = [Contents(part) for part in self._parts]
        try:
            yield
        finally:
            modified = [original.owner for original in originals if original.is_outdated()]
            _corrupted.update({id(part): part for part in modified if id(part) in self._strict})
            if any(key in _corrupted for key in self._strict):
                raise TypeError(_REUSED)
            if modified:
                warn(_REUSED)
