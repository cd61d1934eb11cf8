"""How events have the items of the OpenAI Agents SDK."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from typing import Any, cast

from ._agents import LARGEST
from ._json import encode

FORM = "responses"
"""Says that an item is one of this SDK. Those of the one for JavaScript have other members."""

# A node takes JSON of 128 levels.
_DEEPEST = 100


def plain(item: Any) -> Any:
    """Return an item with plain numbers, also if the client reads those with a fraction as Decimal. What JSON lacks is a TypeError or
    a ValueError."""
    return json.loads(encode(item))


def fits(item: Any) -> bool:
    """Tell whether an event can have an item in its data. Half an emoji is no text for a node."""
    text = encode(item)
    size = len(text.encode(errors="replace"))
    return size <= LARGEST and not re.search("[\ud800-\udfff]", text) and _depth(item) <= _DEEPEST


def _depth(value: Any) -> int:
    if isinstance(value, dict):
        value = list(cast("dict[str, Any]", value).values())
    return 1 + max(map(_depth, cast("list[Any]", value)), default=0) if isinstance(value, (list, tuple)) else 0


def canonical(item: Any) -> str:
    """Return the same text for equal items, in whatever order their members are."""
    return json.dumps(plain(item), sort_keys=True)


def result_of(item: Any) -> str | None:
    """Return the id of the call of a tool whose result an item is; None = it is something else."""
    call: str | None = item.get("call_id") if str(item.get("type")).endswith("_output") else None
    return call


def approved(items: Sequence[Any]) -> list[str]:
    """Return the calls that have a result among the items, but were made before them. A person had to approve these."""
    return [call for i, item in enumerate(items) if (call := result_of(item)) and all(one.get("call_id") != call for one in items[:i])]


def has_result(items: Sequence[Any], call: str) -> bool:
    """Tell whether a call has its result. Some models use an id again, so the last call with it counts."""
    return next((result_of(item) == call for item in reversed(items) if item.get("call_id") == call), False)
