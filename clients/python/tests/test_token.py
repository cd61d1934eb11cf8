"""A token that changes while the program runs."""

import asyncio
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from cairn_events import AsyncCairn, Cairn, Event, errors

from tests.proxy import Proxy


class Token(unittest.TestCase):
    proxy: Proxy

    @classmethod
    def setUpClass(cls) -> None:
        cls.proxy = Proxy()
        cls.addClassCleanup(cls.proxy.close)

    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.file, self.ca = Path(folder.name, "token"), Path(folder.name, "ca.crt")
        options = self.proxy.begin({"secure": True})
        self.nodes = options["nodes"]
        self.ca.write_text(options["ca"])

    def ask(self, method: str, path: str, **more: Any) -> Any:
        return self.proxy.ask("/do", {"request": {"method": method, "path": path, **more}})

    def replace(self, name: str) -> None:
        """Put a new token into the file."""
        made = self.ask("POST", "/v1/tokens", body={"name": name, "read": ["*"], "append": ["*"]})
        beside = self.file.with_suffix(".new")
        beside.write_text(made["token"] + "\n")
        beside.replace(self.file)

    def client(self) -> Cairn:
        client = Cairn(self.nodes, ca=self.ca, token=self.file.read_text)
        self.addCleanup(client.close)
        return client

    def test_a_subscription_goes_on_with_each_next_token(self) -> None:
        self.replace("t0")
        client = self.client()
        client.append("a-1", Event("A"))
        following = client.follow(category="a")
        self.addCleanup(following.close)
        self.assertEqual("t0", next(following).by)
        for n in (1, 2):
            self.replace(f"t{n}")
            self.ask("DELETE", f"/v1/tokens/t{n - 1}")
            self.outlast(f"t{n}")
            client.append("a-1", Event("A"))
            self.assertEqual(f"t{n}", next(following).by)

    def outlast(self, name: str) -> None:
        """Wait until the node has ended the long requests of revoked tokens."""
        made = self.ask("POST", "/v1/tokens", body={"name": f"beside-{name}", "read": ["*"]})
        with Cairn(self.nodes, ca=self.ca, token=made["token"]) as other:
            following = other.follow(category="a")
            next(following)
            self.ask("DELETE", f"/v1/tokens/beside-{name}")
            with self.assertRaises(errors.Unauthenticated):
                list(following)

    def test_appends_leave_the_connection_of_a_revoked_token(self) -> None:
        self.replace("old")
        client = self.client()
        with ThreadPoolExecutor(8) as pool:

            def append_many() -> None:
                list(pool.map(lambda n: client.append(f"a-{n}", Event("A")), range(32)))

            for _ in range(100):
                append_many()
                if client._client._sharing._way:
                    break
            self.replace("new")
            self.ask("DELETE", "/v1/tokens/old")
            append_many()
        self.assertEqual({"new"}, {list(client.read(f"a-{n}"))[-1].by for n in range(32)})

    def test_a_function_that_fails_is_named(self) -> None:
        client = self.client()
        with self.assertRaisesRegex(errors.Unauthenticated, "token callback.*FileNotFoundError") as raised:
            client.append("a-1", Event("A"))
        self.assertIsInstance(raised.exception.__cause__, FileNotFoundError)
        for content, reason in (("two words", "invalid characters"), ("cairn_1_unknown", "the token is not valid")):
            self.file.write_text(content)
            with self.assertRaisesRegex(errors.Unauthenticated, reason):
                next(client.follow())

    def test_only_the_async_client_awaits_it(self) -> None:
        self.replace("mine")

        async def token() -> str:
            return self.file.read_text()

        async def append() -> None:
            async with AsyncCairn(self.nodes, ca=self.ca, token=token) as client:
                await client.append("a-1", Event("A"))

        asyncio.run(append())
        self.assertEqual(["mine"], [event.by for event in self.client().read("a-1")])
        wrong: Any = token
        with self.assertRaisesRegex(TypeError, "token callback"):
            Cairn(self.nodes, token=wrong)
