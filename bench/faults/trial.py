"""Measures one cluster under one fault, and prints the cells of its row as JSON. table.py starts it in new namespaces."""

import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

import network
import sequences
from network import NODES
from stores import Cairn, Etcd, Failed, Store, url

GRACE = 10  # seconds after which a ready node must serve
INTERVAL = 0.5  # seconds between the probes of a node
HERE = Path(__file__).resolve().parent


@dataclass(frozen=True)
class Probe:
    at: float  # seconds into the fault
    ready: bool
    serves: bool


def succeeds(call: Callable[[], object]) -> bool:
    try:
        return call() is not False
    except Failed:
        return False


def probe(store: Store, node: int, at: float) -> Probe:
    def serve() -> None:
        store.write(node, 10)
        store.write(node, 20_000)
        store.read(node)

    return Probe(at, succeeds(lambda: store.ready(node)), succeeds(serve))


def leaders(store: Store) -> list[int]:
    def leads(node: int) -> bool:
        return succeeds(lambda: store.leads(node))

    return list(filter(leads, NODES))


def await_roles(store: Store) -> dict[str, int]:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        if all(probe(store, n, 0) == Probe(0, True, True) for n in NODES) and (found := leaders(store)):
            return dict(zip("LFG", sorted(NODES, key=lambda n: n not in found)))
        time.sleep(INTERVAL)
    sys.exit("the cluster did not become ready")


def start_clients(binary: str, leader: int, data: Path) -> dict[str, Path]:
    """Starts clients that append and read, and print the time after each success. Returns their output files."""
    urls = [url(n) for n in sorted(NODES, key=lambda n: n != leader)]
    commands = {
        "Go": [str(HERE / "client.sh"), str(Path(binary).with_name("cairn")), *urls],
        "Python": [sys.executable, "-B", str(HERE / "client.py"), urls[0]],
        "TypeScript": ["node", str(HERE / "client.mjs"), urls[0]],
    }
    outputs = {name: data / f"{name}.log" for name in commands}
    for name, command in commands.items():
        with outputs[name].open("w") as output:
            subprocess.Popen(command, stdout=output, env={**os.environ, "PYTHONPATH": str(HERE / "../../clients/python")})
    deadline = time.monotonic() + 20
    while not all(output.read_text() for output in outputs.values()):
        if time.monotonic() > deadline:
            sys.exit("a client does not work without a fault")
        time.sleep(INTERVAL)
    return outputs


def longest_pause(output: Path, began: float, ended: float) -> str:
    lines = output.read_text().split()
    if "failed" in lines:
        return "failed"
    times = [began, *(t for t in map(float, lines) if began < t < ended), ended]
    return f"{max(b - a for a, b in pairwise(times)):.1f} s"


def write_pauses(store: Store, node: int, until: float) -> list[str]:
    """Writes through one node, and returns the time until the first success and the longest time between two.

    A short timeout keeps a lost request from prolonging them.
    """
    times = [time.time()]
    while time.time() < until:
        if succeeds(lambda: store.write(node, 10, timeout=0.25)):
            times.append(time.time())
        time.sleep(0.02)
    pauses = [b - a for a, b in pairwise([*times, time.time()])]
    return [f"{pauses[0]:.2f} s", f"{max(pauses):.2f} s"]


def election_since(store: Store, node: int, term: int) -> str:
    try:
        return "yes" if store.term(node) > term else "no"
    except Failed:
        return "unknown"


def resumed(probes: dict[str, list[Probe]], seconds: float) -> str:
    """Returns the time from which some node served every probe. A success in only the last two seconds may be luck."""
    since = min(max((p.at + INTERVAL for p in of_node if not p.serves), default=0) for of_node in probes.values())
    return "never" if since > seconds - 2 else f"{since:.1f} s"


def describe_status(store: Store, roles: dict[str, int]) -> str:
    names = {f"n{n}": role for role, n in roles.items()}
    reports: dict[str, list[str]] = {}
    for role, node in roles.items():
        try:
            report = ", ".join(store.problems(node)) or "no problem"
        except Failed:
            report = "no response"
        reports.setdefault(re.sub(r"\bn[123]\b", lambda name: names[name[0]], report), []).append(role)
    return "; ".join(f"{'all' if len(at) == len(NODES) else ', '.join(at)}: {report}" for report, at in reports.items())


def measure(store: Store, binary: str, fault: network.Fault, seconds: float, clients: bool, data: Path) -> list[str]:
    network.build()
    cluster = sequences.Cluster(store, binary, data, fault.timeout_seconds)
    for n in NODES:
        cluster.start(n)
    leader = await_roles(store)["L"]
    outputs = start_clients(binary, leader, data) if clients else {}
    time.sleep(2)  # lets the nodes open their remaining connections
    roles = await_roles(store)
    term = store.term(roles["G"])
    if fault.sequence:
        getattr(sequences, fault.sequence)(cluster, roles)
    trace, began = str(data / "strace.log"), time.time()
    (data / "fault.log").write_text(f"{time.ctime(began)} {roles} {fault}\n")
    network.inject(fault, roles, {n: process.pid for n, process in cluster.processes.items()}, trace)
    with ThreadPoolExecutor(32) as pool:  # a slow probe must not delay the next one
        pauses = pool.submit(write_pauses, store, roles["G"], began + seconds)
        rounds = []
        while (at := time.time() - began) < seconds:
            rounds.append({role: pool.submit(probe, store, n, at) for role, n in roles.items()})
            time.sleep(INTERVAL)
    if not network.took_effect(fault, trace):
        sys.exit("the fault dropped no packet and delayed no fsync")
    probes = {role: [each[role].result() for each in rounds] for role in roles}

    def nodes_that(test: Callable[[Probe], bool]) -> str:
        return ", ".join(role for role in roles if any(p.at >= GRACE and test(p) for p in probes[role])) or "none"

    return [
        resumed(probes, seconds),
        *pauses.result(),
        election_since(store, roles["G"], term),
        nodes_that(lambda p: p.ready and not p.serves),
        nodes_that(lambda p: not p.ready),
        describe_status(store, roles),
        ", ".join(f"{name} {longest_pause(output, began, began + seconds)}" for name, output in outputs.items()),
    ]


def main() -> None:
    if os.getpid() != 1:  # the nodes, clients and tracers end with the first process of their PID namespace
        sys.exit("run table.py, which creates the namespaces for this program")
    name, binary, fault, seconds, clients, data = json.loads(sys.argv[1])
    store: Store = Cairn() if name == "Cairn" else Etcd()
    print(json.dumps(measure(store, binary, network.FAULTS[fault], seconds, clients, Path(data))))


if __name__ == "__main__":
    main()
