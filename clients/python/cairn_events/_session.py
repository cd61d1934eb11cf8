"""Session reads: local reads that wait for the highest position in any response so far.

Only nodes supply that position, so no argument or token can make other callers wait for a position that does not exist.
If the cluster itself has lost that position, a node says so, and reads are linearizable until the log has passed it.
"""

from __future__ import annotations

import re
from typing import Protocol

from ._history import History
from ._http import Response
from ._requests import Options, Request
from .errors import BeyondEnd, ConditionFailed, InvalidRequest, LogChanged, Unavailable

# The token of a session whose position is not known. It stands for everything that has committed.
_LATEST = "latest"
_TOKEN = re.compile(r"([0-9]{1,15})@([!-~]{1,256})")
_EVENTS_OR_ROWS = re.compile(r"/v1/(streams(/.*)?|events(/\d+)?|query|counts|names|projections/[^/]+/rows(/.*)?)")
# Nodes recognize their own next-page links by this pair of parameters, so it must not be changed.
_NEXT_PAGE = re.compile(r"\bat_position=(\d+)%40.*&min_position=\1(&|$)")
# A read that returns the node's position and requires no permission.
_POSITION = "/v1/types"


class Sender(Protocol):
    """The part of Caller that a session uses."""

    history: History

    async def send(self, request: Request) -> Response: ...

    async def check_continues(self, response: Response, before: str, position: int) -> None: ...


def is_session_read(request: Request) -> bool:
    """Report whether a request starts a read of events or rows whose consistency the caller has left to the client."""
    if request.write or request.leader or request.outside_session:
        return False
    path, _, query = request.target.partition("?")
    return bool(_EVENTS_OR_ROWS.fullmatch(path)) and "consistency=" not in query and not _NEXT_PAGE.search(query)


def is_placed(error: BaseException) -> bool:
    """Report whether the session's position covers the outcome of a failed write. Most rejections are not covered, because a
    follower may report one before it has applied the cause."""
    if isinstance(error, ConditionFailed):
        return bool(error.changed and error.as_of)
    return isinstance(error, Unavailable)  # nothing was written or learned


def require_linearizable(options: Options) -> None:
    """Reject a client with session reads for an agent adapter, which must see what other processes have stored."""
    if options.session_reads:
        raise ValueError("an agent adapter needs linearizable reads: give it a client without session_reads")


class Session:
    """The session of one client. Any thread may call all methods."""

    def __init__(self, sender: Sender) -> None:
        self._sender = sender
        self._history = sender.history
        # The number of unplaced writes, and its highest value at the start of a successful barrier. The history's lock guards updates.
        self._unplaced = 0
        self._covered = 0

    def note_unplaced(self) -> None:
        """Record that a write has ended without a position that covers its outcome. The next barrier supplies one."""
        with self._history.lock:
            self._unplaced += 1

    def token(self) -> str:
        if self._needs_barrier() or self._history.is_floor_lost():
            return _LATEST
        log, floor = self._history.floor()
        return f"{floor}@{log}"

    async def resume(self, token: str) -> None:
        if token == _LATEST:
            await self._barrier()
            return
        parts = _TOKEN.fullmatch(token)
        if not parts:
            raise _invalid_token("is malformed")
        position, log = int(parts[1]), parts[2]
        if self._has_reached(log, position):
            return
        # The nearest node has usually applied the position by now, which proves that it exists.
        await self._sender.send(Request(_POSITION + "?consistency=local"))
        if self._has_reached(log, position):
            return
        end = await self._barrier()
        await self._sender.check_continues(end, log, position)
        if position > end.position:
            raise _invalid_token("is beyond the end of the log")

    async def read(self, request: Request) -> Response:
        """Send a request as a session read."""
        if self._needs_barrier():
            await self._barrier()
        named = self._history.log_for(request.log, request.position, False)
        log, floor = self._history.floor()
        is_unseen = request.position > floor or named != log  # only the leader can tell whether such a position exists
        if is_unseen or self._history.is_floor_lost():
            return await self._sender.send(request)
        path, _, query = request.target.partition("?")
        kept = [parameter for parameter in query.split("&") if parameter and not parameter.startswith("min_position=")]
        local = request.in_log(log)
        local.awaits_floor = True
        local.target = path + "?" + "&".join([*kept, "consistency=local", f"min_position={floor}"])
        try:
            return await self._sender.send(local)
        except LogChanged:
            if self._history.log == log:
                raise
        except BeyondEnd:
            pass
        return await self._sender.send(request.in_log(log))  # the cluster has lost the session's position

    def _has_reached(self, log: str, position: int) -> bool:
        newest, floor = self._history.floor()
        return log == newest and position <= floor

    def _needs_barrier(self) -> bool:
        return self._unplaced > self._covered or not self._history.floor()[1]

    async def _barrier(self) -> Response:
        """Advance the session to the end of the log with a linearizable read."""
        unplaced = self._unplaced
        response = await self._sender.send(Request(_POSITION))
        with self._history.lock:
            self._covered = max(self._covered, unplaced)
        return response


def _invalid_token(why: str) -> InvalidRequest:
    return InvalidRequest({"type": "urn:cairn:error:invalid-request", "status": 400, "detail": f"the session token {why}: discard it"})
