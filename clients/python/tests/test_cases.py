"""Runs the cases that all clients share: clients/cases/README.md."""

import asyncio
import logging
import os
import tempfile
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, aclosing, closing
from dataclasses import asdict
from datetime import timedelta
from pathlib import Path
from typing import Any
from unittest import mock
from urllib.error import HTTPError

from cairn_events import (
    Aggregate,
    AsyncCairn,
    AsyncProcessTest,
    Cairn,
    CairnError,
    CancelTimer,
    Delivery,
    Event,
    NewTimer,
    Park,
    ProcessTest,
    RetryIn,
    reaction_id,
)
from cairn_events._blocking import run
from cairn_events._json import encode
from cairn_events.testing import given
from tests.process_cases import Function, awaited, seconds
from tests.proxy import CASES, Proxy, decode, need_cairn


def differs(see: Any, got: Any, at: str = "") -> str:
    """Say where got is not what a case must see."""
    if isinstance(got, Event):
        members = {name: getattr(got, name) for name in got.__dataclass_fields__}
        got = {name: None if value == "" else value for name, value in members.items()}  # null: it has none
    if isinstance(see, dict) and isinstance(got, dict):
        return next(filter(None, (differs(value, got.get(name), f"{at}.{name}") for name, value in see.items())), "")
    if isinstance(see, list) and isinstance(got, (list, tuple)):
        if len(see) != len(got):
            return f"{at} has {len(got)} elements, not {len(see)}: {got!r:.500}"
        return next(filter(None, (differs(a, b, f"{at}[{i}]") for i, (a, b) in enumerate(zip(see, got)))), "")
    return "" if see == got and type(see) is type(got) else f"{at} is {got!r}, not {see!r}"


def numbered(value: Any, run: int) -> Any:
    return decode(encode(value).replace("#", str(run)))


def events(forms: list[dict[str, Any]]) -> list[Event]:
    return [Event(**form) for form in forms]


def timers(a: dict[str, Any]) -> list[NewTimer]:
    return [NewTimer(**form | {"events": events(form["events"]), "unless": events(form.get("unless", []))}) for form in a.get("timers", [])]


def timer_changes(a: dict[str, Any]) -> list[NewTimer | CancelTimer]:
    return [*timers(a), *map(CancelTimer, a.get("cancel_timers", []))]


def writes(a: dict[str, Any]) -> list[Event | NewTimer | CancelTimer]:
    return [*events([a["add"]] if "add" in a else []), *timer_changes(a)]


def passes(when: dict[str, Any], then: dict[str, Any]) -> bool:
    """Report whether the test kit accepts a scenario."""
    try:
        given([], streams="hold-1", begin=int, fold=lambda n, _: n + 1).when(lambda _: writes(when)).then_events(writes(then))
    except (AssertionError, ValueError):
        return False
    return True


def forged(token: str, a: dict[str, str]) -> str:
    """Return a session token with the changes that the arguments of hand_over specify."""
    if "position" in a:
        return a["position"] + token.lstrip("0123456789")
    return a.get("token", token)


def reading(a: dict[str, Any]) -> dict[str, Any]:
    return {"from_version" if name == "from" else name: value for name, value in a.items()
            if name not in ("take", "throw", "checkpoint", "from_now")}


def fold_in_place(state: dict[str, int], event: Event) -> dict[str, int]:
    state["n"] += 0 if event.erased else (event.data or {}).get("n", 1)
    return state


class Rejected(CairnError):
    code = "rejected"


class Stop(Exception):
    pass


def answer(a: dict[str, Any], event: Delivery, call: int) -> Any:
    """Do what the handler of a case does, the first time with call 1."""
    if call <= a.get("fail", 0):
        raise Stop("the case says so")
    if timer_changes(a):
        return writes(a)
    does = a.get("does", {}).get(event.type, {"return": [a["add"]] if "add" in a else None})
    long = "x" * does.get("size", 0)
    if "throw" in does:
        raise Stop(does["throw"].replace("…", long))
    if "park" in does:
        raise Park(does["park"].replace("…", long))
    if "retry" in does:
        raise RetryIn(timedelta(seconds=seconds(does["retry"])))

    def made(value: Any) -> Any:
        if isinstance(value, list):
            return [made(one) for one in value]
        if not isinstance(value, dict) or "type" not in value:
            return value
        form = {name: one.replace("…", long) if isinstance(one, str) else one for name, one in value.items()}
        return Event(**form | {"stream": form.get("stream", "").replace("#", event.stream)})

    return made(does["return"])


def reaction(stream: str, id: str, name: str, n: int = 0) -> str:
    return reaction_id(Event("A", stream=stream, id=id), name, n)


def processes(a: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in a.items() if name in ("key", "begins", "hears")}


async def process_test(a: dict[str, Any], *, blocking: bool) -> dict[str, Any]:
    """Run a workflow in the test kit."""
    need_cairn()
    function = Function(a)
    kit: ProcessTest | AsyncProcessTest
    if blocking:
        kit = ProcessTest(a["name"], lambda p: run(function.run(p)), **processes(a))
    else:
        kit = AsyncProcessTest(a["name"], function.run, **processes(a))
    if "racing" in a:
        function.race = lambda: kit.append(Event(**a["racing"]))
    failed = False
    try:
        await awaited(kit.append(*(Event(**form) for form in a["events"])))
    except Park:
        failed = True
    return {"failed": failed, "steps": function.steps, "hold": kit.read("hold-1")}


def ends_soon() -> AbstractContextManager[object]:
    """A worker ends when its request for events does. Each case of processes would wait two seconds for that."""
    return mock.patch("cairn_events._work._WAIT", 0.2)


class Runner:
    """Runs one case with either client."""

    def __init__(self, proxy: Proxy, case: dict[str, Any], folder: str) -> None:
        self.proxy = proxy
        self.case = case
        self.folder = folder
        self.begin = {"n": 0}
        self.read = ""
        self.aggregate: Aggregate[dict[str, int]] = Aggregate(
            begin=lambda: {"n": 0}, fold=lambda state, event: {"n": 0} if event.type == "Reset" else fold_in_place(state, event))
        self.options = proxy.begin(case)
        if "ca" in self.options:
            authority = Path(folder) / "ca.crt"
            authority.write_text(self.options["ca"])
            self.options["ca"] = authority
        for name, value in case.get("client", {}).items():
            self.options[name] = seconds(value) if name in ("attempt_timeout", "retry_for") else value

    def result(self, name: str, got: Any) -> Any:
        if name == "decide":
            return {"state": got.state["n"], "position": got.position}
        if name == "load":
            state, _ = got
            self.read = got.read
            return {"state": state["n"], "read": decode(got.read)}
        if name == "missed":
            self.read = got.read
            return {"events": got.events}
        return got

    def step(self, step: dict[str, Any]) -> tuple[str, Any]:
        return next((name, step[name]) for name in step if name not in ("see", "error", "within", "soon", "times", "meanwhile"))

    def check(self, step: dict[str, Any], got: Any, took: float) -> bool:
        """Return False if the call has to be made again, because what it returns changes soon."""
        wrong = ""
        if isinstance(got, (CairnError, HTTPError, ValueError)) or "error" in step:
            code = "invalid-request" if isinstance(got, ValueError) else getattr(got, "code", "")
            if code != step.get("error"):
                wrong = f"got {got!r:.500}"
        else:
            wrong = differs(step.get("see"), got) if "see" in step else ""
        if took > seconds(step.get("within", "60s")):
            wrong = f"took {took:.1f} s"
        if wrong and step.get("soon") and took < 40:
            return False
        if wrong:
            raise AssertionError(f"{encode(step):.300}: {wrong}")
        return True

    def decide(self, a: dict[str, Any], client: Any) -> Any:
        def decide(state: dict[str, int]) -> list[Event | NewTimer | CancelTimer]:
            if state["n"] >= a["below"] and a.get("reject"):
                raise Rejected
            return writes(a) if state["n"] < a["below"] else []

        options = {k: v for k, v in a.items() if k not in ("add", "below", "reject", "timers", "cancel_timers")}
        if "row" in a:
            options["row"] = a["row"]["projection"], a["row"]["key"]
        elif options.pop("aggregate", False):
            options["aggregate"] = self.aggregate
        else:
            options |= {"begin": self.begin, "fold": lambda state, event: self.begin if event.type == "Reset" else fold_in_place(state, event)}
        return client.decide(decide=decide, **options)

    def common(self, name: str, a: dict[str, Any], client: Any) -> Any:
        """Make a call that both clients have. With AsyncCairn, the caller awaits it."""
        if name in ("append", "append_at", "reschedule_timer"):
            more = {k: v for k, v in a.items() if k not in ("stream", "events", "in", "at", "id")}
            if "timers" in a:
                more["timers"] = timers(a)
            if "unless" in a:
                more["unless"] = events(a["unless"])
            if a.get("decided_on") is True:
                more["decided_on"] = self.read
            when = [timedelta(seconds=seconds(a["in"]))] if "in" in a else [a[k] for k in ("id", "at") if k in a]
            return getattr(client, name)(*when, a.get("stream"), events(a["events"]), **more)
        if name == "decide":
            return self.decide(a, client)
        if name == "load":
            return client.load(self.aggregate, **a)
        if name == "missed":
            return client.missed(self.read)
        if name == "tell_process":
            return getattr(client, a["to"] + "_process")(**{k: v for k, v in a.items() if k != "to"})
        return getattr(client, name)(**a)


class Blocking(Runner):
    def run(self) -> None:
        with Cairn(**self.options) as self.client, Cairn(**self.options) as self.other:
            self.steps(self.case["steps"])

    def steps(self, steps: list[dict[str, Any]]) -> None:
        for step in steps:
            if "times" in step:
                with ThreadPoolExecutor(step["times"]) as pool:
                    list(pool.map(self.one, [numbered(step, i + 1) for i in range(step["times"])]))
            else:
                self.one(step)

    def one(self, step: dict[str, Any]) -> None:
        begun = time.monotonic()
        while True:
            got: Any
            try:
                got = self.call(*self.step(step), step.get("meanwhile", []))
            except (CairnError, HTTPError, ValueError) as error:
                got = error
            if self.check(step, got, time.monotonic() - begun):
                return
            time.sleep(0.01)

    def call(self, name: str, a: Any, meanwhile: list[dict[str, Any]]) -> Any:
        if name == "do":
            return self.proxy.ask("/do", a)
        if name == "hand_over":
            self.client, self.other = self.other, self.client
            return self.client.resume_session(forged(self.other.session_token(), a))
        if name == "reaction_id":
            return reaction(**a)
        if name == "given":
            return passes(**a)
        if name == "process_test":
            return run(process_test(a, blocking=True))
        if name in ("read", "query", "rows", "refused_timers"):
            return list(getattr(self.client, name)(**reading(a)))
        if name == "follow":
            return self.follow(a, meanwhile)
        if name == "follow_rows":
            return self.follow_rows(a, meanwhile)
        if name == "work":
            return self.work(a, meanwhile)
        if name == "process":
            return self.process(a, meanwhile)
        got = self.common(name, a, self.client)
        return self.result(name, got)

    def beside(self, meanwhile: list[dict[str, Any]]) -> threading.Thread:
        thread = threading.Thread(target=self.steps, args=(meanwhile,))
        thread.start()
        return thread

    def follow(self, a: dict[str, Any], meanwhile: list[dict[str, Any]]) -> list[Event]:
        seen: list[Event] = []
        thread = None
        if a.get("from_now"):
            a = a | {"after": self.client.position()}
        checkpoint = os.path.join(self.folder, a["checkpoint"]) if "checkpoint" in a else None
        try:
            for event in self.client.follow(**reading(a), checkpoint=checkpoint):
                seen.append(event)
                thread = thread or self.beside(meanwhile)
                if len(seen) == a["take"]:
                    if a.get("throw"):
                        raise Stop
                    break
        except Stop:
            pass
        if thread:
            thread.join()
        return seen

    def follow_rows(self, a: dict[str, Any], meanwhile: list[dict[str, Any]]) -> list[dict[str, Any]]:
        seen: list[dict[str, Any]] = []
        checkpoint = os.path.join(self.folder, a["checkpoint"]) if "checkpoint" in a else None
        with closing(self.client.follow_rows(**reading(a), checkpoint=checkpoint)) as batches:
            for batch in batches:
                seen.append(asdict(batch) | {"checkpoint": batch.checkpoint is not None})
                if len(seen) == 1:
                    self.steps(meanwhile)
                if len(seen) == a["take"]:
                    break
        return seen

    def work(self, a: dict[str, Any], meanwhile: list[dict[str, Any]]) -> list[Event]:
        seen: list[Event] = []
        decided: list[Any] = []
        threads: list[threading.Thread] = []

        def handle(event: Delivery) -> Any:
            seen.append(event)
            if not threads:
                threads.append(self.beside(meanwhile))
            if len(seen) >= a["take"]:
                stop.set()
            if "decide" in a:
                decided.append(self.result("decide", self.decide(a["decide"] | {"settles": event}, self.client)))
            return answer(a, event, len(seen))

        stop = threading.Event()
        self.client.work(a["group"], handle, stop=stop, parallel=a.get("parallel", 1), erased=a.get("erased", False))
        for thread in threads:
            thread.join()
        seen.sort(key=lambda event: event.position)
        return decided or seen

    def process(self, a: dict[str, Any], meanwhile: list[dict[str, Any]]) -> list[dict[str, Any]]:
        function, stop = Function(a), threading.Event()

        def beside() -> None:
            try:
                self.steps(meanwhile)
            finally:
                stop.set()

        with ThreadPoolExecutor(1) as pool, ends_soon():
            steps = pool.submit(beside)
            self.client.process(a["name"], lambda p: run(function.run(p)), **processes(a), stop=stop)
            steps.result()
        return function.steps


class Awaiting(Runner):
    def run(self) -> None:
        asyncio.run(self.main())

    async def main(self) -> None:
        async with AsyncCairn(**self.options) as self.client, AsyncCairn(**self.options) as self.other:
            await self.steps(self.case["steps"])

    async def steps(self, steps: list[dict[str, Any]]) -> None:
        for step in steps:
            runs = [numbered(step, i + 1) for i in range(step["times"])] if "times" in step else [step]
            await asyncio.gather(*map(self.one, runs))

    async def one(self, step: dict[str, Any]) -> None:
        begun = time.monotonic()
        while True:
            got: Any
            try:
                got = await asyncio.wait_for(self.call(*self.step(step), step.get("meanwhile", [])), 60)
            except (CairnError, HTTPError, ValueError) as error:
                got = error
            if self.check(step, got, time.monotonic() - begun):
                return
            await asyncio.sleep(0.01)

    async def call(self, name: str, a: Any, meanwhile: list[dict[str, Any]]) -> Any:
        if name == "do":
            return await asyncio.to_thread(self.proxy.ask, "/do", a)
        if name == "hand_over":
            self.client, self.other = self.other, self.client
            return await self.client.resume_session(forged(self.other.session_token(), a))
        if name == "reaction_id":
            return reaction(**a)
        if name == "given":
            return passes(**a)
        if name == "process_test":
            return await process_test(a, blocking=False)
        if name in ("read", "query", "rows", "refused_timers"):
            return [item async for item in getattr(self.client, name)(**reading(a))]
        if name == "follow":
            return await self.follow(a, meanwhile)
        if name == "follow_rows":
            return await self.follow_rows(a, meanwhile)
        if name == "work":
            return await self.work(a, meanwhile)
        if name == "process":
            return await self.process(a, meanwhile)
        got = await self.common(name, a, self.client)
        return self.result(name, got)

    async def follow(self, a: dict[str, Any], meanwhile: list[dict[str, Any]]) -> list[Event]:
        seen: list[Event] = []
        beside = None
        if a.get("from_now"):
            a = a | {"after": await self.client.position()}
        checkpoint = os.path.join(self.folder, a["checkpoint"]) if "checkpoint" in a else None
        try:
            async with aclosing(self.client.follow(**reading(a), checkpoint=checkpoint)) as following:
                async for event in following:
                    seen.append(event)
                    beside = beside or asyncio.create_task(self.steps(meanwhile))
                    if len(seen) == a["take"]:
                        if a.get("throw"):
                            raise Stop
                        break
        except Stop:
            pass
        if beside:
            await beside
        return seen

    async def follow_rows(self, a: dict[str, Any], meanwhile: list[dict[str, Any]]) -> list[dict[str, Any]]:
        seen: list[dict[str, Any]] = []
        checkpoint = os.path.join(self.folder, a["checkpoint"]) if "checkpoint" in a else None
        async with aclosing(self.client.follow_rows(**reading(a), checkpoint=checkpoint)) as batches:
            async for batch in batches:
                seen.append(asdict(batch) | {"checkpoint": batch.checkpoint is not None})
                if len(seen) == 1:
                    await self.steps(meanwhile)
                if len(seen) == a["take"]:
                    break
        return seen

    async def work(self, a: dict[str, Any], meanwhile: list[dict[str, Any]]) -> list[Event]:
        seen: list[Event] = []
        decided: list[Any] = []
        beside: list[asyncio.Task[None]] = []
        done = asyncio.Event()

        async def handle(event: Delivery) -> Any:
            seen.append(event)
            if not beside:
                beside.append(asyncio.create_task(self.steps(meanwhile)))
            if len(seen) >= a["take"]:
                done.set()
            if "decide" in a:
                decided.append(self.result("decide", await self.decide(a["decide"] | {"settles": event}, self.client)))
            return answer(a, event, len(seen))

        working = asyncio.create_task(self.client.work(a["group"], handle, stop=done, parallel=a.get("parallel", 1),
                                                       erased=a.get("erased", False)))
        await working
        await asyncio.gather(*beside)
        seen.sort(key=lambda event: event.position)
        return decided or seen

    async def process(self, a: dict[str, Any], meanwhile: list[dict[str, Any]]) -> list[dict[str, Any]]:
        function, stop = Function(a), asyncio.Event()

        async def beside() -> None:
            try:
                await self.steps(meanwhile)
            finally:
                stop.set()

        steps = asyncio.create_task(beside())
        with ends_soon():
            await self.client.process(a["name"], function.run, **processes(a), stop=stop)
        await steps
        return function.steps


class Cases(unittest.TestCase):
    proxy: Proxy

    @classmethod
    def setUpClass(cls) -> None:
        cls.proxy = Proxy()
        cls.addClassCleanup(cls.proxy.close)

    def test_blocking(self) -> None:
        self.run_all(Blocking)

    def test_asyncio(self) -> None:
        self.run_all(Awaiting)

    def run_all(self, kind: type[Blocking] | type[Awaiting]) -> None:
        logging.disable()  # handlers fail because cases say so
        self.addCleanup(logging.disable, logging.NOTSET)
        only = os.environ.get("CASE", "")
        ran = 0
        for cases in [*(decode(file.read_bytes()) for file in sorted(CASES.glob("*.json"))), self.proxy.ask("/generated", {})]:
            for case in cases:
                if only in case["name"]:
                    ran += 1
                    with self.subTest(case["name"]), tempfile.TemporaryDirectory() as folder:
                        kind(self.proxy, case, folder).run()
        self.assertGreater(ran, 0)


if __name__ == "__main__":
    unittest.main()
