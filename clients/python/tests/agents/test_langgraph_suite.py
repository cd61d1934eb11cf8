"""What LangGraph asks of every checkpoint saver. Its suite is the package langgraph-checkpoint-conformance 0.0.2."""

import importlib
import unittest
from collections.abc import AsyncIterator
from typing import Any

from cairn_events import AsyncCairn
from cairn_events.langgraph import CairnSaver
from tests.proxy import Proxy


class Suite(unittest.IsolatedAsyncioTestCase):
    async def test_the_saver_has_all_that_langgraph_requires(self) -> None:
        try:
            suite: Any = importlib.import_module("langgraph.checkpoint.conformance")
        except ModuleNotFoundError:
            why = "LangGraph's suite for savers, because the package langgraph-checkpoint-conformance is missing"
            print("SKIPPED:", why)
            self.skipTest(why)
        proxy = Proxy()
        self.addCleanup(proxy.close)

        async def saver() -> AsyncIterator[CairnSaver]:
            async with AsyncCairn(**proxy.begin()) as cairn:
                yield CairnSaver(cairn)

        results = (await suite.validate(suite.checkpointer_test(name="CairnSaver")(saver))).results
        print(sum(one.tests_passed for one in results.values()), "tests of LangGraph's suite pass")
        self.assertEqual([failure for one in results.values() for failure in one.failures], [])
        self.assertLessEqual({"put", "put_writes", "get_tuple", "list", "delete_thread"}, {name for name, one in results.items() if one.passed})


if __name__ == "__main__":
    unittest.main()
