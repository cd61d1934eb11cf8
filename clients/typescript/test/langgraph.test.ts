import assert from "node:assert/strict";
import { after, before, beforeEach, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { AIMessage, type BaseMessage, HumanMessage, ToolMessage } from "@langchain/core/messages";
import type { RunnableConfig } from "@langchain/core/runnables";
import {
  Annotation,
  Command,
  END,
  interrupt,
  MessagesAnnotation,
  MessagesDeltaValue,
  START,
  StateGraph,
  StateSchema,
} from "@langchain/langgraph";
import { emptyCheckpoint } from "@langchain/langgraph-checkpoint";
import { Cairn, ConditionFailed, type Recorded } from "cairn-events";
import { CairnSaver, type CairnThread } from "cairn-events/langgraph";
import { z } from "zod";
import { FaultyNodes } from "./faulty.js";
import { pageOf } from "./page.js";

setFlagsFromString("--expose-gc");
const gc: () => void = runInNewContext("gc");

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

const thread = (thread_id: string, more = {}) => ({ configurable: { thread_id, ...more } });

/** A graph that adds what `answer` returns to its list. */
function echo(saver: CairnSaver, answer: (words: string[]) => string | Promise<string> = (words) => `${words.length}`) {
  const State = Annotation.Root({
    words: Annotation<string[]>({ reducer: (all, more) => all.concat(more), default: () => [] }),
  });
  return new StateGraph(State)
    .addNode("answer", async ({ words }) => ({ words: [await answer(words)] }))
    .addEdge(START, "answer")
    .addEdge("answer", END)
    .compile({ checkpointer: saver });
}

/** Returns a barrier that resolves once this many concurrent runs have reached it. */
function meeting(runs: number): () => Promise<void> {
  let [missing, open] = [runs, () => {}];
  const all = new Promise<void>((resolve) => {
    open = resolve;
  });
  return () => {
    if (--missing === 0) open();
    return all;
  };
}

for (const durability of ["sync", "async", "exit"] as const) {
  for (const begun of [false, true]) {
    const which = `${begun ? "a thread" : "a new thread"}, with durability ${durability}`;
    test(`the second of two concurrent runs is rejected on ${which}`, { timeout: 120_000 }, async () => {
      for (const savers of [1, 2]) {
        const id = `t${savers}`;
        const all = Array.from({ length: savers }, () => new CairnSaver(cairn));
        if (begun) await echo(new CairnSaver(cairn)).invoke({ words: ["hi"] }, thread(id));
        const meet = meeting(durability === "exit" ? 2 : 1);
        const runs = ["a", "b"].map((word, i) => {
          const graph = echo(all[i % savers] as CairnSaver, async () => {
            await meet();
            return word.toUpperCase();
          });
          return graph.invoke({ words: [word] }, { ...thread(id), durability });
        });
        const ends = await Promise.allSettled(runs);
        const refused = ends.filter((end) => end.status === "rejected");
        assert.equal(refused.length, 1, JSON.stringify(ends));
        assert.ok(refused[0]?.reason instanceof ConditionFailed, String(refused[0]?.reason));
        assert.match(refused[0]?.reason.message, /another run has modified thread t\d/);
        const { words } = (await echo(new CairnSaver(cairn)).getState(thread(id))).values;
        const winner = ends[0]?.status === "fulfilled" ? ["a", "A"] : ["b", "B"];
        assert.deepEqual(words, [...(begun ? ["hi", "1"] : []), ...winner]);
      }
    });
  }
}

test("a run can fork from an earlier checkpoint, but an outdated run is rejected", async () => {
  const saver = new CairnSaver(cairn);
  const graph = echo(saver);
  await graph.invoke({ words: ["a"] }, thread("t"));
  const { config: early } = await graph.getState(thread("t"));

  const meet = meeting(2);
  const late = echo(saver, () => meet().then(() => "late"));
  const overtaken = late.invoke({ words: ["lost"] }, { ...thread("t"), durability: "exit" });
  await graph.invoke({ words: ["b"] }, thread("t"));
  const forked = await graph.invoke({ words: ["c"] }, early);
  assert.deepEqual(forked.words, ["a", "1", "c", "3"]);
  const refused = assert.rejects(overtaken, ConditionFailed);
  await meet();
  await refused;
  assert.deepEqual((await graph.getState(thread("t"))).values.words, ["a", "1", "c", "3"]);

  const events = await cairn.read("langgraph-t").toArray();
  const from = events.find(({ data }) => data.checkpoint === early.configurable?.["checkpoint_id"]);
  const fork = events.filter(({ causation_id }) => causation_id === from?.id);
  assert.deepEqual(
    fork.map(({ data }) => data.parent),
    [from?.data.checkpoint],
  );
});

test("updateState can copy and modify a checkpoint", async () => {
  const graph = echo(new CairnSaver(cairn));
  await graph.invoke({ words: ["a"] }, thread("t"));
  const history = [];
  for await (const state of graph.getStateHistory(thread("t"))) history.push(state);
  assert.deepEqual(
    history.map(({ values }) => values.words),
    [["a", "1"], ["a"], []],
  );
  for (const { config, values } of history) {
    const copy = await graph.updateState(config, null, "__copy__");
    assert.deepEqual((await graph.getState(copy)).values, values);
  }
  await graph.updateState(thread("t"), { words: ["by hand"] }, "answer");
  const { words } = (await graph.getState(thread("t"))).values;
  assert.equal(words.at(-1), "by hand");
});

test("values of any size and type are loaded with two queries", async () => {
  let requests = 0;
  class Counting extends Cairn {
    override query(...given: Parameters<Cairn["query"]>): never {
      requests++;
      return super.query(...given) as never;
    }
    override position(): Promise<string> {
      requests++;
      return super.position();
    }
  }
  const deep = JSON.parse("[".repeat(200) + "]".repeat(200));
  for (const value of [
    "short",
    "x".repeat(3_500_000),
    "half \ud83d",
    deep,
    new Map([["a", new Uint8Array(3)]]),
    2 ** 70,
  ]) {
    await new CairnSaver(cairn).deleteThread("t");
    const State = Annotation.Root({ value: Annotation<unknown>(), steps: Annotation<number>() });
    const step = (next: number) => () => ({ steps: next });
    const graph = new StateGraph(State)
      .addNode("a", step(1))
      .addNode("b", step(2))
      .addEdge(START, "a")
      .addEdge("a", "b")
      .addEdge("b", END);
    await graph.compile({ checkpointer: new CairnSaver(cairn) }).invoke({ value }, thread("t"));
    const saver = new CairnSaver(new Counting(options));
    let config: RunnableConfig = thread("t");
    for (const by of ["the thread", "the id of a checkpoint"]) {
      requests = 0;
      const tuple = await saver.getTuple(config);
      const { value: loaded, steps } = tuple?.checkpoint.channel_values ?? {};
      assert.deepEqual([loaded, steps], [value, 2]);
      assert.equal(requests, 2, by);
      config = tuple?.config ?? {};
    }
  }
});

test("a deleted thread starts empty, and its earlier runs cannot write to it", async () => {
  const saver = new CairnSaver(cairn);
  const graph = echo(saver);
  await graph.invoke({ words: ["a"] }, thread("t"));
  const meet = meeting(2);
  const late = echo(saver, () => meet().then(() => "late")).invoke({ words: ["b"] }, thread("t"));
  const refused = assert.rejects(late, ConditionFailed);
  for await (const { data } of cairn.follow({ stream: "langgraph-t" }))
    if (data.from?.words && data.value.checkpoint.channel_values.words?.includes("b")) break;
  await saver.deleteThread("t");
  await saver.deleteThread("never");
  await meet();
  await refused;
  await assert.rejects(cairn.read("langgraph-t").toArray(), { code: "not-found" });
  assert.deepEqual((await graph.invoke({ words: ["c"] }, thread("t"))).words, ["c", "1"]);
});

test("a running subgraph does not recreate a deleted thread", async () => {
  const State = Annotation.Root({ n: Annotation<number>() });
  const checkpointer = new CairnSaver(cairn);
  const inner = new StateGraph(State)
    .addNode("delete", async () => {
      for await (const _ of cairn.follow({ stream: "langgraph-t" })) break;
      await checkpointer.deleteThread("t");
      return { n: 1 };
    })
    .addNode("last", () => ({ n: 2 }))
    .addEdge(START, "delete")
    .addEdge("delete", "last");
  const outer = new StateGraph(State).addNode("inner", inner.compile({ checkpointer: true })).addEdge(START, "inner");
  for (const durability of ["sync", "async"] as const) {
    const run = outer.compile({ checkpointer }).invoke({ n: 0 }, { ...thread("t"), durability });
    await assert.rejects(run, ConditionFailed);
    await assert.rejects(cairn.read("langgraph-t").toArray(), { code: "not-found" });
  }
});

test("a subgraph's first save does not recreate a deleted thread", async () => {
  const [begun, deleted] = [meeting(2), meeting(2)];
  /** Acknowledges appends early, so that the second checkpoint is saved while the subgraph looks for it. */
  class Fast extends Cairn {
    #last = {} as Awaited<ReturnType<Cairn["append"]>>;
    override async append(...given: unknown[]): ReturnType<Cairn["append"]> {
      const [, { type, data }] = given as [string, Recorded];
      if (data.namespace === "inner") await deleted();
      const saving = super.append(...(given as [string, never, never]));
      if (data.parent !== undefined) return { ...this.#last, last_position: this.#last.last_position + 1 };
      this.#last = await saving;
      if (type === "WritesSaved") await begun();
      return this.#last;
    }
  }
  const State = Annotation.Root({ n: Annotation<number>() });
  const checkpointer = new CairnSaver(new Fast(options));
  const inner = new StateGraph(State)
    .addNode("delete", async () => {
      await begun();
      for await (const { data } of cairn.follow({ stream: "langgraph-t" })) if (data.parent !== undefined) break;
      await checkpointer.deleteThread("t");
      await deleted();
      return { n: 1 };
    })
    .addEdge(START, "delete");
  const outer = new StateGraph(State).addNode("inner", inner.compile({ checkpointer: true })).addEdge(START, "inner");
  await assert.rejects(outer.compile({ checkpointer }).invoke({ n: 0 }, thread("t")), ConditionFailed);
  await assert.rejects(cairn.read("langgraph-t").toArray(), { code: "not-found" });
});

test("a thread keeps its tags and its correlation ID", async () => {
  const given = { thread_id: "t", tags: ["customer:1"], correlation_id: "order-9" } satisfies CairnThread;
  const large = "x".repeat(1_500_000);
  await echo(new CairnSaver(cairn)).invoke({ words: ["Ann", large] }, { configurable: given });
  await echo(new CairnSaver(cairn)).invoke({ words: ["b"] }, thread("t")); // without tags or a correlation ID
  const events = await cairn.read("langgraph-t").toArray();
  assert.ok(["CheckpointSaved", "WritesSaved", "PartSaved"].every((kind) => events.some(({ type }) => type === kind)));
  assert.ok(events.every(({ tags }) => tags?.includes("customer:1")));
  assert.deepEqual([...new Set(events.flatMap(({ correlation_id = [] }) => correlation_id))], ["order-9"]);
  assert.equal((await cairn.read({ tag: "customer:1", type: "CheckpointSaved" }).toArray()).length, 6);
});

for (const durability of ["sync", "async", "exit"] as const)
  for (const kind of ["a graph", "a subgraph"])
    test(`${kind} cannot write to an erased thread, with durability ${durability}`, async () => {
      const State = Annotation.Root({ name: Annotation<string>(), n: Annotation<number>() });
      const others = echo(new CairnSaver(cairn));
      const erase = async () => {
        for await (const _ of cairn.follow({ stream: "langgraph-t" })) break;
        await cairn.request("POST", "/v1/erasures", { stream: "langgraph-t", reason: "a test" });
        await others.invoke({ words: ["b"] }, thread("other")); // other threads are unaffected
        return { n: 1 };
      };
      const checkpointer = new CairnSaver(cairn);
      const build = (step: () => Promise<{ n: number }>) => {
        const inner = new StateGraph(State)
          .addNode("step", step)
          .addNode("last", ({ name }) => ({ name: `${name}!` }))
          .addEdge(START, "step")
          .addEdge("step", "last");
        if (kind === "a graph") return inner.compile({ checkpointer });
        const outer = new StateGraph(State).addNode("inner", inner.compile()).addEdge(START, "inner");
        return outer.compile({ checkpointer });
      };
      await build(async () => ({ n: 0 })).invoke({ name: "Ann" }, thread("t"));
      await others.invoke({ words: ["a"] }, thread("other"));
      await assert.rejects(build(erase).invoke({ n: 0 }, { ...thread("t"), durability }), ConditionFailed);
      const left = (await cairn.read("langgraph-t").toArray()).filter(({ erased }) => !erased);
      assert.deepEqual(left, []);
    });

test("an unserializable value is rejected, and the previous state is kept", async () => {
  const State = Annotation.Root({ value: Annotation<unknown>(), n: Annotation<number>() });
  const build = (value: unknown) =>
    new StateGraph(State)
      .addNode("step", () => ({ value }))
      .addNode("next", ({ n }) => ({ n: n + 1 }))
      .addEdge(START, "step")
      .addEdge("step", "next")
      .compile({ checkpointer: new CairnSaver(cairn) });
  await build("good").invoke({ n: 0 }, thread("t"));
  for (const value of [1n, { deep: [1n] }, new Map([["a", 1n]])]) {
    await assert.rejects(build(value).invoke({ n: 5 }, thread("t")), /can't be saved, such as a bigint/);
    await assert.rejects(build("good").invoke({ n: 5, value }, thread("new")), /can't be saved, such as a bigint/);
    const { values } = await build("good").getState(thread("t"));
    assert.equal(values.value, "good");
  }
  // LangGraph converts or omits these values, but their threads remain loadable.
  const cyclic: Record<string, unknown> = {};
  cyclic["self"] = cyclic;
  const others = [new Map([["a", 1]]), new Set([1]), new Date(0), undefined, cyclic, () => 1, Number.NaN];
  const loaded = [
    new Map([["a", 1]]),
    new Set([1]),
    new Date(0).toJSON(),
    undefined,
    { self: "[Circular]" },
    undefined,
    null,
  ];
  for (const [i, value] of others.entries()) {
    await build(value).invoke({ n: 0 }, thread(`t${i}`));
    const { values } = await build("good").getState(thread(`t${i}`));
    assert.deepEqual([values.value, values.n], [loaded[i], 1]);
  }
});

test("concurrent approvals cause at most one payment", async () => {
  let paid = 0;
  const payBack = async () => `paid ${++paid} times`;
  class Saver extends CairnSaver {
    constructor() {
      super(cairn);
    }
  }
  for (let round = 0; round < 5; round++) {
    const run = { ...thread(`t${round}`), durability: "sync" } as const;
    await pageOf(Saver, payBack).refunds.invoke({ messages: [new HumanMessage("500 € back, please.")] }, run);
    const before = paid;
    const answers = ["yes", "yes", "no"].map((resume) =>
      pageOf(Saver, payBack).refunds.invoke(new Command({ resume }), run),
    );
    const ends = (await Promise.allSettled(answers)).map(({ status }) => status);
    assert.equal(ends.filter((status) => status === "fulfilled").length, 1, `${ends}`);
    assert.equal(paid - before, ends[2] === "fulfilled" ? 0 : 1);
  }
});

test("a retried process step duplicates no messages", async () => {
  let calls = 0;
  const graph = (checkpointer = new CairnSaver(cairn)) =>
    new StateGraph(MessagesAnnotation)
      .addNode("model", () => {
        if (++calls === 1) throw new Error("the model is tired");
        return { messages: [new AIMessage(`answer ${calls}`)] };
      })
      .addEdge(START, "model")
      .compile({ checkpointer });
  const attempt = async () => {
    const saver = new CairnSaver(cairn);
    const input = { messages: [new HumanMessage("A train?")] };
    const { messages } = await graph(saver).invoke(...(await saver.once(input, thread("t"), "key-1")));
    return { text: messages.at(-1)?.text };
  };
  await assert.rejects(attempt(), /the model is tired/);
  for (let i = 0; i < 2; i++) assert.deepEqual(await attempt(), { text: "answer 2" }); // simulates a lost result
  const { messages } = (await graph().getState(thread("t"))).values;
  assert.deepEqual(
    messages.map(({ text }: BaseMessage) => text),
    ["A train?", "answer 2"],
  );
});

test("the error for a Python thread names Python and does not suggest deletion", async () => {
  const head = { thread: "t", namespace: "", checkpoint: "1", from: {}, format: "msgpack+zlib" };
  const tags = ["namespace:", "checkpoint:1"];
  await echo(new CairnSaver(cairn)).invoke({ words: ["a"] }, thread("mine"));
  const whole = { bytes: "eJw=", parts: { id: "", count: 0 } };
  for (const value of [whole, { parts: { id: "1", count: 1 } }]) {
    await cairn.append("langgraph-t", { type: "CheckpointSaved", data: { ...head, ...value }, tags });
    const load = () => echo(new CairnSaver(cairn)).invoke({ words: ["b"] }, thread("t"));
    await assert.rejects(load, (error: Error) => /for Python/.test(error.message) && !/delete/i.test(error.message));
  }
  const all = [];
  for await (const { config } of new CairnSaver(cairn).list({})) all.push(config.configurable?.["thread_id"]);
  assert.deepEqual(all, ["mine", "mine", "mine"]);
});

test("a truncated or erased thread fails to load instead of appearing new", async () => {
  const lost = { code: "thread-lost", message: /thread t can't be loaded: .* To start over, delete the whole thread/ };
  const damages: ((events: readonly Recorded[]) => Promise<unknown>)[] = [
    (events) => cairn.delete("langgraph-t", { before: events.at(-1)?.version }),
    async (events) => {
      const { config } = await build().getState(thread("t"));
      await new CairnSaver(cairn).putWrites(config, [["steps", 1]], "task");
      await cairn.delete("langgraph-t", { before: (events.at(-1)?.version ?? 0) + 1 });
    },
    () => cairn.request("POST", "/v1/erasures", { stream: "langgraph-t", reason: "a test" }),
    async () => {
      const { config } = await build().getState(thread("t"));
      await new CairnSaver(cairn).putWrites(config, [["steps", 1]], "task");
      await cairn.request("POST", "/v1/erasures", {
        tag: `writes:${config.configurable?.["checkpoint_id"]}`,
        reason: "a test",
      });
    },
    ...["CheckpointSaved", "PartSaved"].map((kind) => (events: readonly Recorded[]) => {
      const positions = events.filter(({ type }) => type === kind).map(({ position }) => position);
      return cairn.request("POST", "/v1/erasures", { positions, reason: "a test" });
    }),
  ];
  const State = Annotation.Root({ large: Annotation<string>(), steps: Annotation<number>() });
  const build = () =>
    new StateGraph(State)
      .addNode("step", ({ steps = 0 }) => ({ steps: steps + 1 }))
      .addNode("next", ({ steps = 0 }) => ({ steps: steps + 1 }))
      .addEdge(START, "step")
      .addEdge("step", "next")
      .compile({ checkpointer: new CairnSaver(cairn), interruptBefore: ["next"] });
  for (const damage of damages) {
    await new CairnSaver(cairn).deleteThread("t");
    await build().invoke({ large: "x".repeat(2_000_000) }, thread("t"));
    await damage(await cairn.read("langgraph-t").toArray());
    await assert.rejects(build().invoke({ steps: 5 }, thread("t")), lost, String(damage));
    await assert.rejects(build().getState(thread("t")), lost);
  }
});

test("the saver needs permissions only for its own streams", async () => {
  const secure = await faulty.begin('{"secure":true}');
  const rights = { read: ["langgraph-*"], append: ["langgraph-*"], delete: ["langgraph-*"] };
  const { token } = await new Cairn(secure).request<{ token: string }>("POST", "/v1/tokens", {
    name: "agents",
    ...rights,
  });
  const saver = new CairnSaver(new Cairn({ ...secure, token }));
  const graph = echo(saver);
  await graph.invoke({ words: ["a"] }, thread("t"));
  await graph.invoke({ words: ["b"] }, thread("t"));
  const all = [];
  for await (const tuple of saver.list({})) all.push(tuple);
  assert.equal(all.length, 6);
  await saver.deleteThread("t");
});

test("the transcript has each message once, including those of subgraphs", async () => {
  const answer = (text: string, more = {}) => ({ messages: [new AIMessage({ content: text, ...more })] });
  const inner = new StateGraph(MessagesAnnotation)
    .addNode("think", () =>
      answer("", {
        tool_calls: [{ id: "1", name: "find", args: { to: "Lisbon" } }],
        response_metadata: { model_name: "m-1" },
      }),
    )
    .addNode("find", () => ({ messages: [new ToolMessage({ content: "9:05", tool_call_id: "1", name: "find" })] }))
    .addEdge(START, "think")
    .addEdge("think", "find")
    .compile();
  const build = () =>
    new StateGraph(MessagesAnnotation)
      .addNode("inner", inner)
      .addNode("last", () => answer("Take the 9:05.", { name: "planner" }))
      .addEdge(START, "inner")
      .addEdge("inner", "last")
      .compile({ checkpointer: new CairnSaver(cairn) });
  await build().invoke({ messages: [{ role: "user", content: "A train?" }] }, thread("t"));
  await build().invoke({ messages: [new HumanMessage("A train?")] }, thread("t"));
  const events = await cairn.read({ correlationId: "langgraph-t" }).toArray();
  const said = events.flatMap(({ meta }) => meta?.["said"] as { who: string; duration?: string }[]);
  const once = [
    { who: "user", text: "A train?" },
    { who: "assistant", tool: "find", text: '{"to":"Lisbon"}', model: "m-1" },
    { who: "tool", tool: "find", text: "9:05" },
    { who: "planner", text: "Take the 9:05." },
  ];
  // Only the first event of each run lacks a cause in the trace.
  const ids = new Set(events.map(({ id }) => id));
  assert.equal(events.filter(({ causation_id = "" }) => !ids.has(causation_id)).length, 2);
  assert.deepEqual(
    said.map(({ duration, ...rest }) => {
      assert.equal(duration !== undefined, rest.who !== "user");
      return rest;
    }),
    [...once, ...once],
  );
});

test("only the first of two concurrent resumes succeeds", async () => {
  const build = () =>
    new StateGraph(MessagesAnnotation)
      .addNode("pay", () => ({ messages: [new AIMessage(`Paid: ${interrupt("May I pay?")}`)] }))
      .addEdge(START, "pay")
      .compile({ checkpointer: new CairnSaver(cairn) });
  await build().invoke({ messages: [new HumanMessage("Pay.")] }, thread("t"));
  const answers = ["yes", "no"].map((resume) => build().invoke(new Command({ resume }), thread("t")));
  const ends = (await Promise.allSettled(answers)).map(({ status }) => status);
  assert.deepEqual(ends.sort(), ["fulfilled", "rejected"]);
  const events = await cairn.read({ correlationId: "langgraph-t" }).toArray();
  const said = events.flatMap(({ meta }) => meta?.["said"] as { who: string; text: string }[]);
  assert.deepEqual(
    said.slice(0, 2).map(({ who, text }) => `${who}: ${text}`),
    ["user: Pay.", "assistant: May I pay?"],
  );
  assert.equal(said.filter(({ text }) => /^Paid: (yes|no)$/.test(text)).length, 1);
  assert.deepEqual(
    events.filter(({ meta }) => JSON.stringify(meta) === '{"said":[]}'),
    [],
    "a trace has only what was said",
  );
});

test("two runs that resume the same interrupts cannot interleave their writes", async () => {
  const build = (checkpointer: CairnSaver) =>
    new StateGraph(MessagesAnnotation)
      .addNode("pay", () => ({ messages: [new AIMessage(`Paid: ${interrupt("May I pay?")}`)] }))
      .addNode("book", () => ({ messages: [new AIMessage(`Booked: ${interrupt("May I book?")}`)] }))
      .addEdge(START, "pay")
      .addEdge(START, "book")
      .compile({ checkpointer });
  const person = "00000000-0000-0000-0000-000000000000";
  for (const savers of [1, 2]) {
    const id = `t${savers}`;
    const all = Array.from({ length: savers }, () => new CairnSaver(cairn));
    await build(new CairnSaver(cairn)).invoke({ messages: [new HumanMessage("Go.")] }, thread(id));
    const [first, second] = [all[0] as CairnSaver, all.at(-1) as CairnSaver];
    const [a, b] = [await first.getTuple(thread(id)), await second.getTuple(thread(id))];
    assert.ok(a && b);
    await first.putWrites(a.config, [["__resume__", "a"]], person);
    await assert.rejects(second.putWrites(b.config, [["messages", "b"]], "another task"), ConditionFailed);
    await assert.rejects(
      second.put(b.config, { ...b.checkpoint, id: "b" }, { ...b.metadata } as never, {}),
      ConditionFailed,
    );
    await Promise.all(["1", "2", "3"].map((task) => first.putWrites(a.config, [["messages", "a"]], task)));

    const c = await second.getTuple(thread(id)); // sees the first run's writes, so it may continue
    assert.ok(c);
    assert.deepEqual(
      c.pendingWrites?.filter(([, channel]) => channel !== "__interrupt__").map(([, , value]) => value),
      ["a", "a", "a", "a"],
    );
    await second.putWrites(c.config, [["messages", "c"]], "4");
    await assert.rejects(first.putWrites(a.config, [["messages", "a"]], "5"), ConditionFailed);
    await assert.rejects(
      first.put(a.config, { ...a.checkpoint, id: "a" }, { ...a.metadata } as never, {}),
      ConditionFailed,
    );
    const late = await first.getTuple(thread(id));
    await second.put(c.config, { ...c.checkpoint, id: "c" }, { ...c.metadata } as never, {});
    assert.ok(late); // has seen all writes, but not the new checkpoint
    await assert.rejects(first.putWrites(late.config, [["messages", "late"]], "6"), ConditionFailed);
  }
});

test("an active thread is not evicted by a thousand others", async () => {
  const saver = new CairnSaver(cairn);
  const others = Array.from({ length: 1_100 }, (_, i) => thread(`other ${i}`));
  const graph = new StateGraph(MessagesAnnotation)
    .addNode("quick", () => ({ messages: [new AIMessage("quick")] }))
    .addNode("slow", async () => {
      for (let first = 0; first < others.length; first += 20) {
        const batch = others.slice(first, first + 20);
        await Promise.all(batch.map((other) => saver.list(other, { limit: 1 }).next()));
      }
      gc();
      return { messages: [new AIMessage("slow")] };
    })
    .addEdge(START, "quick")
    .addEdge(START, "slow")
    .compile({ checkpointer: saver });
  const { messages } = await graph.invoke({ messages: [new HumanMessage("Go.")] }, thread("t"));
  assert.deepEqual(
    messages.map(({ text }) => text),
    ["Go.", "quick", "slow"],
  );
});

test("a subgraph can take more steps than the checkpoint cache holds", { timeout: 60_000 }, async () => {
  const State = Annotation.Root({ n: Annotation<number>() });
  const inner = new StateGraph(State)
    .addNode("count", ({ n }) => ({ n: n + 1 }))
    .addEdge(START, "count")
    .addConditionalEdges("count", ({ n }) => (n < 110 ? "count" : END))
    .compile();
  const outer = new StateGraph(State).addNode("inner", inner).addEdge(START, "inner");
  const graph = outer.compile({ checkpointer: new CairnSaver(cairn) });
  assert.equal((await graph.invoke({ n: 0 }, { ...thread("t"), recursionLimit: 200 })).n, 110);
});

test("an interrupt in a subgraph is resumed only once", { timeout: 60_000 }, async () => {
  const inner = new StateGraph(MessagesAnnotation)
    .addNode("pay", () => ({ messages: [new AIMessage(`Paid: ${interrupt("May I pay?")}`)] }))
    .addEdge(START, "pay")
    .compile();
  const outer = new StateGraph(MessagesAnnotation).addNode("inner", inner).addEdge(START, "inner");
  const build = (checkpointer = new CairnSaver(cairn)) => outer.compile({ checkpointer });
  for (let round = 0; round < 20; round++) {
    const id = thread(`${round}`);
    await build().invoke({ messages: [new HumanMessage("Pay.")] }, id);
    const saver = round % 2 ? new CairnSaver(cairn) : undefined;
    const words = ["yes", "no"];
    const ends = await Promise.allSettled(words.map((resume) => build(saver).invoke(new Command({ resume }), id)));
    const first = words.filter((_, i) => ends[i]?.status === "fulfilled");
    assert.equal(first.length, 1, JSON.stringify(ends));
    assert.equal((await build().getState(id)).values.messages.at(-1).text, `Paid: ${first[0]}`);
  }
});

for (const [kind, State] of [
  ["in full", MessagesAnnotation],
  ["as deltas", new StateSchema({ messages: MessagesDeltaValue })],
] as const)
  test(`a rejected run stores no messages and can be retried, with messages stored ${kind}`, async () => {
    const saver = new CairnSaver(cairn);
    const graph = new StateGraph(State as typeof MessagesAnnotation)
      .addNode("answer", () => ({ messages: [new AIMessage("Yes.")] }))
      .addEdge(START, "answer")
      .compile({ checkpointer: saver });
    const tell = (content: string) => graph.invoke({ messages: [{ role: "user", content }] }, thread("t"));
    await tell("hi");
    let refusals = 0;
    for (let round = 0; round < 5; round++) {
      const words = ["a", "b", "c"].map((name) => `${name}${round}`);
      const ends = await Promise.allSettled(words.map((word) => tell(word)));
      const refused = words.filter((_, i) => ends[i]?.status === "rejected");
      refusals += refused.length;
      for (const word of refused) await tell(word);
    }
    assert.ok(refusals > 0);
    const { messages } = (await graph.getState(thread("t"))).values;
    const told = messages.filter((one: BaseMessage) => one.type === "human").map(({ text }: BaseMessage) => text);
    assert.deepEqual([told.length, new Set(told).size], [16, 16]);
    const events = await cairn.read({ correlationId: "langgraph-t" }).toArray();
    const said = events.flatMap(({ meta }) => meta?.["said"] as { who: string; text: string }[]);
    assert.deepEqual(
      said.filter(({ who }) => who === "user").map(({ text }) => text),
      told,
    );
  });

test("a delta channel stores only new messages and loads with few queries", async () => {
  const State = new StateSchema({ messages: MessagesDeltaValue });
  const saver = new CairnSaver(cairn);
  let reads = 0;
  const build = (checkpointer: CairnSaver) =>
    new StateGraph(State)
      .addNode("answer", ({ messages }) => ({ messages: [new AIMessage(`${messages.length}`)] }))
      .addEdge(START, "answer")
      .compile({ checkpointer });
  for (
    let i = 0;
    i < 60;
    i++ // LangGraph saves all messages at each 100th update
  )
    await build(i % 2 ? saver : new CairnSaver(cairn)).invoke(
      { messages: [{ role: "user", content: "hi" }] },
      { ...thread("t"), durability: "sync" },
    );
  class Counting extends Cairn {
    override query(...given: Parameters<Cairn["query"]>): never {
      reads++;
      return super.query(...given) as never;
    }
  }
  const { messages } = (await build(new CairnSaver(new Counting(options))).getState(thread("t"))).values;
  assert.deepEqual(
    messages.map(({ text }: AIMessage) => text),
    Array.from({ length: 120 }, (_, i) => (i % 2 ? `${i}` : "hi")),
  );
  assert.ok(reads <= 5, `${reads} requests`);
  const events = await cairn.read("langgraph-t").toArray();
  assert.ok(JSON.stringify(events.at(-1)).length < 3_000);
  assert.equal(events.flatMap(({ meta }) => meta?.["said"] ?? []).length, 120);
});

for (const [kind, State] of [
  ["in full", Annotation.Root({ ...MessagesAnnotation.spec, note: Annotation<string>() })],
  ["as deltas", new StateSchema({ messages: MessagesDeltaValue, note: z.string() })],
] as const)
  test(`a message written during an interrupt is recorded once, stored ${kind}`, {
    timeout: 60_000,
  }, async () => {
    let searches = 0;
    let found: WeakRef<BaseMessage> | undefined;
    const build = (checkpointer: CairnSaver) =>
      new StateGraph(State as typeof MessagesAnnotation)
        .addNode("find", () => {
          const message = new AIMessage(`Found ${++searches}`);
          found = new WeakRef(message);
          return { messages: [message] };
        })
        .addNode("pay", () => ({ messages: [new AIMessage(`Paid: ${interrupt("May I pay?")}`)] }))
        .addEdge(START, "find")
        .addEdge(START, "pay")
        .compile({ checkpointer });
    const answer = new Command<string, never, never>({ resume: "yes" });
    type Graph = ReturnType<typeof build>;
    const ways: Record<string, (graph: Graph, id: string) => Promise<unknown>> = {
      answer: (graph, id) => graph.invoke(answer, thread(id)),
      exit: (graph, id) => graph.invoke(answer, { ...thread(id), durability: "exit" }),
      change: (graph, id) => graph.updateState(thread(id), { messages: [new AIMessage("By hand.")] }, "pay"),
      message: (graph, id) =>
        graph
          .invoke({ messages: [new HumanMessage("Wait.")] }, thread(id))
          .then(() => graph.invoke(answer, thread(id))),
      note: (graph, id) =>
        graph.invoke({ note: "Wait." } as never, thread(id)).then(() => graph.invoke(answer, thread(id))),
    };
    for (const [way, goOn] of Object.entries(ways))
      for (const savers of [1, 2]) {
        const id = `${way}${savers}`;
        const saver = new CairnSaver(cairn);
        await build(saver).invoke({ messages: [new HumanMessage("Go.")] }, thread(id));
        await goOn(build(savers === 1 ? saver : new CairnSaver(cairn)), id);
        // The saver must not retain saved messages.
        while (savers === 1 && found?.deref()) {
          await setImmediate();
          gc();
        }
        const { messages } = (await build(saver).getState(thread(id))).values;
        const events = await cairn.read(`langgraph-${id}`).toArray();
        const said = events.flatMap(({ meta }) => (meta?.["said"] ?? []) as { text: string }[]);
        assert.deepEqual(
          said.map(({ text }) => text).filter((text) => text !== "May I pay?" && text !== "yes"),
          messages.map(({ text }: BaseMessage) => text),
          id,
        );
      }
  });

test("the same checkpoint can be saved twice", async () => {
  const saver = new CairnSaver(cairn);
  const checkpoint = (id: string, n: number) => ({
    ...{ v: 4, id, ts: new Date().toISOString(), versions_seen: {} },
    channel_values: { a: n, b: "b" },
    channel_versions: { a: n, b: 1 },
  });
  const metadata = { source: "loop", step: 0, parents: {} } as const;
  const first = await saver.put(thread("t"), checkpoint("1", 1), metadata, { a: 1, b: 1 });
  for (const n of [2, 3]) await saver.put(first, checkpoint("2", n), metadata, { a: n });
  const tuple = await new CairnSaver(cairn).getTuple(thread("t"));
  assert.deepEqual(tuple?.checkpoint.channel_values, { a: 3, b: "b" });
});

test("a lost response causes no duplicate checkpoint", async () => {
  const cuts = Array.from({ length: 5 }, (_, i) => ({ on: "append", do: "cut", skip: 2 * i, times: 1 }));
  const unsafe = new Cairn({ ...(await faulty.begin(JSON.stringify({ faults: cuts }))), attemptTimeout: 500 });
  const graph = echo(new CairnSaver(unsafe), () => "x".repeat(1_500_000));
  for (const word of ["a", "b"]) await graph.invoke({ words: [word] }, thread("t"));
  const history = [];
  for await (const { values } of graph.getStateHistory(thread("t"))) history.push(values.words.length);
  assert.deepEqual(history, [4, 3, 2, 2, 1, 0]);
});

test("after a restore, a thread continues from the restored log", async () => {
  const graph = echo(new CairnSaver(cairn));
  await graph.invoke({ words: ["a"] }, thread("t"));
  const { last_position: restored } = await cairn.append("b", { type: "B" });
  await graph.invoke({ words: ["lost"] }, thread("t"));
  await faulty.ask("/do", JSON.stringify({ restore: restored }));
  const next = () => graph.invoke({ words: ["c"] }, thread("t"));
  assert.deepEqual((await next()).words, ["a", "1", "c", "3"]);
});

test("values are saved as they were at the call", async () => {
  const saver = new CairnSaver(cairn);
  const seats = ["1A"];
  const metadata = { source: "loop", step: 0, parents: {} } as const;
  const first = await saver.put(thread("t"), emptyCheckpoint(), metadata, {});
  const second = { ...emptyCheckpoint(), channel_values: { seats }, channel_versions: { seats: 1 } };
  const saving = [saver.putWrites(first, [["seats", seats]], "a"), saver.put(first, second, metadata, { seats: 1 })];
  seats.push("1B");
  await Promise.all(saving);
  assert.deepEqual((await saver.getTuple(thread("t")))?.checkpoint.channel_values, { seats: ["1A"] });
  assert.deepEqual((await saver.getTuple(first))?.pendingWrites, [["a", "seats", ["1A"]]]);
});

test("an in-place modification is applied once with durability sync", async () => {
  const graph = new StateGraph(Annotation.Root({ seats: Annotation<string[]> }))
    .addNode("book", ({ seats }) => {
      seats.push("1A");
      interrupt("Shall I book?");
      return { seats };
    })
    .addEdge(START, "book")
    .compile({ checkpointer: new CairnSaver(cairn) });
  const config = { ...thread("t"), durability: "sync" } as const;
  await graph.invoke({ seats: [] }, config);
  assert.deepEqual((await graph.invoke(new Command({ resume: "yes" }), config)).seats, ["1A"]);
});
