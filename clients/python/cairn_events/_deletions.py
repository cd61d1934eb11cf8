"""Deleting streams, at once or some time after their last event."""

from __future__ import annotations

from ._appends import Appends
from ._event import new_id
from ._json import encode
from ._requests import CHANGE_LIMIT, Request, path, with_query
from .types import Deletion, ExpiryRule


class Deletions(Appends):
    """The methods that delete streams."""

    async def delete(self, stream: str, *, before: int | None = None) -> Deletion:
        """Delete a stream for good, or with before only the versions before that one.

        No node returns the events any more. To repeat it changes nothing."""
        if before is not None and not str(before):
            raise ValueError("before must be a version, not an empty string")
        target = with_query(path("streams", stream), {"before": before})
        request = Request(target, "DELETE", header={"Idempotency-Key": new_id()}, leader=True, write=True, limit=CHANGE_LIMIT)
        deletion: Deletion = await self._caller.fetch(request)
        return deletion

    async def expire(self, category: str, after: str | None) -> ExpiryRule | None:
        """Delete each stream of a category that long after its last event, such as "30d". None ends this rule.

        It needs the right to administer."""
        target = path("expiry", category)
        if after is None:
            await self._caller.fetch(Request(target, "DELETE", leader=True, write=True))
            return None
        body = encode({"after": after}).encode()
        rule: ExpiryRule = await self._caller.fetch(Request(target, "PUT", body, leader=True, write=True, limit=CHANGE_LIMIT))
        return rule
