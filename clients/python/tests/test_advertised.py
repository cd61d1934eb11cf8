"""A node that cannot serve requests advertises an address of another cluster, which must not receive the append."""

import json
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cairn_events import Cairn, CairnError, Event


class Advertised(unittest.TestCase):
    def serve(self, log: str, advertised: str, served: list[str]) -> str:
        """Start a mock node. Unless it advertises another one, it serves requests that do not name a different log."""

        class Handler(BaseHTTPRequestHandler):
            def respond(self) -> None:
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                body: dict[str, object]
                if self.path == "/v1/cluster":
                    status, body = 200, {"log": log, "leader": "n1", "members": [{"id": "n1", "http": advertised}]}
                elif advertised:
                    status, body = 503, {"type": "urn:cairn:error:no-leader"}
                elif self.headers.get("Cairn-Log", log) != log:
                    status, body = 409, {"type": "urn:cairn:error:log-changed"}
                else:
                    served.append(self.path)
                    status, body = 400, {"type": "urn:cairn:error:invalid-request"}
                content = json.dumps(body).encode()
                self.send_response(status)
                headers = {"Cairn-Log": log, "Cairn-Leader": advertised, "Content-Length": str(len(content)), "Connection": "close"}
                for name, value in headers.items():
                    if value:
                        self.send_header(name, value)
                self.end_headers()
                self.wfile.write(content)

            do_GET = do_POST = respond

            def log_message(self, *_: object, **__: object) -> None:
                pass

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"

    def test_other_cluster_serves_nothing(self) -> None:
        for log in ("", "here"):
            with self.subTest(log=log):
                served: list[str] = []
                here = self.serve(log, self.serve("other", "", served), served)
                with Cairn(here, retry_for=0.5) as cairn, self.assertRaises(CairnError):
                    cairn.append("a-1", Event("Paid"))
                self.assertEqual(served, [])
