"""A customer complains by mail, and then in a chat. Each time a worker is killed in the middle, and a person approves the refund."""

import subprocess
import sys
import time
from contextlib import ExitStack

from cairn_events import Cairn, Event

WORKERS = {"mail": [sys.executable, "desk.py"], "chat": ["node", "out/desk.js"]}


def complain(cairn: Cairn, desk: str, customer: str, amount: int, text: str) -> str:
    """Open a ticket at a desk, and return it when it is closed."""
    number = f"{customer}{desk}"
    ticket, key = f"ticket-{number}", f"{desk}:{number}"
    # A ticket from before the definition would begin nothing. If a worker dies, another one gets its ticket after 2 s.
    cairn.define_group(desk, {"match": {"types": ["TicketOpened", f"{desk}.Woken", "RefundDecided"]}, "key": f"tag:{desk}", "lease": "2s"})
    cairn.append(ticket, Event("TicketOpened", {"customer": customer, "amount": amount, "text": text}, tags=[key, f"customer:{customer}"],
                               correlation_id=ticket))
    with ExitStack() as workers:
        def start(*flags: str) -> "subprocess.Popen[str]":
            worker = workers.enter_context(subprocess.Popen([*WORKERS[desk], *flags], stdout=subprocess.PIPE, text=True))
            workers.callback(worker.kill)
            return worker

        first = start("--stall")
        if not first.stdout or not first.stdout.readline():
            sys.exit(f"the worker for {desk} has ended: its error is above")
        first.kill()
        print(f"The worker for {desk} is killed while its clerk thinks. Another one starts.", flush=True)
        start()
        for event in cairn.follow(correlation_id=ticket):
            for one in (event.meta or {}).get("said", []):
                print(f"  {one['who']}: {one['text']}", flush=True)
            if event.type == "PersonAsked":
                cairn.append(ticket, Event("RefundDecided", {"answer": "yes"}, tags=[key], correlation_id=ticket, causation_id=event.id))
            if event.type == f"{desk}.Ended":
                break
    return ticket


def main() -> None:
    customer = str(int(time.time()))
    with Cairn() as cairn:
        tickets = [complain(cairn, "mail", customer, 40, "I am Ann Example, and my lamp is broken."),
                   complain(cairn, "chat", customer, 15, "Ann Example again: the bulb is broken, too.")]
    print("\nRead the story, and then forget the customer:")
    for ticket in tickets:
        print(f"  cairn trace {ticket}")
    print(f"  cairn erase --tag customer:{customer} --reason 'asked for it' --yes")


if __name__ == "__main__":
    main()
