"""Steps of a process that decide: their events commit only on the state that they read."""

from __future__ import annotations

import contextlib
import copy
import random
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from typing import Any, TypeAlias

from ._aggregate import Aggregate
from ._decide import decided_writes
from ._event import Event
from ._io import IO
from ._reads import read_event
from ._state import factory_of
from ._verdicts import Park, RetryIn
from ._writes import Writes
from .errors import Erased
from .types import Condition, Query

_TRIES = 30
_LONGEST_PAUSE = 0.05


@dataclass(frozen=True, slots=True)
class Decider:
    """The arguments of a deciding step, which are those of Cairn.decide."""

    streams: list[str]
    query: Query
    begin: Any
    fold: Callable[[Any, Event], Any] | None
    aggregate: Aggregate[Any] | None
    row: tuple[str, str] | None
    fail_on_erased: bool
    decide: Callable[[Any], Any]


Evaluate: TypeAlias = Callable[[Decider, bool], Awaitable[tuple[Writes, list[Condition]]]]
"""Reads, locally if the flag is set, and decides once. It also returns conditions that fail if the state is outdated."""


class Deciding:
    """The attempts of one deciding step."""

    def __init__(self, decider: Decider, evaluate: Evaluate, io: IO) -> None:
        self._decider, self._evaluate, self._io = decider, evaluate, io
        self._tries = 0
        self.conditions: list[Condition] = []
        """The conditions of the latest attempt."""
        self.unconfirmed = False
        """Whether the latest attempt decided on a local read."""

    async def attempt(self, also: list[Event]) -> bool:
        """Add the decided events to also, and return whether there are any. Every call but the first follows a conflict."""
        if self._tries >= _TRIES:
            raise RetryIn(1, f"the selected events changed during each of {_TRIES} tries")
        if self._tries > 1:  # competing workflows spread out
            await self._io.sleep(random.uniform(0, _LONGEST_PAUSE))
        self._tries += 1
        unconfirmed = None
        if self._tries == 1 and not self._decider.row:
            # The step's commit confirms a local read, but nothing would confirm the state that caused an error.
            with contextlib.suppress(Exception):
                unconfirmed = await self._evaluate(self._decider, True)
        self.unconfirmed = unconfirmed is not None
        writes, conditions = unconfirmed or await self._evaluate(self._decider, False)
        if writes.timers or writes.cancel_timers:
            if self.unconfirmed:
                return await self.attempt(also)
            raise Park("a step cannot set or cancel timers, because they would outlive a cancelled workflow: use a wait with a timeout")
        first = self._decider.row[1] if self._decider.row else next(iter(self._decider.streams), "")
        also.extend(replace(event, stream=event.stream or first) for event in writes.events)
        self.conditions = conditions if writes.events or unconfirmed else []
        return bool(writes.events)


async def evaluate_in_test(
    ask: Callable[[dict[str, Any]], dict[str, Any]], io: IO, decider: Decider, _local: bool,
) -> tuple[Writes, list[Condition]]:
    """Evaluate a decider against `cairn process test`, to which ask sends a request."""
    fold = decider.aggregate.fold if decider.aggregate else decider.fold
    if decider.row:
        selected = ask({"select": {"projection": decider.row[0], "key": decider.row[1]}})["selected"]
        state = selected["row"]
    elif fold:
        selected = ask({"select": {"streams": decider.streams, "query": decider.query}})["selected"]
        create = decider.aggregate.begin if decider.aggregate else factory_of(decider.begin)
        state = create() if create else copy.deepcopy(decider.begin)
        for document in selected["events"]:
            event = read_event(document, "", Event)
            if decider.fail_on_erased and event.erased:
                raise Erased(event.stream, event.version, event.position)
            state = await io.result("fold", fold(state, event))
    else:
        raise TypeError("decide requires exactly one of: begin and fold, aggregate, or row")
    return decided_writes(await io.result("decide", decider.decide(state))), selected["conditions"]
