"""The node knows better than the numbers of the generations whether a build stands for the awaited one."""

import json
import threading
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer

from cairn_events import Cairn
from cairn_events.errors import NotLive


class Awaited(unittest.TestCase):
    def test_node_overrides_the_range(self) -> None:
        class Node(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                status = {"name": "account", "state": "live", "defined": 5, "generation": 20, "awaited": self.headers["Cairn-Awaited"] == "30"}
                body = json.dumps(status).encode()
                self.send_response_only(200)
                self.send_header("Content-Length", str(len(body)))
                self.send_header("Connection", "close")
                self.end_headers()
                self.wfile.write(body)

        with HTTPServer(("127.0.0.1", 0), Node) as node:
            threading.Thread(target=node.serve_forever, daemon=True).start()
            try:
                with Cairn(f"http://127.0.0.1:{node.server_port}", fixed=True) as cairn:
                    cairn.wait_live("account", 30)
                    self.assertRaises(NotLive, cairn.wait_live, "account", 10)
            finally:
                node.shutdown()
