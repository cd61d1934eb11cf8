"""The filters of a search in the long-term memory of LangGraph."""

from __future__ import annotations

import math
import operator
from collections.abc import Callable
from typing import Any, cast

_ORDERS: dict[str, Callable[[float, float], bool]] = {"$gt": operator.gt, "$gte": operator.ge, "$lt": operator.lt, "$lte": operator.le}


def matches(value: Any, filter: Any) -> bool:
    """Tell whether a value passes a filter. A dict in a filter has operators such as $gt, or some members of the value."""
    if not isinstance(filter, dict):
        return bool(value == _listed(filter))
    members = cast("dict[str, Any]", value) if isinstance(value, dict) else None
    return all(_holds(value, name, wanted) if name.startswith("$") else members is not None and matches(members.get(name), wanted)
               for name, wanted in cast("dict[str, Any]", filter).items())


def _holds(value: Any, name: str, wanted: Any) -> bool:
    if name in ("$eq", "$ne"):
        return bool(value == _listed(wanted)) == (name == "$eq")
    if name in ("$in", "$nin"):
        return (isinstance(wanted, (list, tuple)) and value in _listed(wanted)) == (name == "$in")
    if name not in _ORDERS:
        raise ValueError(f"a filter can't have {name}: use $eq, $ne, $in, $nin, $gt, $gte, $lt or $lte")
    return _ORDERS[name](_number(value), _number(wanted))


def _listed(value: Any) -> Any:
    """Return a value with lists for its tuples, as JSON has them."""
    return [_listed(one) for one in cast("list[Any]", value)] if isinstance(value, (list, tuple)) else value


def _number(value: Any) -> float:
    """What is no number is neither larger nor smaller than anything."""
    try:
        return math.nan if isinstance(value, bool) else float(value)
    except (TypeError, ValueError, OverflowError):
        return math.nan
