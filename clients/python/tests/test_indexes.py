"""List pages from an index, against a real node."""

import unittest
from datetime import datetime, timedelta, timezone

from cairn_events import Event
from cairn_events.errors import InvalidRequest
from cairn_events.testing import start_cairn

from tests.proxy import need_cairn


def minute(n: int) -> datetime:
    return datetime(2026, 5, 4, tzinfo=timezone.utc) + timedelta(minutes=n)


class Indexes(unittest.TestCase):
    def test_pages(self) -> None:
        need_cairn()
        name = "Ørnes' 📦"
        with start_cairn() as cairn:
            cairn.define_projection("parcels", {"indexes": {"to": ["nocase(to)", "time(at)"]}})
            for start in (0, 505):
                cairn.append(None, [Event("Sent", {"to": name, "at": minute(n)}, stream=f"p-{n}") for n in range(start, start + 505)])
            match, later = {"to": name.lower()}, {"at": {"gt": minute(1)}}
            page = cairn.rows_page("parcels", index="to", match=match, range=later, descending=True, limit=2)
            rest = cairn.rows("parcels", index="to", match=match, range=later, descending=True, after=page["next"],
                              where="state.to == params.to", params={"to": name})
            self.assertEqual([f"p-{n}" for n in range(1009, 1, -1)], [row["key"] for row in [*page["rows"], *rest]])
            self.assertEqual([], cairn.rows_page("parcels", index="to", match={"to": None})["rows"])
            with self.assertRaisesRegex(InvalidRequest, "use range"):
                cairn.rows_page("parcels", index="to", match={"to": {}})
            with self.assertWarnsRegex(UserWarning, "where failed"):
                self.assertEqual([], list(cairn.rows("parcels", index="to", where="state.missing")))
