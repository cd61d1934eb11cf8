"""What the client reports if only a proxy responds."""

import unittest

from cairn_events import Cairn, CairnError, Event
from cairn_events.errors import OutcomeUnknown

from tests.proxy import Proxy


class Gateway(unittest.TestCase):
    def test_error_names_the_proxy(self) -> None:
        proxy = Proxy()
        self.addCleanup(proxy.close)
        message = r"the proxy at \S+ got no response from a node \(status 502\)"
        with Cairn(**proxy.begin({"faults": [{"do": "refuse"}]}), retry_for=0.1) as cairn:
            with self.assertRaisesRegex(CairnError, message):
                list(cairn.read("a-1"))
            with self.assertRaisesRegex(OutcomeUnknown, message):  # the proxy may have forwarded the request
                cairn.append("a-1", Event("Paid"))
