"""What the function of a process does in the cases that all clients share."""

import inspect
import threading
from collections.abc import Callable
from datetime import timedelta
from typing import Any

from cairn_events import Event, Failure, NewTimer, Park, RetryIn, Step
from cairn_events._event import datetime_of

UNITS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}


def seconds(text: str) -> float:
    digits = text.rstrip("mshd")
    return float(digits) * UNITS[text[len(digits):]]


async def awaited(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


class Function:
    """The function of a case, for both kinds of processes."""

    def __init__(self, case: dict[str, Any]) -> None:
        self.case = case
        self.steps: list[dict[str, Any]] = []
        self.race: Callable[[], object] | None = None
        """Runs inside the first decision."""
        self._came: set[tuple[Any, ...]] = set()
        self._turn = threading.Lock()

    def _is_first(self, *what: Any) -> bool:
        """Tell whether something happens for the first time."""
        with self._turn:
            before = what in self._came
            self._came.add(what)
            return not before

    def _crash(self, *where: Any) -> None:
        if self.case.get("crash") and self._is_first(*where):
            raise RetryIn(0, "the case has the worker crash")

    async def run(self, p: Any) -> None:
        last = p.begun.data
        start = p.now()
        for number, act in enumerate(self.case["run"]):
            if "now" in act:
                start = p.now()
            if "after" in act:
                act = act | {"until": start + timedelta(seconds=seconds(act["after"]))}
            elif "until" in act:
                act = act | {"until": datetime_of(act["until"])}
            if "name" in act:
                p.named(act["name"])
            last = await self._act(p, act, last)
            self._crash("after", p.begun.id, number)

    async def _act(self, p: Any, act: dict[str, Any], last: Any) -> Any:
        if "from_now_on" in act and not await awaited(p.from_now_on(act["from_now_on"])):
            return last
        within = {"within": timedelta(seconds=seconds(act["within"]))} if "within" in act else {}
        if "now" in act:
            return int(p.now().timestamp())
        if "row" in act:
            return await awaited(p.wait_row(**act["row"], **within))
        if "decide" in act:
            writes = [Event(act["event"]), *([NewTimer("1h", Event(act["event"]))] if act.get("timer") else [])]
            return await awaited(p.decide(act["decide"], act["stream"], begin=False, fold=lambda found, event: found or event.type == act["unless"],
                                          decide=lambda found: self._decided(act, [] if found else writes)))
        if "registers" in act:
            return await awaited(p.do(act["do"], lambda _: p.on_failure(act["registers"], str)))
        if "do" in act:
            do = p.do_once if act.get("once") else p.do
            try:
                return await awaited(do(act["do"], self._step(act["do"], act, last)))
            except Failure as failure:
                if not act.get("catch"):
                    raise
                return str(failure)
        if "undo" in act:
            p.on_failure(act["undo"], self._step(act["undo"], act, last))
        elif "wait" in act:
            event = await awaited(p.wait_until(act["until"], *act["wait"]) if "until" in act else p.wait(*act["wait"], **within))
            if not event and "else" in act:
                raise Failure(act["else"])
            return event.data if event else None
        elif "fail" in act:
            raise Failure(act["fail"])
        elif p.begun.type != self.case["name"] + ".Begun":
            await awaited(p.restart(act["restart"]))
        return last

    def _decided(self, act: dict[str, Any], writes: list[Any]) -> Any:
        if not writes and "fails" in act:
            raise Failure(act["fails"])
        racing = self.race() if self.race and self._is_first("race") else None

        async def after_race() -> list[Any]:
            await awaited(racing)
            return writes

        return after_race() if inspect.isawaitable(racing) else writes

    def _step(self, type: str, act: dict[str, Any], last: Any) -> Any:
        def do(step: Step) -> Any:
            self.steps.append({"step": type, "key": step.key, "attempt": step.attempt, "position": step.position})
            self._crash("in", step.key)
            if "throws" in act and self._is_first("throws", step.key):
                raise RuntimeError(act["throws"])
            if "busy" in act:
                raise RetryIn(seconds(act["busy"]), "busy")
            if "parks" in act:
                raise Park(act["parks"])
            if "fails" in act:
                raise Failure(act["fails"])
            step.also += [Event(**form) for form in act.get("also", [])]
            return act.get("returns", last)

        return do
