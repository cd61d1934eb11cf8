"""The schema registry."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ._endpoints import Endpoints, write_request
from ._requests import Request, path, with_query
from .errors import NotLive
from .types import Registered, ReleaseStatus, SchemaTrial, TypesTypes


def _schema_path(type: str, version: int) -> str:
    return path("types", type, "schemas", str(version))


class Schemas(Endpoints):
    """The methods that manage the schemas of event types."""

    async def register_schema(
        self, type: str, version: int, registration: Mapping[str, object], *, wait: bool = True, force: bool = False, drop_deleted: Sequence[str] = (),
    ) -> Registered:
        """Register the next schema version of an event type permanently, and by default wait until it is active, which may require
        rebuilding projections. The call is idempotent. force accepts a schema that stops rows of projections with guards.
        Otherwise that raises BadDefinition, or NotLive if nodes find the event after the request has returned.

        If rebuilt projections would lose the contribution of deleted events, the call raises DropsDeleted.
        drop_deleted names the projections that may lose it permanently."""

        def is_active(types: list[TypesTypes]) -> bool:
            if not any(one["type"] == type and max(one["newest"], one.get("pending", 0)) >= version for one in types):
                raise NotLive(f"schema {version} of type {type} is not registered, because its release was abandoned: stream $types has the reason")
            return any(one["type"] == type and one["newest"] >= version for one in types)

        def is_released(status: ReleaseStatus) -> bool:
            if status["state"] == "abandoned":
                raise NotLive(f"schema {version} of type {type} is not registered, because its release was abandoned: {status.get('reason')}")
            return status["state"] == "live"

        dropped = drop_deleted if isinstance(drop_deleted, str) else ",".join(drop_deleted)
        target = with_query(_schema_path(type, version), {"stop_rows": force, "drop_deleted": dropped})
        registered: Registered = await self._caller.fetch(write_request("PUT", target, dict(registration)))
        if wait and registered.get("pending"):
            if "release" in registered:
                release = path("releases", str(registered["release"]))
                await self._poll(lambda: self._caller.fetch(Request(release)), is_released)
            else:
                await self._poll(self.types, is_active)
            registered["pending"] = False
        return registered

    async def try_schema(self, type: str, version: int, registration: Mapping[str, object]) -> SchemaTrial:
        """Report how a schema would affect stored events, projections and writers. Nothing is registered."""
        result: SchemaTrial = await self._caller.fetch(write_request("PUT", _schema_path(type, version), dict(registration), dry_run=True))
        return result

    async def schema(self, type: str, version: int) -> dict[str, Any]:
        """Return a schema version as it was registered."""
        result: dict[str, Any] = await self._caller.fetch(Request(_schema_path(type, version)))
        return result

    async def types(self) -> list[TypesTypes]:
        """Return the event types that have schemas, with their versions."""
        result: list[TypesTypes] = (await self._caller.fetch(Request("/v1/types")))["types"]
        return result
