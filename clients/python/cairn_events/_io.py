"""What the client needs of the world. There is an implementation that blocks, and one for asyncio.

All logic of the client is written once, in async functions. Cairn runs them with an implementation whose functions
block and never suspend, so that each call is done after one step.
"""

from __future__ import annotations

import ssl
from collections.abc import Coroutine, Sequence
from typing import Any, Protocol

from ._address import Address
from ._http import Connection


class Waiter(Protocol):
    """Something that one caller waits for."""

    def wake(self) -> None:
        """End this wait, or the next one. Any thread may call this, once."""
        ...

    async def wait(self, timeout: float | None) -> bool:
        """Return True as soon as wake was called, or False after timeout. None = there is none."""
        ...


class IO(Protocol):
    @property
    def stalled(self) -> tuple[str, str]:
        """What it means if sleep takes much longer than it should, and what to do about it."""
        ...

    async def connect(self, node: Address, tls: ssl.SSLContext | None, timeout: float) -> Connection:
        """Connect to a node, or raise OSError."""
        ...

    async def sleep(self, seconds: float) -> None: ...

    def spawn(self, name: str, work: Coroutine[Any, Any, None]) -> None:
        """Run work beside the caller."""
        ...

    async def together(self, works: Sequence[Coroutine[Any, Any, None]]) -> None:
        """Run all works at the same time, until all have ended. Raise the first error."""
        ...

    def check_callable(self, what: str, function: object) -> None:
        """Raise TypeError if a function of the program is an async one that can't be awaited here. what names it."""
        ...

    async def result(self, what: str, returned: Any) -> Any:
        """Return the result of such a function, from what a call of it has returned. Or raise the same TypeError: a lambda
        may hide an async function."""
        ...

    def waiter(self) -> Waiter: ...

    async def end(self) -> None:
        """End what was spawned, if that is possible."""
        ...
