"""Erasure of event payloads, for example for GDPR requests."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, cast

from ._endpoints import Endpoints, write_request
from ._event import new_id
from ._reads import texts
from ._requests import Request, path
from .types import Erasure, ErasurePlan


def _erasure_request(tags: list[str], streams: list[str], positions: list[int], *, dry_run: bool, **more: object) -> Request:
    body: dict[str, Any] = {"positions": positions, **more}
    for name, values in (("tag", tags), ("stream", streams)):
        if len(values) == 1:  # older nodes know only the singular
            body[name] = values[0]
        else:
            body[name + "s"] = values
    body = {name: value for name, value in body.items() if value not in (None, False, [])}
    return write_request("POST", "/v1/erasures", body, dry_run=dry_run, position=max(positions, default=0), slow=True)


class Erases(Endpoints):
    """The methods that erase payloads."""

    async def erase(
        self, *, reason: str, tag: str | Iterable[str] = (), stream: str | Iterable[str] = (), positions: Iterable[int] = (),
        projection: str | None = None, row: str | None = None, whole_streams: bool = False, by: str | None = None, key: str = "", wait: bool = False,
    ) -> Erasure:
        """Permanently erase the data and metadata of the events selected by tag, stream, position, or a row of a projection.
        whole_streams extends the selection to all events of their streams.

        Stream names, types, ids, tags, reason and by (the requester) remain in the log, so they must not contain personal data.
        key is an idempotency key, for repeating the call after a restart. With wait, the call returns when the payloads are gone
        from the files of all nodes and the archive, which requires every node to be up."""
        request = _erasure_request(texts(tag), texts(stream), list(positions), dry_run=False,
                                   projection=projection, row=row, whole_streams=whole_streams, reason=reason, by=by)
        request.header["Idempotency-Key"] = key or new_id()
        erasure: Erasure = await self._caller.fetch(request)
        if not wait:
            return erasure
        final: Erasure = await self._poll(lambda: self.erasure(erasure["id"]), lambda status: status.get("gone", False))
        return cast(Erasure, {**erasure, **final})  # only the first response lists what the erasure leaves behind

    async def plan_erasure(
        self, *, tag: str | Iterable[str] = (), stream: str | Iterable[str] = (), positions: Iterable[int] = (),
        projection: str | None = None, row: str | None = None, whole_streams: bool = False,
    ) -> ErasurePlan:
        """Report what erase would erase, and the affected projections, groups and processes. Nothing is changed."""
        request = _erasure_request(texts(tag), texts(stream), list(positions), dry_run=True, projection=projection, row=row, whole_streams=whole_streams)
        result: ErasurePlan = await self._caller.fetch(request)
        return result

    async def erasure(self, id: str) -> Erasure:
        """Return an erasure with the progress of each node."""
        result: Erasure = await self._caller.fetch(Request(path("erasures", id)))
        return result

    async def erasures(self) -> list[Erasure]:
        """Return all erasures, oldest first, without their progress."""
        result: list[Erasure] = (await self._caller.fetch(Request("/v1/erasures")))["erasures"]
        return result
