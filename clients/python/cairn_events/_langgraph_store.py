"""The long-term memory of LangGraph. The client for TypeScript stores it in the same form."""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import AsyncGenerator, Callable, Iterable, Sequence
from itertools import takewhile
from typing import Any

from langgraph.store.base import BaseStore, GetOp, Item, ListNamespacesOp, MatchCondition, Op, PutOp, Result, SearchItem, SearchOp

from ._agents import as_tags, collect
from ._blocking import run
from ._client import AsyncCairn, Cairn, Client
from ._erasures import SinceRead
from ._event import Event, datetime_of
from ._langgraph_filter import as_json, matches
from ._langgraph_turn import ways
from ._warnings import warn_once
from .errors import CairnError, Forbidden, NotFound

_STORED = "ItemStored"
# An item has a tag for each beginning of its namespace, up to so many labels.
_MOST_LABELS = 8


class CairnStore(BaseStore):
    """Keeps the long-term memory of LangGraph in Cairn. Each item is a stream, whose name begins with category. Its newest event has
    the value, as JSON. A search returns the items that were changed last first. Like any LangGraph store without a semantic index, it
    ignores query. It logs a warning about that once.

    tags returns the tags of the items in a namespace, such as customer:4001. So an erasure by a person's tag finds them.
    threads is the category of the saver. The store looks there whether a person was erased.

    A token needs the rights to read, append to and delete store-*. The cluster needs version 5.
    """

    def __init__(self, cairn: Cairn | AsyncCairn | None = None, *, category: str = "store", threads: str = "langgraph",
                 tags: Callable[[tuple[str, ...]], str | Sequence[str]] | None = None) -> None:
        if not category or "-" in category:
            raise ValueError(f"invalid category {category!r}")
        _, blocking, suspending = ways(cairn)
        self._blocking, self._async = blocking.client, suspending.client
        self._category = category
        self._threads = threads
        self._tags = tags

    def close(self) -> None:
        """Close the connections of calls that block, also those of the client that was given."""
        run(self._blocking.close())

    async def aclose(self) -> None:
        """Close the connections of calls that are awaited, also those of the client that was given."""
        await self._async.close()

    def batch(self, ops: Iterable[Op]) -> list[Result]:
        """Do the operations one after the other. If one fails, those before it are done."""
        return [run(self._do(self._blocking, op)) for op in ops]

    async def abatch(self, ops: Iterable[Op]) -> list[Result]:
        """The same as batch, for asyncio."""
        return [await self._do(self._async, op) for op in ops]

    def delete_erased(self, namespace: tuple[str, ...]) -> None:
        """Delete the erased items of a namespace. Until then it takes no new ones, so that no running agent writes them back."""
        run(self._delete_erased(self._blocking, namespace))

    async def adelete_erased(self, namespace: tuple[str, ...]) -> None:
        """The same as delete_erased, for asyncio."""
        await self._delete_erased(self._async, namespace)

    async def _do(self, client: Client, op: Op) -> Result:
        if isinstance(op, SearchOp):
            return await self._search(client, op)
        if isinstance(op, ListNamespacesOp):
            return await self._namespaces(client, op)
        stream = f"{self._category}-{_digest([*op.namespace, op.key])}"
        if isinstance(op, GetOp):
            event = await _newest(client, stream)
            return Item(**_members(event)) if event and not event.erased else None
        await (_delete(client, stream) if op.value is None else self._put(client, stream, op))
        return None

    async def _put(self, client: Client, stream: str, op: PutOp) -> None:
        namespace, within = op.namespace, f"in:{_digest(op.namespace)}"
        given = as_tags(self._tags(namespace) if self._tags else ())
        last: list[Event] = []
        before: Event | None = None

        async def look() -> None:
            nonlocal last, before
            last = await collect(client.query({"items": [{"tags": [within]}], "category": self._category}, descending=True, limit=1, raw=True))
            before = await _newest(client, stream)
            if last and last[0].erased or before and before.erased:
                raise _erased(f"items of the namespace {namespace!r} were erased. To use it again, call delete_erased({namespace!r})")
            if not last and given:
                await self._check_threads(client, given)

        since_read = SinceRead(client)
        await look()
        below = [f"below:{_digest(namespace[:n + 1])}" for n in range(min(len(namespace), _MOST_LABELS))]
        # A namespace keeps its tags, also if another program names none.
        tags = [within, *below, *(last[0].tags if last else ()), *given]
        data = {"namespace": list(namespace), "key": op.key, "value": as_json(op.value)} | _created(before)
        await since_read.append(client, stream, Event(_STORED, data, tags=[*dict.fromkeys(tags)]), [], look)

    async def _check_threads(self, client: Client, tags: list[str]) -> None:
        """Raise an error if the newest thread with these tags was erased. Its run may be about to store a person's first item."""
        with contextlib.suppress(Forbidden):  # a program that may not read threads runs none
            last = await collect(client.query({"items": [{"tags": tags}], "category": self._threads}, descending=True, limit=1, raw=True))
            if last and last[0].erased:
                raise _erased(f"the last thread with {' and '.join(tags)} was erased. Begin a new thread, or delete the erased ones, "
                              f"such as {last[0].stream}")

    async def _delete_erased(self, client: Client, namespace: tuple[str, ...]) -> None:
        for event in await collect(self._newest_of_each(client, [f"in:{_digest(namespace)}"])):
            if event.erased:
                await _delete(client, event.stream)

    async def _search(self, client: Client, op: SearchOp) -> list[SearchItem]:
        if op.query:
            warn_once("CairnStore has no semantic index, so a search ignores its query and returns the most recently updated items; "
                      "select items by namespace and filter")
        found: list[SearchItem] = []
        async with contextlib.aclosing(self._items(client, op.namespace_prefix)) as events:
            async for event in events:
                if matches(event.data["value"], op.filter or {}):
                    found.append(SearchItem(**_members(event)))
                if len(found) >= op.offset + op.limit:
                    break
        return found[op.offset:op.offset + op.limit]

    async def _namespaces(self, client: Client, op: ListNamespacesOp) -> list[tuple[str, ...]]:
        conditions = op.match_conditions or ()
        prefix = next((one.path for one in conditions if one.match_type == "prefix"), ())
        found = {tuple(event.data["namespace"]) async for event in self._items(client, [*takewhile(lambda label: label != "*", prefix)])}
        wanted = {namespace[:op.max_depth] for namespace in found if all(_fits(namespace, one) for one in conditions)}
        return sorted(wanted)[op.offset:op.offset + op.limit]

    async def _items(self, client: Client, prefix: Sequence[str]) -> AsyncGenerator[Event, None]:
        """Yield the items whose namespaces begin with these labels, the one that was changed last first."""
        async with contextlib.aclosing(self._newest_of_each(client, [f"below:{_digest(prefix[:_MOST_LABELS])}"] if prefix else [])) as events:
            async for event in events:
                if not event.erased and event.data["namespace"][:len(prefix)] == list(prefix):
                    yield event

    async def _newest_of_each(self, client: Client, tags: list[str]) -> AsyncGenerator[Event, None]:
        streams: set[str] = set()
        found = client.query({"items": [{"types": [_STORED], "tags": tags}], "category": self._category}, descending=True, raw=True)
        async with contextlib.aclosing(found) as events:
            async for event in events:
                if event.stream not in streams:
                    streams.add(event.stream)
                    yield event


async def _newest(client: Client, stream: str) -> Event | None:
    try:
        return next(iter(await collect(client.read(stream, descending=True, limit=1, raw=True))), None)
    except NotFound:
        return None


async def _delete(client: Client, stream: str) -> None:
    with contextlib.suppress(NotFound):
        await client.delete(stream)


def _erased(why: str) -> CairnError:
    error = CairnError(f"nothing was stored, because {why}")
    error.code = "namespace-erased"
    return error


def _created(event: Event | None) -> dict[str, Any]:
    """Return the member with the time of an item's first event. The first one lacks it."""
    return {"created": event.data.get("created", event.time)} if event else {}


def _members(event: Event) -> dict[str, Any]:
    return {"namespace": tuple(event.data["namespace"]), "key": event.data["key"], "value": event.data["value"],
            "created_at": datetime_of(_created(event)["created"]), "updated_at": event.appended_at}


def _fits(namespace: tuple[str, ...], condition: MatchCondition) -> bool:
    spare = len(namespace) - len(condition.path)
    labels = namespace if condition.match_type == "prefix" else namespace[spare:]
    return spare >= 0 and all(wanted in ("*", label) for wanted, label in zip(condition.path, labels))


def _digest(labels: Sequence[str]) -> str:
    """Names of streams and tags are never erased, so they have only a digest of labels and keys."""
    encoded = [label.encode(errors="replace") for label in labels]
    return hashlib.sha256(b"".join(b"%d:%s" % (len(one), one) for one in encoded)).hexdigest()[:32]
