"""What both callers in Python share. `go doc ./bench/caller` says what they read and print."""

import json
import random
import sys
import time
from dataclasses import dataclass, field
from typing import Any, TypedDict

EVENT_TYPE = "ItemAdded"
POOL_SIZE = 32


class Order(TypedDict):
    postgres: str
    nodes: list[str]
    ca: str
    work: str
    callers: int
    apart: bool
    first: int
    streams: int
    events: int
    items: list[str]
    warmup: float
    seconds: float


class GaveUp(Exception):
    """A decision has ended with a conflict."""


@dataclass
class Cart:
    """The state of a stream. The data of each event name their cart and their version."""

    number: int
    items: int = 0

    @property
    def stream(self) -> str:
        return f"cart-{self.number}"

    def add(self, version: int, data: dict[str, Any]) -> "Cart":
        """Check the next event, and count it."""
        self.items += 1
        if not (version == data["item"] == self.items and data["cart"] == self.number):
            raise ValueError(f"event {self.items} of {self.stream} has version {version} and the data {data}")
        return self


@dataclass
class Work:
    """An order, and what was measured of it. Any thread may use it."""

    order: Order
    items: list[dict[str, Any]]
    begin: float = float("inf")
    end: float = float("inf")
    calls: list[tuple[float, float, bool]] = field(default_factory=list)
    """When each call began and ended, and whether it succeeded."""

    @staticmethod
    def read() -> "Work":
        order: Order = json.load(sys.stdin)
        return Work(order, [json.loads("{" + item) for item in order["items"]])

    def clients(self) -> tuple[int, int]:
        """Return how many clients there are, and how many connections to Postgres each has."""
        callers = self.order["callers"]
        return (callers, 1) if self.order["apart"] else (1, min(callers, POOL_SIZE))

    def pick(self) -> Cart:
        return Cart(self.order["first"] + random.randrange(self.order["streams"]))

    def next(self, cart: Cart) -> dict[str, Any]:
        """Return the data of the next event."""
        return {"cart": cart.number, "item": cart.items + 1, **random.choice(self.items)}

    def check(self, cart: Cart) -> None:
        """Check that a call has seen all events."""
        aged = self.order["events"]
        if cart.items < aged or self.order["work"] == "load" and cart.items > aged:
            raise ValueError(f"{cart.stream} has {cart.items} events instead of {aged}")

    def start(self) -> None:
        """Begin to warm up."""
        self.begin = time.perf_counter() + self.order["warmup"]
        self.end = self.begin + self.order["seconds"]

    def words(self) -> list[tuple[float, str]]:
        """Return when to print what."""
        return [(self.begin, "begin"), (self.end, "end")]

    def result(self) -> str:
        calls = [(round((ended - sent) * 1e6), ended, done) for sent, ended, done in self.calls if ended >= self.begin]
        return json.dumps({
            "took": [took for took, ended, done in calls if done and ended < self.end],
            "longest": max((took for took, _, _ in calls), default=0),
            "gave_up": sum(not done for _, _, done in calls),
        })
