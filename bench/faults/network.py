"""Three nodes in network namespaces, and the faults that can be injected into them.

The calling process must be in new network and mount namespaces. Its namespace is the router, so it always reaches every node.
"""

import os
import signal
import subprocess
import threading
import time
from dataclasses import dataclass

NODES = (1, 2, 3)
CLIENT_PORT, RAFT_PORT, GOSSIP_PORT = 7070, 7071, 7072
STALL_PERIOD = 8  # seconds


@dataclass(frozen=True)
class Fault:
    """L is the initial leader, and F and G are its followers."""

    drop: tuple[str, ...] = ()  # nftables matches
    disks: str = ""  # the nodes whose fsync is delayed
    fsync_seconds: float = 1.5
    stall_seconds: float = 0  # how long L is paused in every STALL_PERIOD
    kill: bool = False  # L is killed
    sequence: str = ""  # the name of a function in sequences.py
    timeout_seconds: int = 1  # the heartbeat timeout of Cairn, and the election timeout of etcd


def size_limit(node: str, size: int) -> Fault:
    return Fault(tuple(f"ip {end} {node} meta length > {size}" for end in ("saddr", "daddr")))


def cut(a: str, b: str) -> Fault:
    return Fault((f"ip saddr {a} ip daddr {b}", f"ip saddr {b} ip daddr {a}"))


# The names are those of jepsen-lite/partial, except for the last four.
FAULTS = {
    "leader-slow-disk": Fault(disks="L"),
    "leader-hung-disk": Fault(disks="L", fsync_seconds=900),
    "leader-mtu-4000": size_limit("{L}", 4000),
    "leader-mtu-1400": size_limit("{L}", 1400),
    "leader-uncallable": Fault(("ct original ip daddr {L}",)),
    "follower-cannot-call": Fault(("ct original ip saddr {F}",)),
    "follower-mtu-4000": size_limit("{F}", 4000),
    "follower-slow-disk": Fault(disks="F"),
    "follower-hung-disk": Fault(disks="F", fsync_seconds=900),
    "follower-raft-port": Fault((f"ip daddr {{F}} tcp dport {RAFT_PORT}",)),
    "leader-follower-link": cut("{L}", "{F}"),
    "follower-follower-link": cut("{F}", "{G}"),
    "leader-gossip-port": Fault(tuple(f"ip daddr {{L}} {protocol} dport {GOSSIP_PORT}" for protocol in ("tcp", "udp"))),
    "leader-isolated": Fault(("ip saddr {L}", "ip daddr {L}")),
    "leader-mute": Fault(("ip saddr {L}",)),
    "leader-new-connections": Fault(("ip daddr {L} ip protocol tcp ct state new",)),
    "follower-new-connections": Fault(tuple(f"ip {end} {{F}} ip protocol tcp ct state new" for end in ("saddr", "daddr"))),
    "leader-stalls": Fault(stall_seconds=0.8),
    "leader-killed": Fault(kill=True),
    "leader-restarted-behind-proxy": Fault(sequence="restart_behind_proxy", timeout_seconds=6),
    "transfer-to-silent-node": Fault(sequence="transfer_to_silent_node"),
    "winner-behind": Fault(sequence="elect_voter_that_is_behind"),
}


def address(node: int) -> str:
    return f"10.78.{node}.2"


def run(command: str, script: str = "") -> str:
    return subprocess.run(command.split(), input=script, stdout=subprocess.PIPE, text=True, check=True).stdout


def build() -> None:
    run("mount -t tmpfs tmpfs /run")  # holds the names of the namespaces
    with open("/proc/sys/net/ipv4/ip_forward", "w") as setting:
        setting.write("1")
    for n in NODES:
        run("ip -batch -", f"""netns add n{n}
            link add n{n} mtu 9000 up type veth peer name eth0 mtu 9000 netns n{n}
            address add 10.78.{n}.1/24 dev n{n}\n""")
        run(f"ip -netns n{n} -batch -", f"""address add {address(n)}/24 dev eth0
            link set lo up
            link set eth0 up
            route add default via 10.78.{n}.1\n""")
    # The rule enables connection tracking, which must see a connection open to know its direction.
    run("nft -f -", """add table ip faults
        add chain ip faults forward { type filter hook forward priority 0; }
        add rule ip faults forward ct state new counter\n""")


def drop(match: str) -> None:
    run("nft -f -", f"add rule ip faults forward {match} counter drop\n")


def replace_rules(match: str) -> None:
    """Atomically replaces all rules by one that drops the matching packets."""
    run("nft -f -", f"flush chain ip faults forward\nadd rule ip faults forward {match} counter drop\n")


def stall_repeatedly(pid: int, seconds: float) -> None:
    while True:
        os.kill(pid, signal.SIGSTOP)
        time.sleep(seconds)
        os.kill(pid, signal.SIGCONT)
        time.sleep(STALL_PERIOD - seconds)


def inject(fault: Fault, roles: dict[str, int], pids: dict[int, int], trace: str) -> None:
    """Begins a fault, which lasts until the namespaces end. strace lists the delayed calls in the file trace."""
    addresses = {role: address(n) for role, n in roles.items()}
    for match in fault.drop:
        drop(match.format(**addresses))
    if fault.stall_seconds:
        threading.Thread(target=stall_repeatedly, args=(pids[roles["L"]], fault.stall_seconds), daemon=True).start()
    if fault.kill:
        os.kill(pids[roles["L"]], signal.SIGKILL)
    for role in fault.disks:
        delay = f"inject=fsync,fdatasync:delay_enter={round(fault.fsync_seconds * 1e6)}"
        with open(trace, "a") as output:
            subprocess.Popen(["strace", "-qq", "-f", "-p", str(pids[roles[role]]), "-e", "trace=fsync,fdatasync", "-e", delay], stderr=output)


def took_effect(fault: Fault, trace: str) -> bool:
    if fault.stall_seconds or fault.kill:
        return True  # neither signal can be ignored
    if fault.sequence:
        return True  # it checks its own steps
    if fault.disks:
        with open(trace) as calls:
            return "sync(" in calls.read()
    return any(rule.endswith("drop") and "packets 0 " not in rule for rule in run("nft list ruleset").splitlines())
