"""Validates the read of a decision on nodes that return no basis: those before release 0.7, or before cluster version 9."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from ._calls import Caller
from ._requests import Request, with_query
from .errors import Forbidden
from .types import Condition

_REWRITING = ("$erasures", "$types", "$deletions")
"""The system streams that change how earlier events are read, in the order of Cairn-System-Versions."""


class Stale(Exception):
    """Events may have changed since they were read, so the state must be discarded."""


async def unchanged_since(caller: Caller, sources: Sequence[Request], position: int) -> list[Condition]:
    """Raise Stale if events of the sources were rewritten after position. Otherwise return conditions that fail at the next rewrite,
    or none if the node is older than release 0.6 or the token may not read the events."""
    async def header(source: Request, name: str, **parameters: object) -> str:
        target = with_query(source.target, {"limit": 1, "raw": True, **parameters})
        return (await caller.do(replace(source, target=target, may_be_missing=True, outside_session=True))).header.get(name, "")

    try:
        versions = await header(sources[0], "cairn-system-versions", consistency="local", min_position=position)
    except Forbidden:
        return []
    if not versions:
        return []
    for source in sources:  # after the versions, so that no rewrite can fall between the two checks
        if int(await header(source, "cairn-rewritten") or 0) > position:
            raise Stale
    return [{"stream": stream, "version": int(version)} for stream, version in zip(_REWRITING, versions.split(","), strict=False)]
