import assert from "node:assert/strict";
import { after, before, beforeEach, test } from "node:test";
import {
  Agent,
  type AgentInputItem,
  type AgentOutputItem,
  Runner,
  RunState,
  type SessionHistoryTransaction,
  setTracingDisabled,
  tool,
  withAgentSpan,
  withTrace,
} from "@openai/agents";
import { assistantMessage, functionCall, ScriptedModel } from "@openai/agents/testing";
import { type AppendOptions, Cairn, ConditionFailed, Forbidden } from "cairn-events";
import { CairnSession } from "cairn-events/openai-agents";
import { z } from "zod";
import { FaultyNodes } from "./faulty.js";

setTracingDisabled(true);
let faulty: FaultyNodes;
before(async () => {
  faulty = await FaultyNodes.start();
});
after(() => faulty.stop());

let cairn: Cairn;
beforeEach(async () => {
  cairn = new Cairn(await faulty.begin("{}"));
});

const user = (content: string): AgentInputItem => ({ type: "message", role: "user", content });
const texts = (items: readonly AgentInputItem[]) => items.map((item) => ("content" in item ? item.content : item.type));

test("items can be added, removed and cleared", async () => {
  const session = new CairnSession("7", cairn);
  assert.deepEqual([await session.getItems(), await session.popItem()], [[], undefined]);
  await session.addItems([user("a"), user("b")]);
  await session.addItems([user("c")]);
  assert.deepEqual(texts(await session.getItems(2)), ["b", "c"]);
  assert.deepEqual(await session.popItem(), user("c"));
  assert.deepEqual(await session.popItem(), user("b"));
  await session.addItems(Array.from({ length: 50 }, (_, i) => user(`${i}`)));
  for (let i = 0; i < 50; i++) await session.popItem();
  await session.addItems([user("d")]);
  assert.deepEqual(texts(await new CairnSession("7", cairn).getItems(2)), ["a", "d"]);
  await session.clearSession();
  assert.deepEqual(await session.getItems(), []);
  await session.replaceHistoryWithCompaction([user("e")]);
  assert.deepEqual(texts(await session.getItems()), ["e"]);
});

test("a compaction is rejected if it has not seen all items", async () => {
  const session = new CairnSession("7", cairn);
  const large = user("x".repeat(1_500_000));
  await session.addItems([user("a")]);
  await session.getItems();
  await new CairnSession("7", cairn).addItems([user("b")]);
  await assert.rejects(session.replaceHistoryWithCompaction([large, large]), ConditionFailed);
  assert.deepEqual(texts(await session.getItems()), ["a", "b"]);
  await session.replaceHistoryWithCompaction([large, large]);
  assert.deepEqual(await session.getItems(), [large, large]);
  await session.popItem();
  await session.replaceHistoryWithCompaction([user("c")]);
  assert.deepEqual(texts(await session.getItems()), ["c"]);
});

test("items may be large or binary", async () => {
  const session = new CairnSession("7", cairn);
  const image = new Uint8Array(1_200_000).fill(7);
  const large = [
    user("x".repeat(1_500_000)),
    user("half \ud83d"),
    user("y".repeat(900_000)),
    user("z".repeat(900_000)),
  ];
  const result = {
    ...{ type: "function_call_result", name: "draw", callId: "1", status: "completed" },
    output: { type: "image", image: { data: image, mediaType: "image/png" } },
  } as AgentInputItem;
  await session.addItems([...large, result]);
  assert.deepEqual(await new CairnSession("7", cairn).getItems(), [...large, result]);
  assert.deepEqual(await session.getItems(1), [result]);
  const many = Array.from({ length: 300 }, (_, i) => user(`${i} ${"€".repeat(i % 3 ? 5_000 : 30)}`));
  await session.addItems(many);
  assert.deepEqual(await session.getItems(300), many);
  await assert.rejects(session.addItems(Array(9_000).fill(user("a"))), /9000 items are too many for one append/);
});

test("a transaction is atomic and idempotent", async () => {
  const session = new CairnSession("7", cairn);
  await session.addItems([user("a"), user("b"), user("c")]);
  const replace = (expectedSuffix: AgentInputItem[], replacement: AgentInputItem[]): SessionHistoryTransaction => ({
    ...{ type: "replace_suffix", expectedSuffix, replacement },
  });
  const changed = replace([user("b"), user("c")], [user("x".repeat(2_000_000)), assistantMessage("d")]);
  for (const name of ["planner", "booker", "planner"]) {
    const change = () =>
      new CairnSession("7", cairn).applyHistoryTransaction({ operationId: "1", transaction: changed });
    await withTrace("a test", () => withAgentSpan(change, { data: { name } }));
    assert.equal((await session.getItems()).length, 3);
  }
  const append = (...items: AgentInputItem[]): SessionHistoryTransaction => ({ type: "append_items", items });
  const more = append(user("d"));
  for (let i = 0; i < 2; i++) await session.applyHistoryTransaction({ operationId: "2", transaction: more });
  const before = await session.getItems();
  const others = [
    { operationId: "1", transaction: more },
    { operationId: "2", transaction: append(user("d"), user("e")) },
    { operationId: "3", transaction: replace([user("c")], []) },
  ];
  for (const other of others)
    await assert.rejects(session.applyHistoryTransaction(other), /another transaction|has changed/);
  assert.deepEqual(await session.getItems(), before);
});

test("the runner continues a session after a tool approval", { timeout: 120_000 }, async () => {
  const book = tool({
    ...{ name: "book", description: "Books a train.", needsApproval: true },
    parameters: z.object({ at: z.string() }),
    execute: async ({ at }) => `booked ${at}`,
  });
  const model = new ScriptedModel([
    [functionCall("book", { at: "9:05" }, { callId: "1" })],
    [assistantMessage("It is booked.", { providerData: { model: "m-1" } })],
    [assistantMessage("At 9:05.")],
  ]);
  const agent = new Agent({ name: "planner", model, tools: [book] });
  const runner = new Runner({ tracingDisabled: true });
  const session = () => new CairnSession("7", cairn);
  const asked = await runner.run(agent, "Book a train.", { session: session() });
  const [approval] = asked.interruptions;
  assert.ok(approval);
  asked.state.approve(approval);
  const done = await runner.run(agent, asked.state, { session: session() });
  assert.equal(done.finalOutput, "It is booked.");
  assert.equal((await runner.run(agent, "When?", { session: session() })).finalOutput, "At 9:05.");
  const events = await cairn.read("openai-7").toArray();
  const said = events.flatMap(({ meta }) => meta?.["said"] as { duration?: string }[]);
  assert.ok(said.some(({ duration }) => duration !== undefined));
  assert.deepEqual(
    said.map(({ duration: _, ...rest }) => rest),
    [
      { who: "user", text: "Book a train." },
      { who: "assistant", tool: "book", text: '{"at":"9:05"}' }, // the agent's span has ended by the time of the approval
      { who: "tool", tool: "book", text: "booked 9:05" },
      { who: "planner", text: "It is booked.", model: "m-1" },
      { who: "user", text: "When?" },
      { who: "planner", text: "At 9:05." },
    ],
  );
});

test("the transcript names the new agent after a handoff", { timeout: 30_000 }, async () => {
  const booker = new Agent({ name: "Büro 7", model: new ScriptedModel([[assistantMessage("Booked.")]]) });
  const handoff = functionCall("transfer_to_B_ro_7", {}, { callId: "1" });
  const planner = new Agent({ name: "planner", model: new ScriptedModel([[handoff]]), handoffs: [booker] });
  await new Runner({ tracingDisabled: true }).run(planner, "Book.", { session: new CairnSession("7", cairn) });
  const events = await cairn.read("openai-7").toArray();
  const said = events.flatMap(({ meta }) => meta?.["said"] as { who: string; text: string }[]);
  assert.deepEqual(
    said.map(({ who }) => who),
    ["user", "assistant", "tool", "Büro 7"],
  );
});

test("a running agent does not recreate a deleted session", async () => {
  const session = new CairnSession("7", cairn);
  await session.addItems([user("a")]);
  await session.getItems();
  await cairn.delete("openai-7");
  await assert.rejects(session.addItems([user("b")]), ConditionFailed);
  await assert.rejects(session.replaceHistoryWithCompaction([user("b")]), ConditionFailed);
  const transaction: SessionHistoryTransaction = { type: "append_items", items: [user("b")] };
  await assert.rejects(session.applyHistoryTransaction({ operationId: "1", transaction }), ConditionFailed);
  await session.getItems();
  await session.addItems([user("c")]);
  await cairn.request("POST", "/v1/erasures", { stream: "openai-7", reason: "a test" });
  await assert.rejects(session.getItems(), /session 7 can't be loaded: .* were erased. To start over, clear it/);
  await session.clearSession();
  assert.deepEqual(await session.getItems(), []);
});

/** Returns a tool that acts as a barrier for this number of runs. */
function meeting(runs: number) {
  let [missing, open] = [runs, () => {}];
  const all = new Promise<void>((resolve) => {
    open = resolve;
  });
  const execute = async () => {
    if (--missing === 0) open();
    await all;
    return "all are here";
  };
  return tool({ name: "meet", description: "Waits for the others.", parameters: z.object({}), execute });
}

test("the second of two concurrent runs on a session is rejected", { timeout: 120_000 }, async () => {
  const runner = new Runner({ tracingDisabled: true });
  const shared = new CairnSession("0", cairn);
  for (const [i, stream] of [false, true, false, true].entries()) {
    const id = i < 2 ? "0" : `${i}`;
    const meet = meeting(2);
    const runs = ["a", "b"].map(async (word) => {
      const model = new ScriptedModel([[functionCall("meet", {}, { callId: word })], [assistantMessage(word)]]);
      const agent = new Agent({ name: word, model, tools: [meet] });
      const session = i < 2 ? shared : new CairnSession(id, cairn);
      if (!stream) return runner.run(agent, word, { session });
      const result = await runner.run(agent, word, { session, stream });
      await result.completed;
      return result;
    });
    const before = i === 1 ? 4 : 0;
    const ends = await Promise.allSettled(runs);
    const refused = ends.flatMap((end) => (end.status === "rejected" ? [end.reason] : []));
    assert.equal(refused.length, 1, `${i}: ${ends.map(({ status }) => status)}`);
    assert.ok(refused[0] instanceof ConditionFailed, String(refused[0]));
    assert.match(refused[0].message, /another run has modified session \d/);
    const items = (await new CairnSession(id, cairn).getItems()).slice(before);
    const won = ends[0]?.status === "fulfilled" ? "a" : "b";
    assert.deepEqual([items.length, texts(items)[0]], [4, won]);
  }
  // The session remains usable after a conflict.
  const again = new Agent({ name: "again", model: new ScriptedModel([[assistantMessage("c")]]) });
  await runner.run(again, "c", { session: shared });
});

test("an agent that another one uses as a tool may have the same session", { timeout: 30_000 }, async () => {
  const session = new CairnSession("7", cairn);
  const helper = new Agent({ name: "helper", model: new ScriptedModel([[assistantMessage("9:05")]]) });
  const help = helper.asTool({ toolName: "help", toolDescription: "Helps.", runOptions: { session } });
  const model = new ScriptedModel([
    [functionCall("help", { input: "When?" }, { callId: "1" })],
    [assistantMessage("At 9:05.")],
  ]);
  const planner = new Agent({ name: "planner", model, tools: [help] });
  await new Runner({ tracingDisabled: true }).run(planner, "A train?", { session });
  assert.equal((await session.getItems()).length, 6);
});

test("items have the session's tags, and a running agent cannot store them again after an erasure", async () => {
  const options = { tags: ["customer:1"], correlationId: "order-9", causationId: "placed" };
  await new CairnSession("7", cairn, options).addItems([user("I am Ann"), user("x".repeat(1_500_000))]);
  const session = new CairnSession("7", cairn); // without tags or a correlation ID
  await session.getItems();
  await session.addItems([user("And you?")]);
  const events = await cairn.read("openai-7").toArray();
  assert.deepEqual([...new Set(events.map(({ tags }) => `${tags}`))], ["customer:1"]);
  assert.ok(events.some(({ type }) => type === "PartSaved"));
  const added = events.filter(({ type }) => type === "ItemAdded");
  assert.deepEqual([...new Set(added.map(({ correlation_id }) => correlation_id))], ["order-9"]);
  assert.equal(added[0]?.causation_id, "placed");

  const other = new CairnSession("8", cairn);
  await other.addItems([user("a")]);
  for (const one of [session, other]) await one.getItems();
  await cairn.request("POST", "/v1/erasures", { tag: "customer:1", reason: "a test" });
  const transaction: SessionHistoryTransaction = { type: "append_items", items: [user("Ann")] };
  const writes = [
    () => session.addItems([user("Hello Ann")]),
    () => session.addItems([user("Ann".repeat(500_000))]),
    () => session.replaceHistoryWithCompaction([user("This is Ann")]),
    () => session.applyHistoryTransaction({ operationId: "1", transaction }),
  ];
  for (const write of writes) await assert.rejects(write(), /ConditionFailed|can't be loaded/);
  assert.equal((await cairn.read("openai-7").toArray()).length, events.length);
  await other.addItems([user("b")]); // other sessions are unaffected
});

test("a session keeps its tags and correlation ID when it is cleared or written without a read", async () => {
  await new CairnSession("7", cairn, { tags: ["customer:1"], correlationId: "order-9" }).addItems([user("I am Ann")]);
  await new CairnSession("7", cairn).addItems([user("Still Ann")]);
  await new CairnSession("7", cairn).clearSession();
  const session = new CairnSession("7", cairn);
  await session.getItems();
  await session.addItems([user("Ann again")]);
  const about = (await cairn.read("openai-7").toArray()).map(({ tags, correlation_id }) => `${tags} ${correlation_id}`);
  assert.deepEqual(about, Array(4).fill("customer:1 order-9"));
});

test("a session works with older nodes that forbid the condition on erasures", async () => {
  class Earlier extends Cairn {
    override append(...given: unknown[]): ReturnType<Cairn["append"]> {
      const { conditions = [] } = given[2] as AppendOptions;
      if (conditions.some((condition) => "stream" in condition && condition.stream === "$erasures")) {
        const document = { type: "urn:cairn:error:forbidden", title: "Forbidden", status: 403 } as const;
        throw new Forbidden({ ...document, right: "read $erasures" });
      }
      return super.append(...(given as [string, never, never]));
    }
  }
  const session = new CairnSession("7", new Earlier(await faulty.begin("{}")));
  await session.addItems([user("a")]);
  assert.deepEqual(texts(await session.getItems()), ["a"]);
});

test("a retried step duplicates no messages", { timeout: 60_000 }, async () => {
  const find = tool({ name: "find", description: "Finds.", parameters: z.object({}), execute: async () => "9:05" });
  const run = async (key: string, ...outputs: AgentOutputItem[][]) => {
    const agent = new Agent({ name: "planner", model: new ScriptedModel(outputs), tools: [find] });
    const session = new CairnSession("7", cairn, { key });
    return new Runner({ tracingDisabled: true }).run(agent, "A train?", { session });
  };
  const call = [functionCall("find", {}, { callId: "1" })];
  for (const [i, first] of [
    [call, [assistantMessage("At 9:05.")]],
    [[assistantMessage("Which day?")]],
    [call],
  ].entries()) {
    await run(`key ${i}`, ...first).catch((error) => assert.equal(first.length, 1, error)); // the last scripted model fails midway
    const again = await run(`key ${i}`, [assistantMessage(`answer ${i}`)]);
    assert.equal(again.finalOutput, `answer ${i}`);
    const items = await new CairnSession("7", cairn).getItems();
    assert.equal(items.length, 2 * (i + 1));
    assert.deepEqual(again.history.length, items.length, "the model got what was there before the first attempt");
  }
  // Other steps have continued the session. The retry must succeed without duplicating the question.
  await run("key 0", [assistantMessage("answer 3")]);
  assert.equal((await new CairnSession("7", cairn).getItems()).length, 7);
  const said = (await cairn.read("openai-7").toArray()).flatMap(({ meta }) => meta?.["said"] ?? []) as {
    who: string;
  }[];
  assert.equal(said.filter(({ who }) => who === "user").length, 3);
});

/** Runs an agent until it needs an approval, or resumes it from the state `asked`. Its tool returns a random value. */
async function careful(session: CairnSession, asked?: string) {
  const book = tool({
    ...{ name: "book", description: "Books a train.", needsApproval: true },
    parameters: z.object({}),
    execute: async () => crypto.randomUUID(),
  });
  const output = asked ? assistantMessage(crypto.randomUUID()) : functionCall("book", {}, { callId: "1" });
  const agent = new Agent({ name: "planner", model: new ScriptedModel([[output]]), tools: [book] });
  const state = asked ? await RunState.fromString(agent, asked) : undefined;
  for (const call of state?.getInterruptions() ?? []) state?.approve(call);
  return new Runner({ tracingDisabled: true }).run(agent, state ?? "Book a train.", { session });
}

const kinds = async (id: string) => (await new CairnSession(id, cairn).getItems()).map(({ type }) => type);
const booked = ["message", "function_call", "function_call_result", "message"];

test("a call that is approved twice has one result", { timeout: 120_000 }, async () => {
  for (const id of ["in turn", "at once"]) {
    const asked = `${(await careful(new CairnSession(id, cairn))).state}`;
    const first = careful(new CairnSession(id, cairn), asked);
    if (id === "in turn") await first;
    const ends = await Promise.allSettled([first, careful(new CairnSession(id, cairn), asked)]);
    const refusals = ends.flatMap((end) => (end.status === "rejected" ? [end.reason instanceof ConditionFailed] : []));
    assert.deepEqual(refusals, [true]);
    assert.deepEqual(await kinds(id), booked);
  }
  // The language model may reuse a tool call ID.
  await careful(new CairnSession("in turn", cairn), `${(await careful(new CairnSession("in turn", cairn))).state}`);
  assert.deepEqual(await kinds("in turn"), [...booked, ...booked]);
});

test("steps with an approval duplicate no items after a crash before each save", { timeout: 120_000 }, async () => {
  const append = cairn.append.bind(cairn);
  const crash = new Error("the worker crashes");
  // With `at` set to 0, the crash follows each step.
  for (let at = 0; ; at++) {
    let saves = 0;
    cairn.append = (...given: unknown[]) =>
      ++saves === at ? Promise.reject(crash) : append(...(given as Parameters<Cairn["append"]>));
    const step = async (key: string, asked?: string) => {
      const attempt = () => careful(new CairnSession(`${at}`, cairn, { key }), asked);
      const first = await attempt().catch((error) => assert.equal(error, crash));
      return first && at > 0 ? first : attempt();
    };
    const asked = `${(await step("ask")).state}`;
    const { finalOutput } = await step("act", asked);
    assert.deepEqual(await kinds(`${at}`), booked);
    assert.match(JSON.stringify(await new CairnSession(`${at}`, cairn).getItems(1)), new RegExp(`${finalOutput}`));
    if (saves >= at) continue;
    assert.ok(at > 3);
    // Another run continues the session, so a retry must neither replace the result nor add a second one.
    cairn.append = append;
    await new CairnSession(`${at}`, cairn).addItems([user("Thanks")]);
    await step("act", asked);
    return assert.equal((await kinds(`${at}`)).filter((type) => type === "function_call_result").length, 1);
  }
});

test("the error for a Python session names Python and does not suggest clearing it", async () => {
  const data = { form: "responses", parts: { id: "python", count: 1 }, saved: { role: "user", content: "Hello" } };
  await cairn.append("openai-7", { type: "ItemAdded", data });
  const session = new CairnSession("7", cairn);
  for (const use of [() => session.getItems(), () => session.popItem()])
    await assert.rejects(use(), (error: Error) => /for Python/.test(error.message) && !/clear/i.test(error.message));
});

test("a session needs only read and append permissions for its streams", async () => {
  const secure = await faulty.begin('{"secure":true}');
  const rights = { name: "agents", read: ["openai-*"], append: ["openai-*"] };
  const { token } = await new Cairn(secure).request<{ token: string }>("POST", "/v1/tokens", rights);
  const session = new CairnSession("7", new Cairn({ ...secure, token }));
  const large = user("x".repeat(1_200_000));
  await session.addItems([user("a"), large, user("b")]);
  const transaction: SessionHistoryTransaction = { type: "append_items", items: [user("c")] };
  await session.applyHistoryTransaction({ operationId: "1", transaction });
  assert.deepEqual(await session.popItem(), user("c"));
  assert.deepEqual(await session.getItems(), [user("a"), large, user("b")]);
  await session.clearSession();
});
