"""HTTP/1.1 over any connection. Nothing here knows whether its caller blocks or awaits."""

from __future__ import annotations

import random
import re
from collections.abc import Mapping
from typing import Protocol

from ._address import Address
from ._warnings import warn_once

RECEIVE_BYTES = 64 << 10
"""How much is read from a socket at once. For more, the C library would ask the system for memory each time."""

# Control characters without the tab.
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f-\x9f]")


class Connection(Protocol):
    """A connection to a node. Calls to send, and calls to receive, come one at a time."""

    async def send(self, data: bytes, timeout: float) -> None:
        """Send all data, or raise OSError. TimeoutError is one."""
        ...

    async def receive(self, timeout: float) -> bytes | None:
        """Return what has arrived, b"" at the end, or None if nothing came in time."""
        ...

    def alive(self) -> bool:
        """Tell whether another request can be sent. False if the node has closed the connection."""
        ...

    def abort(self) -> None:
        """End the calls that wait for the connection. Any thread may call this."""
        ...

    def close(self) -> None:
        """Close the connection, which nobody uses any more."""
        ...


class BrokenResponse(OSError):
    """What arrived is not a whole HTTP response."""


class Response:
    """The status, header and body of a response. Names in the header are in lower case."""

    def __init__(self, status: int, header: dict[str, str], node: Address) -> None:
        self.status = status
        self.header = header
        self.node = node
        self.body = b""

    @property
    def name(self) -> str:
        """Id of the node that responded, or its address."""
        return self.header.get("cairn-node") or self.node.text

    @property
    def position(self) -> int:
        text = self.header.get("cairn-position", "")
        return int(text) if text.isdecimal() else 0

    @property
    def applied(self) -> int:
        """The position up to which the response may reflect erasures and deletions, or 0 if that is its own position."""
        text = self.header.get("cairn-applied", "")
        return int(text) if text.isdecimal() else 0

    @property
    def log(self) -> str:
        return self.header.get("cairn-log", "")


class Exchange:
    """One request on a connection, and its response."""

    def __init__(self, connection: Connection, node: Address, limit: float) -> None:
        self.connection = connection
        self.node = node
        self.limit = limit
        """How many seconds may pass without anything from the node."""
        self.reusable = False
        """The response was read to its end, and another request may follow."""
        self._data = bytearray()
        self._left = 0
        """Bytes of the body, or of its chunk, that were not read. -1 = up to the end of the connection."""
        self._chunked = False
        self._in_chunks = False
        """A chunk has begun before."""
        self._name = f"{random.getrandbits(64):x}"

    def head(self, method: str, target: str, header: Mapping[str, str]) -> bytes:
        """Return the beginning of a request."""
        lines = [f"{method} {self.node.path}{target} HTTP/1.1", f"Host: {self.node.name}", f"Cairn-Request: {self._name}"]
        lines += [f"{name}: {value}" for name, value in header.items()]
        if _CONTROL.search("".join(lines)):
            raise ValueError("a request header must not contain a newline or another control character")
        return "\r\n".join(lines).encode() + b"\r\n\r\n"

    async def response(self, method: str) -> Response:
        """Read the response up to its body."""
        while True:
            status, header = self._parse(await self._until(b"\r\n\r\n"))
            if status >= 200:
                break
        if header.get("cairn-request", self._name) != self._name:
            raise BrokenResponse(f"{self.node.text} sent the response to another request")
        if "cairn-warning" in header:
            warn_once(header["cairn-warning"])
        close = "close" in header.get("connection", "").lower()
        if method == "HEAD" or status in (204, 304):
            self._left = 0
        elif "chunked" in header.get("transfer-encoding", "").lower():
            self._chunked = True
        else:
            self._left = int(header.get("content-length", -1))
        self.reusable = not close and self._left >= 0
        return Response(status, header, self.node)

    def _parse(self, head: bytes) -> tuple[int, dict[str, str]]:
        first, *lines = head.decode("latin-1").split("\r\n")
        parts = first.split(" ", 2)
        if len(parts) < 2 or not parts[0].startswith("HTTP/1.") or not parts[1].isdecimal():
            raise BrokenResponse(f"{self.node.text} does not speak HTTP/1.1: {first!r:.100}")
        header: dict[str, str] = {}
        for line in lines:
            name, _, value = line.partition(":")
            header[name.strip().lower()] = value.strip()
        return int(parts[1]), header

    async def read(self) -> bytes:
        """Return the rest of the body."""
        parts: list[bytes] = []
        while part := await self.some():
            parts.append(part)
        return b"".join(parts)

    async def some(self) -> bytes:
        """Return more of the body, b"" at its end. After a TimeoutError it can be called again."""
        if self._left == 0 and not (self._chunked and await self._next_chunk()):
            return b""
        if not self._data and not await self._more(self._left < 0):
            return b""
        part = bytes(self._data if self._left < 0 else self._data[:self._left])
        del self._data[:len(part)]
        if self._left > 0:
            self._left -= len(part)
        return part

    async def _next_chunk(self) -> bool:
        if self._in_chunks:
            await self._until(b"\r\n")
            self._in_chunks = False
        size = (await self._until(b"\r\n")).partition(b";")[0]
        try:
            self._left = int(size, 16)
        except ValueError:
            raise BrokenResponse(f"{self.node.text} sent a chunk of size {size!r:.100}") from None
        if self._left == 0:
            self._chunked = False
            while await self._until(b"\r\n"):
                pass  # a trailer
        self._in_chunks = True
        return self._left > 0

    async def _until(self, end: bytes) -> bytes:
        """Return what comes before the next end, and skip that."""
        begin = 0
        while (at := self._data.find(end, begin)) < 0:
            begin = max(len(self._data) - len(end), 0)
            if begin > 1 << 20:
                raise BrokenResponse(f"{self.node.text} sent an unterminated header")
            await self._more()
        before = bytes(self._data[:at])
        del self._data[:at + len(end)]
        return before

    async def _more(self, may_end: bool = False) -> bool:
        data = await self.connection.receive(self.limit)
        if data is None:
            raise TimeoutError(f"{self.node.text} sent nothing for {self.limit:g} s")
        if not data and not may_end:
            raise BrokenResponse(f"{self.node.text} ended the connection")
        self._data += data
        return bool(data)
