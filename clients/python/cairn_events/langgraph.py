"""The memory of LangGraph: from cairn_events.langgraph import CairnSaver, CairnStore. It needs the package langgraph."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from typing import Any

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import ChannelVersions, Checkpoint, CheckpointMetadata, CheckpointTuple
from langgraph.checkpoint.serde.base import SerializerProtocol

from ._agents import as_tags
from ._blocking import iterate, run
from ._client import AsyncCairn, Cairn
from ._langgraph_once import Steps
from ._langgraph_store import CairnStore
from ._langgraph_turn import ways

__all__ = ["CairnSaver", "CairnStore", "thread"]


def thread(thread_id: str, *, tags: str | Sequence[str] = (), correlation_id: str = "", causation_id: str = "") -> RunnableConfig:
    """Return the config with which to invoke a graph: graph.invoke(input, thread("7", tags=["customer:4001"])).

    All events of the thread have the tags from then on, also if later runs name none. So an erasure by a person's tag finds them.
    correlation_id is the case that the conversation belongs to. The thread keeps it, too; without one it is a case of its own.
    causation_id is the event that made the run begin.
    """
    about = {"tags": as_tags(tags), "correlation_id": correlation_id, "causation_id": causation_id}
    return {"configurable": {"thread_id": thread_id} | {name: value for name, value in about.items() if value}}


class CairnSaver(Steps):
    """Keeps the threads of LangGraph in Cairn: thread 7 is the stream langgraph-7, unless category says otherwise. The function thread
    says what a run can tell about its thread.

    If two runs carry on one thread at the same time, the second gets a ConditionFailed: it has not seen what the first one has added.
    Invoke the graph again. A run that begins at an earlier checkpoint on purpose goes on.

    A token needs the rights to read, append to and delete langgraph-*. The cluster needs version 5.
    """

    def __init__(self, cairn: Cairn | AsyncCairn | None = None, *, category: str = "langgraph", serde: SerializerProtocol | None = None) -> None:
        if not category or "-" in category:
            raise ValueError(f"invalid category {category!r}")
        given, self._blocking, self._async = ways(cairn)
        super().__init__(given, category, serde)

    def once(self, input: Any, config: RunnableConfig, key: str) -> tuple[Any, RunnableConfig]:
        """Return the input and the config for a run in a step of a process. key is step.key.

            graph.invoke(*saver.once(input, thread("7"), step.key), durability="sync")

        If the step is done again, the run goes on where it was, and nothing is said twice. A Command must name the questions that it
        answers by their ids. No other run may carry on the thread until the step is done."""
        return run(self._once(self._blocking, input, config, key))

    async def aonce(self, input: Any, config: RunnableConfig, key: str) -> tuple[Any, RunnableConfig]:
        """The same as once, for asyncio."""
        return await self._once(self._async, input, config, key)

    def close(self) -> None:
        """Close the connections of invoke, also those of the client that was given."""
        run(self._blocking.client.close())

    async def aclose(self) -> None:
        """Close the connections of ainvoke, also those of the client that was given."""
        await self._async.client.close()

    # What LangGraph calls. invoke blocks, and ainvoke does not.

    def get_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        return run(self._get(self._blocking, config))

    async def aget_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        return await self._get(self._async, config)

    def get_delta_channel_history(self, *, config: RunnableConfig, channels: Sequence[str]) -> Mapping[str, Any]:
        """LangGraph 1.2 makes the value of a DeltaChannel of this."""
        return run(self._history(self._blocking, config, channels))

    async def aget_delta_channel_history(self, *, config: RunnableConfig, channels: Sequence[str]) -> Mapping[str, Any]:
        return await self._history(self._async, config, channels)

    def list(self, config: RunnableConfig | None, *, filter: dict[str, Any] | None = None, before: RunnableConfig | None = None,
             limit: int | None = None) -> Iterator[CheckpointTuple]:
        return iterate(self._list(self._blocking, config, filter, before, limit))

    async def alist(self, config: RunnableConfig | None, *, filter: dict[str, Any] | None = None, before: RunnableConfig | None = None,
                    limit: int | None = None) -> AsyncIterator[CheckpointTuple]:
        async for found in self._list(self._async, config, filter, before, limit):
            yield found

    def put(self, config: RunnableConfig, checkpoint: Checkpoint, metadata: CheckpointMetadata, new_versions: ChannelVersions) -> RunnableConfig:
        return run(self._put(self._blocking, config, checkpoint, metadata, new_versions))

    async def aput(self, config: RunnableConfig, checkpoint: Checkpoint, metadata: CheckpointMetadata, new_versions: ChannelVersions) -> RunnableConfig:
        return await self._put(self._async, config, checkpoint, metadata, new_versions)

    def put_writes(self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = "") -> None:
        run(self._put_writes(self._blocking, config, writes, task_id, task_path))

    async def aput_writes(self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = "") -> None:
        await self._put_writes(self._async, config, writes, task_id, task_path)

    def delete_thread(self, thread_id: str) -> None:
        """Delete the stream of the thread: no node returns its events any more."""
        run(self._delete(self._blocking, thread_id))

    async def adelete_thread(self, thread_id: str) -> None:
        """Delete the stream of the thread: no node returns its events any more."""
        await self._delete(self._async, thread_id)
