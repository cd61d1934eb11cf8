"""A worker of the desk for mail. Start as many as you like, and kill them whenever you like. desk.ts is the same for chats."""

import sys
import threading
from datetime import timedelta
from typing import Any

from langchain_core.messages import AIMessage
from langgraph.graph import END, START, MessagesState, StateGraph
from langgraph.types import Command, interrupt

from cairn_events import Cairn, Event, Process, Step
from cairn_events.langgraph import CairnSaver, CairnStore, thread

cairn = Cairn()
saver = CairnSaver(cairn)
store = CairnStore(cairn, tags=lambda namespace: [f"customer:{namespace[1]}"])


class Ticket(MessagesState):
    ticket: str
    customer: str
    amount: int


def triage(state: Ticket) -> dict[str, Any]:
    """Remember the complaint, and look for earlier ones. Both desks share this memory."""
    namespace = ("customers", state["customer"])
    store.put(namespace, state["ticket"], {"complaint": str(state["messages"][0].text)})
    earlier = [item.value["complaint"] for item in store.search(namespace) if item.key != state["ticket"]]
    return {"messages": [AIMessage(f"Earlier: {earlier[0]}" if earlier else "This is the first complaint.", name="triage")]}


def clerk(state: Ticket) -> dict[str, Any]:
    """A script stands for the model. With --stall it never answers, so that there is time to kill the worker."""
    if "--stall" in sys.argv:
        print("the clerk thinks", flush=True)
        threading.Event().wait()
    return {"messages": [AIMessage(f"I suggest a refund of {state['amount']} EUR.", name="clerk")]}


def ask(state: Ticket) -> Command[str]:
    return Command(goto="pay" if interrupt(f"Pay {state['amount']} EUR back?") == "yes" else END)


def pay(state: Ticket) -> dict[str, Any]:
    """A node runs again after a crash, so the payment has a key. It names no person, and stays after an erasure."""
    paid = Event("RefundPaid", {"amount": state["amount"]}, correlation_id=state["ticket"])
    cairn.append("refunds", paid, key=state["ticket"])
    return {"messages": [AIMessage("The money is on its way.", name="cashier")]}


agents: Any = (
    StateGraph(Ticket).add_node(triage).add_node(clerk).add_node(ask).add_node(pay)
    .add_edge(START, "triage").add_edge("triage", "clerk").add_edge("clerk", "ask").compile(checkpointer=saver))


def handle(p: Process) -> None:
    ticket, data = p.begun.stream, p.begun.data
    config = thread(ticket, tags=[f"customer:{data['customer']}"], correlation_id=ticket, causation_id=p.begun.id)

    def examine(step: Step) -> dict[str, str]:
        input = {"ticket": ticket, "customer": data["customer"], "amount": data["amount"], "messages": [("user", data["text"])]}
        question = agents.invoke(*saver.once(input, config, step.key), durability="sync")["__interrupt__"][0]
        return {"question": question.id}

    asked = p.do("PersonAsked", examine)
    decision = p.wait("RefundDecided", within=timedelta(days=3))

    def settle(step: Step) -> None:
        answer = {asked["question"]: decision.data["answer"] if decision else "no"}
        agents.invoke(*saver.once(Command(resume=answer), config, step.key), durability="sync")

    p.do("TicketClosed", settle)


if __name__ == "__main__":
    cairn.process("mail", handle, key="mail", begins="TicketOpened", hears=["RefundDecided"], strict=True)
