"""How events have the values of LangGraph: packed, because long threads repeat their messages at each step."""

from __future__ import annotations

import base64
import zlib
from collections.abc import Collection, Iterator, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any, cast

import ormsgpack
from langgraph.checkpoint.serde.base import SerializerProtocol
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.checkpoint.serde.jsonplus import EXT_NUMPY_ARRAY, EXT_PYDANTIC_V1, EXT_PYDANTIC_V2, JsonPlusSerializer

from ._agents import LARGEST, joined
from ._event import Event

_PACKED = "+zlib"
# What an event has besides its value.
_HEAD = 50_000

Snapshot = Future[tuple[str, bytes]]
"""The format and the bytes of a value, or the serializer's error. It is always done."""


def snapshot(serde: SerializerProtocol, value: Any) -> Snapshot:
    """Serialize a value as it is now. Call it before any wait: LangGraph goes on while it saves, and a node may change the value in
    place. An error is kept for pack, so that what came earlier is still saved."""
    taken: Snapshot = Future()
    try:
        taken.set_result(serde.dumps_typed(value))
    except Exception as error:
        taken.set_exception(error)
    return taken


def pack(serde: SerializerProtocol, value: Snapshot) -> tuple[str, bytes]:
    """Return the format and the bytes of a value. A TypeError says that it could not be read again."""
    try:
        format, blob = value.result()
        serde.loads_typed((format, blob))
    except Exception as error:
        raise TypeError(f"the state has a value that can't be saved: {error}") from error
    if lost := lost_classes(serde, format, blob):
        raise TypeError(f"the state has a value that can't be read again: LangGraph would read an object of {lost} as None. "
                        "Define the class at the top of a module, and let its constructor take all of its fields")
    return format + _PACKED, zlib.compress(blob, 1)


def unpack(data: Mapping[str, Any], others: Sequence[Event]) -> tuple[str, bytes] | None:
    """Return the format and the bytes of an event's value. others have its parts; None = some are missing."""
    blob = base64.b64decode(data["bytes"]) if "bytes" in data else joined(data["parts"], others)
    return None if blob is None else (data["format"].removesuffix(_PACKED), zlib.decompress(blob))


@dataclass(frozen=True)
class _Object:
    """Stands for an object in a value."""

    lost: frozenset[str]
    """The classes of the objects in it, or of itself, that can't be made."""


def lost_classes(serde: SerializerProtocol, format: str, blob: bytes, channels: Collection[str] | None = None) -> str:
    """Name the classes of the objects in a value that LangGraph's serializer reads as None. It does so without a word if it can't call
    the constructor. Of a checkpoint, channels says which values count."""
    if isinstance(serde, EncryptedSerializer) and "+" in format:
        format, cipher = format.split("+", 1)
        return lost_classes(serde.serde, format, serde.cipher.decrypt(cipher, blob), channels)
    if not isinstance(serde, JsonPlusSerializer) or format != "msgpack":
        return ""

    def read(data: bytes) -> Any:
        return ormsgpack.unpackb(data, ext_hook=look, option=ormsgpack.OPT_NON_STR_KEYS)

    def look(code: int, data: bytes) -> _Object:
        if code >= EXT_NUMPY_ARRAY:  # these name no class
            return _Object(frozenset())
        module, name, *fields = read(data)
        lost = frozenset(_lost_in(fields))
        # A pydantic model that can't be made comes back as its fields.
        if lost or code in (EXT_PYDANTIC_V1, EXT_PYDANTIC_V2) or serde.loads_typed((format, ormsgpack.packb(ormsgpack.Ext(code, data)))) is not None:
            return _Object(lost)
        return _Object(frozenset([f"{module}.{name}"]))

    value = read(blob)
    if channels is not None:
        value = [value["checkpoint"]["channel_values"].get(channel) for channel in channels]
    return " and ".join(sorted({*_lost_in(value)}))


def _lost_in(value: Any) -> Iterator[str]:
    if isinstance(value, _Object):
        yield from value.lost
    elif isinstance(value, dict):
        yield from _lost_in([*cast("dict[object, object]", value).items()])
    elif isinstance(value, (list, tuple)):
        for one in cast("Sequence[Any]", value):
            yield from _lost_in(one)


def inline(blob: bytes) -> str | None:
    """Return a value as text for the data of its event; None = it is too large."""
    return base64.b64encode(blob).decode() if len(blob) * 4 // 3 < LARGEST - _HEAD else None
