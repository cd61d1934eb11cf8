"""Erasure of event payloads, for example for GDPR requests."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, cast

from ._endpoints import Endpoints, write_request
from ._event import new_id
from ._reads import texts
from ._requests import Request, path
from .errors import ErasureIncomplete, InvalidRequest
from .types import Erasure, ErasurePlan

_MAX_STREAMS = 100  # that nodes accept in one erasure request
_MAX_WHOLE = 1000  # streams that nodes list in a response


def _erasure_request(tag: list[str], stream: list[str], positions: list[int], *, prefix: str | None, dry_run: bool, **more: object) -> Request:
    body: dict[str, Any] = {"positions": positions, "stream_prefix": prefix, **more}
    for name, values in (("tag", tag), ("stream", stream)):
        if len(values) == 1:  # older nodes know only the singular
            body[name] = values[0]
        else:
            body[name + "s"] = values
    body = {name: value for name, value in body.items() if value not in (None, False, [])}
    return write_request("POST", "/v1/erasures", body, dry_run=dry_run, position=max(positions, default=0), slow=True)


def _locked_until(erasure: Erasure) -> str:
    """Return when the archive's last retention lock expires, or "" if there is none or a node still has the payloads itself."""
    locks = [""]
    for node in erasure["nodes"]:
        if not node["gone"]:
            return ""
        if archive := node.get("archive"):
            locks += [archive.get("kept_until", ""), *(earlier.get("kept_until", "") for earlier in archive.get("earlier", []))]
    return max(locks)


class Erases(Endpoints):
    """The methods that erase payloads."""

    async def erase(
        self, *, reason: str, tag: str | Iterable[str] = (), stream: str | Iterable[str] = (), positions: Iterable[int] = (),
        projection: str | None = None, row: str | None = None, whole_streams: bool = False, end_processes: bool = False,
        prefix: str | None = None, by: str | None = None, key: str = "", wait: bool = False,
    ) -> Erasure:
        """Permanently erase the data and metadata of the events selected by tag, stream, stream prefix, position, or a row of a projection.
        whole_streams extends the selection to all events of their streams. end_processes also ends the processes that the events
        started, without compensation, and erases their streams.

        Stream names, types, ids, tags, reason and by (the requester) remain in the log, so they must not contain personal data.
        key is an idempotency key, for repeating the call after a restart. With wait, the call returns when the payloads are gone
        from the files of all nodes and the archive, which requires every node to be up. It then raises ErasureIncomplete if selected
        events, timers or processes remain, or if a retention lock keeps the data."""
        selection: dict[str, Any] = {"tag": texts(tag), "stream": texts(stream), "positions": list(positions), "projection": projection,
                                     "row": row, "prefix": prefix, "whole_streams": whole_streams, "end_processes": end_processes}
        request = _erasure_request(**selection, dry_run=False, reason=reason, by=by)
        request.header["Idempotency-Key"] = key or new_id()
        erasure: Erasure = await self._send_erasure(request)
        if not wait:
            return erasure
        final: Erasure = await self._poll(
            lambda: self.erasure(erasure["id"]),
            lambda status: bool(status.get("gone") or _locked_until(status)),
            share=1,  # poll rarely, because each request queries all nodes
        )
        erasure = cast(Erasure, {**erasure, **final})  # only the first response lists what the erasure leaves behind
        await self._verify_erasure(selection, erasure)
        return erasure

    async def _verify_erasure(self, selection: dict[str, Any], erasure: Erasure) -> None:
        """Plan the selection again, and raise ErasureIncomplete if anything remains."""
        selections, running = [selection], 0
        remains: list[str] = []
        if selection["row"]:  # an erased row no longer leads to its streams or its processes
            whole = erasure.get("whole", [])
            selections += [{"stream": whole[i:i + _MAX_STREAMS]} for i in range(0, len(whole), _MAX_STREAMS)]
            running = erasure["started"]["count"] if "started" in erasure else 0
        for selected in selections:
            plan = await self.plan_erasure(**selected)
            if "started" not in plan:
                raise ErasureIncomplete(erasure, "nodes up to release 0.5 cannot verify an erasure, so upgrade all nodes")
            running = max(running, plan["started"]["count"])
            if plan["events"]:
                remains.append(f"events or timers still have data ({plan['events']}, from position {plan.get('first')}), so stop their writer and erase them")
                break
        if running:
            remains.append(f"workflows that the events started are unfinished ({running}), so end them")
        if not erasure.get("gone"):
            remains.append(f"a retention lock keeps the data in the archive until {_locked_until(erasure)}")
        if selection["row"] and ("started" not in erasure or len(erasure.get("whole", [])) >= _MAX_WHOLE):
            remains.append("the node did not list all streams and workflows of the row, so verify them with a plan by stream")
        if remains:
            raise ErasureIncomplete(erasure, "; ".join(remains))

    async def _send_erasure(self, request: Request) -> Any:
        """Send the request, and add the next step to an older node's rejection of end_processes."""
        try:
            return await self._caller.fetch(request)
        except InvalidRequest as refused:
            if "end_processes" not in refused.detail:
                raise
            detail = f"{refused.detail}; nodes up to release 0.5 cannot end workflows in an erasure, so upgrade all nodes, or end the workflows first"
            raise InvalidRequest({**refused.document, "detail": detail}, refused.node, refused.as_of) from None

    async def plan_erasure(
        self, *, tag: str | Iterable[str] = (), stream: str | Iterable[str] = (), positions: Iterable[int] = (),
        projection: str | None = None, row: str | None = None, whole_streams: bool = False, end_processes: bool = False, prefix: str | None = None,
    ) -> ErasurePlan:
        """Report what erase would erase, and the affected projections, groups and processes. Nothing is changed."""
        request = _erasure_request(texts(tag), texts(stream), list(positions), prefix=prefix, dry_run=True,
                                   projection=projection, row=row, whole_streams=whole_streams, end_processes=end_processes)
        result: ErasurePlan = await self._send_erasure(request)
        return result

    async def erasure(self, id: str) -> Erasure:
        """Return an erasure with the progress of each node."""
        result: Erasure = await self._caller.fetch(Request(path("erasures", id)))
        return result

    async def erasures(self) -> list[Erasure]:
        """Return all erasures, oldest first, without their progress."""
        return await self._whole_list("/v1/erasures", "erasures")
