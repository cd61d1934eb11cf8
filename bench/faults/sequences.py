"""Faults that take several steps. The measurement begins when a function here returns."""

import signal
import subprocess
import sys
import threading
import time
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import network
from network import address
from stores import Failed, Store

BUILD_SECONDS = 15  # how long the state machine of a voter that is behind is blocked


@dataclass
class Cluster:
    store: Store
    binary: str
    data: Path
    timeout_seconds: int
    processes: dict[int, subprocess.Popen[bytes]] = field(default_factory=dict)

    def start(self, node: int) -> None:
        arguments = self.store.arguments(node, self.data, self.timeout_seconds, replaced=node in self.processes)
        with (self.data / f"n{node}.log").open("a") as log:
            self.processes[node] = subprocess.Popen(["ip", "netns", "exec", f"n{node}", self.binary, *arguments], stdout=log, stderr=log)

    def kill(self, node: int) -> None:
        self.processes[node].kill()
        self.processes[node].wait()


def restart_behind_proxy(cluster: Cluster, roles: dict[str, int]) -> None:
    """Kills L and restarts it at once. As behind a proxy, its address refuses no connections meanwhile."""
    network.drop(f"ip saddr {address(roles['L'])} tcp flags & rst == rst")
    cluster.kill(roles["L"])
    cluster.start(roles["L"])


def transfer_to_silent_node(cluster: Cluster, roles: dict[str, int]) -> None:
    """Transfers leadership to F, which responds to the leader's first question and then is isolated."""

    def transfer() -> None:
        with suppress(Failed):  # the transfer cannot succeed
            cluster.store.transfer(roles["L"], roles["F"])

    target = cluster.processes[roles["F"]]
    target.send_signal(signal.SIGSTOP)  # the question waits in its socket
    threading.Thread(target=transfer, daemon=True).start()
    time.sleep(0.1)
    network.drop(f"ip daddr {address(roles['F'])}")
    target.send_signal(signal.SIGCONT)


def elect_voter_that_is_behind(cluster: Cluster, roles: dict[str, int]) -> None:
    """Blocks the state machine of F, as a long build does. G then misses a write and L is killed, so only F can win the election."""
    trace = cluster.data / "apply.log"
    paths = [argument for path in cluster.store.applied_files(roles["F"], cluster.data) for argument in ("-P", str(path))]
    calls = "write,pwrite64,writev"
    with trace.open("w") as output:
        tracer = subprocess.Popen(
            ["strace", "-qq", "-f", "-p", str(cluster.processes[roles["F"]].pid), *paths, "-e", f"trace={calls}", "-e", f"inject={calls}:delay_enter=900s"],
            stderr=output,
        )
    deadline = time.monotonic() + 10
    while "write" not in trace.read_text():
        if time.monotonic() > deadline:
            sys.exit("the state machine of F wrote nothing")
        cluster.store.write(roles["L"], 10, timeout=5)
        time.sleep(0.1)
    release = threading.Timer(BUILD_SECONDS, tracer.kill)
    release.daemon = True
    release.start()

    network.drop(f"ip saddr {address(roles['L'])} ip daddr {address(roles['G'])}")
    cluster.store.write(roles["L"], 10, timeout=5)
    cluster.kill(roles["L"])
    # The kernel of L would still deliver that write, so it may only refuse connections from now on.
    network.replace_rules(f"ip saddr {address(roles['L'])} tcp flags & rst != rst")
