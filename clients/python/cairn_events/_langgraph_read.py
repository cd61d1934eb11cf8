"""How the saver for LangGraph loads checkpoints."""

from __future__ import annotations

import warnings
from collections.abc import AsyncGenerator, Collection, Mapping, Sequence
from concurrent.futures import Future
from contextlib import aclosing
from typing import Any

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import BaseCheckpointSaver, Checkpoint, CheckpointTuple
from langgraph.checkpoint.serde.base import SerializerProtocol
from langgraph.checkpoint.serde.types import ERROR, INTERRUPT, RESUME

from ._agents import PART, collect
from ._client import Client
from ._erasures import SinceRead
from ._event import Event, new_id
from ._langgraph_thread import ATTEMPT, RUN, SAVED, WRITTEN, Known, Tasks, Thread, is_foreign, place_of, remember, stream_of, tag
from ._langgraph_turn import Way
from ._langgraph_value import lost_classes, unpack
from .errors import NotFound
from .types import QueryItem

# A query may have 256 terms.
_MOST_ITEMS = 100
# A program remembers so many threads.
_MOST_THREADS = 10_000


class Reads(BaseCheckpointSaver[int]):
    def __init__(self, client: Client, category: str, serde: SerializerProtocol | None) -> None:
        super().__init__(serde=serde)
        self._client = client
        self._category = category
        self._threads: dict[str, Thread] = {}  # with_allowlist makes copies of the saver, which share it

    def _thread(self, id: Any) -> Thread:
        name = str(id)
        thread = self._threads.get(name) or Thread(name, stream_of(self._category, name), SinceRead(self._client))
        remember(self._threads, name, thread, _MOST_THREADS)
        return thread

    async def _get(self, way: Way, config: RunnableConfig) -> CheckpointTuple | None:
        place = place_of(config)
        if place.get("thread_id") is None:
            return None
        thread, graph, id = self._thread(place["thread_id"]), place.get("checkpoint_ns") or "", place.get("checkpoint_id")
        if not graph or RUN not in place:
            place[RUN] = new_id()  # LangGraph passes it on to all graphs of the run
        newest = found = await self._newest(way, thread, tag("namespace", graph))
        if id and newest and (newest.erased or thread.head(newest)["checkpoint"] != id):
            found = await self._newest(way, thread, tag("checkpoint", id, graph))
        loaded = found and await self._load(way, thread, found, place[RUN], newest.position if newest else 0, bool(id))
        # An earlier attempt of a step may still run, and have taken the input since it was chosen for this one.
        if (attempt := place.get(ATTEMPT)) and attempt.seen is not None:
            if await self._last_change(way, thread) != attempt.seen:
                raise thread.overtaken()
            attempt.seen = None
        if found and loaded:
            if found is newest and any(channel not in (INTERRUPT, RESUME) for _, channel, _ in loaded.pending_writes or ()):
                await self._hear_inner(way, thread, found)
            return loaded
        if not newest and not graph:
            await self._check_beginning(way, thread)
            thread.forget()
        remember(thread.seen, (place[RUN], graph), newest.position if newest else 0)
        return None

    async def _newest(self, way: Way, thread: Thread, tag: str) -> Event | None:
        found = way.client.query({"items": [{"types": [SAVED], "tags": [tag]}], "streams": [thread.stream]}, descending=True, limit=1, raw=True)
        return next(iter(await collect(found)), None)

    async def _last_change(self, way: Way, thread: Thread) -> int:
        """Return the position of the newest event of a thread; 0 = it has none."""
        found = way.client.query({"items": [{"types": [SAVED, WRITTEN]}], "streams": [thread.stream]}, descending=True, limit=1, raw=True)
        return max((event.position for event in await collect(found)), default=0)

    async def _hear_inner(self, way: Way, thread: Thread, checkpoint: Event) -> None:
        """Learn what was said in the graphs of tasks that are done. They don't run again, and the next checkpoint gets their messages."""
        later = way.client.query({"items": [{"types": [SAVED]}], "streams": [thread.stream]}, after=checkpoint.position, raw=True)
        async for event in later:
            if not event.erased and "parts" not in event.data:
                thread.heard.news(self._value(thread, event, [])["checkpoint"]["channel_values"].items())
            elif not event.erased:
                await self._load(way, thread, event)

    async def _check_beginning(self, way: Way, thread: Thread) -> None:
        """Raise an error if the thread has lost its beginning: a program that found nothing would take it for new."""
        try:
            first = next(iter(await collect(way.client.read(thread.stream, limit=1, raw=True))), None)
        except NotFound:
            return
        if first and first.version > 1:
            begins = "parent" not in (first.data or {"parent": ""}) if first.type == SAVED else (first.meta or {}).get("begins")
            if not begins:
                raise thread.lost("the beginning of the thread was deleted")

    async def _belonging(self, way: Way, thread: Thread, event: Event) -> list[Event]:
        """Return the events with what a checkpoint has besides its own event: parts, values of earlier ones, and writes."""
        head = thread.head(event)
        graph, id = head["namespace"], head["checkpoint"]
        items: list[QueryItem] = [{"tags": [tag("writes", id, graph)]}]
        if "parts" in head:
            items.append({"types": [PART], "tags": [tag("checkpoint", id, graph)]})
        items.extend({"tags": [tag("checkpoint", other, graph)]} for other in {*head["from"].values()} - {id})
        events: list[Event] = []
        for at in range(0, len(items), _MOST_ITEMS):
            events += await collect(way.client.query({"items": items[at:at + _MOST_ITEMS], "streams": [thread.stream]}, raw=True))
        return events

    async def _load(self, way: Way, thread: Thread, event: Event, run: str = "", seen: int = 0, chosen: bool = False) -> CheckpointTuple:
        """Return a checkpoint with all its values. seen is the newest event of its graph, and chosen says that it was asked for
        by its id."""
        head = thread.head(event)
        graph, id, parent = head["namespace"], head["checkpoint"], head.get("parent")
        events = await self._belonging(way, thread, event)
        value = self._value(thread, event, events)
        checkpoint: Checkpoint = value["checkpoint"]
        values = dict(checkpoint["channel_values"])
        earlier: dict[str, Any] = {}
        for one in (one for one in events if one.type == SAVED):
            source = thread.head(one)["checkpoint"]
            wanted = [channel for channel, other in head["from"].items() if other == source]
            earlier[source] = self._value(thread, one, events, wanted)["checkpoint"]["channel_values"]
        for channel, other in head["from"].items():
            if other != id:
                if channel not in earlier.get(other, {}):
                    raise thread.lost(f"the event with the value of {channel!r} was deleted")
                values[channel] = earlier[other][channel]
        thread.learn(event, events)
        thread.heard.news(values.items())
        known = Known(event.position, event.id, head.get("run", event.id), head["from"], checkpoint["channel_versions"])
        remember(thread.known, (graph, id), known)
        if run:
            written = [one.position for one in events if one.type == WRITTEN and tag("writes", id, graph) in one.tags]
            remember(thread.seen, (run, graph), max(seen, *written, 0))
            if chosen:
                remember(thread.chosen, (run, graph), True)
        pending = self._pending(thread, events, tag("writes", id, graph))
        for task, channel, one in pending:
            thread.heard.questions([(channel, one)], task)
        if run and (tasks := _interrupted(pending)):
            remember(thread.interrupted, (run, graph, id), tasks)
        place = {"thread_id": thread.id, "checkpoint_ns": graph} | ({RUN: run} if run else {})
        return CheckpointTuple(
            config={"configurable": place | {"checkpoint_id": id}},
            checkpoint={**checkpoint, "channel_values": values},
            metadata=value["metadata"],
            parent_config={"configurable": place | {"checkpoint_id": parent}} if parent else None,
            pending_writes=pending,
        )

    def _value(self, thread: Thread, event: Event, others: Sequence[Event], channels: Collection[str] | None = None) -> Any:
        """Return the value of an event. others have its parts. If only some channels of a checkpoint are used, channels names them."""
        packed = unpack(thread.head(event), others)
        if not packed:
            raise thread.lost(f"parts of the value at position {event.position} were erased or deleted")
        value = self.serde.loads_typed(packed)
        # It is no error, because the graph may have dropped the channel together with the class.
        if lost := lost_classes(self.serde, *packed, channels):
            warnings.warn(f"thread {thread.id} has an object of {lost} that LangGraph reads as None, because the class is gone or its fields "
                          "have changed. Keep its previous fields, and give new fields a default", RuntimeWarning, stacklevel=1)
        return value

    def _pending(self, thread: Thread, events: Sequence[Event], of: str) -> list[tuple[str, str, Any]]:
        """Return what tasks have written, in its order. A repeated write changes nothing, unless it is an error, an interrupt or
        the like."""
        found: dict[tuple[str, int], tuple[str, str, int, str, Any]] = {}
        for event in events:
            if event.type == WRITTEN and of in event.tags:
                value = self._value(thread, event, events)
                for channel, i, one in value["writes"]:
                    if i < 0 or (value["task"], i) not in found:
                        found[value["task"], i] = value["path"], value["task"], i, channel, one
        return [(task, channel, one) for _, task, _, channel, one in sorted(found.values(), key=lambda one: one[:3])]

    async def _history(self, way: Way, config: RunnableConfig, channels: Sequence[str]) -> dict[str, Any]:
        """Return what the ancestors of a checkpoint have written to some channels, since the last one that has their values.
        It reads the thread once, backwards, and no further than is needed. Unlike _get, it begins no run."""
        if not channels:
            return {}
        place = place_of(config)
        thread, graph, id = self._thread(place["thread_id"]), place.get("checkpoint_ns") or "", place.get("checkpoint_id")
        found: dict[str, dict[str, Any]] = {channel: {"writes": []} for channel in channels}
        left = set(channels)
        later: dict[str, list[Event]] = {}  # writes and their parts by tag, in the order of the log
        is_ancestor = False
        async with aclosing(way.client.query({"items": [{"tags": [tag("namespace", graph)]}], "streams": [thread.stream]}, descending=True, raw=True)) as events:
            async for event in events:
                for one in (one for one in event.tags if one.startswith("writes:")):
                    later.setdefault(one, []).insert(0, event)
                if event.type != SAVED or id and tag("checkpoint", id, graph) not in event.tags:
                    continue
                head = thread.head(event)
                if is_ancestor:
                    of = tag("writes", head["checkpoint"], graph)
                    pending = self._pending(thread, later.pop(of, []), of)
                    for channel in left:
                        found[channel]["writes"][:0] = [write for write in pending if write[1] == channel]
                    if seeded := left.intersection(head["from"]):
                        values = (await self._load(way, thread, event)).checkpoint["channel_values"]
                        for channel in seeded:
                            found[channel]["seed"] = values[channel]
                        left -= seeded
                id, is_ancestor = head.get("parent"), True
                if not id or not left:
                    return found
        if is_ancestor:
            raise thread.lost("an earlier checkpoint was deleted")
        return found

    async def _find(self, way: Way, thread: Thread, graph: str, id: str) -> Known | None:
        """Return what is known of a checkpoint that a run goes on from."""
        if (graph, id) not in thread.known and (event := await self._newest(way, thread, tag("checkpoint", id, graph))):
            await self._load(way, thread, event)
        return thread.known.get((graph, id))

    async def _list(self, way: Way, config: RunnableConfig | None, filter: Mapping[str, Any] | None, before: RunnableConfig | None,
                    limit: int | None) -> AsyncGenerator[CheckpointTuple, None]:
        place = place_of(config or {})
        thread_id, graph, id = place.get("thread_id"), place.get("checkpoint_ns"), place.get("checkpoint_id")
        end = place_of(before or {}).get("checkpoint_id")
        left = -1 if limit is None else limit
        if not left:
            return
        items: list[QueryItem] = [{"types": [SAVED], "tags": [] if graph is None else [tag("namespace", graph)]}]
        # Each event may be large, so no more are read than are needed.
        exact = limit if not (filter or id or end) and thread_id is not None else None
        events = way.client.query({"items": items, "category": self._category} if thread_id is None else
                                  {"items": items, "streams": [self._thread(thread_id).stream]}, descending=True, limit=exact, raw=True)
        seen = 0
        async for event in events:
            seen = seen or event.position
            if thread_id is None and (event.erased or is_foreign(event.data)):
                continue  # threads that can't be loaded must not hide the others
            thread = self._thread(event.data["thread"] if thread_id is None else thread_id)
            head = thread.head(event)
            if id and head["checkpoint"] != id or end and head["checkpoint"] >= end:
                continue
            found = await self._load(way, thread, event, place.get(RUN, ""), seen, True)
            metadata: Mapping[str, Any] = found.metadata
            if any(metadata.get(name) != value for name, value in (filter or {}).items()):
                continue
            yield found
            left -= 1
            if not left:
                return


def _interrupted(pending: Sequence[tuple[str, str, Any]]) -> Tasks:
    """Return the tasks that have asked a question and have not finished since."""
    finished = {task for task, channel, _ in pending if channel not in (ERROR, INTERRUPT, RESUME)}
    return {task: Future() for task, channel, _ in pending if channel == INTERRUPT and task not in finished}
