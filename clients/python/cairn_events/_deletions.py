"""Deleting streams, at once or some time after their last event."""

from __future__ import annotations

from ._appends import Appends
from ._decide import OMITTED
from ._endpoints import write_request
from ._event import new_id
from ._json import encode
from ._requests import CHANGE_LIMIT, Request, path, with_query
from ._warn import warn
from .types import Deletion, DeletionPlan, Expiry, ExpiryRule, PrefixDeletion


def _delete_request(stream: str, before: int | None, version: int | None, dry_run: bool) -> Request:
    target = with_query(path("streams", stream), {"before": before})
    if before is not None and "?" not in target:  # without the parameter, the whole stream would be deleted
        raise ValueError(f"before must be a version, not {before!r}")
    request = write_request("DELETE", target, dry_run=dry_run, slow=True)
    request.header["Idempotency-Key"] = new_id()
    if version is not None:
        request.header["If-Match"] = f'"{version}"'
    return request


class Deletions(Appends):
    """The methods that delete streams."""

    async def delete(self, stream: str, *, before: int | None = OMITTED, version: int | None = None) -> Deletion:
        """Delete a stream for good. With before it acts like truncate, except that None deletes the whole stream, with a warning.

        No node returns the events any more. To repeat it changes nothing. version is the expected version of the stream:
        if it differs, the call raises ConditionFailed."""
        if before is None:
            warn(f"before=None deletes all of {stream}: omit before if that is intended, or call truncate")
        deletion: Deletion = await self._caller.fetch(_delete_request(stream, None if before is OMITTED else before, version, dry_run=False))
        return deletion

    async def truncate(self, stream: str, *, before: int, version: int | None = None) -> Deletion:
        """Permanently delete the events of a stream whose version is less than before. version is as in delete."""
        if type(before) is not int or before < 1:
            raise ValueError(f"before must be the first version to keep, not {before!r}")
        return await self.delete(stream, before=before, version=version)

    async def plan_deletion(self, stream: str, *, before: int | None = None, version: int | None = None) -> DeletionPlan:
        """Report what delete or truncate would remove. Nothing is changed."""
        result: DeletionPlan = await self._caller.fetch(_delete_request(stream, before, version, dry_run=True))
        return result

    async def delete_streams(self, prefix: str, *, dry_run: bool = False) -> PrefixDeletion:
        """Permanently delete every stream whose name begins with prefix, which must not be empty. The node works in batches, so
        repeat the call after an error. dry_run only reports what would be deleted."""
        request = write_request("DELETE", with_query("/v1/streams", {"prefix": prefix}), dry_run=dry_run, slow=True)
        request.header["Idempotency-Key"] = new_id()
        result: PrefixDeletion = await self._caller.fetch(request)
        return result

    async def plan_expiry(self, category: str, after: str) -> ExpiryRule:
        """Report how many streams an expiry rule would delete now. Nothing is changed."""
        result: ExpiryRule = await self._caller.fetch(write_request("PUT", path("expiry", category), {"after": after}, dry_run=True, slow=True))
        return result

    async def expiry(self) -> Expiry:
        """Return all expiry rules."""
        result: Expiry = await self._caller.fetch(Request("/v1/expiry"))
        return result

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
