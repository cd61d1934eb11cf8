"""Addresses of nodes."""

from __future__ import annotations

import ipaddress
import os
from collections.abc import Iterable
from dataclasses import dataclass
from urllib.parse import urlsplit


@dataclass(frozen=True, slots=True)
class Address:
    """Where a node is. Its text is the one form of its address."""

    text: str
    host: str = ""
    port: int = 0
    socket: str = ""
    """Path of a Unix socket, instead of host and port."""
    secure: bool = False
    path: str = ""
    """What a proxy wants before the path of each request."""

    @property
    def name(self) -> str:
        """The value of the header Host."""
        if self.socket:
            return "localhost"
        host = f"[{self.host}]" if ":" in self.host else self.host
        return host if self.port == (443 if self.secure else 80) else f"{host}:{self.port}"


def address(text: str) -> Address:
    """Read an address such as http://127.0.0.1:7010, 127.0.0.1:7010 or unix:/run/cairn.sock."""
    text = text.strip()
    if text.startswith("unix:") and len(text) > 5:
        path = os.path.abspath(text[5:].removeprefix("//"))
        return Address("unix:" + path, socket=path)
    try:
        url = urlsplit(text if "://" in text else "http://" + text)
        host, port = url.hostname, url.port
    except ValueError:
        host = port = None
        url = urlsplit("")
    if not host or url.scheme not in ("http", "https") or url.query or url.fragment or url.username is not None:
        raise ValueError(f"{text!r} is not the address of a node, such as http://127.0.0.1:7010")
    secure = url.scheme == "https"
    node = Address("", host, port or (443 if secure else 80), secure=secure, path=url.path.rstrip("/"))
    return Address(f"{url.scheme}://{node.name}{node.path}", host, node.port, "", secure, node.path)


def addresses(nodes: str | Iterable[str] | None) -> list[Address]:
    """Read the addresses that a program gives, or those in CAIRN_NODE."""
    if nodes is None:
        nodes = os.environ.get("CAIRN_NODE", "")
    if isinstance(nodes, str):
        nodes = nodes.replace(",", " ").split()
    found = list(dict.fromkeys(map(address, nodes)))
    if not found:
        raise ValueError("no node is configured: pass an address such as http://127.0.0.1:7010, or set CAIRN_NODE")
    return found


def proxy_note(node: Address) -> str:
    """Return what an error about a node that can't be reached says of the proxy that the environment names for it; "" = there is none."""
    name = "HTTPS_PROXY" if node.secure else "HTTP_PROXY"
    proxy = os.environ.get(name) or os.environ.get(name.lower())
    if not proxy or node.socket or _is_local(node.host):
        return ""
    from urllib.request import proxy_bypass  # it takes long to import

    if proxy_bypass(node.name):
        return ""
    host = proxy.rpartition("@")[2].rpartition("://")[2].rstrip("/")  # without a password
    return f"; {name} names the proxy {host}, but this client connects directly"


def _is_local(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
