"""What the adapters for frameworks of agents share: what was said, values of any size, and refusals."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any

from ._event import Event, new_id
from ._json import encode
from .errors import ConditionFailed

PART = "PartSaved"
"""The type of an event with a piece of a value that is too large for one event. It stands before that event."""
LARGEST = 1_000_000
"""Bytes of a value in one event, which may have 1 MiB."""

# meta may have 64 KiB, also with what a program adds to it.
_MOST_META = 48_000
# So many entries of one event are kept: the last ones.
_MOST_ENTRIES = 200


def said_in(said: Sequence[Mapping[str, str]], most_bytes: int = _MOST_META) -> dict[str, Any]:
    """Return the member of meta that docs/agents.md describes. Texts are cut until all fit: the data have them whole."""
    most = 16_000
    while True:
        entries = [{name: _cut(text, most) for name, text in one.items() if text} for one in said[-_MOST_ENTRIES:]]
        if not most or len(encode(entries).encode()) <= min(most_bytes, _MOST_META):
            return {"said": entries}
        most //= 2


def _cut(text: str, most: int) -> str:
    text = text[:most] + "…" if len(text) > most else text
    return re.sub("[\ud800-\udfff]", "\ufffd", text)  # half an emoji is no text for a node


def words_of(value: Any) -> str:
    """Return any value as a text for what was said."""
    try:
        return value if isinstance(value, str) else encode(value)
    except (TypeError, ValueError):
        return str(value)


def duration(seconds: float) -> str:
    """Return a duration with about three digits."""
    return f"{seconds * 1000:.0f}ms" if seconds < 1 else f"{float(f'{seconds:.3g}'):g}s"


def as_tags(given: str | Iterable[str]) -> list[str]:
    """Return tags as a list. A single one may be a text."""
    return [given] if isinstance(given, str) else list(given)


async def append_parts(append: Callable[[Event], Awaitable[int]], blob: bytes, tags: Sequence[str], begins: bool = False) -> dict[str, Any]:
    """Append a value in parts, and return what stands for it. All have the tags, so an erasure by tag reaches them."""
    name = new_id()
    meta = {"of": name} | ({"begins": True} if begins else {})
    count = 0
    for at in range(0, len(blob), LARGEST):
        piece = blob[at:at + LARGEST]
        await append(Event(PART, piece, id=f"{name}-{count}", content_type="application/octet-stream", tags=tags, meta=meta))
        count += 1
    return {"id": name, "count": count}


def joined(parts: Mapping[str, Any], events: Iterable[Event]) -> bytes | None:
    """Return a value whose parts are among these events, in the order of the log; None = some are missing."""
    pieces = [event.data for event in events if event.type == PART and not event.erased and (event.meta or {}).get("of") == parts["id"]]
    return b"".join(pieces) if len(pieces) == parts["count"] else None


async def collect(events: AsyncGenerator[Event, None]) -> list[Event]:
    return [event async for event in events]


def overtaken(conversation: str, again: str, refusal: ConditionFailed | None = None) -> ConditionFailed:
    """Return the error of a run that has not seen all of its conversation. again says what to do."""
    detail = (f"another run has modified {conversation} concurrently, or it was deleted or erased: {again} to continue from "
              "the current state")
    document = refusal.document if refusal else {"type": "urn:cairn:error:condition-failed", "title": "Concurrent modification", "status": 409}
    return ConditionFailed({**document, "detail": detail})
