"""Kills the relay and the web service while they work. Requires Postgres, and cairn on the PATH or in CAIRN_BIN."""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from decimal import Decimal
from http.client import HTTPConnection, HTTPException
from itertools import islice
from pathlib import Path
from typing import Any

import psycopg
from cairn_events import Cairn
from cairn_events.testing import start_node

HERE = Path(__file__).resolve().parent


class Manual(unittest.TestCase):
    def test_excerpts_match_the_source(self) -> None:
        source = "".join((HERE / name).read_text() for name in ("outbox.sql", "relay.py", "service.py"))
        excerpts = re.findall(r"```\w+\n(.*?)```", (HERE.parents[1] / "docs/postgres.md").read_text(), re.DOTALL)
        self.assertEqual([True] * 3, [excerpt in source for excerpt in excerpts])


class Crashes(unittest.TestCase):
    def setUp(self) -> None:
        signal.signal(signal.SIGALRM, lambda *_: self.fail("the test hangs"))
        signal.alarm(180)
        self.addCleanup(signal.alarm, 0)
        url = self.enterContext(start_node())
        self.cairn = self.enterContext(Cairn(url, token=""))
        self.env = {name: value for name, value in os.environ.items() if not name.startswith(("PG", "CAIRN_"))} | {"CAIRN_NODE": url}

    def python(self, *arguments: str, pass_fds: tuple[int, ...] = ()) -> subprocess.Popen[bytes]:
        process = self.enterContext(subprocess.Popen([sys.executable, "-B", *arguments], cwd=HERE, env=self.env, pass_fds=pass_fds))
        self.addCleanup(process.kill)
        return process

    def await_events(self, category: str, count: int) -> None:
        with closing(self.cairn.follow(category=category)) as events:
            list(islice(events, count))

    def start_postgres(self) -> str:
        """Start a server that listens only on a private socket, and return its connection string."""
        program = shutil.which("postgres") or max(Path("/usr/lib/postgresql").glob("*/bin/postgres"), default=None)
        if not program:
            self.skipTest("Postgres is not installed: apt-get install postgresql")
        folder = self.enterContext(tempfile.TemporaryDirectory(dir="/tmp"))  # the path of a socket must be short
        user = "nobody" if os.geteuid() == 0 else None  # Postgres does not run as root
        if user:
            shutil.chown(folder, user)

        def pg_ctl(*arguments: str) -> None:
            subprocess.run([Path(program).with_name("pg_ctl"), "-s", "-D", "data", *arguments], cwd=folder, user=user, env={}, check=True)

        pg_ctl("init", "-o", "-U postgres -A trust -E UTF8 --locale=C --no-sync")
        pg_ctl("start", "-l", "log", "-o", f"-k {folder} -c listen_addresses= -c fsync=off")
        self.addCleanup(pg_ctl, "stop", "-m", "immediate")
        self.env |= {"PGHOST": folder, "PGUSER": "postgres", "PGAPPNAME": "relay"}
        return f"host={folder} port=5432 user=postgres dbname=postgres"

    def test_outbox_delivers_each_committed_event_once_and_in_order(self) -> None:
        address = self.start_postgres()
        db, slow = (self.enterContext(psycopg.connect(address)) for _ in range(2))
        insert = "INSERT INTO outbox (stream, type, data) VALUES (%s, 'Paid', %s)"
        db.execute((HERE / "outbox.sql").read_bytes())
        db.commit()
        db.execute(insert, ["order-cancelled", "0"])
        db.rollback()
        slow.execute(insert, ["order-slow", "0.12345678901234567890"])  # has the lowest seq, but commits last
        for n in range(60):
            db.execute(insert, [f"order-{n % 3}", str(n)])
        db.commit()

        for n in (0, 1, 17):  # the row lock stops the relay between its append and its DELETE
            self.assertEqual(1, db.execute("SELECT FROM outbox WHERE data = %s FOR UPDATE", [str(n)]).rowcount)
            relay = self.python("relay.py")
            self.await_events("order", n + 1)
            relay.kill()
            relay.wait()
            db.execute("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE application_name = 'relay'")
            db.rollback()
        for _ in range(2):
            self.python("relay.py")
        self.await_events("order", 60)
        slow.commit()
        self.await_events("order", 61)
        self.assertEqual([*range(60), Decimal("0.12345678901234567890")], [event.data for event in self.cairn.read(category="order")])

    def test_service_books_each_seat_once(self) -> None:
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))  # queues connections while the service is down

        def start() -> subprocess.Popen[bytes]:
            fd = listener.fileno()
            return self.python("-m", "uvicorn", "service:app", "--loop", "uvloop", "--log-level", "warning", "--fd", str(fd), pass_fds=(fd,))

        def call(method: str, path: str, body: object = None, retries: int = 5) -> tuple[int, Any]:
            with closing(HTTPConnection("127.0.0.1", listener.getsockname()[1], timeout=60)) as connection:
                try:
                    connection.request(method, path, json.dumps(body) if body else None, {"Content-Type": "application/json"})
                    response = connection.getresponse()
                    return response.status, json.load(response)
                except (ConnectionError, HTTPException):
                    if not retries:
                        raise
            return call(method, path, body, retries - 1)

        def book(student: int) -> tuple[int, Any]:
            return call("PUT", f"/courses/1/students/{student}", {"name": f"Student {student}"})

        service = start()
        self.assertEqual((200, []), call("GET", "/courses/1/students"))
        with ThreadPoolExecutor(8) as pool:
            responses = pool.map(book, range(30))
            for booked in (3, 12):
                self.await_events("course", booked)
                service.kill()
                service = start()
            statuses = [status for status, _ in responses]
        self.assertEqual({200: 20, 409: 10}, Counter(statuses))

        erased, *others = [student for student, status in enumerate(statuses) if status == 200]
        self.cairn.erase(tag=f"student:{erased}", reason="test")
        self.assertEqual(409, book(99)[0])
        self.assertEqual((200, {"course": 1, "student": others[0]}), book(others[0]))  # an empty decision
        self.assertCountEqual([{"name": f"Student {student}"} for student in others], call("GET", "/courses/1/students")[1])


if __name__ == "__main__":
    unittest.main()
