"""Requests, and what the refusal of one means."""

from __future__ import annotations

import re
import ssl
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote, urlencode

from ._address import Address
from ._pinned import PinnedTypes
from ._http import Response
from .errors import ConditionFailed, DiskFull, NotAttempted, Problem, ProjectionBuilding, RateLimited

CHANGE_LIMIT = 35
"""Seconds that a node may take for a change that is no append."""

_SELF_IDENTIFIED = ("/append", "/events", "/lease", "/settle", "/report")
"""The endings of the POST requests whose retries are recognized by event IDs or fencing tokens."""

_is_plain = re.compile(r"[A-Za-z0-9_.~-]*").fullmatch
_is_token = re.compile(r"[!-~]*").fullmatch


@dataclass(slots=True)
class Options:
    """What a program configures."""

    nodes: list[Address]
    token: str | Callable[[], object]
    tls: ssl.SSLContext | None
    schemas: Mapping[str, int]
    decimals: bool
    attempt_timeout: float
    retry_for: float
    fixed: bool
    session_reads: bool
    record_decisions: bool
    pinned: PinnedTypes


@dataclass(slots=True)
class Request:
    target: str
    method: str = "GET"
    body: bytes | None = None
    header: dict[str, str] = field(default_factory=lambda: {})
    log: str = ""
    """The log of the positions in the request; "" = the one in which the program has seen them."""
    position: int = 0
    """The highest of these positions."""
    leader: bool = False
    """The leader serves it best."""
    write: bool = False
    """It changes something: if an attempt fails, the outcome is unknown."""
    once: bool = False
    """It must not be sent again if an attempt may have succeeded."""
    limit: float = 0
    """Seconds for one attempt; 0 = attempt_timeout."""
    alone: bool = False
    """The append cannot be sent as a line on a shared connection."""
    may_be_missing: bool = False
    """A not-found problem is returned as a response."""
    is_final: Callable[[Problem], bool] | None = None
    """Reports whether a rejection also rules out an earlier attempt with an unknown outcome; None = unless may_hold_later."""
    outside_session: bool = False
    """The read keeps its consistency even if the client has session reads."""
    awaits_floor: bool = False
    """The read waits for the history's floor, so a node that lacks that position must say so instead of waiting."""

    def in_log(self, log: str) -> Request:
        """Return a copy that names another log. dataclasses.replace takes much longer."""
        return Request(self.target, self.method, self.body, self.header, log, self.position, self.leader, self.write, self.once, self.limit,
                       self.alone, self.may_be_missing, self.is_final, self.outside_session, self.awaits_floor)

    def needs_key(self) -> bool:
        """Report whether the request is a write whose retries, or copies by a proxy, a node cannot recognize without a key."""
        if not self.write or self.header.get("Idempotency-Key"):
            return False
        return self.method != "POST" or not self.target.partition("?")[0].endswith(_SELF_IDENTIFIED)


class NotSent(OSError):
    """The node can't have received the request, because there was no connection."""


class Untrusted(NotSent):
    """The certificate of a node was refused. Trying again does not help."""


class Refusal(Exception):
    """A node's problem, with the response."""

    def __init__(self, problem: Problem, response: Response, other_log: bool = False) -> None:
        super().__init__(str(problem))
        self.problem = problem
        self.response = response
        self.other_log = other_log
        """The node has another log than the client's. Another node may have the right one."""


def checked_token(token: str) -> str:
    """Return a token, unless it can't be one."""
    if not _is_token(token):
        raise ValueError("the token contains invalid characters, such as spaces")  # without the token itself
    return token


def path(*parts: str | None) -> str:
    """Return a path of /v1 with these parts."""
    return checked("/v1/" + "/".join([_quoted("" if part is None else str(part)) for part in parts]))


def _quoted(text: str) -> str:
    return text if _is_plain(text) else quote(text, safe="")


def checked(target: str) -> str:
    """Return the target of a request, unless a name in it is empty or has only dots. Servers take such a path for
    another one, such as that of all events."""
    parts = target.partition("?")[0].split("/")
    for before, name in zip(parts[1:], parts[2:]):
        if name in ("", ".", ".."):
            raise ValueError(f"{name!r} can't be a name in {before}; is a variable empty?")
    return target


def with_query(target: str, parameters: Mapping[str, Any]) -> str:
    """Add the parameters that have a value to a path. 0 is one: without before=0, a deletion would take the whole stream."""
    given = [f"{name}={value}" if type(value) is int else urlencode({name: "true" if value is True else value}, doseq=True)
             for name, value in parameters.items() if value or value is not None and value is not False and value not in ("", (), [])]
    return f"{target}?{'&'.join(given)}" if given else target


def is_transient(problem: Problem) -> bool:
    """Tell whether the same request may succeed soon, or at another node."""
    return (not problem.code or problem.status >= 500 and not isinstance(problem, ProjectionBuilding)
            or isinstance(problem, (NotAttempted, RateLimited)))


def may_have_written(problem: Problem) -> bool:
    return problem.status >= 500 and problem.status != 503 and not isinstance(problem, DiskFull)


def may_hold_later(problem: Problem) -> bool:
    """Tell whether an append that was refused could succeed later. A stream can still reach the expected version, and a deletion
    can undo a query conflict or the existence of a stream. A token that is refused now may have been good for an earlier attempt."""
    if problem.code in ("guard-failed", "fold-failed", "schema-violation", "disk-full", "projection-building", "unauthenticated", "forbidden"):
        return True
    if not isinstance(problem, ConditionFailed) or problem.changed or not (problem.stream or "condition" in problem.document):
        return False
    if problem.expected is None or problem.actual < problem.expected:
        return True
    return problem.expected == 0 and not problem.stream.startswith("$")  # system streams are never deleted
