"""How to start and query Cairn and etcd. Both run with their default timeout of one second, unless a fault sets another."""

import base64
import http.client
import json
import secrets
from contextlib import closing
from pathlib import Path
from typing import Any

from network import CLIENT_PORT, GOSSIP_PORT, NODES, RAFT_PORT, address


class Failed(Exception):
    """A request failed or timed out."""


def request(node: int, path: str, body: object = None, timeout: float = 1) -> bytes:
    try:
        with closing(http.client.HTTPConnection(address(node), CLIENT_PORT, timeout=timeout)) as connection:
            if body is None:
                connection.request("GET", path)
            else:
                connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
            response = connection.getresponse()
            content = response.read()
    except (OSError, http.client.HTTPException) as error:
        raise Failed(f"{path}: {error}") from error
    if response.status >= 300:
        raise Failed(f"{path}: {response.status} {content[:200]!r}")
    return content


def query(node: int, path: str, body: object = None) -> Any:
    return json.loads(request(node, path, body, timeout=3))


def url(node: int, port: int = CLIENT_PORT) -> str:
    return f"http://{address(node)}:{port}"


class Cairn:
    def arguments(self, node: int, data: Path, timeout_seconds: int, replaced: bool = False) -> list[str]:
        """A replaced process has another Raft address, as a new pod does."""
        secret, host = data / "secret", address(node)
        raft_port = RAFT_PORT + 10 if replaced else RAFT_PORT
        if not secret.exists():
            secret.touch(0o600)
            secret.write_text(secrets.token_hex(32))
        return [
            "-id", f"n{node}", "-data", f"{data}/n{node}", "-secret-file", str(secret), "-expect", "3",
            "-http", f"{host}:{CLIENT_PORT}", "-raft", f"{host}:{raft_port}", "-gossip", f"{host}:{GOSSIP_PORT}",
            "-join", ",".join(f"{address(n)}:{GOSSIP_PORT}" for n in NODES), "-heartbeat-timeout", f"{timeout_seconds}s",
        ]

    def applied_files(self, node: int, data: Path) -> list[Path]:
        """Returns the files that the state machine writes."""
        return list(data.glob(f"n{node}/logs/main/gen-*/log/*.seg"))

    def transfer(self, leader: int, target: int) -> None:
        request(leader, "/v1/cluster/transfer", {"to": f"n{target}"}, timeout=20)

    def ready(self, node: int) -> None:
        request(node, "/readyz")

    def write(self, node: int, size: int, timeout: float = 1) -> None:
        request(node, "/v1/append", {"events": [{"stream": f"probe-{node}", "type": "Probed", "data": secrets.token_hex(size // 2)}]}, timeout)

    def read(self, node: int) -> None:
        request(node, f"/v1/streams/probe-{node}/events?limit=1")

    def leads(self, node: int) -> bool:
        return bool(query(node, "/v1/cluster")["leader"] == f"n{node}")

    def term(self, node: int) -> int:
        return int(query(node, "/v1/cluster")["term"])

    def problems(self, node: int) -> list[str]:
        status = query(node, "/v1/cluster")
        found = [f"{p['kind']} {'-'.join(p.get('nodes') or [])}".strip() for p in status.get("problems", [])]
        return found or ([] if status["survives"] else ["survives no failure"])


class Etcd:
    def arguments(self, node: int, data: Path, timeout_seconds: int, replaced: bool = False) -> list[str]:
        """A replaced process keeps its peer address, which only a membership change could alter."""
        return [
            "--name", f"n{node}", "--data-dir", f"{data}/n{node}",
            "--listen-client-urls", url(node), "--advertise-client-urls", url(node),
            "--listen-peer-urls", url(node, RAFT_PORT), "--initial-advertise-peer-urls", url(node, RAFT_PORT),
            "--initial-cluster", ",".join(f"n{n}={url(n, RAFT_PORT)}" for n in NODES),
            "--election-timeout", str(1000 * timeout_seconds),
        ]

    def applied_files(self, node: int, data: Path) -> list[Path]:
        return [data / f"n{node}/member/snap/db"]

    def transfer(self, leader: int, target: int) -> None:
        members = query(leader, "/v3/cluster/member/list", {})["members"]
        target_id = next(member["ID"] for member in members if member["name"] == f"n{target}")
        request(leader, "/v3/maintenance/transfer-leadership", {"targetID": target_id}, timeout=20)

    def ready(self, node: int) -> None:
        request(node, "/health")  # etcd 3.4.16 has no /readyz

    def write(self, node: int, size: int, timeout: float = 1) -> None:
        request(node, "/v3/kv/put", {"key": "AA==", "value": base64.b64encode(secrets.token_bytes(size)).decode()}, timeout)

    def read(self, node: int) -> None:
        request(node, "/v3/kv/range", {"key": "AA==", "keys_only": True})

    def leads(self, node: int) -> bool:
        status = query(node, "/v3/maintenance/status", {})
        return bool(status.get("leader") == status["header"]["member_id"])

    def term(self, node: int) -> int:
        return int(query(node, "/v3/maintenance/status", {})["raftTerm"])

    def problems(self, node: int) -> list[str]:
        return list(query(node, "/v3/maintenance/status", {}).get("errors", []))


Store = Cairn | Etcd
