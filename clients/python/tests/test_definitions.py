"""Changes of projections and schemas that meet erasures and deletions, against a real node."""

import unittest

from cairn_events import Event
from cairn_events.errors import DropsDeleted, NotLive
from cairn_events.testing import start_cairn

from tests.proxy import need_cairn


def total(field: str) -> dict[str, object]:
    return {"match": {"category": "till"}, "key": "'all'", "init": {"sum": 0}, "when": {"Sold": f"{{'sum': state.sum + event.data.{field}}}"}}


class Definitions(unittest.TestCase):
    def test_rebuilds(self) -> None:
        need_cairn()
        with start_cairn() as cairn:
            for stream in ("till-1", "till-2", "till-3"):
                cairn.append(stream, Event("Sold", {"amount": 5, "net": 4}))
            generation = cairn.define_projection("takings", total("amount"))["generation"]
            cairn.erase(stream="till-1", reason="request 17", wait=True)
            self.assertGreater(cairn.projection("takings")["generation"], generation)
            cairn.wait_live("takings", generation)

            cairn.delete("till-2")
            self.assertRaises(DropsDeleted, cairn.define_projection, "takings", total("net"))
            cairn.define_projection("takings", total("net"), drop_deleted=True)
            self.assertEqual({"sum": 4}, cairn.row("takings", "all")["state"])
            self.assertRaises(NotLive, cairn.wait_live, "takings", generation)

            cairn.register_schema("Sold", 1, {"schema": {}}, drop_deleted=["takings"])
            self.assertEqual([1], [one["newest"] for one in cairn.types()])
