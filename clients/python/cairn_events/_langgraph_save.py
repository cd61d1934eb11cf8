"""How the saver for LangGraph saves checkpoints, and what tasks have written, unless the run was overtaken."""

from __future__ import annotations

import contextlib
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from concurrent.futures import Future
from typing import Any

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import WRITES_IDX_MAP, ChannelVersions, Checkpoint, CheckpointMetadata, get_checkpoint_metadata
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer

from ._agents import append_parts, said_in
from ._event import Event, new_id
from ._langgraph_read import Reads
from ._langgraph_said import News
from ._langgraph_thread import RUN, SAVED, WRITTEN, Known, Thread, around_of, place_of, remember, tag
from ._langgraph_turn import Way
from ._langgraph_value import Snapshot, inline, pack, snapshot
from .errors import ConditionFailed, NotFound
from .types import Condition

# How long a graph waits for the checkpoint of the graph around it. A run that was cancelled never saves it.
_PATIENCE = 30.0
# How long a checkpoint waits for the writes of resumed tasks. A task never writes if its node was removed, or its result is cached.
_ANSWER_TIMEOUT = 2.0


class Saves(Reads):
    async def _put(self, way: Way, config: RunnableConfig, checkpoint: Checkpoint, metadata: CheckpointMetadata,
                   new_versions: ChannelVersions) -> RunnableConfig:
        place = place_of(config)
        thread, graph, id = self._thread(place["thread_id"]), place.get("checkpoint_ns") or "", checkpoint["id"]
        metadata = get_checkpoint_metadata(config, metadata)
        again = thread.known.get((graph, id))  # the same checkpoint is saved once more
        last = thread.known.get((graph, place.get("checkpoint_id") or ""))  # if it is not known, this checkpoint keeps all values
        sources = {channel: _source(channel, checkpoint, new_versions, again, last) for channel in checkpoint["channel_values"]}
        changed: Checkpoint = {**checkpoint, "channel_values": {name: one for name, one in checkpoint["channel_values"].items() if sources[name] == id}}
        value = snapshot(self.serde, {"checkpoint": changed, "metadata": dict(metadata)})
        thread.awaited.setdefault((graph, id), Future())
        around = [other for other, _ in around_of(place)]
        try:
            for (other, _), saving in [*thread.awaited.items()]:
                if other in around:  # the graph around this one begins the thread
                    await way.wait(saving, _PATIENCE)
            await _wait_for_answers(way, thread, place, metadata)
            async with self._saving(way, thread, place):
                await self._save(way, thread, place, changed, metadata, sources, value)
                for early in thread.early.pop((graph, id), ()):
                    await self._write(way, thread, thread.known[graph, id], *early)
        finally:
            thread.early.pop((graph, id), None)  # if the checkpoint was refused
            thread.settled(graph, id)
        return {"configurable": {"thread_id": thread.id, "checkpoint_ns": graph, "checkpoint_id": id}}

    async def _save(self, way: Way, thread: Thread, place: Mapping[str, Any], checkpoint: Checkpoint, metadata: CheckpointMetadata,
                    sources: Mapping[str, str], value: Snapshot) -> None:
        graph, id, parent = place.get("checkpoint_ns") or "", checkpoint["id"], place.get("checkpoint_id")
        last = await self._find(way, thread, graph, parent) if parent else None
        if parent and not last:
            raise thread.overtaken()

        name, now = new_id(), time.monotonic()
        run, cause = _origin(thread, place, metadata, last, name)
        news = thread.heard.news(checkpoint["channel_values"].items(), now - last.time if last and last.time and run != name else None)
        event = Event(SAVED, id=name, tags=[tag("namespace", graph), tag("checkpoint", id, graph)])
        # A trace of a conversation leaves out steps in which nothing is said, unless a run begins there.
        if news.said or run == name or not thread.heard.any:
            event.correlation_id, event.causation_id = thread.case_of(place), cause
        head = {"thread": thread.id, "namespace": graph, "checkpoint": id, "from": sources}
        head |= ({"parent": parent} if parent else {}) | ({"run": run} if run != name else {})
        position = await self._append(way, thread, place, event, head, value, news, thread.alone(place, parent, last))
        remember(thread.known, (graph, id), Known(position, name, run, sources, checkpoint["channel_versions"], now))

    async def _put_writes(self, way: Way, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task: str, path: str) -> None:
        place = place_of(config)
        thread, graph, id = self._thread(place["thread_id"]), place.get("checkpoint_ns") or "", place["checkpoint_id"]
        numbered = [[channel, WRITES_IDX_MAP.get(channel, i), one] for i, (channel, one) in enumerate(writes)]
        value = snapshot(self.serde, {"task": task, "path": path, "writes": numbered})
        async with self._saving(way, thread, place):
            thread.wrote(place, task)  # the checkpoint that waits gets its turn after this one
            if checkpoint := await self._find(way, thread, graph, id):
                await self._write(way, thread, checkpoint, place, writes, task, value)
            elif RUN in place:
                # LangGraph may bring the checkpoint later, and may even wait for this call first. Until then the writes are of no use.
                remember(thread.early, (graph, id), [*thread.early.get((graph, id), ()), (place, [*writes], task, value)])
            else:
                raise thread.overtaken()

    async def _write(self, way: Way, thread: Thread, checkpoint: Known, place: Mapping[str, Any], writes: Sequence[tuple[str, Any]], task: str,
                     value: Snapshot) -> None:
        graph, id = place.get("checkpoint_ns") or "", place["checkpoint_id"]
        news = thread.heard.questions(writes, task)  # the rest is said with the next checkpoint
        event = Event(WRITTEN, tags=[tag("namespace", graph), tag("writes", id, graph)])
        if news.said:
            event.correlation_id, event.causation_id = thread.case_of(place), checkpoint.run
        head = {"thread": thread.id, "namespace": graph, "checkpoint": id}
        await self._append(way, thread, place, event, head, value, news, thread.alone(place, id, checkpoint))

    async def _append(self, way: Way, thread: Thread, place: Mapping[str, Any], event: Event, head: dict[str, Any], value: Snapshot, news: News,
                      conditions: Sequence[Condition]) -> int:
        """Append an event with a value of any size, and return its position."""
        event.tags = [*event.tags, *thread.tags_of(place)]
        if thread.heard.any:
            event.meta = said_in([] if isinstance(self.serde, EncryptedSerializer) else news.said)  # meta is not encrypted
        check = self._unerased(way, thread, place)

        async def append(one: Event) -> int:
            return (await thread.since_read.append(way.client, thread.stream, one, conditions, check))["last_position"]

        try:
            format, blob = pack(self.serde, value)
            text = inline(blob)
            begins = event.type == SAVED and "parent" not in head
            event.data = head | {"format": format} | ({"parts": await append_parts(append, blob, event.tags, begins)} if text is None else {"bytes": text})
            position = await append(event)
        except BaseException as error:
            news.take_back()
            if isinstance(error, ConditionFailed):
                raise thread.overtaken(error) from error
            raise
        if RUN in place:
            remember(thread.seen, (place[RUN], head["namespace"]), position)
        return position

    def _unerased(self, way: Way, thread: Thread, place: Mapping[str, Any]) -> Callable[[], Awaitable[None]]:
        """Return a function that raises an error if data were erased that a run has read: those of the checkpoints that it goes on
        from."""
        graph, id = place.get("checkpoint_ns") or "", place.get("checkpoint_id")

        async def check() -> None:
            for other, checkpoint in [*around_of(place), *([(graph, id)] if id else [])]:
                event = await self._newest(way, thread, tag("checkpoint", checkpoint, other))  # other conditions notice that one was deleted
                if event and (event.erased or any(one.erased for one in await self._belonging(way, thread, event))):
                    raise thread.overtaken()

        return check

    @contextlib.asynccontextmanager
    async def _saving(self, way: Way, thread: Thread, place: Mapping[str, Any]) -> AsyncGenerator[None, None]:
        """Let a run save something when it is its turn. If something of the run could not be saved, nothing may follow."""
        run, graph = place.get(RUN, ""), place.get("checkpoint_ns") or ""
        around = [other for other, _ in around_of(place)]
        for saving, (other, outer) in [*thread.saving.items()]:
            if run and other == run and outer in around:
                await way.wait(saving, _PATIENCE)
        mine: Future[None] = Future()
        thread.saving[mine] = run, graph
        try:
            await thread.turn.take(way)
            try:
                thread.check(place)
                yield
            except Exception as error:
                thread.fail(place, error)
                raise
            finally:
                thread.turn.leave()
        finally:
            del thread.saving[mine]
            mine.set_result(None)

    async def _delete(self, way: Way, thread_id: str) -> None:
        thread = self._thread(thread_id)
        with contextlib.suppress(NotFound):
            await way.client.delete(thread.stream)
        thread.forget()


async def _wait_for_answers(way: Way, thread: Thread, place: Mapping[str, Any], metadata: CheckpointMetadata) -> None:
    """Let the writes of resumed tasks precede the next checkpoint, so that the transcript has each answer before its reply.
    LangGraph submits both to a thread pool, so they arrive in either order."""
    if metadata.get("source") != "loop" or place.get("__pregel_durability") == "exit":
        return  # no task has run, or LangGraph does not save its writes
    deadline = time.monotonic() + _ANSWER_TIMEOUT
    for writes in [*thread.interrupted_at(place).values()]:
        await way.wait(writes, max(0.0, deadline - time.monotonic()))


def _source(channel: str, checkpoint: Checkpoint, new_versions: ChannelVersions, again: Known | None, last: Known | None) -> str:
    """Return the checkpoint that has the value of a channel."""
    version = checkpoint["channel_versions"].get(channel)
    before = next((one for one in (again, last) if one and channel in one.sources and one.versions.get(channel) == version), None)
    return checkpoint["id"] if channel in new_versions or not before else before.sources[channel]


def _origin(thread: Thread, place: Mapping[str, Any], metadata: CheckpointMetadata, last: Known | None, event: str) -> tuple[str, str]:
    """Return the event with which the run of this one began, and the event that it comes from."""
    if thread.chosen.pop((place.get(RUN, ""), place.get("checkpoint_ns") or ""), False) and last:
        return event, last.event  # a trace shows the run below the checkpoint that it came from
    if last and metadata.get("source") == "loop":
        return last.run, last.run
    # A graph in a graph belongs to the run of the one around it.
    around = [thread.known[one].run for one in around_of(place) if one in thread.known]
    return event, place.get("causation_id") or (around[-1] if around else "")
