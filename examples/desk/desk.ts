// A help desk worker for chats. Any number can run and be killed at any time. desk.py is the equivalent for mail.
import { AIMessage, HumanMessage } from "@langchain/core/messages";
import { Annotation, Command, END, interrupt, MessagesAnnotation, START, StateGraph } from "@langchain/langgraph";
import { Cairn, type Process } from "cairn-events";
import { CairnSaver, CairnStore, type CairnThread } from "cairn-events/langgraph";

type TicketOpened = { type: "TicketOpened"; data: { customer: string; amount: number; text: string } };
type RefundDecided = { type: "RefundDecided"; data: { answer: string } };

const cairn = new Cairn();
const saver = new CairnSaver(cairn);
const store = new CairnStore(cairn, { tags: (namespace) => [`customer:${namespace[1]}`] });

const Ticket = Annotation.Root({
  ...MessagesAnnotation.spec,
  ticket: Annotation<string>,
  customer: Annotation<string>,
  amount: Annotation<number>,
});
type State = typeof Ticket.State;

const says = (name: string, content: string) => ({ messages: [new AIMessage({ name, content })] });

/** Remembers the complaint, and looks for earlier ones. Both desks share this memory. */
async function triage({ ticket, customer, messages }: State) {
  const namespace = ["customers", customer];
  await store.put(namespace, ticket, { complaint: messages[0]?.text });
  const earlier = (await store.search(namespace)).find(({ key }) => key !== ticket);
  return says("triage", earlier ? `Earlier: ${earlier.value.complaint}` : "This is the first complaint.");
}

/** Simulates the model. With --stall it never answers, so that there is time to kill the worker. */
async function clerk({ amount }: State) {
  if (process.argv.includes("--stall")) {
    console.log("the clerk thinks");
    await new Promise(() => {});
  }
  return says("clerk", `I suggest a refund of ${amount} EUR.`);
}

function ask({ amount }: State) {
  return new Command({ goto: interrupt(`Pay ${amount} EUR back?`) === "yes" ? "pay" : END });
}

/**
 * A graph node reruns after a crash, so the payment has an idempotency key. The event has no personal data, and
 * survives an erasure.
 */
async function pay({ ticket, amount }: State) {
  await cairn.append("refunds", { type: "RefundPaid", data: { amount }, correlation_id: ticket }, { key: ticket });
  return says("cashier", "The money is on its way.");
}

const agents = new StateGraph(Ticket)
  .addNode("triage", triage)
  .addNode("clerk", clerk)
  .addNode("ask", ask, { ends: ["pay", END] })
  .addNode("pay", pay)
  .addEdge(START, "triage")
  .addEdge("triage", "clerk")
  .addEdge("clerk", "ask")
  .compile({ checkpointer: saver });

async function handle(p: Process<TicketOpened, RefundDecided>): Promise<void> {
  const { stream: ticket, id, data } = p.begun;
  const tags = [`customer:${data.customer}`];
  const configurable = { thread_id: ticket, tags, correlation_id: ticket, causation_id: id } satisfies CairnThread;
  const config = { configurable, durability: "sync" } as const;

  const asked = await p.do("PersonAsked", async (step) => {
    const input = { ticket, customer: data.customer, amount: data.amount, messages: [new HumanMessage(data.text)] };
    await agents.invoke(...(await saver.once(input, config, step.key)));
    return { question: (await agents.getState(config)).tasks[0]?.interrupts[0]?.id };
  });
  const decision = await p.wait("RefundDecided", "3d");

  await p.do("TicketClosed", async (step) => {
    const resume = { [`${asked.question}`]: decision?.data.answer ?? "no" };
    await agents.invoke(...(await saver.once(new Command<unknown, never, never>({ resume }), config, step.key)));
  });
}

await cairn.process("chat", handle, { key: "chat", begins: "TicketOpened", hears: ["RefundDecided"], strict: true });
