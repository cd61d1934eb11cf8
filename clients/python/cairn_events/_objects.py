"""Inspects, copies and restores the objects that make up a state."""

from __future__ import annotations

import copy
import operator
import sys
from collections import defaultdict, deque
from collections.abc import Callable, Container, Iterator
from enum import Enum
from functools import cached_property, lru_cache
from itertools import chain
from types import MemberDescriptorType, SimpleNamespace
from typing import Any

_SCALARS: frozenset[type] = frozenset({type(None), str, int, float, bool})
_CONTAINERS: tuple[type, ...] = (dict, list, set, deque, bytearray)
_COLLECTIONS: tuple[type, ...] = (*_CONTAINERS, tuple, frozenset)


@lru_cache(maxsize=1024)
def is_record(kind: type) -> bool:
    """Report whether attributes of this class are state. Those of loggers, paths and other standard classes are not."""
    if kind is SimpleNamespace or kind.__module__ in ("collections", "__main__"):
        return not issubclass(kind, (Enum, type, tuple))
    return kind.__module__.partition(".")[0] not in sys.stdlib_module_names and not issubclass(kind, (Enum, type, tuple))


@lru_cache(maxsize=1024)
def _declared(kind: type, descriptor: type) -> list[str]:
    return [name for base in kind.__mro__ for name, member in vars(base).items() if isinstance(member, descriptor) and name != "__dict__"]


def _attributes(value: Any) -> dict[str, Any]:
    kind: Any = value.__class__
    if not is_record(kind):
        return {}
    caches = _declared(kind, cached_property)  # filling one is not a modification
    names = _declared(kind, MemberDescriptorType)
    if not caches and not names:
        return dict(getattr(value, "__dict__", {}))
    slots = {name: getattr(value, name) for name in names if hasattr(value, name)}
    return slots | {name: member for name, member in getattr(value, "__dict__", {}).items() if name not in caches}


@lru_cache(maxsize=1024)
def _mutable_defaults(kind: type) -> dict[str, object]:
    members = {name: member for base in reversed(kind.__mro__) if is_record(base) for name, member in vars(base).items()}
    return {name: member for name, member in members.items() if not name.startswith("__") and is_mutable(member) and not hasattr(member, "__get__")}


def class_attributes(value: Any) -> list[tuple[str, object]]:
    """Return the mutable attributes that an object inherits from its class."""
    kind: Any = value.__class__
    return [item for item in _mutable_defaults(kind).items() if item[0] not in getattr(value, "__dict__", ())] if is_record(kind) else []


def _items(value: Any) -> list[Any]:
    """Return the elements of a container. For a dict, keys and values alternate."""
    if issubclass(value.__class__, dict):
        return [*chain(*value.items())]
    return [*value] if issubclass(value.__class__, _COLLECTIONS) else []


def _members(value: object) -> list[Any]:
    return [*_items(value), *_attributes(value).values()]


def is_mutable(value: Any) -> bool:
    """Report whether Contents tracks this object."""
    frozen = getattr(getattr(value.__class__, "__dataclass_params__", None), "frozen", False)
    return issubclass(value.__class__, _CONTAINERS) or is_record(value.__class__) and not frozen


def reachable(root: object, opaque: Container[int] = ()) -> Iterator[object]:
    """Yield each object in root once, before inspecting it. Scalars are omitted, as are the members of objects whose id is in opaque."""
    seen: set[int] = set()
    pending = [root]
    while pending:
        value = pending.pop()
        if type(value) not in _SCALARS and id(value) not in seen:
            seen.add(id(value))
            yield value
            if id(value) not in opaque:
                pending += _members(value)


def counterparts(root: object, copied: object, constants: Container[int]) -> dict[int, object] | None:
    """Return the copy of each object in root by the original's id, or None if a value, a class or the identity of a constant is lost."""
    found: dict[int, object] = {}
    pending: list[tuple[Any, Any]] = [(root, copied)]
    while pending:
        a, b = pending.pop()
        if a is b and a.__class__ in _SCALARS:
            continue
        if a.__class__ is not b.__class__ or id(a) in constants and a is not b:
            return None
        if a.__class__ in _SCALARS:
            if a != b:
                return None
        elif id(a) in found:
            if found[id(a)] is not b:
                return None
        elif id(a) not in constants:
            found[id(a)] = b
            items, others, attributes, named = _items(a), _items(b), _attributes(a), _attributes(b)
            if len(items) != len(others) or attributes.keys() != named.keys():
                return None
            if issubclass(a.__class__, (set, frozenset)):
                items, others = sorted(items, key=hash), sorted(others, key=hash)
            pending += zip(items, others, strict=True)
            if attributes:
                pending += [(member, named[name]) for name, member in attributes.items()]
    return found


def detached(root: object, modified: list[object]) -> object:
    """Return root with copies of the modified objects and of those that contain them. All others keep their identity."""
    kept = {id(part): part for part in reachable(root)}
    parents: defaultdict[int, list[int]] = defaultdict(list)
    for key, part in kept.items():
        for member in _members(part):
            parents[id(member)].append(key)
    pending = [id(part) for part in modified]
    while pending:
        key = pending.pop()
        kept.pop(key, None)
        pending += parents.pop(key, [])
    return copy.deepcopy(root, kept)


def watch(root: object) -> Callable[[], bool]:
    """Return a function that reports whether an object in root has been modified since this call."""
    snapshots = [Contents(part) for part in reachable(root) if is_mutable(part)]
    return lambda: any(snapshot.is_outdated() for snapshot in snapshots)


class Contents:
    """A shallow snapshot of an object."""

    def __init__(self, owner: Any) -> None:
        self.owner, self._items, self._attributes = owner, _items(owner), _attributes(owner)

    def is_outdated(self) -> bool:
        """Report whether the object has been modified since the snapshot."""
        attributes = _attributes(self.owner)
        then, now = [*self._items, *self._attributes.values()], [*_items(self.owner), *attributes.values()]
        return len(then) != len(now) or list(attributes) != list(self._attributes) or any(map(operator.is_not, then, now))

    def restore(self) -> None:
        """Reset the object to the snapshot."""
        owner = self.owner
        for name in _attributes(owner):
            object.__delattr__(owner, name)
        getattr(owner, "__dict__", {}).clear()
        for name, member in self._attributes.items():
            object.__setattr__(owner, name, member)
        if not issubclass(owner.__class__, _CONTAINERS):
            return
        owner.clear()
        if issubclass(owner.__class__, dict):
            owner.update(dict(zip(self._items[::2], self._items[1::2], strict=True)))
        elif issubclass(owner.__class__, set):
            owner.update(self._items)
        else:
            owner.extend(self._items)
