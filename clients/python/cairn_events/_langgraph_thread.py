"""What a program knows of a thread of LangGraph, and of the runs that work on it."""

from __future__ import annotations

import base64
import hashlib
import re
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any, TypeVar

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import ChannelVersions

from ._agents import as_tags, overtaken
from ._erasures import SinceRead
from ._event import Event
from ._langgraph_said import Heard
from ._langgraph_turn import Turn
from ._langgraph_value import Snapshot
from .errors import CairnError, ConditionFailed
from .types import Condition, QueryItem

K = TypeVar("K")
V = TypeVar("V")

Early = tuple[Mapping[str, Any], Sequence[tuple[str, Any]], str, Snapshot]
"""The place of some writes, the writes, the id of their task, and the value of their event."""

Tasks = dict[str, Future[None]]
"""Tasks by ID. A future is done when the saver starts to save the task's next writes."""

SAVED = "CheckpointSaved"
"""A checkpoint with the values that it changed."""
WRITTEN = "WritesSaved"
"""What a task has written since a checkpoint."""

RUN = "__cairn_run"
"""Tells runs apart. It is in the config of all graphs of a run. LangGraph keeps members that begin so out of the metadata."""

ATTEMPT = "__cairn_attempt"
"""The Attempt of a run in a step of a process. It is in the config of all graphs of the run."""

_OWN_TAGS = ("namespace:", "checkpoint:", "writes:", "once:")
# So many checkpoints and runs of a thread are remembered.
_MOST_KNOWN = 1000


@dataclass(slots=True, frozen=True)
class Known:
    """What is known of a checkpoint that this program has loaded or saved."""

    position: int
    event: str
    run: str
    """The id of the event with which its run began."""
    sources: Mapping[str, str]
    """By channel, which checkpoint has its value."""
    versions: ChannelVersions
    time: float = 0
    """When the run had it; 0 = an earlier run has saved it."""


@dataclass(slots=True)
class Attempt:
    """One attempt to do a step of a process."""

    tag: str
    """All events of all attempts have it."""
    seen: int | None
    """The position of the newest event of the thread when the input was chosen; None = the run has begun."""


@dataclass(slots=True)
class Thread:
    id: str
    stream: str
    since_read: SinceRead
    tags: list[str] = field(default_factory=list[str])
    """Those that programs have given."""
    case: str = ""
    """The correlation id that programs have given; "" = the thread is a case of its own."""
    known: dict[tuple[str, str], Known] = field(default_factory=dict[tuple[str, str], Known])
    """By graph and checkpoint."""
    seen: dict[tuple[str, str], int] = field(default_factory=dict[tuple[str, str], int])
    """By run and graph, the newest event that the run knows. 0 = it has looked, and found none."""
    chosen: dict[tuple[str, str], bool] = field(default_factory=dict[tuple[str, str], bool])
    """Runs that began at a checkpoint that they have named."""
    failed: dict[str, Exception] = field(default_factory=dict[str, Exception])
    """Runs of which something could not be saved, or was refused: nothing of them may follow."""
    awaited: dict[tuple[str, str], Future[None]] = field(default_factory=dict[tuple[str, str], Future[None]])
    """Checkpoints that are being saved."""
    early: dict[tuple[str, str], list[Early]] = field(default_factory=dict[tuple[str, str], list[Early]])
    """Writes that came before their checkpoint. They are saved right after it."""
    saving: dict[Future[None], tuple[str, str]] = field(default_factory=dict[Future[None], tuple[str, str]])
    """What is being saved, with its run and graph."""
    interrupted: dict[tuple[str, str, str], Tasks] = field(default_factory=dict[tuple[str, str, str], Tasks])
    """By run, graph and checkpoint, the tasks that were waiting for an answer when the run loaded the checkpoint."""
    heard: Heard = field(default_factory=Heard)
    turn: Turn = field(default_factory=Turn)

    def forget(self) -> None:
        """The thread was deleted. What its runs know stays, because they may still save something, which must be refused."""
        self.tags, self.case, self.heard = [], "", Heard()

    def learn(self, event: Event, others: Iterable[Event]) -> None:
        """Learn the tags and the case of a thread from a checkpoint."""
        self.tags = [*dict.fromkeys([*self.tags, *(one for one in event.tags if not one.startswith(_OWN_TAGS))])]
        cases = (one.correlation_id for one in [event, *others])
        self.case = self.case or next((one for one in cases if one not in ("", self.stream)), "")

    def tags_of(self, place: Mapping[str, Any]) -> list[str]:
        """Return the tags of all new events."""
        self.tags = [*dict.fromkeys([*self.tags, *as_tags(place.get("tags") or ())])]
        return [*self.tags, place[ATTEMPT].tag] if ATTEMPT in place else self.tags

    def case_of(self, place: Mapping[str, Any]) -> str:
        self.case = place.get("correlation_id") or self.case
        return self.case or self.stream

    def alone(self, place: Mapping[str, Any], checkpoint: str | None, last: Known | None) -> list[Condition]:
        """Return the conditions that nobody else has gone on with a graph, or has written for the checkpoint, since a run knows it."""
        run, graph = place.get(RUN, ""), place.get("checkpoint_ns") or ""
        around = [(other, id, self.seen.get((run, other), 0)) for other, id in around_of(place)] if run else []
        looked = self.seen.get((run, graph)) if run else None
        after = max(looked or 0, last.position if last else 0)
        conditions: list[Condition] = []
        if after or any(seen for _, _, seen in around):  # nothing of a deleted thread may come back
            conditions.append({"stream": self.stream, "exists": True})
        # If the graph around this one was overtaken, this one must not go on.
        conditions += [self._nothing(other, id, seen) for other, id, seen in around if seen]
        if not run or looked is None and not last:
            return conditions  # whoever has not looked begins something of its own, or copies a thread with its forks
        return [*conditions, self._nothing(graph, checkpoint, after)]

    def _nothing(self, graph: str, checkpoint: str | None, after: int) -> Condition:
        items: list[QueryItem] = [{"types": [SAVED], "tags": [tag("namespace", graph)]}]
        if checkpoint:
            items.append({"types": [WRITTEN], "tags": [tag("writes", checkpoint, graph)]})
        return {"query": {"items": items, "streams": [self.stream]}, "after": after}

    def check(self, place: Mapping[str, Any]) -> None:
        """Raise an error if something of a run could not be saved."""
        if error := self.failed.get(place.get(RUN, "")):
            raise error

    def fail(self, place: Mapping[str, Any], error: Exception) -> None:
        if RUN in place:
            remember(self.failed, place[RUN], error)

    def settled(self, graph: str, checkpoint: str) -> None:
        """Wake those who wait for a checkpoint."""
        waiting = self.awaited.pop((graph, checkpoint), None)
        if waiting and not waiting.done():
            waiting.set_result(None)

    def wrote(self, place: Mapping[str, Any], task: str) -> None:
        """Wake a checkpoint that waits for the writes of an interrupted task."""
        waiting = self.interrupted_at(place).pop(task, None)
        if waiting and not waiting.done():
            waiting.set_result(None)

    def interrupted_at(self, place: Mapping[str, Any]) -> Tasks:
        return self.interrupted.get((place.get(RUN, ""), place.get("checkpoint_ns") or "", place.get("checkpoint_id") or ""), {})

    def overtaken(self, refusal: ConditionFailed | None = None) -> ConditionFailed:
        return overtaken(f"thread {self.id}", "invoke the graph again", refusal)

    def head(self, event: Event) -> Any:
        """Return the data of an event that this saver can read."""
        if event.erased:
            raise self.lost(f"the data of the event at position {event.position} were erased")
        if is_foreign(event.data):
            error = CairnError(f"thread {self.id} was saved by LangGraph.js, and only a JavaScript application can resume it. "
                               "Use another thread_id, or give each application its own category: CairnSaver(category=…)")
            error.code = "thread-foreign"
            raise error
        return event.data

    def lost(self, why: str) -> CairnError:
        """Return the error of a thread that can't be loaded."""
        error = CairnError(f"thread {self.id} can't be loaded: {why}. To start over, delete the whole thread: delete_thread({self.id!r})")
        error.code = "thread-lost"
        return error


def place_of(config: RunnableConfig) -> dict[str, Any]:
    """Return what a config says about the thread, the graph and the checkpoint."""
    return config.get("configurable", {})


def stream_of(category: str, id: str) -> str:
    name = f"{category}-{id}"
    return name if _usable(name, 512) else f"{category}-{_digest(id)}"


def is_foreign(data: Any) -> bool:
    """Tell whether data are of the saver for LangGraph.js, which stores values in another form."""
    return "value" in data or data.get("format") == "json"


def around_of(place: Mapping[str, Any]) -> Sequence[tuple[str, str]]:
    """Return the graphs around the one of a config, each with its checkpoint, the outermost first."""
    graph = place.get("checkpoint_ns") or ""
    around: Mapping[str, str] = place.get("checkpoint_map") or {}
    return [(other, id) for other, id in around.items() if other != graph and (not other or graph.startswith(other + "|"))]


def tag(kind: str, *names: str) -> str:
    """Return the tag of what belongs to a graph or a checkpoint. It may have 256 bytes."""
    text = f"{kind}:{' '.join(names).rstrip()}"
    return text if _usable(text, 256) else f"{kind}:{_digest(text)}"


def _usable(name: str, most: int) -> bool:
    return len(name.encode(errors="replace")) <= most and not re.search("[\x00-\x1f\x7f-\x9f\ud800-\udfff]", name)


def _digest(text: str) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(text.encode(errors="replace")).digest()).decode().rstrip("=")


def remember(all: dict[K, V], name: K, one: V, most: int = _MOST_KNOWN) -> None:
    """Note something as the newest, and forget the oldest."""
    all.pop(name, None)
    all[name] = one
    while len(all) > most:
        all.pop(next(iter(all)), None)
