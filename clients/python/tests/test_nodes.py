import unittest

from cairn_events._calls import read_address
from cairn_events._history import History
from cairn_events._nodes import Nodes


class Leader(unittest.TestCase):
    def test_late_status_keeps_newer_leader(self) -> None:
        old, new = read_address("http://old:7010"), read_address("http://new:7010")
        assert old and new
        history = History()
        history.log = "log"
        nodes = Nodes([old], False, history)

        before_request = nodes.leaders_named
        nodes.answered(old, new)
        nodes.learn([old, new], old, before_request)
        self.assertEqual(nodes.pick(True), new)

        nodes.learn([old, new], old, nodes.leaders_named)
        self.assertEqual(nodes.pick(True), old)
