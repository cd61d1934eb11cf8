"""Runs the HTTP server and the payout worker until Ctrl-C. Replace the server with your web framework."""

import json
import os
import re
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from cairn_events.errors import CairnError, GuardFailed, Problem

import bank
import payout

COMMANDS = {"deposits": bank.deposit, "withdrawals": bank.withdraw, "payouts": bank.request_payout}
COMMAND_PATH = re.compile(r"/accounts/([A-Za-z0-9-]{1,64})/(deposits|withdrawals|payouts)/([A-Za-z0-9-]{1,64})")
MAX_BODY_BYTES = 4096

cairn = bank.connect()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.respond()

    def do_PUT(self) -> None:
        self.respond()

    def route(self) -> tuple[int, object]:
        if self.command == "GET" and self.path == "/accounts":
            return 200, bank.largest_accounts(cairn)
        path = COMMAND_PATH.fullmatch(self.path)
        if self.command != "PUT" or not path:
            return 404, {"error": "there is no such route"}
        account, command, request_id = path.groups()
        try:
            length = int(self.headers.get("Content-Length", 0))
            data = json.loads(self.rfile.read(length) if 0 < length <= MAX_BODY_BYTES else "")
            json.dumps(data, allow_nan=False, ensure_ascii=False).encode()  # Python also parses NaN and invalid Unicode
        except ValueError:
            return 400, {"error": "the body must be JSON of at most 4 KiB"}
        COMMANDS[command](cairn, account, request_id, data)  # the event's schema validates the data
        return 200, {"id": request_id}

    def respond(self) -> None:
        try:
            status, body = self.route()
        except GuardFailed as error:
            status, body = 409, {"error": error.message}
        except CairnError as error:
            if isinstance(error, Problem) and error.status in (400, 409, 422):
                status, body = error.status, {"error": error.detail}
            else:
                self.log_error("%s", error)
                status, body = 503, {"error": "the request may not have been stored; repeat it"}
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body, separators=(",", ":")).encode() + b"\n")


if __name__ == "__main__":
    server = ThreadingHTTPServer(("127.0.0.1", int(os.environ.get("PORT", "3000"))), Handler)
    Thread(target=server.serve_forever, daemon=True).start()
    with cairn, suppress(KeyboardInterrupt):
        print(f"listening on http://127.0.0.1:{server.server_port}", flush=True)
        payout.work(cairn)
