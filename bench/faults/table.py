#!/usr/bin/env python3
"""Prints how three nodes of Cairn, and of etcd, behave under lasting partial faults.

Each fault gets a new cluster in its own namespaces. Requires Linux, unshare, ip, nft and strace, but not root.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from network import FAULTS

HERE = Path(__file__).resolve().parent
UNSHARE = ["unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child"]


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("faults", nargs="*", default=list(FAULTS), help=f"default: {', '.join(FAULTS)}")
    parser.add_argument("--bin", type=Path, default=HERE / "../../bin", help="directory of cairn-node and cairn (default: bin)")
    parser.add_argument("--etcd", type=Path, help="also measure this etcd binary")
    parser.add_argument("--clients", action="store_true", help="also run the Go, Python and TypeScript clients; requires Node.js")
    parser.add_argument("--seconds", type=int, default=24, help="duration of each fault, 15 to 600 (default: 24)")
    parser.add_argument("--parallel", type=int, default=6, help="number of concurrent clusters (default: 6)")
    parser.add_argument("--logs", type=Path, help="directory in which to keep the logs")
    options = parser.parse_args()
    if unknown := set(options.faults) - set(FAULTS):
        parser.error(f"unknown faults: {', '.join(unknown)}")
    if not 15 <= options.seconds <= 600 or options.parallel < 1:
        parser.error("--seconds must be from 15 to 600, and --parallel at least 1")
    return options


def run(options: argparse.Namespace, fault: str, store: str) -> list[str] | None:
    """Returns the cells of one row, or None if the measurement failed."""
    binary = options.etcd if store == "etcd" else options.bin / "cairn-node"
    with tempfile.TemporaryDirectory(prefix="cairn-faults-") as data:
        job = json.dumps([store, str(binary.resolve()), fault, options.seconds, options.clients and store == "Cairn", data])
        environment = {"PATH": os.environ["PATH"] + ":/usr/sbin", "HOME": data}  # no proxies, and no settings of another cluster
        try:
            command = [*UNSHARE, sys.executable, "-B", str(HERE / "trial.py"), job]
            done = subprocess.run(command, env=environment, stdout=subprocess.PIPE, timeout=options.seconds + 150, check=True)
            return list(json.loads(done.stdout))
        except subprocess.SubprocessError as error:
            print(f"{fault}, {store}: {error}", file=sys.stderr)
            return None
        finally:
            if options.logs:
                options.logs.mkdir(parents=True, exist_ok=True)
                for log in Path(data).glob("*.log"):
                    shutil.copy(log, options.logs / f"{fault}-{store}-{log.name}")


def main() -> int:
    options = parse()
    stores = ["Cairn", "etcd"] if options.etcd else ["Cairn"]
    jobs = [(fault, store) for fault in options.faults for store in stores if (fault, store) != ("leader-gossip-port", "etcd")]  # etcd has no gossip
    columns = [
        "Fault", "Store", "Service resumes after", "First write at G", "Longest write pause at G", "Election",
        "Ready but not serving", "Unready", "Status at the end",
    ]
    if options.clients:
        columns.append("Longest pause of each client")
    print(f"| {' | '.join(columns)} |\n{'|---' * len(columns)}|", flush=True)
    failed = False
    with ThreadPoolExecutor(options.parallel) as pool:
        for job, cells in zip(jobs, pool.map(lambda job: run(options, *job), jobs)):
            failed |= cells is None
            row = [*job, *(cells or ["not measured"])]
            print(f"| {' | '.join(row[:len(columns)])} |", flush=True)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
