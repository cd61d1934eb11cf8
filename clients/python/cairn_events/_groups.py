"""Management of consumer groups and their parked (dead-lettered) events."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Iterable
from datetime import datetime
from typing import Literal

from ._endpoints import Endpoints, write_request
from ._event import rfc3339
from ._reads import place
from ._requests import Request, path
from .types import DelayedEvent, Group, ParkedEvent


class Groups(Endpoints):
    """The methods that inspect and control consumer groups."""

    async def group(self, name: str) -> Group:
        """Return the definition and the backlog of a group."""
        result: Group = await self._caller.fetch(Request(path("groups", name)))
        return result

    async def groups(self) -> AsyncGenerator[Group, None]:
        """Iterate over all groups, ordered by name."""
        async for item in self._list("/v1/groups", "groups"):
            yield item

    async def delete_group(self, name: str) -> None:
        """Delete a group and its progress. NotFound can also mean that a retried attempt deleted it."""
        await self._caller.fetch(write_request("DELETE", path("groups", name)))

    async def pause_group(self, name: str) -> Group:
        """Stop deliveries. Workers can still acknowledge the events that they have."""
        result: Group = await self._caller.fetch(write_request("POST", path("groups", name, "pause"), {}))
        return result

    async def resume_group(self, name: str) -> Group:
        """Resume the deliveries of a paused group."""
        result: Group = await self._caller.fetch(write_request("POST", path("groups", name, "resume"), {}))
        return result

    async def seek_group(self, name: str, *, position: int | str | None = None, time: datetime | str | None = None) -> Group:
        """Restart a group after a position or from a time, once no event is in flight. Its parked events are discarded."""
        if (position is None) == (time is None):
            raise ValueError("pass either position or time")
        request = write_request("POST", path("groups", name, "seek"), {"position": position} if time is None else {"time": rfc3339(time)}, slow=True)
        request.position, request.log = place(position)
        request.once = True  # a second seek would redeliver events again
        result: Group = await self._caller.fetch(request)
        return result

    async def parked(self, group: str) -> AsyncGenerator[ParkedEvent, None]:
        """Iterate over the parked events of a group with their reasons, in log order."""
        async for item in self._list(path("groups", group, "parked"), "parked"):
            yield item

    async def delayed(self, group: str) -> AsyncGenerator[DelayedEvent, None]:
        """Iterate over the events that are waiting for a retry, earliest first."""
        async for item in self._list(path("groups", group, "delayed"), "delayed"):
            yield item

    async def retry_parked(self, group: str, positions: Iterable[int] | Literal["all"]) -> int:
        """Redeliver the parked events at these positions, or "all". Return their number."""
        return await self._resolve_parked(path("groups", group, "parked", "retry"), positions)

    async def drop_parked(self, group: str, positions: Iterable[int] | Literal["all"]) -> int:
        """Acknowledge the parked events at these positions, or "all", without handling them. Return their number."""
        return await self._resolve_parked(path("groups", group, "parked", "drop"), positions)

    async def _resolve_parked(self, target: str, positions: Iterable[int] | Literal["all"]) -> int:
        if positions == "all":
            request = write_request("POST", target, {})
        elif selected := list(positions):
            request = write_request("POST", target, {"positions": selected}, position=max(selected))
        else:
            return 0  # the API takes a request without positions to mean all
        return int((await self._caller.fetch(request))["events"])
