"""What a person or a program tells a process."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ._endpoints import Endpoints
from ._event import new_id
from ._json import encode
from ._requests import Request, path
from .types import ProcessAnswer, ProcessCancellation

_NO_RESULT = object()


def _names(names: str | Sequence[str]) -> list[str]:
    return [names] if isinstance(names, str) else [*names]


class ProcessCommands(Endpoints):
    """The methods that tell a process something. name is that of the processes, and tag that of one, such as order:71.

    The answer says what will happen. A command that doesn't fit the state of the process is ConditionFailed. Nodes up to
    release 0.4 answer NotFound."""

    async def cancel_process(self, name: str, tag: str, reason: str) -> ProcessAnswer:
        """Have a process fail for a reason: no new step starts, and those that were done are undone."""
        return await self._tell_process(name, "cancel", {"process": tag, "reason": reason})

    async def end_process(self, name: str, tag: str, reason: str = "") -> ProcessAnswer:
        """End a process for good, and undo nothing."""
        return await self._tell_process(name, "end", {"process": tag, "reason": reason})

    async def wake_process(self, name: str, tag: str) -> ProcessAnswer:
        """Wake a process that sleeps. If its wait has a limit, the time is up."""
        return await self._tell_process(name, "wake", {"process": tag})

    async def retry_process(self, name: str, tag: str, *, result: object = _NO_RESULT, not_done: bool = False) -> ProcessAnswer:
        """Have a process go on that needs a person, or waits after a failure. If nobody knows whether a step has happened, give
        its result, or say not_done."""
        said = {} if result is _NO_RESULT else {"result": result}
        return await self._tell_process(name, "retry", {"process": tag, "not_done": not_done, **said})

    async def rerun_process(self, name: str, tag: str, *, undoes: Mapping[str, str | Sequence[str]] | None = None,
                            repeat: str | Sequence[str] = (), allow_unrecorded: bool = False) -> ProcessAnswer:
        """Run a failed workflow again, with the same tag and start event. Completed steps keep their results, except for those that
        undoes and repeat name, which run again with new idempotency keys.

        undoes maps every compensation that has run to the steps that it undoes, or to []. A step that the workflow has not recorded is
        rejected as a likely misspelling, unless allow_unrecorded is set. It requires cluster version 11."""
        undone = {compensation: _names(steps) for compensation, steps in (undoes or {}).items()}
        command = {"process": tag, "undoes": undone, "repeat": _names(repeat), "allow_unrecorded": allow_unrecorded}
        return await self._tell_process(name, "rerun", command)

    async def process_cancellations(self, name: str) -> list[ProcessCancellation]:
        """Return the processes that were cancelled and have not finished their compensations."""
        return await self._whole_list(path("processes", name, "cancellations"), "cancellations")

    async def _tell_process(self, name: str, to: str, command: dict[str, Any]) -> ProcessAnswer:
        body = encode({**command, "id": new_id()}).encode()
        answer: ProcessAnswer = await self._caller.fetch(Request(path("processes", name, to), "POST", body, leader=True, write=True))
        return answer
