"""The application of the release checker for the Python client. It mirrors the Go files, and child.go describes its input and output."""

from __future__ import annotations

import json
import logging
import os
import sys
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import timedelta
from functools import partial
from typing import Any

from cairn_events import Aggregate, Cairn, Delivery, Event, Failure, Park, Process, Step
from cairn_events.errors import GuardFailed, OutcomeUnknown, Problem

Message = dict[str, Any]


class Instance:
    """A running deployment. Each operation is a method that takes the command."""

    def __init__(self, deployment: Message) -> None:
        self.code = deployment
        self.forms: dict[str, Message] = deployment["forms"]
        self.prefix: str = deployment["prefix"]
        self.cairn = Cairn(deployment["nodes"], schemas=deployment["pins"], attempt_timeout=15, retry_for=60)
        self.aggregate: Aggregate[tuple[str, ...]] = Aggregate(begin=tuple, fold=self.fold)
        self.stop = threading.Event()
        self.threads = ThreadPoolExecutor(2)
        self.workers: list[Future[None]] = []

    def data(self, kind: str, amount: int, note: str = "") -> Message:
        value = amount * self.forms[kind]["scale"]
        for field in reversed(self.forms[kind]["path"]):
            value = {field: value}
        return {**value, "currency": "EUR", "note": note}

    def encode(self, command: Message) -> Event:
        kind, stream = command["kind"], command["stream"]
        name, tags = self.forms[kind]["type"], [f"of:{stream}"]
        if kind == "Scanned":
            return Event(name, bytes([0xFF, command["amount"]]), stream=stream, tags=tags, content_type="application/octet-stream")
        data = self.data(kind, command["amount"], "n" * command.get("note", 0))
        data.pop(command.get("omit", ""), None)
        return Event(name, data | command.get("fields", {}), stream=stream, tags=tags)

    def amount(self, kind: str, value: object) -> float:
        for field in self.forms[kind]["path"]:
            value = value.get(field) if isinstance(value, dict) else None
        return value / int(self.forms[kind]["scale"]) if isinstance(value, int | float) else 0

    def describe(self, event: Event) -> str:
        kind = next((kind for kind, form in self.forms.items() if form["type"] == event.type), None)
        if kind is None:
            return f"unknown {event.type}"
        if event.erased:
            return f"{kind} erased"
        if kind == "Scanned":
            return f"{kind} {event.data.hex()}"
        return f"{kind} {self.amount(kind, event.data):.15g}"

    def fold(self, state: tuple[str, ...], event: Event) -> tuple[str, ...]:
        return (*state, self.describe(event))

    def do_append(self, command: Message) -> str:
        self.cairn.append(command["stream"], self.encode(command), key=command["key"])
        return "ok"

    def do_schedule(self, command: Message) -> str:
        self.cairn.append_at(timedelta(milliseconds=command["delay"]), command["stream"], self.encode(command), key=command["key"])
        return "ok"

    def do_refund(self, command: Message) -> str:
        def decide(state: tuple[str, ...]) -> list[Event]:
            return [] if f"Refunded {command['amount']}" in state else [self.encode(command)]

        source: Message = {"aggregate": self.aggregate} if command.get("cached") else {"begin": tuple, "fold": self.fold}
        if command.get("query"):
            source["query"] = [{"types": [self.forms["Deposited"]["type"], self.forms["Refunded"]["type"]], "tags": [f"of:{command['stream']}"]}]
        else:
            source["streams"] = command["stream"]
        made = self.cairn.decide(decide=decide, **source)
        return f"{len(made.events)} refunds after {', '.join(made.state)}"

    def do_read(self, command: Message) -> str:
        return ", ".join(self.describe(event) for event in self.cairn.read(command["stream"]))

    def do_list(self, _: Message) -> str:
        lines: list[str] = []
        after = None
        while True:
            page = self.cairn.rows_page(self.prefix + "accounts", index=self.code["index"], limit=4, after=after)
            lines += [f"{row['key']} {row['state']['balance']:.15g}" for row in page["rows"]]
            after = page.get("next")
            if not after:
                return ", ".join(lines)

    def do_define(self, command: Message) -> str:
        self.cairn.define_projection(command["projection"], command["definition"])
        return "ok"

    def do_spend(self, command: Message) -> str:
        def decide(wallet: Message) -> list[Event]:
            return [] if wallet["balance"] < command["amount"] * command["row_scale"] else [self.encode(command)]

        made = self.cairn.decide(row=(command["projection"], command["stream"]), decide=decide)
        return f"{len(made.events)} withdrawals from {made.state['balance'] / command['row_scale']:.15g}"

    def do_review(self, command: Message) -> str:
        name, version = self.prefix + "refunds", command["workflow"]
        hears = [self.prefix + answer for answer in ("Approved", "Rejected", "Settled", "Bounced")]
        refunds: Message = {"key": "refund", "begins": self.prefix + "Requested", "hears": hears}
        self.cairn.define_process(name, **refunds)
        refunds |= {"strict": version["strict"], "removed": ["Authorised", "Voided"] if version["removes"] else []}
        self.workers = [self.threads.submit(lambda: self.cairn.process(name, lambda p: self.pay_out(p, version), stop=self.stop, **refunds))]
        return "ok"

    def do_work(self, _: Message) -> str:
        orders: Message = {"key": "of", "begins": self.forms["Placed"]["type"], "hears": self.code["hears"]}
        self.cairn.define_process(self.prefix + "fulfil", **orders)
        self.workers = [
            self.threads.submit(lambda: self.cairn.process(self.prefix + "fulfil", self.fulfil, stop=self.stop, **orders)),
            self.threads.submit(lambda: self.cairn.work(self.prefix + "rewards", self.reward, stop=self.stop)),
        ]
        return "ok"

    def do_retire(self, _: Message) -> str:
        self.stop.set()
        self.threads.shutdown()
        self.cairn.close()
        for worker in self.workers:
            worker.result()
        return "ok"

    def reward(self, delivery: Delivery) -> Event:
        return Event("Rewarded", {"text": self.describe(delivery)}, stream=self.prefix + "rewards")

    def fulfil(self, p: Process) -> None:
        order = p.begun.stream

        def charge(step: Step) -> Message:
            self.cairn.append(f"gateway-{order}", Event("CardCharged", {}), key=step.key)
            if order.endswith("stalled") and not self.cairn.head(f"cleared-{order}"):
                raise Park("stalled")
            return self.data("Charged", int(self.amount("Placed", p.begun.data)))

        charged = p.do(self.forms["Charged"]["type"], charge)
        paid = p.wait(self.forms["Paid"]["type"], within="1s" if order.endswith("unpaid") else "1h")
        outcome = self.describe(paid) if paid else "timeout"
        text = f"{self.describe(p.begun)}, Charged {self.amount('Charged', charged):.15g}, {outcome}"
        p.do("Closed", lambda _: {"text": text})

    def pay_out(self, p: Process, version: Message) -> None:
        def effect(name: str, step: Step) -> bool:
            self.cairn.append(p.begun.stream, Event(name, {}), key=step.key)
            return True

        p.do("Reserved", partial(effect, "Reserved"))
        if version["releases"]:
            p.on_failure("Released", partial(effect, "Released"))
        if version["authorises"] and (not version["marked"] or p.from_now_on("authorise")):
            p.do("Authorised", partial(effect, "Authorised"))
            p.on_failure("Voided", partial(effect, "Voided"))
        threshold = version["threshold"]
        if version["former_threshold"] and not p.from_now_on("threshold"):
            threshold = version["former_threshold"]
        if p.begun.data["amount"] > threshold:
            answer = p.named("approval").wait(self.prefix + "Approved", self.prefix + "Rejected", within="1h")
            if not answer or answer.type == self.prefix + "Rejected":
                raise Failure("not approved")
        p.do("Paid", partial(effect, "Paid"))
        if version["notifies"]:
            p.do("Notified", partial(effect, "Notified"))
        settlement = p.named("settlement").wait(self.prefix + "Settled", self.prefix + "Bounced")
        if settlement.type == self.prefix + "Bounced":
            raise Failure("bounced")


def serve() -> None:
    instances: dict[str, Instance] = {}
    output = threading.Lock()

    def perform(deployment: Message, command: Message) -> str:
        instance = instances.pop(deployment["id"], None) or Instance(deployment)
        if command["op"] != "retire":
            instances[deployment["id"]] = instance
        return str(getattr(instance, "do_" + command["op"])(command))

    def answer(request: Message) -> None:
        try:
            result = perform(request["deployment"], request["command"])
        except OutcomeUnknown:
            result = "error: the outcome is unknown"
        except GuardFailed as error:
            result = f"rejected: {error.message}"
        except Problem as error:
            result = f"error: {error.code}: {error}"
        except Exception as error:  # noqa: BLE001 - the checker reports it
            result = f"error: {type(error).__name__}: {error}"
        with output:
            print(json.dumps({"id": request["id"], "result": result}), flush=True)

    print("{}", flush=True)
    threads = ThreadPoolExecutor(256)
    for line in sys.stdin:
        threads.submit(answer, json.loads(line))


if __name__ == "__main__":
    logging.disable(logging.ERROR)  # outages and parked workflows are expected
    try:
        serve()
    finally:
        os._exit(0)  # a normal exit would wait for the workers
