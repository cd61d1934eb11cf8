"""Converts Pydantic models to JSON values, and reports the fields that would not read back.

Pydantic's serialization is not reversible, and stored events cannot be corrected. The client therefore warns about a value that the JSON
form lacks, or that its own model would misread. Neither is an error: masks and base classes are how Pydantic keeps secrets out of its
output, and another program may be the reader.
The messages never contain values, which may be secret. Pydantic is an optional dependency, so this module does not import it."""

from __future__ import annotations

import json
import math
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import fields
from typing import Any

from ._json import encode
from ._warn import warn
from .errors import LostValueWarning

_MASK = "**********"


def is_model(kind: type) -> bool:
    """Report whether a class is a model of Pydantic 2 or 1."""
    return hasattr(kind, "model_dump") or hasattr(kind, "__fields_set__")


def model_payload(model: Any) -> Any:
    """Return the JSON form of a model. Warn if it lacks one of the model's values."""
    stored = _dump(model)
    _check_fields(model, stored, model.__class__.__name__)
    warn_if_misread(model, stored, _dump)
    return stored


def _dump(model: Any) -> Any:
    if hasattr(model.__class__, "model_dump"):
        return model.model_dump(mode="json", by_alias=True)  # validation expects the aliases
    return json.loads(model.json(by_alias=True))


def _keys(kind: Any) -> dict[str, str]:
    """Return the JSON key of each field of a model or a dataclass, except for the fields that the class excludes."""
    declared = getattr(kind, "__pydantic_fields__", None) or getattr(kind, "model_fields", None)
    if declared is not None:
        return {name: field.serialization_alias or name for name, field in declared.items() if not field.exclude}
    if hasattr(kind, "__dataclass_fields__"):
        return {field.name: field.name for field in fields(kind)}
    if hasattr(kind, "__fields_set__"):
        return {name: field.alias for name, field in getattr(kind, "__fields__", {}).items()}
    return {}


def _has_serializer(kind: Any, name: str) -> bool:
    """Report whether the application has chosen the JSON form of a field with a field_serializer that replaces Pydantic's."""
    decorators = getattr(kind, "__pydantic_decorators__", None)
    if decorators is None:
        return False
    return any(name in serializer.info.fields and serializer.info.mode == "plain" for serializer in decorators.field_serializers.values())


def _check_fields(model: Any, stored: Any, path: str) -> None:
    if getattr(model.__class__, "__pydantic_root_model__", False):
        _check_value(model.root, stored, path)
    elif stored.__class__ is dict:
        for name, key in _keys(model.__class__).items():
            if key in stored and not _has_serializer(model.__class__, name):
                _check_value(getattr(model, name, None), stored[key], f"{path}.{name}")
        extra: dict[str, Any] = getattr(model, "__pydantic_extra__", None) or {}
        for name in extra.keys() & stored.keys():
            _check_value(extra[name], stored[name], f"{path}.{name}")


def _check_value(value: Any, stored: Any, path: str) -> None:
    """Warn if stored, the JSON form of value, has lost a part of it."""
    kind: type[Any] = value.__class__
    _check_scalar(value, stored, path)
    if issubclass(kind, Mapping) and stored.__class__ is dict:
        for member, stored_member in zip(value.values(), stored.values(), strict=False):
            _check_value(member, stored_member, f"{path}[]")
    elif issubclass(kind, (list, tuple, set, frozenset, deque)) and stored.__class__ is list:
        for member, stored_member in zip(value, stored, strict=False):
            _check_value(member, stored_member, f"{path}[]")
    else:
        _check_subclass(value, stored, path)
        _check_fields(value, stored, path)


def _check_scalar(value: Any, stored: object, path: str) -> None:
    kind: type[Any] = value.__class__
    if hasattr(kind, "get_secret_value") and stored in (_MASK, str(value)) and stored not in ("", value.get_secret_value()):
        warn(f"{path}: only the mask of a {kind.__name__} is stored. To keep a secret out of the log, declare it with Field(exclude=True); "
             "use a plain type only if every reader may see the value", LostValueWarning)
    if kind is float and stored is None and not math.isfinite(value):
        warn(f"{path}: {value} is not JSON, and is stored as null; replace it with None or a number", LostValueWarning)


def _check_subclass(value: Any, stored: Any, path: str) -> None:
    """Warn if value was serialized as one of its base classes, which Pydantic does if a field declares that class."""
    if stored.__class__ is not dict:
        return
    keys = _keys(value.__class__)
    present = {name for name, key in keys.items() if key in stored}
    missing = [name for name in keys if name not in present and getattr(value, name, None) is not None]
    has_custom_form = stored and not present
    if not missing or has_custom_form:
        return
    for base in value.__class__.__mro__[1:]:
        if set(_keys(base)) == present:
            for name in missing:
                warn(f"{path}.{name}: is not stored, because {path} is declared as {base.__name__}. To keep a secret out of the log, "
                     f"declare it with Field(exclude=True), or pass a {base.__name__}; "
                     f"declare {value.__class__.__name__} only if every reader may see all of its fields", LostValueWarning)
            return


def warn_if_misread(value: Any, stored: Any, dump: Callable[[Any], Any]) -> None:
    """Warn if value is a Pydantic model or dataclass that its class does not restore from stored, which is dump(value)."""
    kind = value.__class__
    parse = kind.__pydantic_validator__.validate_json if hasattr(kind, "__pydantic_validator__") else getattr(kind, "parse_raw", None)
    if parse is None:
        return
    text = encode(stored)
    try:
        restored = parse(text)
        field = None if restored == value else _difference(stored, dump(restored))
        outcome = "reads it back as another value"
    except Exception as error:  # noqa: BLE001 - the application's validators may raise anything
        field = _rejected_field(error)
        outcome = "rejects it when reading"
    if field is not None:
        warn(f"{kind.__name__}{field}: the value is stored, but the model {outcome}; make the field's aliases, validators and serializers agree")


def _rejected_field(error: Any) -> str:
    if error.__class__.__name__ != "ValidationError" or not callable(getattr(error, "errors", None)):
        return ""
    return "".join("[]" if part.__class__ is int else f".{part}" for part in error.errors()[0]["loc"])


def _difference(stored: Any, restored: Any) -> str | None:
    """Return the path of the first difference between two JSON values, or None if there is none."""
    if stored.__class__ is dict and restored.__class__ is dict:
        members = [(f".{key}", stored[key], restored.get(key)) for key in stored]
    elif stored.__class__ is list and restored.__class__ is list and len(stored) == len(restored):
        if sorted(map(repr, stored)) == sorted(map(repr, restored)):  # the list may stand for a set
            return None
        members = [("[]", a, b) for a, b in zip(stored, restored, strict=True)]
    else:
        return None if stored == restored else ""
    for step, a, b in members:
        rest = _difference(a, b)
        if rest is not None:
            return step + rest
    return None
