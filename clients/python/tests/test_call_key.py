"""A proxy may copy a write that the client never retries, so that write needs an idempotency key too."""

import threading
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer

from cairn_events import Cairn


class CallKey(unittest.TestCase):
    def test_unretried_writes_have_keys(self) -> None:
        keys: list[str] = []

        class Node(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                self.rfile.read(int(self.headers["Content-Length"]))
                keys.append(self.headers.get("Idempotency-Key", ""))
                self.send_response_only(200)
                self.send_header("Content-Length", "2")
                self.send_header("Connection", "close")
                self.end_headers()
                self.wfile.write(b"{}")

        with HTTPServer(("127.0.0.1", 0), Node) as node:
            threading.Thread(target=node.serve_forever, daemon=True).start()
            try:
                with Cairn(f"http://127.0.0.1:{node.server_port}", fixed=True) as cairn:
                    cairn.seek_group("mailer", position=0)
                    cairn.request("POST", "/v1/tokens", {"name": "shop"})
            finally:
                node.shutdown()
        self.assertEqual(2, len(set(keys) - {""}), f"the keys are {keys}, but each of the two calls needs its own")
