"""The status of a process, derived from its consumer group and its projection."""

from __future__ import annotations

from contextlib import aclosing
from typing import Literal, TypedDict

from ._groups import Groups
from ._rows import Rows


class ProcessStatus(TypedDict):
    """The status of an unfinished process."""

    state: Literal["parked", "retrying", "sleeping", "running"]
    """A process is sleeping in any wait."""
    reason: str
    """Why the process is parked or retrying."""
    paused: bool
    """Its consumer group delivers no events until it is resumed."""


class ProcessStatuses(Groups, Rows):
    """The method that reports the status of a process."""

    async def process_status(self, name: str, tag: str) -> ProcessStatus:
        """Return the status of the process with a tag such as order:7, scanning its group's parked and delayed events.

        Raise NotFound if the process has ended or has not recorded anything yet."""
        group = await self.group(name)
        prefix, paused = group["key"].removeprefix("tag:") + ":", bool(group.get("paused") or group.get("held"))
        if not tag.startswith(prefix):
            raise ValueError(f"workflows of {name} have tags such as {prefix}7, not {tag!r}")
        async with aclosing(self.parked(name)) as parked:
            async for event in parked:
                if event.get("key") == tag:
                    return {"state": "parked", "reason": event.get("reason", ""), "paused": paused}
        async with aclosing(self.delayed(name)) as delayed:
            async for retry in delayed:
                if retry.get("key") == tag:
                    return {"state": "retrying", "reason": retry.get("reason", ""), "paused": paused}
        row = await self.row(name, f"{name}-{tag.removeprefix(prefix)}")
        return {"state": "sleeping" if row["state"].get("waiting") else "running", "reason": "", "paused": paused}
