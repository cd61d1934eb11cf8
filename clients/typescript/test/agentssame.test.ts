// Compares the agent adapters with the frameworks' in-memory stores. AGENTS_SEED selects other random cases.
import assert from "node:assert/strict";
import { after, before, beforeEach, test } from "node:test";
import { AIMessage, HumanMessage, ToolMessage } from "@langchain/core/messages";
import { Annotation, type BaseCheckpointSaver, MemorySaver, START, StateGraph } from "@langchain/langgraph";
import {
  Agent,
  type AgentInputItem,
  MemorySession,
  OpenAIResponsesCompactionSession,
  Runner,
  type Session,
  setTracingDisabled,
} from "@openai/agents";
import { assistantMessage, ScriptedModel } from "@openai/agents/testing";
import { Cairn, ConditionFailed } from "cairn-events";
import { CairnSaver } from "cairn-events/langgraph";
import { CairnSession } from "cairn-events/openai-agents";
import { FaultyNodes } from "./faulty.js";

setTracingDisabled(true);
let faulty: FaultyNodes;
before(async () => {
  faulty = await FaultyNodes.start();
});
after(() => faulty.stop());

let cairn: Cairn;
let seed: number;
beforeEach(async () => {
  cairn = new Cairn(await faulty.begin("{}"));
  seed = Number(process.env["AGENTS_SEED"] ?? 1);
});

function pick<T>(all: readonly T[]): T {
  seed = (seed * 48_271) % 2_147_483_647;
  return all[seed % all.length] as T;
}

const leaves = [null, true, 0, 0.1, 1e22, "", "Ann", "é\0\n", "half \ud83d", [], [null], {}, [{ text: 7 }]];
const fields = {
  type: ["message", "function_call", "function_call_result", "hosted_tool_call"],
  role: ["user", "assistant", "tool", "cook"],
  ...{ content: leaves, output: leaves, name: leaves, arguments: leaves, providerData: leaves },
};

/** Returns a random item, which may have missing or mistyped fields. */
function draw(): AgentInputItem {
  const some = Object.entries(fields).filter(() => pick([true, true, false]));
  return Object.fromEntries(
    some.map(([name, usual]) => [name, pick(pick([usual, usual, leaves]) as unknown[])]),
  ) as never;
}

type Call = (session: Session) => Promise<unknown>;

function drawCall(): Call {
  const items = Array.from({ length: pick([0, 1, 2, 3]) }, draw);
  const limit = pick([undefined, undefined, -1, 0, 1, 3]);
  const add: Call = (session) => session.addItems(items);
  const get: Call = (session) => session.getItems(limit);
  const pop: Call = (session) => session.popItem();
  return pick([add, add, add, add, add, get, get, get, pop, pop, (session) => session.clearSession()]);
}

const user = (content: string): AgentInputItem => ({ type: "message", role: "user", content });

test("a session matches MemorySession under random calls", async () => {
  const [model, sessions] = [new MemorySession(), [new CairnSession("7", cairn), new CairnSession("7", cairn)]];
  for (let n = 0; n < 200; n++) {
    const call = drawCall();
    assert.deepEqual(await call(pick(sessions)), await call(model), `call ${n}`);
  }
});

test("a retried step leaves only the items of its last attempt", async () => {
  const model = new MemorySession();
  for (let step = 0; step < 25; step++) {
    const attempt = () => new CairnSession("7", cairn, { key: `${step}` });
    const calls = Array.from({ length: 4 }, drawCall);
    for (let earlier = pick([0, 1, 2]); earlier > 0; earlier--) {
      const session = attempt();
      for (const call of pick([calls, calls.slice(0, 2), [drawCall(), drawCall()]])) await call(session);
    }
    const session = attempt();
    calls.push((one) => one.addItems([user(`end of ${step}`)]));
    for (const call of calls) assert.deepEqual(await call(session), await call(model), `step ${step}`);
    assert.deepEqual(await new CairnSession("7", cairn).getItems(), await model.getItems(), `step ${step}`);
  }
});

/** Runs an agent with the SDK's compaction, which replaces the history with one item that joins the user's messages. */
async function compacted(text: string, underlyingSession: Session, stream: boolean, meanwhile?: () => Promise<void>) {
  const compact = async ({ input }: { input: { role?: string; content: string | { text: string }[] }[] }) => {
    await meanwhile?.();
    const said = input.filter(({ role }) => role === "user").flatMap(({ content }) => [content].flat());
    const text = said.map((one) => (typeof one === "string" ? one : one.text)).join(" + ");
    return { output: [{ type: "message", role: "user", content: [{ type: "input_text", text }] }] };
  };
  const session = new OpenAIResponsesCompactionSession({
    client: { responses: { compact } } as never,
    underlyingSession,
    compactionMode: "input",
    shouldTriggerCompaction: () => true,
  });
  const agent = new Agent({ name: "planner", model: new ScriptedModel([[assistantMessage("Yes.")]]) });
  const runner = new Runner({ tracingDisabled: true });
  if (stream) await (await runner.run(agent, text, { session, stream })).completed;
  else await runner.run(agent, text, { session });
}

test("retrying a step after a compaction loses no items", async () => {
  const model = new MemorySession();
  const wanted = async () => JSON.parse(JSON.stringify(await model.getItems())); // drops undefined fields
  for (const key of ["Hello", "A train?", "Thanks"]) {
    await compacted(key, model, false);
    for (const stream of [false, true]) await compacted(key, new CairnSession("7", cairn, { key }), stream);
    assert.deepEqual(await new CairnSession("7", cairn).getItems(), await wanted());
  }
  assert.match(JSON.stringify(await model.getItems()), /Hello \+ A train\? \+ Thanks/);

  for (const _ of ["first", "second"]) {
    const session = new CairnSession("7", cairn, { key: "sum up" });
    assert.deepEqual(await session.getItems(), await wanted());
    await session.replaceHistoryWithCompaction([user("A summary")]);
  }
});

test("a compaction conflicts with items that it has not seen", async () => {
  for (const stream of [false, true]) {
    const other = new CairnSession(`${stream}`, cairn);
    const meanwhile = () => other.addItems([user("from elsewhere")]);
    await assert.rejects(compacted("Hello", new CairnSession(`${stream}`, cairn), stream, meanwhile), ConditionFailed);
    assert.equal((await other.getItems()).length, 3);
  }
});

test("a retried step does not remove another run's items", async () => {
  await new CairnSession("7", cairn, { key: "step" }).addItems([user("first attempt")]);
  const again = new CairnSession("7", cairn, { key: "step" });
  await again.getItems();
  await new CairnSession("7", cairn).addItems([user("from elsewhere")]);
  await assert.rejects(again.addItems([user("second attempt")]), ConditionFailed);
  assert.deepEqual(await new CairnSession("7", cairn).getItems(), [user("first attempt"), user("from elsewhere")]);
});

test("a thread stores arbitrary values as MemorySaver does", async () => {
  const State = Annotation.Root({ value: Annotation<unknown>(), other: Annotation<unknown>() });
  const kept = async (checkpointer: BaseCheckpointSaver, value: unknown, thread_id: string) => {
    const graph = new StateGraph(State)
      .addNode("keep", ({ value }) => ({ other: value }))
      .addEdge(START, "keep")
      .compile({ checkpointer });
    await graph.invoke({ value }, { configurable: { thread_id } });
    return (await graph.getState({ configurable: { thread_id } })).values;
  };
  const values = [
    ...[
      { role: "tool", content: "9:05" },
      { role: "cook", content: "soup" },
      new Date(0),
      new Set([1]),
      new Map([[1, 2]]),
    ],
    ...[new Uint8Array([255]), Number.NaN, 2 ** 60, new HumanMessage({ content: [{ type: "image", url: "x" }] })],
    new ToolMessage({ content: "9:05", tool_call_id: "1" }),
    Object.assign(new AIMessage(""), { tool_calls: [null], name: 7 }),
    ...Array.from({ length: 20 }, () => [draw(), draw()]),
  ];
  for (const [i, value] of values.entries())
    assert.deepEqual(await kept(new CairnSaver(cairn), value, `${i}`), await kept(new MemorySaver(), value, `${i}`));
});
