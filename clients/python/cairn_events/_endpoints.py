"""Request helpers shared by the classes that each implement one area of the API."""

from __future__ import annotations

import time
from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Any, TypeVar

from ._json import encode
from ._reads import Reads
from ._requests import CHANGE_LIMIT, Request
from .errors import InvalidRequest

T = TypeVar("T")


def write_request(method: str, target: str, body: object = None, *, dry_run: bool = False, position: int = 0, slow: bool = False) -> Request:
    """Return the request for an idempotent write. position is the highest position in the body.

    A slow request may keep a node busy for longer than attempt_timeout, at the price of not failing over from a node that hangs."""
    if dry_run:
        target += ("&" if "?" in target else "?") + "dry_run=true"
    content = None if body is None else encode(body).encode()
    return Request(target, method, content, position=position, leader=True, write=not dry_run, limit=CHANGE_LIMIT if slow else 0)


class Endpoints(Reads):
    """The base of these classes."""

    async def _list(self, target: str, member: str, header: dict[str, str] | None = None) -> AsyncGenerator[Any, None]:
        """Iterate over the list member of pages that are linked by "next"."""
        request = Request(target)
        while request.target:
            request.header.update(header or {})
            response = await self._caller.do(request)
            page = self._caller.decode(response.body)
            for item in page[member]:
                yield item
            request = Request(self._caller.next_page(response, page), log=response.log, position=response.position)

    async def _whole_list(self, target: str, member: str) -> list[Any]:
        """Return the items of all pages. Nodes up to release 0.5 reject the paging parameters, and send the list in one response."""
        try:
            return [item async for item in self._list(target + "?limit=10000", member)]
        except InvalidRequest:
            return [item async for item in self._list(target, member)]

    async def _poll(self, read: Callable[[], Awaitable[T]], done: Callable[[T], bool], *, share: float = 0.03) -> T:
        """Call read until its result satisfies done, and return that result. Each pause is a share of the time waited, from 20 ms to 1 s."""
        start = time.monotonic()
        while not done(result := await read()):
            waited = time.monotonic() - start
            await self._caller.io.sleep(min(max(share * waited, 0.02), 1))
        return result
