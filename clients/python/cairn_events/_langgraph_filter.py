"""The values and the filters of the long-term memory of LangGraph."""

from __future__ import annotations

import dataclasses
import math
import operator
import re
from collections.abc import Callable
from datetime import date, time
from decimal import Decimal
from enum import Enum
from typing import Any, cast
from uuid import UUID

_ORDERS: dict[str, Callable[[Any, Any], bool]] = {"$gt": operator.gt, "$gte": operator.ge, "$lt": operator.lt, "$lte": operator.le}
_NUMBER = re.compile(r"\s*[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?\s*", re.ASCII | re.IGNORECASE)


def as_json(value: Any) -> Any:
    """Return a value in the form that LangGraph's stores for SQLite and Postgres give it. For example, a datetime becomes a text."""
    if isinstance(value, Enum):
        return as_json(value.value)
    if isinstance(value, dict):
        return {as_json(name) if isinstance(name, (Enum, UUID, date, time)) else name: as_json(one)
                for name, one in cast("dict[object, object]", value).items()}
    if isinstance(value, (list, tuple)):
        return [as_json(one) for one in cast("list[Any]", value)]
    if isinstance(value, (date, time)):
        return value.isoformat()
    if isinstance(value, UUID):
        return str(value)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: as_json(getattr(value, field.name)) for field in dataclasses.fields(value) if not field.name.startswith("_")}
    return None if isinstance(value, float) and not math.isfinite(value) else value


def matches(value: Any, filter: Any) -> bool:
    """Tell whether a value passes a filter. A dict in a filter has operators such as $gt, or some members of the value."""
    if not isinstance(filter, dict):
        return bool(value == as_json(filter))
    members = cast("dict[str, Any]", value) if isinstance(value, dict) else None
    return all(_holds(value, name, wanted) if name.startswith("$") else members is not None and matches(_member(members, name), wanted)
               for name, wanted in cast("dict[str, Any]", filter).items())


def _member(value: Any, name: str) -> Any:
    """Return a member of a value, or None. A name such as address.city is a path, unless a member has that name."""
    members = cast("dict[str, Any]", value) if isinstance(value, dict) else {}
    first, dot, rest = name.partition(".")
    return _member(members.get(first), rest) if dot and name not in members else members.get(name)


def _holds(value: Any, name: str, wanted: Any) -> bool:
    if name in ("$eq", "$ne"):
        return bool(value == as_json(wanted)) == (name == "$eq")
    if name in ("$in", "$nin"):
        return (isinstance(wanted, (list, tuple)) and value in as_json(wanted)) == (name == "$in")
    if name not in _ORDERS:
        raise ValueError(f"unsupported filter operator {name}: use $eq, $ne, $in, $nin, $gt, $gte, $lt or $lte")
    bound = wanted if isinstance(wanted, float) else as_json(wanted)  # infinity is a bound, too
    a, b = _number(value), _number(bound)
    if a is not None and b is not None:
        return _ORDERS[name](a, b)
    return isinstance(value, str) and isinstance(bound, str) and _ORDERS[name](value, bound)


def _number(value: Any) -> float | None:
    """Return the number that a value is, or that a text spells."""
    if isinstance(value, (int, float)):
        return value
    return float(value) if isinstance(value, Decimal) or isinstance(value, str) and _NUMBER.fullmatch(value) else None
