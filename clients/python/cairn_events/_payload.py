"""Converts common Python values in event data and metadata to JSON values."""

from __future__ import annotations

from dataclasses import fields
from datetime import date, datetime, time
from enum import Enum
from typing import Any
from uuid import UUID

from ._event import rfc3339
from ._pydantic import is_model, model_payload, warn_if_misread

_SCALARS = frozenset({str, int, float, bool, type(None)})


def payload(value: object) -> Any:
    """Convert dataclasses, Pydantic models, enums, dates, times and UUIDs at any depth. Other values are left for the encoder to accept or reject."""
    try:
        return _converted(value)
    except RecursionError:
        raise ValueError("the payload has a circular reference or is nested too deeply") from None


def _converted(value: Any) -> Any:
    kind: type[Any] = value.__class__
    if kind in _SCALARS:
        return value
    if issubclass(kind, dict):
        return {name if name.__class__ in (str, tuple) else _converted(name): _converted(member) for name, member in value.items()}
    if issubclass(kind, (list, tuple)):
        return [_converted(member) for member in value]
    if hasattr(kind, "__dataclass_fields__"):
        stored = _fields_of(value)
        warn_if_misread(value, stored, _fields_of)
        return stored
    if is_model(kind):
        return model_payload(value)
    return _scalar(value)


def _fields_of(value: Any) -> dict[str, Any]:
    return {field.name: _converted(getattr(value, field.name)) for field in fields(value)}


def _scalar(value: object) -> Any:
    if isinstance(value, Enum):
        return _converted(value.value)
    if isinstance(value, datetime):
        return rfc3339(value)
    if isinstance(value, (date, time)):
        return value.isoformat()
    return str(value) if isinstance(value, UUID) else value
