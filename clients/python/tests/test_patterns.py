"""Code of docs/patterns.md and examples/readmodel/README.md that needs a program around it."""

import sqlite3
import unittest

from cairn_events import Cairn, Event, reaction_id
from tests.proxy import Proxy


def forget(names: sqlite3.Connection, event: Event) -> None:
    match event:
        case Event("payloads-erased", {"positions": positions}, stream="$erasures"):
            names.executemany("DELETE FROM names WHERE position = ?", [[position] for position in positions])


def reverse(cairn: Cairn, event: Event) -> None:
    cancelled = Event("OrderCancelled", id=reaction_id(event, "reverse"), compensates=event.id)
    cairn.append(event.stream, cancelled)


class Patterns(unittest.TestCase):
    def setUp(self) -> None:
        proxy = Proxy()
        self.addCleanup(proxy.close)
        self.cairn = Cairn(proxy.begin()["nodes"])
        self.addCleanup(self.cairn.close)

    def test_forget(self) -> None:
        names = sqlite3.connect(":memory:")
        self.addCleanup(names.close)
        names.execute("CREATE TABLE names (position INTEGER, name TEXT)")
        for name in ("Ann", "Ben"):
            self.cairn.append("people", Event("Named", {"name": name}, tags=[f"person:{name}"]))
        for event in self.cairn.follow():
            if event.type == "Named":
                names.execute("INSERT INTO names VALUES (?, ?)", [event.position, event.data["name"]])
                if event.data["name"] == "Ben":
                    self.cairn.request("POST", "/v1/erasures", {"tag": "person:Ann", "reason": "asked for"})
            forget(names, event)
            if event.stream == "$erasures":
                break
        self.assertEqual([("Ben",)], names.execute("SELECT name FROM names").fetchall())

    def test_reverse(self) -> None:
        self.cairn.append("order-7", Event("OrderPlaced"))
        placed = next(iter(self.cairn.read("order-7")))
        for _ in range(2):
            reverse(self.cairn, placed)
        self.assertEqual([("OrderPlaced", ""), ("OrderCancelled", placed.id)],
                         [(event.type, event.compensates) for event in self.cairn.read("order-7")])


if __name__ == "__main__":
    unittest.main()
