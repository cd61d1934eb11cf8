"""Selection by a tenant's prefix, against a real node."""

import unittest

from cairn_events import Event
from cairn_events.errors import InvalidRequest
from cairn_events.testing import start_cairn

from tests.proxy import need_cairn


class Tenants(unittest.TestCase):
    def test_prefix(self) -> None:
        need_cairn()
        with start_cairn() as cairn:
            cairn.define_projection("tasks", {})
            cairn.append(None, [Event("Added", {}, stream=name) for name in ("a.task-1", "a.task-2", "b.task-1")])
            self.assertEqual(2, cairn.rows_page("tasks", prefix="a.", limit=1, count=True).get("count"))
            batches = cairn.follow_rows("tasks", prefix="a.")
            self.assertEqual(["a.task-1", "a.task-2"], [row["key"] for row in next(batches).rows])

            def add_next(count: int) -> list[Event]:
                cairn.append("b.task-2", Event("Added", {}))  # must not conflict
                return [Event("Added", {}, stream=f"a.task-{count + 1}")]

            cairn.decide(query={"stream_prefix": "a."}, begin=0, fold=lambda count, _: count + 1, decide=add_next)
            self.assertEqual(["a.task-3"], [row["key"] for row in next(batches).rows])
            self.assertEqual(3, cairn.plan_erasure(prefix="a.")["events"])
            self.assertEqual(3, cairn.erase(prefix="a.", reason="test")["events"])
            self.assertEqual([3, 3, 0], [cairn.delete_streams("a.", dry_run=dry)["streams"] for dry in (True, False, False)])
            with self.assertRaises(InvalidRequest):
                cairn.delete_streams("")
            with self.assertLogs("cairn_events") as logs:
                self.assertEqual([], cairn.rows_page("tasks", prefix="b*")["rows"])
            self.assertIn("is not a pattern", logs.output[0])
