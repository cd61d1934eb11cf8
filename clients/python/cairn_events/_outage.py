"""Reports the connection failures of loops that retry forever."""

from __future__ import annotations

import logging
from collections.abc import Callable
from time import monotonic

from ._io import IO

_log = logging.getLogger("cairn_events")

# In seconds. A leader election ends well before the first warning.
_FIRST_WARNING = 10
_WARNING_INTERVAL = 60


class Outage:
    """Passes failures to the application's callback or, if there is none, logs outages that last."""

    def __init__(self, io: IO, subject: str, interrupted: Callable[[Exception], object] | None) -> None:
        io.check_callable("interrupted", interrupted)
        self._io = io
        self._subject = subject
        self._interrupted = interrupted
        self._since: float | None = None
        self._warned_at: float | None = None

    async def failed(self, error: Exception, retried: float = 0) -> None:
        """Record the failure of a request that was already retried for the given number of seconds."""
        if self._interrupted:
            await self._io.result("interrupted", self._interrupted(error))
            return
        now = monotonic()
        if self._since is None:
            self._since = now - retried
        due = self._since + _FIRST_WARNING if self._warned_at is None else self._warned_at + _WARNING_INTERVAL
        if now >= due:
            self._warned_at = now
            _log.warning("%s has been interrupted for %.0f s, retrying: %s", self._subject, now - self._since, error)

    def recovered(self) -> None:
        """Record a successful response."""
        if self._warned_at is not None:
            _log.warning("%s has resumed", self._subject)
        self._since = self._warned_at = None
