"""How events have the items of the OpenAI Agents SDK."""

from __future__ import annotations

import json
from collections.abc import Sequence
from decimal import Decimal
from typing import Any, cast

from ._agents import LARGEST
from ._json import encode

FORM = "responses"
"""Says that an item is one of this SDK. Those of the one for JavaScript have other members."""

# A node takes JSON of 128 levels.
_DEEPEST = 100


def plain(item: Any) -> Any:
    """Return an item as the SDK's own sessions return it, also if the client reads numbers with a fraction as Decimal. What they refuse
    is a TypeError or a ValueError."""
    return json.loads(json.dumps(item, default=_number))


def _number(value: Any) -> Any:
    return json.loads(encode(value)) if isinstance(value, Decimal) else json.JSONEncoder().default(value)


def field_of(item: Any, name: str) -> Any:
    """Return a field of an item, or None. An item may be any JSON: EncryptedSession, for example, stores envelopes."""
    return cast("dict[str, Any]", item).get(name) if isinstance(item, dict) else None


def size_in_event(item: Any) -> int | None:
    """Return the bytes of an item in the data of an event; None = a node doesn't take it there."""
    try:
        size = len(encode(item).encode())
    except ValueError:  # NaN, or half an emoji
        return None
    return size if size <= LARGEST and _depth(item) <= _DEEPEST else None


def _depth(value: Any) -> int:
    if isinstance(value, dict):
        value = list(cast("dict[str, Any]", value).values())
    return 1 + max(map(_depth, cast("list[Any]", value)), default=0) if isinstance(value, (list, tuple)) else 0


def canonical(item: Any) -> str:
    """Return the same text for equal items, in whatever order their members are."""
    return json.dumps(item, sort_keys=True)


def result_of(item: Any) -> str | None:
    """Return the id of the call of a tool whose result an item is; None = it is something else."""
    call: str | None = field_of(item, "call_id") if str(field_of(item, "type")).endswith("_output") else None
    return call


def approved(items: Sequence[Any]) -> list[str]:
    """Return the calls that have a result among the items, but were made before them. A person had to approve these."""
    return [call for i, item in enumerate(items) if (call := result_of(item)) and all(field_of(one, "call_id") != call for one in items[:i])]


def has_result(items: Sequence[Any], call: str) -> bool:
    """Tell whether a call has its result. Some models use an id again, so the last call with it counts."""
    return next((result_of(item) == call for item in reversed(items) if field_of(item, "call_id") == call), False)
