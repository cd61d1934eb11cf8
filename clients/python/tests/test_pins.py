"""Appends of a renamed type by clients with and without pins, against a real node."""

import unittest
from concurrent.futures import ThreadPoolExecutor

from cairn_events import Cairn, Event
from cairn_events.errors import SchemaViolation
from cairn_events.testing import start_node

from tests.proxy import need_cairn

RENAME = {"schema": {}, "renamed": "Charged", "upcast": "data", "unnamed": 1, "examples": [{"old": 1, "new": 1}]}
TO_CENTS = {"schema": {}, "upcast": "data * 100", "downcast": "data / 100", "examples": [{"old": 1, "new": 100}]}


def charge(cairn: Cairn) -> None:
    cairn.decide("order-1", begin=0, fold=lambda n, _: n + 1, decide=lambda _: Event("Charged", 7))


class Pins(unittest.TestCase):
    def test_renamed_type(self) -> None:
        need_cairn()
        with start_node() as url, Cairn(url, token="") as unpinned:
            unpinned.register_schema("Paid", 1, {"schema": {}})
            unpinned.register_schema("Paid", 2, RENAME)
            self.assertRaises(SchemaViolation, charge, unpinned)
            with Cairn(url, token="", schemas={"Paid": 2}) as pinned:
                charge(pinned)

            unpinned.register_schema("Charged", 1, TO_CENTS)
            with Cairn(url, token="", schemas={"Paid": 2, "Später, 100%": 1}) as early, ThreadPoolExecutor(16) as pool:
                list(pool.map(lambda _: early.append("order-1", Event("Charged", 7)), range(64)))
            with Cairn(url, token="", schemas={"Charged": 1}) as cents:
                self.assertEqual([700] * 65, [event.data for event in cents.read("order-1")])

    def test_pinned_types_only(self) -> None:
        """The shared cases cover the other calls."""
        self.assertRaisesRegex(ValueError, "schemas must list", Cairn, "unix:/unused", pinned_types_only=True)
        nearest = 'the nearest pinned type is "LoanReturned"'
        with Cairn("unix:/unused", schemas={"LoanOpened": 1, "LoanReturned": 1, "MemberJoined": 1}, pinned_types_only=True, retry_for=0) as cairn:
            self.assertRaisesRegex(ValueError, nearest, cairn.count, type="LoanReturnd")
            self.assertRaisesRegex(ValueError, nearest, cairn.define_process, "remind", key="loan", begins="LoanReturnd")
            self.assertRaisesRegex(ValueError, nearest, cairn.define_process, "remind", key="loan", begins="LoanOpened", hears="LoanReturnd")
