"""The record of a decision's selection in the metadata of its events."""

from __future__ import annotations

import json
from dataclasses import replace
from decimal import Decimal
from typing import Any, cast

from ._event import Event
from ._json import encode


def _is_record(value: object) -> bool:
    """Distinguish a record that was copied from another event from an application's own decided_on, such as a date."""
    if not isinstance(value, dict) or not value:
        return False
    record = cast("dict[str, Any]", value)
    kinds: dict[str, type] = {"streams": list, "query": dict, "row": dict}
    if not all(name in kinds and isinstance(part, kinds[name]) for name, part in record.items()):
        return False
    return all(isinstance(stream, str) for stream in record.get("streams", ()))


def recorded(event: Event, selection: dict[str, object]) -> Event:
    """Return a copy of an event with the selection of its decision."""
    given: Any = event.meta or {}
    meta: dict[str, Any] = given
    if not isinstance(given, dict):  # such as a dataclass, which an append converts
        meta = json.loads(encode(given), parse_float=Decimal)
    if "decided_on" in meta and not _is_record(meta["decided_on"]):
        raise ValueError('record_decisions and decided_on would overwrite meta["decided_on"]: rename the field, or omit the option')
    return replace(event, meta={**meta, "decided_on": selection})
