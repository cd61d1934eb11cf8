import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { context, propagation, ROOT_CONTEXT, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { W3CTraceContextPropagator } from "@opentelemetry/core";
import { Cairn, type Delivery, InvalidRequest, NotFound, RetryIn } from "cairn-events";
import { FaultyNodes } from "./faulty.js";

const run = promisify(execFile);
const root = new URL("..", import.meta.url);

let faulty: FaultyNodes;
before(async () => {
  faulty = await FaultyNodes.start();
});
after(() => faulty.stop());

/** Runs a program with a client, and returns what it prints. */
async function program(nodes: string[], code: string): Promise<string> {
  const env = { ...process.env, CAIRN_NODE: nodes.join() };
  const whole = `import { Cairn } from "cairn-events"; const cairn = new Cairn(); ${code}`;
  return (await run(process.execPath, ["--input-type=module", "-e", whole], { cwd: root, env })).stdout;
}

test("an application exits without closing its client", { timeout: 120_000 }, async () => {
  const { nodes } = await faulty.begin("{}");
  const many = `await Promise.all(Array.from({ length: 200 }, (_, i) => cairn.append("a-" + i, { type: "A" })));`;
  const took = `const end = Date.now(); process.on("exit", () => console.log(Date.now() - end));`;
  for (const code of ["", many, `${many} ${many}`, 'for await (const _ of cairn.follow({ category: "a" })) break;']) {
    const left = Number(await program(nodes, `${code} ${took}`));
    assert.ok(left < 9_000, `it took ${left} ms to end after ${code}`);
  }
});

test("a killed subscriber resumes without skipping events", { timeout: 120_000 }, async () => {
  const { nodes } = await faulty.begin("{}");
  const folder = await mkdtemp(join(tmpdir(), "cairn-checkpoint-"));
  const count = 1_000;
  await new Cairn({ nodes }).append(
    "a-1",
    Array.from({ length: count }, () => ({ type: "A" })),
  );
  const code = `import { Cairn } from "cairn-events";
    for await (const { version } of new Cairn().follow({ category: "a", checkpoint: "${join(folder, "checkpoint")}" })) {
      console.log(version);
      await new Promise((resolve) => setTimeout(resolve, 1));
    }`;
  const env = { ...process.env, CAIRN_NODE: nodes.join() };
  let reached = 0;
  for (let starts = 0; reached < count; starts++) {
    assert.ok(starts < 20, `after ${starts} starts it has come only to ${reached}`);
    const child = spawn(process.execPath, ["--input-type=module", "-e", code], {
      cwd: root,
      env,
      stdio: ["ignore", "pipe", "inherit"],
    });
    const last = reached + 100 + Math.random() * 200;
    for await (const line of createInterface(child.stdout)) {
      const version = Number(line);
      assert.ok(version <= reached + 1, `version ${version} came after ${reached}`);
      reached = Math.max(reached, version);
      if (reached >= Math.min(last, count)) child.kill("SIGKILL");
    }
  }
  await rm(folder, { recursive: true });
});

test("every call throws the reason of an aborted signal", { timeout: 120_000 }, async () => {
  const { nodes } = await faulty.begin('{"faults":[{"do":"mute"}]}');
  const cairn = new Cairn({ nodes });
  const reason = new Error("enough");
  const calls: ((signal: AbortSignal) => Promise<unknown>)[] = [
    (signal) => cairn.append("a-1", { type: "A" }, { signal }),
    (signal) => cairn.read("a-1", { signal }).toArray(),
    (signal) => cairn.follow({ signal }).next(),
    (signal) => cairn.work("mailer", () => undefined, { signal }),
    (signal) => cairn.decide({ streams: ["a-1"], begin: 0, fold: (n) => n, decide: () => [], signal }),
  ];
  await Promise.all(
    calls.map(async (call) => {
      const stop = new AbortController();
      setTimeout(() => stop.abort(reason), 50);
      await assert.rejects(call(stop.signal), (error) => error === reason, String(call));
      await assert.rejects(call(stop.signal), (error) => error === reason, String(call));
    }),
  );
});

const mailer = { match: { category: "order" }, start: "beginning", lease: "1s" };
const slowMailer = { ...mailer, lease: "4s" }; // extended after each third of the lease

test("a worker extends the lease while its handler runs", { timeout: 120_000 }, async () => {
  const { nodes } = await faulty.begin("{}");
  const cairn = new Cairn({ nodes });
  await cairn.defineGroup("mailer", slowMailer);
  await cairn.append("order-1", [{ type: "A" }, { type: "B" }]);
  const stop = new AbortController();
  const handled: string[] = [];
  const handle = async ({ type }: { type: string }, { attempt }: Delivery) => {
    await new Promise((resolve) => setTimeout(resolve, type === "A" ? 5_000 : 0));
    if (handled.push(`${type} ${attempt}`) === 2) stop.abort();
  };
  const options = { signal: stop.signal, failed: (_: unknown, error: unknown) => handled.push(String(error)) };
  await Promise.allSettled([cairn.work("mailer", handle, options), cairn.work("mailer", handle, options)]);
  assert.deepEqual(handled, ["A 1", "B 1"]);
});

test("a handler is not aborted during the grace period", { timeout: 120_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  await cairn.defineGroup("mailer", mailer);
  await cairn.append("order-1", { type: "A" });
  const stop = new AbortController();
  let aborted: boolean | undefined;
  const handle = async (_: unknown, { signal }: Delivery) => {
    stop.abort();
    await new Promise((resolve) => setTimeout(resolve, 100));
    aborted = signal.aborted;
  };
  await assert.rejects(cairn.work("mailer", handle, { signal: stop.signal, grace: Number.POSITIVE_INFINITY }));
  assert.equal(aborted, false);
});

test("after a restore, a delivery can be acknowledged only if the log still contains it", {
  timeout: 120_000,
}, async () => {
  // The event is at position 3 and its lease at 4. The result is accepted only if the restore keeps the lease.
  for (const [restored, want] of [
    [3, "log-changed"],
    [4, "appended"],
  ] as const) {
    const cairn = new Cairn(await faulty.begin("{}"));
    await cairn.defineGroup("mailer", { ...mailer, lease: "24h" });
    await cairn.append("order-1", { type: "A" });
    const stop = new AbortController();
    let got: unknown;
    const handle = async (_: unknown, delivery: Delivery) => {
      stop.abort();
      await faulty.ask("/do", `{"restore":${restored}}`);
      for (let i = 0; i < 3; i++) await cairn.append("b", { type: "B" });
      const decider = { query: [{ types: ["B"] }], begin: 0, fold: (count: number) => count + 1 };
      const decision = cairn.decide({ ...decider, decide: () => [{ stream: "b", type: "C" }], settles: [delivery] });
      got = await decision.then(
        () => "appended",
        (error) => error.code,
      );
    };
    await cairn.work("mailer", handle, { signal: stop.signal }).catch(() => undefined);
    assert.equal(got, want);
    cairn.close();
  }
});

test("a handler that blocks the event loop loses its lease, with a warning", { timeout: 120_000 }, async () => {
  const { nodes } = await faulty.begin("{}");
  const other = new Cairn({ nodes });
  await other.defineGroup("mailer", mailer);
  await other.append("order-1", { type: "A" });
  const folder = await mkdtemp(join(tmpdir(), "cairn-blocked-"));
  const code = `import { existsSync } from "node:fs";
    console.warn = console.log;
    const stop = new AbortController();
    await cairn.work("mailer", async () => {
      await cairn.append("sign-1", { type: "Begun" });
      const clock = new Int32Array(new SharedArrayBuffer(4));
      while (!existsSync("${folder}/overtaken")) Atomics.wait(clock, 0, 0, 10);
      await new Promise((resolve) => setTimeout(resolve, 500));
    }, { signal: stop.signal, failed: (_, error) => { console.log(error.code); stop.abort(); } }).catch(() => {});`;
  const blocked = program(nodes, code);
  for await (const _ of other.follow({ stream: "sign-1" })) break;
  const stop = new AbortController();
  await other.work("mailer", () => stop.abort(), { signal: stop.signal }).catch(() => undefined);
  await writeFile(join(folder, "overtaken"), "");
  assert.match(await blocked, /blocked the event loop for \d+ ms(.|\n)*(lease-lost|already-settled)/);
  await rm(folder, { recursive: true });
});

test("RetryIn causes a redelivery", { timeout: 120_000 }, async () => {
  const { nodes } = await faulty.begin("{}");
  const cairn = new Cairn({ nodes });
  await cairn.defineGroup("mailer", mailer);
  await cairn.append("order-1", { type: "A" });
  const stop = new AbortController();
  const attempts: number[] = [];
  const working = cairn.work(
    "mailer",
    (_, { attempt }) => {
      if (attempts.push(attempt) === 3) stop.abort();
      else throw new RetryIn("10ms", "not yet");
    },
    { signal: stop.signal },
  );
  await assert.rejects(working, { name: "AbortError" });
  assert.equal(attempts.length, 3);
});

test("a handler may return one event, or yield events", { timeout: 120_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  await cairn.defineGroup("mailer", mailer);
  await cairn.append("order-1", [{ type: "A" }, { type: "B" }, { type: "C" }, { type: "D" }]);
  const stop = new AbortController();
  const handlers: Record<string, () => unknown> = {
    A: () => ({ type: "One", data: 1 }),
    B: () => ({ type: "charge", amount: 5 }), // not an event, although it has a type
    C: async function* () {
      yield { type: "Two" };
      yield { type: "Three" };
    },
    D: () => stop.abort(),
  };
  const handle = ({ type }: { type: string }) => handlers[type]?.() as undefined;
  await cairn.work("mailer", handle, { signal: stop.signal }).catch(() => undefined);
  const types = (await cairn.read("order-1", { from: 5 }).toArray()).map(({ type }) => type);
  assert.deepEqual(types, ["One", "Two", "Three"]);
});

test("events returned after the acknowledgement are reported as not appended", {
  timeout: 120_000,
}, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  await cairn.defineGroup("mailer", mailer);
  await cairn.append("order-1", [{ type: "A" }, { type: "B" }]);
  const stop = new AbortController();
  const seen: string[] = [];
  const handle = async ({ type }: { type: string }, delivery: Delivery) => {
    seen.push(type);
    if (type === "B") return stop.abort();
    await cairn.append("mail-1", { type: "Sent" }, { settles: [delivery] });
    return [{ type: "Lost" }];
  };
  const failed = (_: unknown, error: unknown) => seen.push((error as Error).message);
  await cairn.work("mailer", handle, { signal: stop.signal, failed }).catch(() => undefined);
  assert.match(seen.join(), /^A,the events .* were not appended.*,B$/);
});

test("an event is parked if its handler's append is rejected permanently", { timeout: 120_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  await cairn.defineGroup("mailer", { ...mailer, on_failure: "skip" });
  await cairn.append("order-1", [{ type: "A" }, { type: "B" }, { type: "C" }]);
  const stop = new AbortController();
  const seen: string[] = [];
  const handle = async ({ type }: { type: string }, delivery: Delivery) => {
    if (seen.push(type) === 3) stop.abort();
    const data = type === "B" ? { rate: Number.NaN } : null;
    if (type === "C") return;
    const sent = cairn.append("mail-1", { type: type === "A" ? "" : "Sent", data }, { settles: [delivery] });
    await sent.catch((cause) => {
      throw new Error("no mail", { cause });
    });
  };
  await cairn.work("mailer", handle, { signal: stop.signal }).catch(() => undefined);
  assert.deepEqual(seen, ["A", "B", "C"]);
  const { parked } = await cairn.request<{ parked: { type: string }[] }>("GET", "/v1/groups/mailer/parked");
  assert.deepEqual(
    parked.map(({ type }) => type),
    ["A", "B"],
  );
});

test("a worker survives cyclic errors and rejected promises in a result", { timeout: 120_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  await cairn.defineGroup("mailer", { ...mailer, attempts: 1, on_failure: "skip" });
  await cairn.append("order-1", [{ type: "A" }, { type: "B" }, { type: "C" }]);
  const stop = new AbortController();
  const handle = async ({ type }: { type: string }) => {
    if (type === "C") return stop.abort();
    const error = new Error("no mail");
    error.cause = error;
    if (type === "A") throw error;
    // The second promise rejects while the first is still pending.
    return [new Promise((resolve) => setTimeout(resolve, 50)), Promise.reject(new Error("no card"))] as never;
  };
  await cairn.work("mailer", handle, { signal: stop.signal }).catch(() => undefined);
  const { parked } = await cairn.request<{ parked: { reason: string }[] }>("GET", "/v1/groups/mailer/parked");
  assert.deepEqual(
    parked.map(({ reason }) => reason),
    ["no mail", "no card"],
  );
});

test("RetryIn rejects an invalid duration", () => {
  for (const wait of ["3 days", "", "10", 5_000 as unknown as string])
    assert.throws(() => new RetryIn(wait), TypeError);
  for (const wait of ["0", "10s", "1h30m", "1.5h", "+5ms"]) assert.equal(new RetryIn(wait).wait, wait);
});

test("an empty name in a filter is rejected", async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  await cairn.append("a-1", { type: "A" });
  for (const filter of [{ category: "" }, { type: "" }, { tag: ["a", ""] }, { correlationId: "" }]) {
    assert.throws(() => cairn.read(filter), InvalidRequest);
    await assert.rejects(cairn.follow(filter).next(), InvalidRequest);
  }
  await assert.rejects(cairn.follow({ stream: "" }).next(), InvalidRequest);
  assert.equal((await cairn.read({ category: undefined, streamPrefix: "" }).toArray()).length > 0, true);
});

test("a query can be restricted to streams or a category", { timeout: 120_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  await cairn.append([
    { stream: "user-1", type: "Named" },
    { stream: "user-2", type: "Named" },
    { stream: "pet-1", type: "Named" },
  ]);
  const items = [{ types: ["Named"] }];
  assert.equal((await cairn.query({ items, category: "user" }).toArray()).length, 2);
  assert.equal((await cairn.query({ items, streams: ["pet-1"] }).toArray()).length, 1);
  assert.throws(() => cairn.query({ items, category: "" }), InvalidRequest);
  const fold = (count: number) => count + 1;
  const decide = () => [{ stream: "user-3", type: "Named" }];
  const { state } = await cairn.decide({ query: { items, category: "user" }, begin: 0, fold, decide });
  assert.equal(state, 2);
});

test("appends beyond the concurrency limit are queued", { timeout: 120_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  const all = Array.from({ length: 5_000 }, (_, i) => cairn.append(`a-${i % 50}`, { type: "A" }));
  const late = cairn.append("b", { type: "B" }, { signal: AbortSignal.abort(new Error("enough")) });
  await assert.rejects(late, /enough/);
  assert.equal((await Promise.all(all)).length, 5_000);
});

test("all pages of rows at a future time are read at one position", { timeout: 120_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  await cairn.request("PUT", "/v1/projections/counts", { init: { n: 0 }, when: { Paid: "{'n': state.n + 1}" } });
  const pay = (i: number) => cairn.append(`account-${1000 + i}`, { type: "Paid" });
  await Promise.all(Array.from({ length: 501 }, (_, i) => pay(i)));
  const seen: number[] = [];
  for await (const { state } of cairn.rows<{ n: number }>("counts", { atTime: "2100-01-01T00:00:00Z" })) {
    if (seen.length === 0) await pay(500);
    seen.push(state.n);
  }
  assert.deepEqual(seen, Array(501).fill(1));
});

test("a subscription from the current position receives only later events", { timeout: 120_000 }, async () => {
  const { nodes } = await faulty.begin("{}");
  const cairn = new Cairn({ nodes });
  const { last_position: before } = await cairn.append("a-1", { type: "Old" });
  const after = await cairn.position();
  assert.equal(after, `${before}@${(await cairn.cluster()).log}`);
  await cairn.append("a-1", { type: "New" });
  for await (const { type } of cairn.follow({ category: "a", after })) {
    assert.equal(type, "New");
    break;
  }
});

test("a subscription can continue from the version of a read", { timeout: 120_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  await cairn.append("a-1", [{ type: "A" }, { type: "B" }, { type: "C" }]);
  const found = cairn.read("a-1", { limit: 1 });
  assert.equal(found.version, 0);
  await found.toArray();
  assert.equal(found.version, 3);
  const none = cairn.read("a-1", { from: 4 });
  assert.deepEqual([await none.toArray(), none.version], [[], 3]);
  await cairn.append("a-1", { type: "D" });
  for await (const { type } of cairn.follow({ stream: "a-1", from: found.version + 1 })) {
    assert.equal(type, "D");
    break;
  }
});

test("timers are set, listed and cancelled", async () => {
  const { nodes } = await faulty.begin("{}");
  const cairn = new Cairn({ nodes });
  const { timer } = await cairn.appendAt("1h", "cart-1", { type: "Expired" }, { key: "k" });
  assert.equal((await cairn.appendAt("2h", "cart-1", { type: "Expired" }, { key: "k" })).timer, timer);
  await cairn.appendAt(new Date(Date.now() + 1e8), "cart-2", { type: "Expired" });
  assert.deepEqual(
    (await cairn.timers().toArray()).map(({ state }) => state),
    ["waiting", "waiting"],
  );
  assert.equal((await cairn.cancelTimer(timer)).state, "cancelled");
  assert.equal((await cairn.timer(timer)).state, "cancelled");
  await assert.rejects(cairn.timer("unknown"), NotFound);
});

test("trace context propagates from an append to the event's handler", { timeout: 120_000 }, async () => {
  const { nodes } = await faulty.begin("{}");
  const cairn = new Cairn({ nodes });
  await cairn.defineGroup("mailer", mailer);
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  const span = { traceId: "4bf92f3577b34da6a3ce929d0e0e4736", spanId: "00f067aa0ba902b7", traceFlags: 1 };
  try {
    await context.with(trace.setSpanContext(ROOT_CONTEXT, span), () => cairn.append("order-1", { type: "A" }));
    const stop = new AbortController();
    let seen: string | undefined;
    const handle = () => {
      seen = trace.getSpanContext(context.active())?.traceId;
      stop.abort();
    };
    await cairn.work("mailer", handle, { signal: stop.signal }).catch(() => undefined);
    assert.equal(seen, span.traceId);
  } finally {
    context.disable();
    propagation.disable();
  }
});

test("trace context never fails an append", { timeout: 120_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
  const longest = `a=${"b".repeat(510)}`;
  const cases = [
    { traceparent: parent, tracestate: longest, count: 1, want: [parent, longest] },
    { traceparent: parent, tracestate: `${longest}b`, count: 1, want: [parent, undefined] },
    { traceparent: parent, tracestate: "a=\u20ac", count: 1, want: [parent, undefined] },
    { traceparent: parent, tracestate: "a=b\nc", count: 1, want: [parent, undefined] },
    { traceparent: "00-0-0-00", tracestate: "a=b", count: 1, want: [undefined, undefined] },
    { traceparent: "", tracestate: "a=b", count: 1, want: [undefined, undefined] },
    { traceparent: parent, tracestate: longest, count: 6000, want: [parent, undefined] }, // too many copies for a request
  ];
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  try {
    for (const [i, { traceparent, tracestate, count, want }] of cases.entries()) {
      propagation.disable();
      propagation.setGlobalPropagator({
        inject(_, carrier, setter) {
          setter.set(carrier, "traceparent", traceparent);
          setter.set(carrier, "tracestate", tracestate);
        },
        extract: (active) => active,
        fields: () => [],
      });
      const events = Array.from({ length: count }, () => ({ type: "A" }));
      await cairn.append(`a-${i}`, events);
      const last = (await cairn.read(`a-${i}`).toArray()).at(-1);
      assert.deepEqual([last?.traceparent, last?.tracestate], want, `case ${i}`);
    }
    const events = Array.from({ length: 400 }, () => ({ type: "A" }));
    await cairn.append("b", { type: "B" }, { timers: Array.from({ length: 16 }, () => ({ when: "1h", events })) });
    assert.equal((await cairn.timers().toArray()).length, 16);
  } finally {
    context.disable();
    propagation.disable();
  }
});

test("the stack of an error includes the caller", async () => {
  const { nodes } = await faulty.begin("{}");
  const cairn = new Cairn({ nodes });
  const append = async function callOfTheProgram() {
    await cairn.append("a-1", { type: "A" }, { version: 7 });
  };
  const alone = await append().catch((error) => error);
  assert.match(alone.stack, /ConditionFailed.*callOfTheProgram/s);
  await Promise.all(Array.from({ length: 200 }, (_, i) => cairn.append(`b-${i}`, { type: "A" })));
  const [shared] = await Promise.all([append().catch((error) => error), cairn.append("b-1", { type: "A" })]);
  assert.match(shared.stack, /ConditionFailed.*callOfTheProgram/s);
});

test("a read of past rows reports deleted streams", { timeout: 20_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  const match = { category: "account" };
  await cairn.request("PUT", "/v1/projections/account", { match, when: { Opened: "{}" } });
  for (const stream of ["account-1", "account-2"]) await cairn.append(stream, { type: "Opened" });
  const atPosition = await cairn.position();
  await cairn.delete("account-1");
  const [then, now] = [cairn.rows("account", { atPosition }), cairn.rows("account")];
  for (const rows of [then, now])
    assert.deepEqual(
      (await rows.toArray()).map(({ key }) => key),
      ["account-2"],
    );
  assert.deepEqual(then.deleted, { streams: 1, stream: "account-1" });
  assert.equal(now.deleted, undefined);
});
