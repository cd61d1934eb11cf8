// Tests LangGraph graphs that run inside workflow steps while workers crash.
import assert from "node:assert/strict";
import { after, before, beforeEach, test } from "node:test";
import { AIMessage, type BaseMessage } from "@langchain/core/messages";
import {
  Command,
  interrupt,
  MessagesAnnotation,
  MessagesDeltaValue,
  START,
  StateGraph,
  StateSchema,
} from "@langchain/langgraph";
import { Cairn, ConditionFailed, type Process } from "cairn-events";
import { CairnSaver } from "cairn-events/langgraph";
import { FaultyNodes } from "./faulty.js";
import { pageOf } from "./page.js";

let faulty: FaultyNodes;
before(async () => {
  faulty = await FaultyNodes.start();
});
after(() => faulty.stop());

let options: { nodes: string[] };
let cairn: Cairn;
beforeEach(async () => {
  options = await faulty.begin("{}");
  cairn = new Cairn(options);
});

const hello = () => ({ messages: [{ role: "user", content: "Hello" }] });
const says = (text: string) => ({ messages: [new AIMessage(text)] });
const thread = (thread_id: string) => ({ configurable: { thread_id } });
const answers: Record<string, string> = { "Who?": "Ann", "Why?": "broken", "Sure?": "yes" };

async function said(id: string): Promise<string[]> {
  const events = await cairn.read(`langgraph-${id}`).toArray();
  return events.flatMap(({ meta }) => (meta?.["said"] ?? []) as { text: string }[]).map(({ text }) => text);
}

/** A subgraph with three interrupts, two of them in one node. */
function desk(checkpointer: CairnSaver, State = MessagesAnnotation) {
  const inner = new StateGraph(State)
    .addNode("two", () => says(`${interrupt("Who?")} ${interrupt("Why?")}`))
    .addNode("one", () => says(`${interrupt("Sure?")}!`))
    .addEdge(START, "two")
    .addEdge("two", "one");
  return new StateGraph(State)
    .addNode("greet", () => says("Welcome"))
    .addNode("inner", inner.compile())
    .addNode("pay", () => says("Paid"))
    .addEdge(START, "greet")
    .addEdge("greet", "inner")
    .addEdge("inner", "pay")
    .compile({ checkpointer });
}

/** Two nodes interrupt concurrently, and one of them interrupts again. */
function pair(checkpointer: CairnSaver) {
  return new StateGraph(MessagesAnnotation)
    .addNode("a", () => says(`${interrupt("Who?")} ${interrupt("Sure?")}`))
    .addNode("b", () => says(`${interrupt("Why?")}!`))
    .addEdge(START, "a")
    .addEdge(START, "b")
    .compile({ checkpointer }) as unknown as ReturnType<typeof desk>;
}

const crash = new Error("the worker crashes");

/**
 * Resumes all interrupts, one round per step. The worker crashes before save number `at`, or after each step if `at` is
 * 0. Returns the messages, and whether a crash occurred.
 */
async function converse(build: typeof desk, id: string, at: number) {
  let saves = 0;
  const attempt = async (input: unknown, key: string) => {
    const worker = new Cairn(options);
    const sent: Promise<unknown>[] = [];
    let isDead = false;
    worker.append = (...given: unknown[]) => {
      isDead ||= ++saves === at;
      if (isDead) return Promise.reject(crash);
      const appended = cairn.append(...(given as Parameters<Cairn["append"]>));
      sent.push(appended);
      return appended;
    };
    const saver = new CairnSaver(worker);
    const config = { ...thread(id), durability: "sync" } as const;
    const state = await build(saver)
      .invoke(...(await saver.once(input as never, config, key)))
      .catch((error) => Promise.reject(isDead ? crash : error)) // several saves may fail, in any order
      .finally(() => Promise.allSettled(sent));
    return state as { messages: BaseMessage[]; __interrupt__?: { id: string; value: string }[] };
  };
  let input: unknown = hello();
  for (const key of "1234") {
    const first = await attempt(input, key).catch((error) => assert.equal(error, crash));
    const { messages, __interrupt__: asked } = first && at > 0 ? first : await attempt(input, key);
    if (!asked) return { messages: messages.map(({ text }) => text), crashed: saves >= at };
    input = new Command({ resume: Object.fromEntries(asked.map(({ id, value }) => [id, answers[value]])) });
  }
  assert.fail(`thread ${id} asks more than three times`);
}

const Deltas = new StateSchema({ messages: MessagesDeltaValue }) as unknown as typeof MessagesAnnotation;
for (const [kind, State] of [
  ["all messages", MessagesAnnotation],
  ["new messages", Deltas],
] as const) {
  test(`a run that stores ${kind} survives a crash before each save`, { timeout: 300_000 }, async () => {
    for (let at = 0; ; at++) {
      const { messages, crashed } = await converse((saver) => desk(saver, State), `${at}`, at);
      assert.deepEqual([at, ...messages], [at, "Hello", "Welcome", "Ann broken", "yes!", "Paid"]);
      const all = ["Hello", "Welcome", "Who?", "Ann", "Why?", "broken", "Ann broken", "Sure?", "yes", "yes!", "Paid"];
      assert.deepEqual([at, ...(await said(`${at}`))], [at, ...all]);
      if (!crashed) return assert.ok(at > 15);
    }
  });
}

test("concurrent interrupts survive a crash before each save", { timeout: 300_000 }, async () => {
  for (let at = 0; ; at++) {
    const { messages, crashed } = await converse(pair, `${at}`, at);
    assert.deepEqual([at, ...messages], [at, "Hello", "Ann yes", "broken!"]);
    assert.deepEqual(
      [at, ...(await said(`${at}`)).sort()],
      [at, ...[...messages, ...Object.entries(answers).flat()].sort()],
    );
    if (!crashed) return assert.ok(at > 7);
  }
});

test("a Command must resume interrupts by ID", async () => {
  for (const given of [
    { resume: "yes" },
    { resume: { ok: true } },
    { resume: { ["0".repeat(32)]: "yes" }, goto: "pay" },
  ])
    await assert.rejects(new CairnSaver(cairn).once(new Command<unknown>(given), thread("t"), "key"), /by their ids/);
});

test("a delayed attempt does not duplicate the input", async () => {
  const saver = new CairnSaver(cairn);
  const late = await saver.once(hello(), thread("t"), "key");
  await desk(saver).invoke(...(await saver.once(hello(), thread("t"), "key")));
  await assert.rejects(desk(saver).invoke(...late), ConditionFailed);
  assert.deepEqual(await said("t"), ["Hello", "Welcome", "Who?"]);
});

test("a step cannot be retried after another run has modified its thread", async () => {
  const saver = new CairnSaver(cairn);
  await desk(saver).invoke(...(await saver.once(hello(), thread("t"), "key")));
  await desk(new CairnSaver(cairn)).invoke(hello(), thread("t"));
  await assert.rejects(saver.once(hello(), thread("t"), "key"), { code: "thread-shared" });
});

test("the documented process asks and pays once, although each step runs twice", async () => {
  class Saver extends CairnSaver {
    constructor() {
      super(cairn);
    }
  }
  const keys: string[] = [];
  const { refund } = pageOf(Saver, async (amount, key) => `paid ${amount} (${keys.push(key)})`);
  const p = {
    begun: { id: "t", data: { text: "It is broken." } },
    named: () => ({ wait: async () => ({ data: { answer: "yes" } }) }),
    do: async (type: string, step: (step: object) => Promise<unknown>) => {
      await step({ key: type }); // simulates a crash before the step's result is stored
      return step({ key: type });
    },
  };
  await refund(p as unknown as Process);
  assert.deepEqual(await said("t"), ["It is broken.", "Pay 500 € back?", "yes", "paid 500 (1)"]);
  assert.deepEqual(keys, ["t"]);
});
