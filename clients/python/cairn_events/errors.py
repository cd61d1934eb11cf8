"""The errors of a client. All are a CairnError, which has a code."""

from __future__ import annotations

import copyreg
from collections.abc import Mapping, Sequence
from typing import Any, ClassVar

from .types import Erasure

_PREFIX = "urn:cairn:error:"


class CairnError(Exception):
    """Any error of a client. Wrong arguments raise ValueError and TypeError instead."""

    code: str = ""
    """What went wrong, such as condition-failed. "" = a proxy, or something else that is no node, responded."""

    def __reduce__(self) -> tuple[Any, ...]:
        return reduced(self)


def reduced(error: Exception) -> tuple[Any, ...]:
    """Return what pickle needs to make an error again, with all members. Without it, pickle passes the text to
    __init__, and a multiprocessing.Pool waits forever for an error that can't be made."""
    return copyreg.__newobj__, (type(error), *error.args), error.__dict__  # type: ignore[attr-defined]


class LostValueWarning(UserWarning, ValueError):
    """A Pydantic model masks or omits one of its values, so the event lacks it. That may be deliberate, as for a password.

    After warnings.simplefilter("error", LostValueWarning), the call raises this warning and writes nothing."""


class Closed(CairnError):
    """The client was closed while it followed or worked."""

    code = "closed"


class Unavailable(CairnError):
    """No node could serve the request in time. Nothing was written."""

    code = "unavailable"

    def __init__(self, nodes: Sequence[str], attempts: int, cause: BaseException) -> None:
        tries = "1 attempt" if attempts == 1 else f"{attempts} attempts"
        super().__init__(f"no node could serve the request ({tries} at {', '.join(nodes)}): {cause}")
        self.nodes = nodes


class OutcomeUnknown(CairnError):
    """It is not known whether a change happened. Appends are safe to repeat: with the same ids, events are in the log once."""

    code = "outcome-unknown"

    def __init__(self, cause: BaseException, ids: Sequence[str] = ()) -> None:
        super().__init__(f"the outcome of the write is unknown: {cause}")
        self.ids = ids
        """Of the events, in their order."""


class ErasureIncomplete(CairnError):
    """An erasure was recorded, but data or processes remain, or the nodes are too old to verify that none do."""

    code = "erasure-incomplete"

    def __init__(self, erasure: Erasure, reason: str) -> None:
        super().__init__(f"erasure {erasure['id']} was recorded, but {reason}")
        self.erasure = erasure


class Erased(CairnError):
    """A decision with fail_on_erased depends on an event whose data were erased. Nothing was written."""

    code = "erased"

    def __init__(self, stream: str, version: int, position: int) -> None:
        super().__init__(f"the decision depends on event {version} of {stream}, whose data were erased")
        self.stream = stream
        self.version = version
        self.position = position


class RowStopped(CairnError):
    """The row of a decision is out of date, because the event at position could not be applied to it. Nothing was written."""

    code = "row-stopped"

    def __init__(self, projection: str, key: str, position: int, reason: str) -> None:
        super().__init__(f"row {key} of projection {projection} stopped at position {position}: {reason}; correct the projection's definition")
        self.projection = projection
        self.key = key
        self.position = position
        self.reason = reason


class NotLive(CairnError):
    """The awaited projection or schema will never be live: it was replaced or abandoned, or an event blocks it."""

    code = "not-live"


class Problem(CairnError):
    """A node refused the request. Each code has a class of its own."""

    status: int = 0
    title: str = ""
    detail: str = ""
    log: str = ""
    """Id of the log that the node has."""

    _classes: ClassVar[dict[str, type[Problem]]] = {}
    _members: ClassVar[frozenset[str]] = frozenset({"status", "title", "detail", "log"})

    def __init_subclass__(cls) -> None:
        cls._members |= {name for name in vars(cls) if name[0] != "_" and name != "code"}
        if "code" in vars(cls):
            Problem._classes[cls.code] = cls

    def __init__(self, document: Mapping[str, Any], node: str = "", as_of: int = 0) -> None:
        self.document = document
        """All that the node said (RFC 9457)."""
        self.node = node
        """Id of the node, or its address."""
        self.as_of = as_of
        """Position as of which the node refused; 0 = it does not say."""
        for member, value in document.items():
            if member in self._members:
                setattr(self, member, value)
        what = self.detail or self.title or f"status {self.status}"
        super().__init__(f"{self.code}: {what}" if self.code else what)

    @staticmethod
    def of(document: Mapping[str, Any], node: str = "", as_of: int = 0) -> Problem:
        """Return the error for a problem document."""
        kind = str(document.get("type", ""))
        code = kind[len(_PREFIX):] if kind.startswith(_PREFIX) else ""
        problem = Problem._classes.get(code, Problem)(document, node, as_of)
        problem.code = code
        return problem


class Conflict(Problem):
    """An append was refused because of events in the log. Read again, and decide again."""


class ConditionFailed(Conflict):
    """A condition of the append does not hold."""

    code = "condition-failed"
    stream: str = ""
    expected: int | None = None
    """The version that the condition asks for."""
    actual: int = 0
    """The version that the stream has."""
    conflicting_position: int = 0
    """Of a query: the first event in the way."""
    changed: str = ""
    """Why a basis no longer holds: appended, erased, deleted, upcast, redefined or restored."""


class GuardFailed(Conflict):
    """A guard of a projection refuses the append."""

    code = "guard-failed"
    projection: str = ""
    key: str = ""
    guard: str = ""
    message: str = ""


class IdReused(Conflict):
    """Another append has used one of the ids in the same stream."""

    code = "id-reused"
    ids: Sequence[Mapping[str, Any]] = ()


class NotFound(Problem):
    """The stream, event, row or other thing does not exist."""

    code = "not-found"


class Deleted(Problem):
    """Events of a stream were deleted that the program goes on from. What it has made of them is out of date: begin anew,
    and read the stream without from_version."""

    code = "deleted"
    stream: str = ""
    first_version: int = 0
    """The version with which the stream begins now; 0 = it has no event."""


class LogChanged(Problem):
    """A position or version belongs to another log, from before a restore or a recovery, and is not in this one."""

    code = "log-changed"
    common_position: int = 0
    """The last position that both logs have; 0 = they have nothing in common."""


class BeyondEnd(Problem):
    """A position is higher than that of the last event."""

    code = "beyond-end"
    last_position: int = 0


class SchemaUnknown(Problem):
    """An event has a later schema than the program knows. Start the newer version of the program."""

    code = "schema-unknown"
    event_type: str = ""
    schema: int = 0
    position: int = 0


class SchemaViolation(Problem):
    """An event's data does not match the schema of its type."""

    code = "schema-violation"
    event_type: str = ""
    errors: Sequence[Mapping[str, str]] = ()


class SchemaConflict(Problem):
    """The number of a schema is taken, or is not the next one."""

    code = "schema-conflict"


class DropsDeleted(Problem):
    """The change would remove the contribution of deleted events from rows. Pass drop_deleted to accept that."""

    code = "drops-deleted"


class ReleasePending(Problem):
    """Another release or schema is being built. Repeat the call when it has finished."""

    code = "release-pending"


class FoldFailed(Problem):
    """A projection with guards can't process an event."""

    code = "fold-failed"
    projection: str = ""
    key: str = ""
    message: str = ""


class BadDefinition(Problem):
    """The definition of a projection or a schema has a fault."""

    code = "bad-definition"
    message: str = ""
    path: str = ""


class ProjectionBuilding(Problem):
    """The projection is being built, and can't be read yet."""

    code = "projection-building"
    progress: float = 0


class LeaseLost(Problem):
    """A worker was too slow: its event was handed out again. What it wanted to write did not count."""

    code = "lease-lost"


class AlreadySettled(Problem):
    """An event of a group, or a timer, is settled already."""

    code = "already-settled"


class InvalidRequest(Problem):
    """The request has a wrong form."""

    code = "invalid-request"


class InvalidEvent(Problem):
    """An event has a wrong form, such as no type."""

    code = "invalid-event"


class TooLarge(Problem):
    """A limit of size or number is exceeded."""

    code = "too-large"
    limit: int = 0
    actual: int = 0


class MethodNotAllowed(Problem):
    """The route does not have this method."""

    code = "method-not-allowed"


class UnsupportedMediaType(Problem):
    """The route does not take this type of content."""

    code = "unsupported-media-type"


class Unauthenticated(Problem):
    """The cluster asks for a token, and there was no valid one."""

    code = "unauthenticated"


class Forbidden(Problem):
    """The token lacks a right."""

    code = "forbidden"
    right: str = ""


class ClusterConflict(Problem):
    """The cluster can't be changed in this way now."""

    code = "cluster-conflict"


class DiskFull(Problem):
    """Too few nodes have free disk space. Nothing was written."""

    code = "disk-full"


class Overloaded(Problem):
    """The node has too much to do."""

    code = "overloaded"


class RateLimited(Problem):
    """The token is over its rate, or is paused. Nothing was written."""

    code = "rate-limited"


class NoLeader(Problem):
    """The cluster has no leader now."""

    code = "no-leader"


class TimedOut(Problem):
    """The node could not respond in time."""

    code = "timeout"


class NotAttempted(Problem):
    """An earlier line of the same request failed."""

    code = "not-attempted"


class Undecided(Problem):
    """A node does not know whether a change happened. Programs see OutcomeUnknown instead."""

    code = "outcome-unknown"


class Corrupt(Problem):
    """Data on this node is damaged."""

    code = "corrupt"


class InternalError(Problem):
    """The node failed in a way that has no other code. Its log says more."""

    code = "internal"
