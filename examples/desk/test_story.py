"""Runs the story, and types the commands that it prints. scripts/python.sh runs this beside a node, where LangGraph is."""

import os
import re
import shlex
import shutil
import subprocess
import sys
import unittest
from pathlib import Path
from tempfile import TemporaryDirectory

from cairn_events import Cairn

HERE = Path(__file__).resolve().parent
CLIENT = HERE.parents[1] / "clients/typescript"


def output(*command: str | Path, folder: Path = HERE) -> str:
    return subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, text=True, check=True, timeout=300).stdout


def cairn(*arguments: str) -> str:
    return output(os.environ.get("TEST_CAIRN", "cairn"), *arguments)


def story() -> str:
    """Run a copy of the example with the packages of the client, and return what it prints."""
    with TemporaryDirectory() as name:
        folder = Path(name)
        for file in ("desk.py", "story.py", "desk.ts", "package.json", "tsconfig.json"):
            shutil.copy(HERE / file, folder)
        (folder / "node_modules").mkdir()
        (folder / "node_modules/cairn-events").symlink_to(CLIENT)
        for package in ("@langchain", "@types"):
            (folder / "node_modules" / package).symlink_to(CLIENT / "node_modules" / package)
        subprocess.run([CLIENT / "node_modules/.bin/tsc"], cwd=folder, check=True)
        return output(sys.executable, "story.py", folder=folder)


class Story(unittest.TestCase):
    def test_both_desks_survive_a_killed_worker_and_forget_the_customer(self) -> None:
        printed = story()
        self.assertEqual(printed.count("is killed while its clerk thinks"), 2, printed)
        mail, chat, erase = [shlex.split(line)[1:] for line in printed.splitlines() if line.startswith("  cairn ")]
        first = "I am Ann Example, and my lamp is broken."
        for command, complaint, memory, amount in ((mail, first, "This is the first complaint.", 40),
                                                   (chat, "Ann Example again: the bulb is broken, too.", f"Earlier: {first}", 15)):
            trace = cairn(*command, "-o", "text", "--full")
            told = ["TicketOpened", f"user: {complaint}", f"triage: {memory}", f"clerk: I suggest a refund of {amount} EUR.",
                    f"assistant: Pay {amount} EUR back?", "PersonAsked", "RefundDecided", "user: yes", "RefundPaid",
                    "cashier: The money is on its way.", "TicketClosed"]
            # Data of the process's own events name some types too, in quotes.
            times = {words: len(re.findall(rf"(?<!\S){re.escape(words)}(?!\S)", trace)) for words in told}
            self.assertEqual(times, dict.fromkeys(told, 1), trace)

        self.assertIn("user: I am Ann Example", cairn("find", "my lamp", "-o", "text", "--full"))
        cairn(*erase)
        with Cairn() as client:
            events = list(client.read())
        self.assertEqual([event for event in events if "Ann Example" in repr(event)], [])
        # Python's checkpoints are packed, so a name would not show in them.
        of_agents = {(event.stream.split("-")[0], event.erased) for event in events if event.stream.startswith(("langgraph-", "store-"))}
        self.assertEqual(of_agents, {("langgraph", True), ("store", True)})
        self.assertEqual([event.data for event in events if event.type == "RefundPaid"], [{"amount": 40}, {"amount": 15}])


if __name__ == "__main__":
    unittest.main()
