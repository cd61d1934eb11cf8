"""What the cases that all clients share can't show."""

import asyncio
import gc
import inspect
import json
import os
import pickle
import random
import signal
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import unittest.mock
import warnings
from collections.abc import Callable, Generator
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any

import cairn_events
from cairn_events import AsyncCairn, Cairn, CheckpointFile, Delivery, Event, Park, RetryIn, errors
from cairn_events._blocking import run
from cairn_events._event import new_id
from cairn_events._follow import _Subscription
from cairn_events._json import decoder, encode
from cairn_events._shared import Batches, Duplex
from cairn_events.types import Condition
from tests.proxy import CASES, Proxy

ROOT = CASES.parents[1]


class Numbers(unittest.TestCase):
    def test_no_digit_is_lost(self) -> None:
        read = decoder(decimals=False)
        for text in ("9007199254740993", "0.1", "-0.30000000000000004", "123456789012345678.125", "1E400", "1E-400", "100.00",
                     "0.12345678901234567890123", "12345678901234567890123456789"):
            with self.subTest(text):
                self.assertEqual(Decimal(text), Decimal(encode(read(text))))
        self.assertIsInstance(read("0.1"), float)

    def test_decimals_on_request(self) -> None:
        read = decoder(decimals=True)('{"price":19.90,"count":3}')
        self.assertEqual([Decimal("19.90"), 3], list(read.values()))
        self.assertEqual('{"price":19.90,"count":3}', encode(read))
        self.assertEqual('{"1":[19.90,null,"é"]}', encode({1: (Decimal("19.90"), None, "é")}))

    def test_what_is_not_json(self) -> None:
        for value in (float("nan"), Decimal("NaN"), {Decimal(1)}, {"at": datetime.now()}, b"x"):
            with self.subTest(value), self.assertRaises((TypeError, ValueError)):
                encode(value)


class Help(unittest.TestCase):
    def test_blocking_methods_show_no_asynchronous_types(self) -> None:
        for name, method in inspect.getmembers(Cairn, lambda member: inspect.isfunction(member) and member.__name__[0] != "_"):
            with self.subTest(name):
                self.assertNotIn("Async", str(inspect.signature(method)))
        self.assertEqual("Generator[Row, None, None]", inspect.signature(Cairn.rows).return_annotation)


class Events(unittest.TestCase):
    def test_match(self) -> None:
        match Delivery("OrderPaid", {"amount": 3}, fence=7):
            case Event("OrderPaid", {"amount": n}):
                self.assertEqual(3, n)
            case _:
                self.fail("it does not match")

    def test_time(self) -> None:
        event = Event("A", time="2026-12-21T10:00:00.123456789Z")
        self.assertEqual(datetime(2026, 12, 21, 10, 0, 0, 123456, timezone.utc), event.appended_at)
        self.assertEqual(0, Event("A", time="2026-12-21T10:00:00Z").appended_at.microsecond)

    def test_ids_rise(self) -> None:
        first, begun = new_id(), time.time()
        while time.time() < begun + 0.001:
            pass
        self.assertRegex(first, "^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$")
        self.assertLess(first, new_id())


class Errors(unittest.TestCase):
    def test_they_can_be_sent_to_another_process(self) -> None:
        kinds = [kind for kind in vars(errors).values() if isinstance(kind, type) and issubclass(kind, errors.Problem)]
        all: list[Exception] = [kind({"type": "t", "status": 400, "detail": "why", "stream": "a", "ids": [{"id": "b"}]}, "node", 7) for kind in kinds]
        all += [errors.Problem.of({"type": "urn:cairn:error:new-code", "status": 400}), errors.Closed("closed"), Park("why"), RetryIn(7, "why"),
                errors.Unavailable(["a", "b"], 3, OSError("broken")), errors.OutcomeUnknown(OSError("broken"), ["id"])]
        self.assertGreater(len(all), 35)
        for error in all:
            for protocol in range(pickle.HIGHEST_PROTOCOL + 1):
                with self.subTest(error, protocol=protocol):
                    again = pickle.loads(pickle.dumps(error, protocol))
                    self.assertEqual((type(error), str(error), vars(error)), (type(again), str(again), vars(again)))


class Documents(unittest.TestCase):
    """The types are those of the OpenAPI document."""

    def test_types(self) -> None:
        made = subprocess.run([sys.executable, "make_types.py", ROOT / "httpapi/openapi.json"], cwd=Path(__file__).parents[1],
                              capture_output=True, text=True, check=True).stdout
        self.assertEqual(made, Path(cairn_events.__file__).with_name("types.py").read_text(), "run make_types.py")

    def test_an_event_has_all_members(self) -> None:
        document = json.loads((ROOT / "httpapi/openapi.json").read_text())
        members = set(document["components"]["schemas"]["Event"]["properties"])
        previews = {"data_preview", "data_size", "meta_size"}  # this client never asks for them
        self.assertEqual(members - previews - {"data_base64"}, set(Event.__dataclass_fields__) - {"log"})

    def test_each_refusal_is_a_class(self) -> None:
        document = json.loads((ROOT / "httpapi/openapi.json").read_text())
        problem = document["components"]["schemas"]["Problem"]["properties"]
        for kind in problem["type"]["enum"]:
            error = errors.Problem.of({"type": kind, "status": 400, "detail": "why"})
            with self.subTest(kind):
                self.assertIsNot(errors.Problem, type(error))
                self.assertEqual(kind, "urn:cairn:error:" + error.code)
                for member in set(vars(type(error))) - {"code"}:
                    self.assertTrue(member[0] == "_" or member in problem, member)


class Checkpoints(unittest.TestCase):
    def test_file(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            path = os.path.join(folder, "c")
            file = CheckpointFile(path)
            self.assertIsNone(file.load())
            for at in ("9@a", "10@a", "8@b", "1000000@b"):
                file.save(at)
                self.assertEqual(at, CheckpointFile(path).load())
            file.close()
            self.assertEqual(["c"], os.listdir(folder))
            Path(path).write_text("oops")
            with self.assertRaisesRegex(ValueError, "no checkpoint"):
                file.load()


FOLLOWER = """
import sys
from cairn_events import Cairn
for event in Cairn(sys.argv[1]).follow(category="order", checkpoint=sys.argv[2]):
    print(event.data, flush=True)
"""


def pauses(awaited: str) -> Generator[float, None, None]:
    """Yields the seconds to sleep between two polls, and fails the test after a minute."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        yield 0.005
    raise AssertionError(f"waited a minute for {awaited}")


class Client(unittest.TestCase):
    proxy: Proxy

    @classmethod
    def setUpClass(cls) -> None:
        cls.proxy = Proxy()
        cls.addClassCleanup(cls.proxy.close)

    def client(self, case: dict[str, Any] | None = None, **options: Any) -> Cairn:
        client = Cairn(**self.proxy.begin(case) | options)
        self.addCleanup(client.close)
        return client

    def append_together(self, client: Cairn, count: int = 200) -> None:
        with ThreadPoolExecutor(10) as pool:
            done = list(pool.map(lambda i: client.append(f"a-{i}", Event("A"), version=0), range(count)))
        self.assertEqual(count, len({one["first_position"] for one in done}))

    @unittest.mock.patch("cairn_events._shared._DELAY", 60)
    def test_appends_share_a_connection(self) -> None:
        client = self.client()
        self.append_together(client)
        self.assertIsInstance(client._client._sharing._way, Duplex)
        with ThreadPoolExecutor(10) as pool:  # a refusal is that of its own append
            refused = list(pool.map(lambda i: self.refusal(client, i), range(50)))
        self.assertEqual([f"a-{i}" for i in range(50)], refused)

    def test_a_text_that_is_none_fails_alone(self) -> None:
        client = self.client()
        self.append_together(client)

        def append(i: int) -> bool:
            try:
                client.append(f"b-{i}", Event("A", "half a \ud83d" if i % 3 == 0 else "whole"))
            except ValueError:
                return False
            return True

        with ThreadPoolExecutor(10) as pool:
            self.assertEqual([i % 3 != 0 for i in range(60)], list(pool.map(append, range(60))))

    def test_an_empty_name_chooses_nothing(self) -> None:
        client = self.client()
        client.append("a-1", Event("A"))
        calls: list[Callable[[], Generator[Event, None, None]]] = [
            lambda: client.follow(""), lambda: client.read(type=["A", ""]), lambda: client.read("a-1", tag="")]
        for call in calls:
            with self.assertRaisesRegex(ValueError, "is a variable empty"):
                next(call())
        # Programs may pass on what once was the default.
        for call in (lambda: client.read(category=""), lambda: client.follow(correlation_id="")):
            with self.assertWarnsRegex(UserWarning, "Is a variable empty"):
                self.assertEqual("A", next(event for event in call() if event.stream == "a-1").type)
        for name in ("", ".."):
            with self.assertRaisesRegex(ValueError, "is a variable empty"):
                client.request("GET", f"/v1/streams/{name}/events")

    def test_a_query_may_name_its_streams(self) -> None:
        client = self.client()
        client.append(None, [Event("A", stream="a-1"), Event("A", stream="b-1")])
        self.assertEqual(["a-1"], [event.stream for event in client.query({"category": "a"})])
        made = client.decide("c", begin=0, fold=lambda n, _: n + 1, decide=lambda n: Event("C", n),
                             query={"items": [{"types": ["A"]}], "streams": ["b-1"]})
        self.assertEqual(1, made.state)

    def refusal(self, client: Cairn, i: int) -> str:
        with self.assertRaises(errors.ConditionFailed) as refused:
            client.append(f"a-{i}", Event("A"), version=0)
        return refused.exception.stream

    def test_batches_where_a_proxy_waits_for_the_end(self) -> None:
        client = self.client({"faults": [{"on": "append", "do": "hold"}]})
        self.append_together(client)
        pause = pauses("the client to choose how it shares appends")
        while client._client._sharing._way is None:
            time.sleep(next(pause))
        self.append_together_again(client)
        self.assertIsInstance(client._client._sharing._way, Batches)

    def append_together_again(self, client: Cairn) -> None:
        with ThreadPoolExecutor(10) as pool:
            query: list[Condition] = [{"query": {"items": [{"types": ["B"]}]}}]
            done = list(pool.map(lambda i: client.append("b", Event("A"), conditions=query if i % 9 == 0 else []), range(200)))
        self.assertEqual(200, len({one["first_position"] for one in done}))

    def test_an_event_can_be_used_again(self) -> None:
        client = self.client()
        event = Event("A")
        for _ in range(2):
            client.append("a", event)
            client.decide("b", begin=0, fold=lambda n, _: n + 1, decide=lambda n: event)
        self.assertEqual([2, 2], [len(list(client.read(stream))) for stream in "ab"])
        for read in client.read("a"):
            client.append("copy", read)
        self.assertEqual(2, client.stream_state("copy")["version"])

    def test_0_is_a_value(self) -> None:
        client = self.client()
        client.append("a", [Event("A"), Event("B")])
        calls: list[Callable[[], object]] = [
            lambda: client.delete("a", before=0), lambda: client.stream_state("a", at_version=0),
            lambda: client.stream_state("a", at_position=0), lambda: list(client.read("a", at_position=0))]
        for call in calls:
            with self.assertRaises(errors.InvalidRequest):
                call()
        # Before the first event or version is the beginning.
        for events in (client.read("a", from_version=0), client.read("a", after=0), client.query([{"types": ["A", "B"]}], after=0)):
            self.assertEqual(2, len(list(events)))

    def test_a_post_that_may_have_succeeded_is_not_repeated(self) -> None:
        client = self.client({"faults": [{"on": "append", "do": "cut", "times": 1}]})
        with self.assertRaises(errors.OutcomeUnknown):
            client.request("POST", "/v1/streams/a/events", {"type": "A"})
        self.assertEqual(1, len(list(client.read("a"))))

    def test_a_put_goes_on_to_the_next_node(self) -> None:
        client = self.client({"faults": [{"on": "read", "do": "mute", "times": 1}]})
        client.request("PUT", "/v1/projections/p", {"match": {"category": "a"}, "when": {"A": "{'n': 1}"}})

    def test_rows_are_those_of_one_definition(self) -> None:
        client = self.client()

        def define(state: str, **more: object) -> None:
            definition = {"match": {"category": "a"}, "init": {"n": 0}, "when": {"A": state}, **more}
            generation = client.request("PUT", "/v1/projections/p", definition)["generation"]
            pause = pauses(f"generation {generation} to go live")
            while client.request("GET", "/v1/projections/p").get("generation") != generation:
                time.sleep(next(pause))

        define("{'n': 1}")
        client.append(None, [Event("A", stream="a-1"), Event("A", stream="a-2")])
        with unittest.mock.patch("cairn_events._rows.ROWS_PER_PAGE", 1):
            rows = client.rows("p")
            next(rows)
            define("{'n': 2}")
            with self.assertRaisesRegex(errors.CairnError, "new definition"):
                next(rows)

            rows = client.rows("p")
            next(rows)
            define("{'n': 2}", indexes={"n": ["n"]})  # a new generation with the same rules, as after an erasure
            self.assertEqual([row["key"] for row in rows], ["a-2"])

    def test_few_idle_connections_are_kept(self) -> None:
        async def main() -> None:
            async with AsyncCairn(**self.proxy.begin()) as client:
                await asyncio.gather(*(client.cluster() for _ in range(100)))
                self.assertLess(sum(map(len, client._caller._idle.values())), 80)  # at two addresses

        asyncio.run(main())

    def test_a_version_is_that_of_the_event_that_was_read(self) -> None:
        client = self.client()
        client.append("a", [Event("A"), Event("B")])
        last = list(client.read("a"))[-1]
        self.assertEqual(3, client.append("a", Event("C"), version=last)["version"])
        last = list(client.read("a"))[-1]
        self.proxy.ask("/do", {"restore": 2})
        client.append("a", Event("D"))  # has version 3 now, and the client knows the new log
        with self.assertRaises(errors.LogChanged):
            client.append("a", Event("E"), version=last)

    def test_an_answer_counts_if_the_restored_log_has_its_delivery(self) -> None:
        for restored, counts in ((3, False), (4, True)):  # the event has position 3, and its delivery 4
            with self.subTest(restored=restored):
                client = self.client()
                client.define_group("g", {"match": {"category": "a"}, "start": "beginning", "lease": "24h"})
                client.append("a", Event("A"))
                stop = threading.Event()
                answered: list[bool] = []

                def handle(event: Delivery) -> None:
                    stop.set()
                    self.proxy.ask("/do", {"restore": restored})
                    client.append("b", [Event("B")] * 9)
                    try:
                        client.decide("b", begin=0, fold=lambda n, _: n + 1, decide=lambda n: Event("C"),
                                      query=[{"types": ["B"]}], settles=event)
                        answered.append(True)
                    except errors.LogChanged:
                        answered.append(False)

                client.work("g", handle, stop=stop)
                self.assertEqual([counts], answered)

    def test_a_cancelled_append_holds_up_no_other(self) -> None:
        async def main() -> None:
            async with AsyncCairn(**self.proxy.begin(), attempt_timeout=30) as client:
                for _ in range(20):
                    tasks = [asyncio.create_task(client.append("a", Event("A"))) for _ in range(20)]
                    await asyncio.sleep(random.uniform(0, 0.003))
                    for task in tasks[::3]:
                        task.cancel()
                    begun = time.monotonic()
                    await asyncio.gather(*tasks, return_exceptions=True)
                    self.assertLess(time.monotonic() - begun, 30)
                    self.assertEqual([], [task for task in tasks if not task.cancelled() and task.exception()])

        asyncio.run(main())

    @unittest.mock.patch("cairn_events._shared._DELAY", 60)
    def test_appends_end_with_the_client(self) -> None:
        async def main(case: dict[str, Any], kind: type) -> None:
            client = AsyncCairn(**self.proxy.begin(case))
            await asyncio.gather(*(client.append("a", Event("A")) for _ in range(9)))
            pause = pauses("the client to choose how it shares appends")
            while client._sharing._way is None:
                await asyncio.sleep(next(pause))
            await asyncio.gather(*(client.append("a", Event("A")) for _ in range(9)))
            self.assertIsInstance(client._sharing._way, kind)
            tasks = [asyncio.create_task(client.append("a", Event("A"))) for _ in range(50)]
            await asyncio.sleep(0.001)
            await client.close()
            for result in await asyncio.wait_for(asyncio.gather(*tasks, return_exceptions=True), 25):
                self.assertIsInstance(result, (dict, errors.Closed, errors.OutcomeUnknown))

        asyncio.run(main({}, Duplex))
        asyncio.run(main({"faults": [{"on": "append", "do": "hold"}]}, Batches))

    def test_rows_of_deleted_streams_are_missing(self) -> None:
        with Cairn(**self.proxy.begin()) as cairn:
            cairn.request("PUT", "/v1/projections/account", {"match": {"category": "account"}, "when": {"Opened": "{}"}})
            for stream in ("account-1", "account-2"):
                cairn.append(stream, Event("Opened"))
            before = cairn.position()
            cairn.delete("account-1")
            with self.assertWarnsRegex(UserWarning, "missing in projection account: 1, such as that of account-1"):
                self.assertEqual(["account-2"], [row["key"] for row in cairn.rows("account", at_position=before)])
            with warnings.catch_warnings():
                warnings.simplefilter("error", UserWarning)
                self.assertEqual(["account-2"], [row["key"] for row in cairn.rows("account")])

    def test_one_client_in_several_event_loops(self) -> None:
        client = AsyncCairn(**self.proxy.begin())
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", ResourceWarning)  # nothing closes the connections of a loop that has ended
            for version in range(3):
                self.assertEqual(version + 1, asyncio.run(client.append("a", Event("A"), version=version))["version"])
            asyncio.run(client.close())
            gc.collect()

    @unittest.skipUnless(hasattr(os, "fork"), "there is no fork")
    def test_a_forked_process_has_its_own_connections(self) -> None:
        client = self.client()
        self.append_together(client)
        child = os.fork()
        if child == 0:
            try:
                self.append_together_again(client)
            except BaseException:
                os._exit(1)
            os._exit(0)
        self.append_together_again(client)
        self.assertEqual(0, os.waitpid(child, 0)[1])
        self.assertEqual(400, sum(1 for _ in client.read("b")))

    def test_nothing_is_skipped_when_the_program_is_killed(self) -> None:
        client = self.client()
        count, seen = 500, [-1]
        client.append("order-1", [Event("A", i) for i in range(count)])
        with tempfile.TemporaryDirectory() as folder:
            while seen[-1] < count - 1:
                follower = subprocess.Popen([sys.executable, "-c", FOLLOWER, self.proxy_address(client), os.path.join(folder, "c")],
                                            stdout=subprocess.PIPE, cwd=Path(__file__).parents[1])
                assert follower.stdout
                first = int(follower.stdout.readline())
                # What was processed and not saved comes again; that is one event, or was on its way to this program.
                self.assertLessEqual(first, seen[-1] + 1)
                threading.Timer(random.uniform(0, 0.01), follower.send_signal, [signal.SIGKILL]).start()
                seen += [first] + [int(line) for line in follower.stdout]
                self.assertEqual(list(range(first, seen[-1] + 1)), seen[seen.index(first, -(seen[-1] - first + 1)):])
                follower.wait()
                follower.stdout.close()

    @staticmethod
    def proxy_address(client: Cairn) -> str:
        return client._client._caller.options.nodes[0].text

    def test_what_to_do_about_a_certificate(self) -> None:
        options = self.proxy.begin({"secure": True})
        secure: list[str] = options["nodes"]
        plain = [node.replace("https:", "http:") for node in secure]
        begun = time.monotonic()
        for nodes, advice in ((secure, "with ca or CAIRN_CA"), (plain, "write https://")):
            with Cairn(nodes, token=options["token"]) as client, self.assertRaisesRegex(errors.Unavailable, advice):
                client.append("a", Event("A"))
        self.assertLess(time.monotonic() - begun, 25, "it tried again, in vain")

    def test_a_stream_that_ends_with_a_problem_goes_on(self) -> None:
        # A node that has lost the others says so in its last line, and its events come from another node.
        client = self.client()
        client.append("a", [Event("A"), Event("B")])
        subscription = _Subscription(client._client._caller, "/v1/events?follow=true", 0, "")
        real = subscription._take
        broken: list[bool] = []

        def take(document: dict[str, Any], response: Any) -> Any:
            if document.get("type") == "B" and not broken:
                broken.append(True)
                document = {"problem": {"type": "urn:cairn:error:no-leader", "status": 503}}
            return real(document, response)

        async def main() -> list[str]:
            seen: list[str] = []
            async for event in subscription.events():
                seen += [event.type] if event and event.stream == "a" else []
                if len(seen) == 2:
                    return seen
            return seen

        with unittest.mock.patch.object(subscription, "_take", take):
            self.assertEqual(["A", "B"], run(main()))
        self.assertTrue(broken)

    def test_close_ends_what_waits(self) -> None:
        client = self.client()
        client.append("a", Event("A"))
        following = client.follow()
        next(following)
        threading.Timer(0.2, client.close).start()
        with self.assertRaises(errors.Closed):
            list(following)
        with self.assertRaises(errors.Closed):
            client.append("a", Event("A"))

    def test_options_of_the_environment(self) -> None:
        before = dict(os.environ)
        try:
            os.environ |= {"CAIRN_NODE": ", ".join(self.proxy.begin()["nodes"]), "CAIRN_TOKEN": " abc\n"}
            with Cairn() as client:
                self.assertEqual("abc", client._client._caller.options.token)
                self.assertEqual(2, len(client._client._caller.options.nodes))
                self.assertEqual(1, client.append("a", Event("A"))["version"])
            del os.environ["CAIRN_NODE"]
            with self.assertRaisesRegex(ValueError, "CAIRN_NODE"):
                Cairn()
        finally:
            os.environ.clear()
            os.environ |= before


if __name__ == "__main__":
    unittest.main()
