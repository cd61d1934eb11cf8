"""Definition and status of projections."""

from __future__ import annotations

from collections.abc import Mapping

from ._endpoints import Endpoints, write_request
from ._json import encode
from ._requests import CHANGE_LIMIT, Request, path, with_query
from .errors import NotLive
from .types import Attempt, Defined, Projection


class Projections(Endpoints):
    """The methods that manage projections."""

    async def define_projection(
        self, name: str, definition: Mapping[str, object], *, wait: bool = True, force: bool = False, drop_deleted: bool = False,
    ) -> Defined:
        """Create or update a projection, and by default wait until it is live. The call is idempotent.

        An invalid definition raises BadDefinition. force accepts one that fails for every event tried, or that has guards and stops rows.

        The rules receive the schema versions that this client pins, unless the definition states others in "schemas".

        If new rules need more of deleted events than was retained, and totals would lose their contribution, the call raises
        DropsDeleted. drop_deleted accepts that loss, which reverting does not undo. Nodes before 0.8 do not ask."""
        target = with_query(path("projections", name), {"force": force, "drop_deleted": drop_deleted})
        defined: Defined = await self._caller.fetch(write_request("PUT", target, dict(definition)))
        if wait and defined["state"] != "live":
            await self.wait_live(name, defined["generation"])
            defined["state"] = "live"
        return defined

    async def wait_live(self, name: str, generation: int) -> None:
        """Wait until a generation (one build) of a projection serves reads and enforces its guards. Raise NotLive if it never will.

        A later build of the same definition, such as the one that an erasure starts, counts as that generation. So does the live
        generation if it has that definition and the build is dropped."""
        request = Request(path("projections", name), header={"Cairn-Awaited": str(generation)})
        await self._poll(lambda: self._caller.fetch(request), lambda status: _is_live(status, generation))

    async def try_projection(
        self, definition: Mapping[str, object], *, after: int | None = None, prefix: str = "", limit: int | None = None, duration: str = "500ms",
    ) -> Attempt:
        """Apply a definition to the events after a position, for a duration of up to "10s", and return the first rows. Nothing is stored."""
        target = with_query("/v1/projections/try", {"after": after, "prefix": prefix, "limit": limit, "timeout": duration})
        result: Attempt = await self._caller.fetch(Request(target, "POST", encode(dict(definition)).encode(), limit=CHANGE_LIMIT))
        return result

    async def projection(self, name: str) -> Projection:
        """Return the definition and the status of a projection."""
        result: Projection = await self._caller.fetch(Request(path("projections", name)))
        return result

    async def projections(self) -> list[Projection]:
        """Return all projections, ordered by name."""
        result: list[Projection] = (await self._caller.fetch(Request("/v1/projections")))["projections"]
        return result

    async def delete_projection(self, name: str) -> None:
        """Delete a projection with its rows and guards. NotFound can also mean that a retried attempt deleted it."""
        await self._caller.fetch(write_request("DELETE", path("projections", name)))


def _continues(build: Projection, generation: int) -> bool:
    """Report whether a build is the awaited generation, or another build of the same definition that stands for it."""
    is_in_range = (build.get("defined") or build["generation"]) <= generation <= build["generation"]
    return build.get("awaited", is_in_range)


def _is_live(status: Projection, generation: int) -> bool:
    """Report whether a generation is live, and raise NotLive if it never will be."""
    build = status if _continues(status, generation) else status.get("next", status)
    failure = f"projection {status['name']} cannot go live"
    if "withdrawn" in build and build["withdrawn"]["generation"] == generation:
        position = build["withdrawn"]["blocked_by"]
    elif not _continues(build, generation):
        if "abandoned" in status and status["abandoned"]["generation"] <= generation:
            raise NotLive(f"{failure}: {status['abandoned']['reason']}")
        raise NotLive(f"{failure}: generation {generation} was replaced by {build['generation']}")
    elif build["state"] != "live" and "blocked" in build:
        position = build["blocked"]["position"]
    else:
        return build["state"] == "live"
    raise NotLive(f"{failure}: no key can be computed for the event at position {position}, so the guards would reject every append")
