"""Runs the code of README.md, and that of the manual."""

import os
import re
import tempfile
import unittest
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from cairn_events import Cairn, Event, Step
from cairn_events.testing import start_node
from tests.proxy import CASES, need_cairn

GUIDES = ("decisions.md", "subscriptions.md", "consumer-groups.md", "timers.md", "corrections.md", "unpinned.md")


class Enough(BaseException):
    pass


class Shipped(BaseException):
    pass


def ship(step: Step) -> None:
    raise Shipped  # process has no end


def write_definitions(folder: Path, readme: str) -> None:
    """Write the tutorial's edition and schemas, and the definitions that the README shows."""
    files = {"cairn.yaml": "edition: 2027"}
    for name in ("FundsDeposited", "FundsWithdrawn"):
        files[f"schemas/{name}/1.yaml"] = "schema: {type: object, required: [amount]}"
    files.update(re.findall(r"```yaml\n# definitions/(\S+)\n(.*?)```", readme, re.DOTALL))
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


class Readme(unittest.TestCase):
    def test_code(self) -> None:
        need_cairn()
        readme = (Path(__file__).parents[1] / "README.md").read_text()
        cleanup = ExitStack()
        self.addCleanup(cleanup.close)
        with tempfile.TemporaryDirectory() as definitions:
            write_definitions(Path(definitions), readme)
            node = cleanup.enter_context(start_node(definitions))
        seen: list[Event] = []

        def take(event: Event) -> str:
            if len(seen) % 3 == 2:
                raise Enough  # follow and work have no end
            seen.append(event)
            return "sent"

        with Cairn(node) as cairn:
            cairn.append("order-1", [Event("Placed"), Event("Paid"), Event("Sent")])
            cairn.define_group("mailer", {"match": {"category": "order"}, "start": "beginning"})
            cairn.append("shop", [Event("OrderPlaced", tags=["order:7"]), Event("PaymentReceived", tags=["order:7"])])
        guides = "".join((CASES.parents[1] / "docs" / name).read_text() for name in GUIDES)
        before = os.getcwd()
        with tempfile.TemporaryDirectory() as folder:
            os.chdir(folder)
            try:
                for page, text in (("README.md", readme), ("the guides", guides)):
                    names: dict[str, Any] = {"index": take, "mail": take, "charge": str, "refund": print, "ship": ship}
                    for block in re.findall(r"```python\n(.*?)```", text, re.DOTALL):
                        if block in Path(__file__).with_name("test_patterns.py").read_text():
                            continue
                        with self.subTest(block):
                            try:
                                exec(compile(block.replace("http://127.0.0.1:7010", node), page, "exec"), names)
                            except Enough:
                                seen.append(Event("end"))
                            except Shipped:
                                pass
                    if text is guides:
                        with self.assertRaisesRegex(ValueError, "not enough money"):
                            names["cairn"].decide("account-9", begin=0, fold=names["fold"], decide=names["withdraw"])
                    else:
                        names["cairn"].erase(stream="cart-7", reason="test")
                        self.assertEqual(0, names["cairn"].decide("cart-7", begin=names["Cart"], fold=names["fold"], decide=lambda _: []).state.items)
                    names["cairn"].close()
            finally:
                os.chdir(before)
        with Cairn(node) as cairn:
            self.assertEqual([100, 30], [event.data["amount"] for event in cairn.read("account-7")])
            self.assertEqual(["Placed", "Paid", "end", "Placed", "Paid", "end"], [event.type for event in seen])
            self.assertEqual(["fulfil.Begun", "DepositCharged", "fulfil.Waited"], [event.type for event in cairn.read("fulfil-7")])
            self.assertEqual(["sent", "sent"], [event.data for event in cairn.read("mail-order-1") if event.type == "MailSent"])


if __name__ == "__main__":
    unittest.main()
