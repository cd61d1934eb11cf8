"""The Python application of the decisions workload. child.go describes its input and output."""

from __future__ import annotations

import json
import logging
import os
import sys
import threading
import time
import traceback
from collections.abc import Callable
from datetime import timedelta
from functools import reduce
from queue import Empty, SimpleQueue
from typing import Any

from cairn_events import Aggregate, Cairn, CancelTimer, Delivery, Event, Loaded, NewTimer, Process, Step
from cairn_events.errors import CairnError, ConditionFailed, Erased, OutcomeUnknown

Message = dict[str, Any]
State = dict[str, list[str]]

THINKER_TRIES = 30


class Rejected(Exception):
    """The callback has rejected the command."""


def begin() -> State:
    return {"notes": []}


def fold(state: State, event: Event) -> State:
    state["notes"].append(event.tags[0].replace("note:", "erased:") if event.erased else event.data["note"])
    return state


def count(events: int, _: Event) -> int:
    """Fold the events of a hold. An open hold has one."""
    return events + 1


def run_worker(work: Callable[[], None]) -> None:
    """End the process if a worker ends."""
    try:
        work()
    except Exception:  # noqa: BLE001 - the checker reports the exit
        traceback.print_exc()
    os._exit(1)


class App:
    """Runs each call in a thread of its own, or in a handler of the consumer group."""

    def __init__(self, settings: Message) -> None:
        self.settings = settings
        self.cairn = Cairn(settings["nodes"], token=settings.get("token"), attempt_timeout=settings["attempt_timeout"], retry_for=settings["retry_for"])
        self.aggregate = Aggregate(begin=begin, fold=fold)
        self.hold_time = timedelta(seconds=settings["hold_time"])
        self.choices: dict[int, SimpleQueue[Message]] = {}
        self.waiting: SimpleQueue[Message] = SimpleQueue()
        self.output = threading.Lock()

    def send(self, message: Message) -> None:
        with self.output:
            print(json.dumps(message), flush=True)

    def serve(self) -> None:
        for work in (self.work, self.work_on_timeouts):
            threading.Thread(target=run_worker, args=(work,), daemon=True).start()
        self.send({})
        for line in sys.stdin:
            message = json.loads(line)
            if "choice" in message:
                self.choices.pop(message["id"]).put(message["choice"])
            elif message["call"].get("settles"):
                self.waiting.put(message)
            else:
                threading.Thread(target=self.run, args=(message, None), daemon=True).start()

    def work(self) -> None:
        self.cairn.work(self.settings["group"], self.handle, parallel=self.settings["handlers"])

    def work_on_timeouts(self) -> None:
        self.cairn.process("timeoutpython", self.timeout, key="hold", begins="HoldPlaced.python", hears="HoldPaid.python", parallel=self.settings["handlers"])

    def timeout(self, p: Process) -> None:
        """Expire a hold unless it is paid."""
        def expire(events: int) -> list[Event]:
            if events != 1:
                return []
            time.sleep(self.settings["step_time"])
            return [Event("HoldExpired", stream=p.begun.stream)]

        def expire_naively(step: Step) -> None:
            step.also += expire(1)

        if p.wait("HoldPaid.python", within=self.hold_time):
            return
        if self.settings["naive"]:
            p.do("HoldChecked", expire_naively)
        else:
            p.decide("HoldChecked", p.begun.stream, begin=int, fold=count, decide=expire)

    def command(self, hold: Message) -> Message:
        """Place or pay a hold."""
        def decide(events: int) -> list[Event | NewTimer | CancelTimer]:
            if events != hold["after"]:
                raise Rejected
            writes: list[Event | NewTimer | CancelTimer] = [Event(hold["type"], tags=[hold["tag"]])]
            if hold["timer"]:
                writes.append(NewTimer(hold["timer"], Event("HoldExpired"), key=hold["stream"], no_later_events=not self.settings["naive"]))
            if hold["cancels_timer"]:
                writes.append(CancelTimer(hold["stream"] + "/0"))
            return writes

        return {"result": "committed", "position": self.cairn.decide(hold["stream"], begin=int, fold=count, decide=decide).position}

    def handle(self, delivery: Delivery) -> None:
        try:
            message = self.waiting.get_nowait()
        except Empty:
            return
        self.run(message, delivery)

    def run(self, message: Message, delivery: Delivery | None) -> None:
        try:
            call = message["call"]
            returned = self.command(call["hold"]) if "hold" in call else self.call(message["id"], call, delivery)
        except Rejected:
            returned = {"result": "rejected"}
        except Erased as error:
            returned = {"result": "erased", "position": error.position}
        except CairnError as error:
            returned = {"result": "unknown" if isinstance(error, OutcomeUnknown) else "failed", "error": repr(error)}
        except Exception:  # noqa: BLE001 - the checker reports it
            returned = {"result": "crashed", "error": traceback.format_exc()}
        self.send({"id": message["id"], "returned": returned})

    def call(self, number: int, call: Message, delivery: Delivery | None) -> Message:
        def decide(state: State) -> list[Event]:
            inbox: SimpleQueue[Message] = SimpleQueue()
            self.choices[number] = inbox
            self.send({"id": number, "state": state["notes"]})
            choice = inbox.get()
            if choice.get("reject"):
                raise Rejected
            return [Event(**event) for event in choice.get("events", [])]

        source = {name: call[name] for name in ("streams", "fail_on_erased") if name in call}
        if "tag" in call:
            source["query"] = [{"tags": [call["tag"]]} | ({"types": call["types"]} if "types" in call else {})]

        def load() -> Loaded[State]:
            return self.cairn.load(self.aggregate if call.get("cached") else Aggregate(begin=begin, fold=fold, entries=0), **source)

        if call.get("load"):
            state, position = load()
            return {"result": "loaded", "state": state["notes"], "position": position}
        if call.get("thinks"):
            return self.think(load, decide, delivery)
        if "row" in call:
            source = {"row": (call["row"], call["streams"][0])}
        elif call.get("cached"):
            source["aggregate"] = self.aggregate
        else:
            source |= {"begin": begin(), "fold": fold}
        made = self.cairn.decide(decide=decide, settles=delivery, linearizable=call.get("linearizable", False), **source)
        if made.appended is None:
            return {"result": "empty", "state": made.state["notes"]}
        return {"result": "committed", "state": made.state["notes"], "position": made.appended["last_position"]}

    def think(self, load: Callable[[], Loaded[State]], decide: Callable[[State], list[Event]], delivery: Delivery | None) -> Message:
        """Follow the manual's recipe for agents."""
        loaded = load()
        state, read, tries = loaded.state, loaded.read, 0
        while events := decide(state):
            tries += 1
            try:
                appended = self.cairn.append(None, events, decided_on=read, settles=delivery)
                return {"result": "committed", "state": state["notes"], "position": appended["last_position"]}
            except ConditionFailed:
                if tries == THINKER_TRIES:
                    raise
            try:
                missed, read = self.cairn.missed(read)
                state = reduce(fold, missed, state)
            except ConditionFailed:
                loaded = load()
                state, read = loaded.state, loaded.read
        return {"result": "empty", "state": state["notes"]}


if __name__ == "__main__":
    logging.disable(logging.WARNING)  # outages are expected
    App(json.loads(sys.stdin.readline())).serve()
