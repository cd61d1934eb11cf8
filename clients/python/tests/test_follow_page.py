"""Live pages, against a real node."""

import unittest
from contextlib import closing

from cairn_events import Event
from cairn_events.testing import start_cairn

from tests.proxy import need_cairn


class FollowPage(unittest.TestCase):
    def test_changes(self) -> None:
        need_cairn()
        with start_cairn() as cairn, closing(cairn.follow_page("tasks", limit=2, count=True)) as pages:
            def next_page() -> tuple[list[str], int | None]:
                page = next(pages)
                return [row["key"] for row in page["rows"]], page.get("count")

            cairn.define_projection("tasks", {})
            self.assertEqual(([], 0), next_page())
            cairn.append(None, [Event("Added", {}, stream=name) for name in "bcd"])
            self.assertEqual((["b", "c"], 3), next_page())
            cairn.append("a", Event("Added", {}))
            self.assertEqual((["a", "b"], 4), next_page())
            cairn.delete("b")
            self.assertEqual((["a", "c"], 3), next_page())
