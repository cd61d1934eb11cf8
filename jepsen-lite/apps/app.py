"""The Python application of the decisions workload. child.go describes its input and output."""

from __future__ import annotations

import json
import logging
import os
import sys
import threading
import traceback
from queue import Empty, SimpleQueue
from typing import Any

from cairn_events import Aggregate, Cairn, Delivery, Event
from cairn_events.errors import CairnError, Erased, OutcomeUnknown

Message = dict[str, Any]
State = dict[str, list[str]]


class Rejected(Exception):
    """The callback has rejected the command."""


def begin() -> State:
    return {"notes": []}


def fold(state: State, event: Event) -> State:
    state["notes"].append(event.tags[0].replace("note:", "erased:") if event.erased else event.data["note"])
    return state


class App:
    """Runs each call in a thread of its own, or in a handler of the consumer group."""

    def __init__(self, settings: Message) -> None:
        self.settings = settings
        self.cairn = Cairn(settings["nodes"], token=settings.get("token"), attempt_timeout=settings["attempt_timeout"], retry_for=settings["retry_for"])
        self.aggregate = Aggregate(begin=begin, fold=fold)
        self.choices: dict[int, SimpleQueue[Message]] = {}
        self.waiting: SimpleQueue[Message] = SimpleQueue()
        self.output = threading.Lock()

    def send(self, message: Message) -> None:
        with self.output:
            print(json.dumps(message), flush=True)

    def serve(self) -> None:
        threading.Thread(target=self.work, daemon=True).start()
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
        try:
            self.cairn.work(self.settings["group"], self.handle, parallel=self.settings["handlers"])
        finally:
            traceback.print_exc()
            os._exit(1)

    def handle(self, delivery: Delivery) -> None:
        try:
            message = self.waiting.get_nowait()
        except Empty:
            return
        self.run(message, delivery)

    def run(self, message: Message, delivery: Delivery | None) -> None:
        try:
            returned = self.call(message["id"], message["call"], delivery)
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
        if call.get("load"):
            state, position = self.cairn.load(self.aggregate if call.get("cached") else Aggregate(begin=begin, fold=fold, entries=0), **source)
            return {"result": "loaded", "state": state["notes"], "position": position}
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


if __name__ == "__main__":
    logging.disable(logging.WARNING)  # outages are expected
    App(json.loads(sys.stdin.readline())).serve()
