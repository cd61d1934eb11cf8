import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { Cairn, Failure, type Json, Park, type Process, ProcessTest, type Step } from "cairn-events";
import { FaultyNodes } from "./faulty.js";

type Placed = { type: "OrderPlaced"; data: { total: number } };
type Heard = { type: "PaymentReceived"; data: { amount: number } } | { type: "OrderCancelled"; data: { why: string } };

const order = { key: "order", begins: "OrderPlaced", hears: ["PaymentReceived", "OrderCancelled"] } as const;
const about = (type: string, data: unknown = null) => ({ type, data, tags: ["order:7"] });

/** Returns the workflow of examples/shop. `ask` sends an idempotent request to a bank. */
function shop(ask: (what: string, step: Step) => Promise<string>) {
  return async (p: Process<Placed, Heard>) => {
    const { total } = p.begun.data;
    const { tags = [] } = p.begun;
    await p.do("StockReserved", (step) => void step.also.push({ stream: "stock", type: "ItemTaken", tags }));
    p.onFailure("StockReleased", (step) => void step.also.push({ stream: "stock", type: "ItemReturned", tags }));
    const deposit = await p.do("DepositCharged", (step) => ask(`charge ${total / 10}`, step));
    p.onFailure("DepositRefunded", (step) => ask(`refund ${deposit.toUpperCase()}`, step));
    const answer = await p.wait(["PaymentReceived", "OrderCancelled"], "15m");
    if (!answer) throw new Failure("not paid in time");
    if (answer.type === "OrderCancelled") throw new Failure(answer.data.why);
    await p.do("OrderShipped", (step) => ask("ship 1", step));
  };
}

/** Returns the step types of a process, without its bookkeeping events. */
function story(test: ProcessTest<Placed, Heard>): string {
  const types = test.events("fulfil-7").map(({ type }) => type);
  return types.filter((type) => !type.startsWith("fulfil.")).join(" ");
}

test("a process is tested without a node", async () => {
  const undone = "StockReserved DepositCharged DepositRefunded StockReleased";
  for (const [then, want, last] of [
    [[about("PaymentReceived")], "StockReserved DepositCharged OrderShipped", {}],
    [[], undone, { failure: "not paid in time" }],
    [[about("OrderCancelled", { why: "too late" }), about("PaymentReceived")], undone, { failure: "too late" }],
  ] as const) {
    const asked = new Map<string, string>();
    const orders = new ProcessTest(
      "fulfil",
      shop(async (what, { key }) => {
        assert.ok(!asked.has(key), `${what} was done twice`);
        asked.set(key, what);
        return `receipt of ${what}`;
      }),
      order,
    );
    await orders.append(about("OrderPlaced", { total: 1_000 }));
    await orders.append(...then);
    await orders.advance("15m");
    assert.equal(story(orders), want);
    assert.deepEqual(orders.events("fulfil-7").at(-1)?.data, last);
    assert.equal(orders.events("stock").length, want.split("Stock").length - 1);
  }
});

test("a failed step is retried with backoff", async () => {
  let busy = 3;
  const attempts: number[] = [];
  const run = async (p: Process) => {
    await p.do("Charged", () => {
      if (busy-- > 0) throw new Error("the bank is busy");
    });
    await p.do("Shipped", ({ attempt }) => attempts.push(attempt));
  };
  const orders = new ProcessTest("fulfil", run, order);
  await assert.rejects(orders.append(about("OrderPlaced")), /Charged: the bank is busy/);
  await assert.rejects(orders.advance("2s"), /busy/);
  await orders.advance("5s");
  assert.deepEqual([busy, attempts], [-1, [1]]);
});

test("a programming error parks the process with an explanation", async () => {
  const nothing = () => undefined;
  const mistakes: [(p: Process) => Promise<unknown>, RegExp][] = [
    [(p) => p.do(`Step ${Math.random()}`, nothing), /not deterministic: this replay reached Step .* random values/],
    [
      (p) => Promise.all([p.do("A", nothing), p.do("B", nothing)]),
      /reached B before A had completed: await that first/,
    ],
    [async (p) => void p.do("A", nothing), /reached its end before A had completed/],
    [async (p) => void p.sleep("1h"), /reached its end before the wait for \[\] had completed/],
    [
      (p) => Promise.race([p.sleep("1h"), p.wait("PaymentReceived")]),
      /reached the wait for \[PaymentReceived\] before/,
    ],
    [(p) => p.do("A", () => p.do("B", nothing)), /reached B before A had completed/],
    [
      async (p) => {
        p.onFailure("Undone", () => p.do("B", nothing));
        throw new Failure("no");
      },
      /reached B before a failure with \[Undone\] to undo had completed/,
    ],
    [(p) => p.do("A", () => "\ud800"), /A was done, and its result can't be stored/],
    [(p) => p.restart(nothing), /the state of the restart can't be stored: it is not JSON-serializable/],
    [(p) => p.sleep(new Date(Number.NaN)), /time zone, not Invalid Date/],
    [(p) => p.do("A", () => nothing), /A was done, and its result can't be stored: it is not JSON-serializable/],
    [
      (p) => p.doOnce("A", () => nothing),
      /type cairn workflow retry fulfil order:7 with a --result that can be stored/,
    ],
    [(p) => p.do("fulfil.Ended", nothing), /can't have the type fulfil.Ended/],
    [(p) => p.wait("PaymentRecieved"), /waits for PaymentRecieved, which is not among the types that fulfil hears/],
    [(p) => p.wait("PaymentReceived", "soon"), /takes a duration such as "15m", .* time zone, not soon/],
  ];
  for (const [run, want] of mistakes) {
    const orders = new ProcessTest("fulfil", run, order);
    await assert.rejects(orders.append(about("OrderPlaced")), (error) => {
      assert.ok(error instanceof Park);
      assert.match(error.message, want);
      return true;
    });
  }
  assert.throws(() => new ProcessTest("a-b", async () => undefined, order), /can't have a "-"/);
  assert.throws(() => new ProcessTest("a", async () => undefined, { ...order, key: "" }), /key is missing/);
});

test("a nondeterministic replay parks the process", async () => {
  let before = true;
  const nothing = () => undefined;
  const ways: [(p: Process) => Promise<unknown>, RegExp][] = [
    [
      (p) => p.do(before ? "Charged" : "Refunded", () => Promise.reject(new Error("busy"))),
      /reached Refunded, but an earlier run reached Charged/,
    ],
    [
      async (p) => {
        for (const type of before ? ["A", "B"] : ["B", "A"]) await p.do(type, nothing);
        await p.wait("PaymentReceived");
      },
      /reached B, but an earlier run reached A/,
    ],
    [
      async (p) => {
        if (before) await p.do("A", nothing);
        await p.wait("PaymentReceived");
      },
      /reached the wait for \[PaymentReceived\], but an earlier run reached A/,
    ],
  ];
  for (const [run, want] of ways) {
    before = true;
    const orders = new ProcessTest("fulfil", run, order);
    await orders.append(about("OrderPlaced")).catch(nothing);
    before = false;
    await orders.append(about("PaymentReceived")).catch(nothing);
    await assert.rejects(orders.advance("1h"), want);
  }
});

test("a worker rejects a group that does not select exactly by event type", async () => {
  const { nodes } = await faulty.begin("{}");
  const cairn = new Cairn({ nodes });
  await cairn.defineGroup("fulfil", { match: {}, key: "tag:order", lease: "7s" });
  const types = "--type OrderPlaced --type fulfil.Woken --type PaymentReceived --type OrderCancelled";
  await assert.rejects(
    cairn.process("fulfil", async () => undefined, order),
    (error: Error) =>
      error.message.endsWith(
        `\ncairn group put fulfil --key tag:order ${types} --lease 7s --attempts 20 --on-failure hold`,
      ),
  );
});

test("stopping a worker during doOnce parks the process", async () => {
  const { nodes } = await faulty.begin("{}");
  const cairn = new Cairn({ nodes });
  const types = ["OrderPlaced", "fulfil.Woken", "PaymentReceived", "OrderCancelled"];
  await cairn.defineGroup("fulfil", { match: { types }, key: "tag:order", start: "beginning" });
  await cairn.append("order-7", about("OrderPlaced"));
  const stop = new AbortController();
  const book = async ({ signal }: Step) => {
    stop.abort();
    await once(signal, "abort");
    signal.throwIfAborted();
  };
  const run = (p: Process) => p.doOnce("Booked", book);
  await assert.rejects(cairn.process("fulfil", run, { ...order, grace: 0, signal: stop.signal }), {
    name: "AbortError",
  });
  assert.equal((await cairn.request<{ parked: number }>("GET", "/v1/groups/fulfil")).parked, 1);
});

test("a long failure message is stored in full", async () => {
  const text = JSON.stringify(Array(1_000).fill("é"));
  const fail = () => Promise.reject(new Failure(text));
  const orders = new ProcessTest("fulfil", (p: Process) => p.do("Charged", fail), order);
  await orders.append(about("OrderPlaced"));
  const [, failed, ended] = orders.events("fulfil-7");
  assert.deepEqual([failed?.data, ended?.data], [{ step: "Charged", failure: text }, { failure: text }]);
});

test("a wait may end at a date", async () => {
  const end = new Date(Date.now() + 3_600_000);
  const run = async (p: Process) => {
    await p.sleep(end);
    await p.sleep(end);
    await p.do("Woken", () => end); // JSON converts the date to a string
  };
  const orders = new ProcessTest("fulfil", run, order);
  await orders.append(about("OrderPlaced"));
  await orders.advance("59m");
  assert.equal(orders.events("fulfil-7").at(-1)?.type, "fulfil.Waiting");
  await orders.advance("2m");
  assert.equal(orders.events("fulfil-7").at(-2)?.data, end.toISOString());
});

test("a process can sleep for days", async () => {
  const run = async (p: Process) => {
    await p.sleep("5d");
    await p.do("Woken", () => null);
  };
  const orders = new ProcessTest("fulfil", run, order);
  await orders.append(about("OrderPlaced"));
  await orders.advance("4d23h");
  assert.equal(orders.events("fulfil-7").at(-1)?.type, "fulfil.Waiting");
  await orders.advance("1h");
  assert.equal(orders.events("fulfil-7").at(-2)?.type, "Woken");
});

/** Returns the types of the steps of a process. */
function stepsOf(test: Pick<ProcessTest, "events">, stream = "fulfil-7"): string[] {
  return test.events(stream).flatMap(({ type }) => (type.startsWith("fulfil.") ? [] : type));
}

test("concurrent calls run no step and cause no unhandled rejection", async () => {
  const done: string[] = [];
  const run = async (p: Process) => {
    const [a, b] = ["A", "B"].map(async (type) => await p.do(type, () => done.push(type)));
    await a;
    await b;
  };
  const orders = new ProcessTest("fulfil", run, order);
  await assert.rejects(orders.append(about("OrderPlaced")), /reached B before A had completed/);
  assert.deepEqual([done, stepsOf(orders)], [[], []]);
});

test("finally blocks run when a process is suspended for a sleep or a retry", async () => {
  let taken = 0;
  let busy = true;
  const run = async (p: Process) => {
    taken++;
    try {
      try {
        await p.sleep("1h");
        await p.do("Charged", () => assert.ok(!busy, "the bank is busy"));
      } finally {
        await p.do("Closed", () => null);
      }
    } finally {
      await setTimeout(1);
      taken--;
    }
  };
  const orders = new ProcessTest("fulfil", run, order);
  await orders.append(about("OrderPlaced"));
  assert.deepEqual([taken, stepsOf(orders)], [0, []]);
  await assert.rejects(orders.advance("1h"), /busy/);
  assert.deepEqual([taken, stepsOf(orders)], [0, []]);
  busy = false;
  await orders.advance("1m");
  assert.deepEqual([taken, stepsOf(orders)], [0, ["Charged", "Closed"]]);
});

test("catching the suspension has no effect", async () => {
  const handlers: ((p: Process) => unknown)[] = [
    () => undefined,
    () => Promise.reject(new Failure("caught")),
    () => Promise.reject(new Park("caught")),
    (p) => p.do("Caught", () => assert.fail("a function that was left did a step")),
    (p) => p.restart(1),
    async (p) => {
      for (;;) await p.sleep("1h").catch(() => undefined);
    },
    () => new Promise(() => undefined),
  ];
  const tests = handlers.map(async (handler) => {
    const run = async (p: Process) => {
      p.onFailure("Undone", () => null);
      await p.wait("PaymentReceived").catch(() => handler(p));
    };
    const orders = new ProcessTest("fulfil", run, order);
    await orders.append(about("OrderPlaced"));
    assert.equal(orders.events("fulfil-7").at(-1)?.type, "fulfil.Waiting");
    await orders.append(about("PaymentReceived"));
    assert.deepEqual([stepsOf(orders), orders.events("fulfil-7").at(-1)?.data], [[], {}]);
  });
  await Promise.all(tests);
});

test("a cancelled process runs its compensations even if it catches the suspension", async () => {
  const run = async (p: Process) => {
    await p.do("Charged", () => null);
    p.onFailure("Refunded", () => null);
    await p.wait("PaymentReceived").catch(() => p.onFailure("Caught", () => null));
    await p.do("Shipped", () => null);
  };
  const orders = new ProcessTest("fulfil", run, order);
  await orders.append(about("OrderPlaced"));
  await orders.append({ ...about("fulfil.Woken", { cancel: "the customer has called" }), stream: "fulfil" });
  assert.deepEqual(stepsOf(orders), ["Charged", "Refunded"]);
  assert.match(orders.events("fulfil-7").at(-1)?.data.failure, /the customer has called/);
});

test("calls from an abandoned function have no effect during compensation", async () => {
  const keys = new Set<string>();
  const run = async (p: Process) => {
    let undoing = () => {};
    const undone = new Promise<void>((resolve) => {
      undoing = resolve;
    });
    p.onFailure("Refunded", async (step) => {
      keys.add(step.key);
      undoing();
      await new Promise((resolve) => setImmediate(resolve));
    });
    await p.wait("PaymentReceived").catch(() => undone);
    p.onFailure("Caught", () => null);
    await p.do("Shipped", () => null);
  };
  const orders = new ProcessTest("fulfil", run, order);
  const cancel = { ...about("fulfil.Woken", { cancel: "no" }), stream: "fulfil" };
  await orders.append(about("OrderPlaced"), cancel);
  assert.deepEqual([stepsOf(orders), keys.size], [["Refunded"], 1]);
});

/** Compiles only if both types are the same. */
function same<A, B>(..._: (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? [] : [never]): void {}

test("the result type of a step reflects the round trip through JSON", async () => {
  type Tree = string | Tree[] | { [name: string]: Tree };
  interface Receipt {
    id: string;
    note?: string;
    lines: readonly { price: number }[];
    pair: [string, number];
    tree: Tree;
    more: Record<string, unknown>;
  }
  const receipt: Receipt = { id: "r", lines: [], pair: ["a", 1], tree: [], more: {} };
  // Code that predates the Json type must still compile.
  const generic = <T>(p: Process, type: string, step: () => Promise<T>): Promise<T> => p.do(type, step);
  const last = (p: Process): Promise<void> => p.do("Last", (step) => void step.key);
  let seen: unknown;
  const run = async (p: Process) => {
    const { date } = await p.do("Date", ({ attempt }) => ({ date: new Date(attempt) }));
    const all = await p.doOnce("All", async () => ({ at: [new Date(0)], set: new Set([1]), big: 1n, call() {} }));
    const found = await p.do("Found", () => new Map<string, string>().get("a"));
    const plain = await p.do("Plain", async (step) => (step.key ? receipt : null));
    const named = await p.do<Receipt>("Named", () => receipt);
    same<typeof date, string>();
    same<typeof all, { at: string[]; set: Record<never, never>; big: number | bigint }>();
    same<typeof found, string | null>();
    same<[typeof plain, typeof named], [Receipt | null, Receipt]>();
    same<Json<[Date, { at?: Date }]>, [string, { at?: string }]>();
    seen = [date, all, found, plain, named, await generic(p, "Generic", async () => 7)];
    const literal: { kind: "paid" } = await p.do("Literal", async ({ key }) => ({ kind: "paid", key }));
    assert.equal(literal.kind, "paid");
    await last(p);
  };
  await new ProcessTest("fulfil", run, order).append(about("OrderPlaced"));
  const all = { at: ["1970-01-01T00:00:00.000Z"], set: {}, big: 1 };
  assert.deepEqual(seen, ["1970-01-01T00:00:00.001Z", all, null, receipt, receipt, 7]);
});

test("a deployment may reorder the types of a wait and add a sleep", async () => {
  const version = (types: string[], first?: string) => async (p: Process) => {
    if (!(await p.wait(types, "15m"))) throw new Failure("not paid in time");
    if (first) await p.sleep(first);
    await p.sleep("8h");
    await p.do("Shipped", () => null);
  };
  const orders = new ProcessTest("fulfil", version(["PaymentReceived", "OrderCancelled"]), order);
  await orders.append(about("OrderPlaced"), about("PaymentReceived"));
  await orders.advance("7h");
  await orders.deploy(version(["Waived", "OrderCancelled", "PaymentReceived"], "2h"), {
    ...order,
    hears: [...order.hears, "Waived"],
  });
  assert.deepEqual(stepsOf(orders), []);
  await orders.advance("1h");
  assert.deepEqual(stepsOf(orders), ["Shipped"]);
});

test("a deadline after an inserted wait is not early", async () => {
  const orders = new ProcessTest("fulfil", (p: Process) => p.wait("OrderCancelled"), order);
  await orders.append(about("OrderPlaced"));
  await orders.advance("20h");
  await orders.deploy(async (p) => {
    await p.wait("PaymentReceived");
    await p.sleep(new Date(p.now().getTime() + 14 * 3_600_000));
    await p.do("Reminded", () => null);
    await p.wait("OrderCancelled");
  });
  await orders.append(about("PaymentReceived"));
  await orders.advance("13h");
  assert.deepEqual(stepsOf(orders), []);
  await orders.advance("1h");
  assert.deepEqual(stepsOf(orders), ["Reminded"]);
});

test("strict replay requires declared removals", async () => {
  const ship = (p: Process) => p.do("Shipped", () => null);
  const original = async (p: Process) => {
    p.onFailure("Released", () => null);
    await p.fromNowOn("delay");
    await p.named("grace").sleep("1h");
  };
  const orders = new ProcessTest("fulfil", original, { ...order, strict: true });
  await orders.append(about("OrderPlaced"));
  await orders.deploy(ship);
  await assert.rejects(orders.advance("3h"), /the marker delay and the compensation Released and the wait grace/);
  await orders.deploy(ship, { ...order, strict: true, removed: ["delay", "grace", "Released"] });
  await orders.retry();
  assert.deepEqual(stepsOf(orders), ["Shipped"]);
});

test("a dry run may take another path than the real result", async () => {
  const orders = new ProcessTest("fulfil", (p: Process) => p.wait("PaymentReceived"), order);
  await orders.append(about("OrderPlaced"));
  await orders.deploy(async (p) => {
    if (await p.do("Checked", () => true)) await p.do("Flagged", () => null);
    await p.wait("PaymentReceived");
  });
  await orders.append(about("PaymentReceived"));
  assert.deepEqual(stepsOf(orders), ["Checked", "Flagged"]);
});

test("a parked process resumes after a fix is deployed", async () => {
  const orders = new ProcessTest("fulfil", (p: Process) => p.do("Charged", () => Number.NaN), order);
  await assert.rejects(orders.append(about("OrderPlaced")), /JSON cannot represent NaN/);
  await orders.deploy((p) => p.do("Charged", () => 7));
  await assert.rejects(orders.advance("1h"), Park);
  await orders.retry();
  assert.deepEqual(orders.events("fulfil-7").at(-2)?.data, 7);
});

test("ProcessTest accepts concurrent appends, and appends from a step", async () => {
  const done: string[] = [];
  const run = async (p: Process) => {
    const { tags = [] } = p.begun;
    await p.do("Asked", async () => {
      done.push(`${tags}`);
      await orders.append({ type: "PaymentReceived", tags });
    });
    await p.wait("PaymentReceived");
  };
  const orders: ProcessTest = new ProcessTest("fulfil", run, order);
  await Promise.all([1, 2].map((id) => orders.append({ type: "OrderPlaced", tags: [`order:${id}`] })));
  assert.deepEqual(done, ["order:1", "order:2"]);
  for (const id of [1, 2]) assert.equal(orders.events(`fulfil-${id}`).at(-1)?.type, "fulfil.Ended");
});

test("a process waits for a row", async () => {
  const run = async (p: Process) => {
    const early = await p.waitRow("stock", "tea", "state.left > 0", "1h");
    const { left } = await p.waitRow<{ left: number }>("stock", "tea", "state.left > 0");
    await p.do("Shipped", () => [early === undefined, left]);
  };
  const orders = new ProcessTest("fulfil", run, order);
  await orders.append(about("OrderPlaced"));
  await orders.advance("1d");
  await orders.setRow("stock", "coffee", { left: 1 });
  assert.deepEqual(stepsOf(orders), []);
  await orders.setRow("stock", "tea", { left: 3 });
  assert.deepEqual(orders.events("fulfil-7").at(-2)?.data, [true, 3]);
});

// The timeout leaves a wide margin for a busy machine.
test("fromNowOn adds a step only to later iterations of 80 long-running processes", { timeout: 60_000 }, async () => {
  const day = 86_400_000;
  const version = (bonus: boolean) => async (p: Process) => {
    const begun = p.now().getTime();
    for (let month = 1; ; month++) {
      await p.sleep(new Date(begun + month * 30 * day));
      await p.do("Charged", () => Math.round((p.now().getTime() - begun) / day));
      if (bonus && (await p.fromNowOn("bonus"))) await p.do("BonusPaid", () => month);
    }
  };
  using customers = new ProcessTest("fulfil", version(false), order);
  const begun = await customers.now();
  await customers.append(...Array.from({ length: 80 }, (_, i) => ({ type: "OrderPlaced", tags: [`order:${i}`] })));
  await customers.advance("125d");
  await customers.deploy(version(true));
  await customers.advance("57d");
  for (let i = 0; i < 80; i++) {
    const of = (type: string) => customers.events(`fulfil-${i}`).flatMap((e) => (e.type === type ? e.data : []));
    assert.deepEqual(of("Charged"), [30, 60, 90, 120, 150, 180]);
    assert.deepEqual(of("BonusPaid"), [5, 6]);
  }
  assert.equal(Math.round(((await customers.now()).getTime() - begun.getTime()) / day), 182);
});

test("a marker in two places switches between iterations", async () => {
  const original = async (p: Process) => {
    await p.do("Charged", () => "before");
    await p.sleep("1d");
  };
  using orders = new ProcessTest("fulfil", original, order);
  await orders.append(about("OrderPlaced"));
  await orders.deploy(async (p: Process) => {
    for (let round = 0; round < 2; round++) {
      if (!(await p.fromNowOn("later"))) await p.do("Charged", () => "before");
      await p.sleep("1d");
      if (await p.fromNowOn("later")) await p.do("Charged", () => "after");
    }
  });
  await orders.advance("3d");
  const charges = orders.events("fulfil-7").flatMap((e) => (e.type === "Charged" ? e.data : []));
  assert.deepEqual(charges, ["before", "after"]);
});

test("a marker with an iteration agrees in a helper function", async () => {
  const original = async (p: Process) => {
    await p.do("Charged", () => "before");
    await p.sleep("1d");
  };
  using orders = new ProcessTest("fulfil", original, order);
  await orders.append(about("OrderPlaced"));
  await orders.deploy(async (p: Process) => {
    const isLater = (iteration: number) => p.fromNowOn("later", { iteration });
    for (let round = 0; round < 2; round++) {
      if (!(await isLater(round))) await p.do("Charged", () => "before");
      await p.sleep("1d");
      if (await isLater(round)) await p.do("Charged", () => "after");
    }
  });
  await orders.advance("3d");
  const charges = orders.events("fulfil-7").flatMap((e) => (e.type === "Charged" ? e.data : []));
  assert.deepEqual(charges, ["before", "after"]);
});

test("a forgotten marker takes the recorded branch", async () => {
  const version = (marked: boolean) => async (p: Process) => {
    await p.do(!marked || (await p.fromNowOn("bonus")) ? "BonusPaid" : "Thanked", () => null);
    await p.sleep("1d");
  };
  using orders = new ProcessTest("fulfil", version(false), { ...order, strict: true });
  await orders.append(about("OrderPlaced"));
  await orders.deploy(version(true));
  await orders.advance("2d");
  const types = orders.events("fulfil-7").map((e) => e.type);
  assert.ok(!types.includes("Thanked"), `${types}`);
  assert.equal(types.at(-1), "fulfil.Ended");
});

// RUNTIMES lists the installed runtimes, such as node,deno,bun.
for (const runtime of (process.env["RUNTIMES"] ?? "node").split(",")) {
  test(`ProcessTest explains a missing binary, and lets ${runtime} exit`, { timeout: 60_000 }, async () => {
    const file = join(folder, "exits.mjs");
    await writeFile(
      file,
      `import { ProcessTest } from "${new URL("../dist/index.js", import.meta.url)}";
      globalThis.orders = new ProcessTest("fulfil", (p) => p.sleep("1h"), { key: "order", begins: "OrderPlaced" });
      await orders.append({ type: "OrderPlaced", tags: ["order:7"] }).catch((error) => console.log(error.message));
      console.log(orders.events("fulfil-7").length);`,
    );
    const output = async (more: object) => {
      const given = runtime.endsWith("deno") ? ["run", "--allow-all", file] : [file];
      return (await promisify(execFile)(runtime, given, { env: { ...process.env, ...more }, timeout: 50_000 })).stdout;
    };
    const PATH = [dirname(process.env["CAIRN_BIN"] ?? ""), process.env["PATH"]].join(delimiter);
    assert.equal(await output({ CAIRN_BIN: "", PATH, NO_COLOR: "1" }), "2\n");
    assert.match(
      await output({ CAIRN_BIN: join(folder, "none") }),
      /none process test', which could not be started .* CAIRN_BIN/,
    );
    assert.match(await output({ CAIRN_BIN: "false" }), /which has ended \(code 1\). It needs cairn 0.4 or later/);
  });
}

test("the browser entry point imports no Node.js module", async () => {
  const files = new Set(["./browser.js"]);
  for (const file of files) {
    const code = await readFile(new URL(`../dist/${file}`, import.meta.url), "utf8");
    assert.doesNotMatch(code, /["']node:/, file);
    for (const [, other = ""] of code.matchAll(/ from "(.*)";/g)) files.add(other);
  }
  assert.ok(files.has("./processprogram.js"));
});

let faulty: FaultyNodes;
let folder: string;
before(async () => {
  faulty = await FaultyNodes.start();
  folder = await mkdtemp(join(tmpdir(), "cairn-process-"));
});
after(async () => {
  faulty.stop();
  await rm(folder, { recursive: true });
});

test("Go and TypeScript workers resume each other's processes", { timeout: 120_000 }, async () => {
  const goShop = join(folder, "shop");
  const root = new URL("../../../", import.meta.url);
  await promisify(execFile)("go", ["build", "-o", goShop, "./examples/shop"], { cwd: root });
  /** The client and the body of each request, by idempotency key. */
  const asked = new Map<string, string>();
  const bank = createServer(async (request, response) => {
    let what = "";
    for await (const piece of request) what += piece;
    const key = String(request.headers["idempotency-key"]);
    assert.ok(!asked.has(key), `${what} was done twice`);
    asked.set(key, `${request.headers["user-agent"]?.startsWith("Go") ? "Go" : "TypeScript"}: ${what}`);
    response.end("receipt");
  }).listen(0, "127.0.0.1");
  await once(bank, "listening");
  const address = `http://127.0.0.1:${(bank.address() as AddressInfo).port}`;
  const { nodes } = await faulty.begin("{}");
  const cairn = new Cairn({ nodes });
  const types = ["OrderPlaced", "fulfil.Woken", "PaymentReceived", "OrderCancelled"];
  await cairn.defineGroup("fulfil", { match: { types }, key: "tag:order", start: "beginning" });

  const place = (id: number, type: string, data: unknown) =>
    cairn.append(`order-${id}`, { type, data, tags: [`order:${id}`] });
  const comesTo = async (id: number, type: string) => {
    for (;;) {
      const events = await cairn.read({ category: "fulfil", tag: `order:${id}` }).toArray();
      if (events.at(-1)?.type === `fulfil.${type}`) return;
      await setTimeout(10);
    }
  };
  const inGo = async (work: () => Promise<void>) => {
    const worker = spawn(goShop, ["-node", nodes.join(), "-bank", address], { stdio: "inherit" });
    await work().finally(() => worker.kill());
    await once(worker, "exit");
  };
  const inTypeScript = async (work: () => Promise<void>) => {
    const stop = new AbortController();
    const run = shop(async (what, { key }) => {
      const headers = { "idempotency-key": key };
      return (await fetch(address, { method: "POST", headers, body: what })).text();
    });
    const ended = assert.rejects(cairn.process("fulfil", run, { ...order, signal: stop.signal }), {
      name: "AbortError",
    });
    await work().finally(() => stop.abort());
    await ended;
  };

  await inGo(async () => {
    for (const id of [1, 2]) await place(id, "OrderPlaced", { total: 100 });
    for (const id of [1, 2]) await comesTo(id, "Waiting");
  });
  await inTypeScript(async () => {
    await place(1, "PaymentReceived", { amount: 90 });
    await place(2, "OrderCancelled", { why: "cancelled" });
    for (const id of [3, 4]) await place(id, "OrderPlaced", { total: 100 });
    for (const id of [1, 2]) await comesTo(id, "Ended");
    for (const id of [3, 4]) await comesTo(id, "Waiting");
  });
  await inGo(async () => {
    await place(3, "PaymentReceived", { amount: 90 });
    await place(4, "OrderCancelled", { why: "cancelled" });
    for (const id of [3, 4]) await comesTo(id, "Ended");
  });
  bank.close();
  const charged = (by: string) => [`${by}: charge 10`, `${by}: charge 10`];
  const want = [...charged("Go"), ...charged("TypeScript"), "TypeScript: ship 1", "Go: ship 1"];
  assert.deepEqual([...asked.values()].sort(), [...want, "TypeScript: refund RECEIPT", "Go: refund receipt 10"].sort());
  const stories = [1, 3, 2, 4].map(async (id) =>
    (await cairn.read(`fulfil-${id}`).toArray()).map(({ type }) => type.replace("fulfil.", "")).join(" "),
  );
  const begun = "Begun StockReserved DepositCharged Waiting Waited";
  const ends = [`${begun} OrderShipped Ended`, `${begun} DepositRefunded StockReleased Ended`];
  assert.deepEqual(await Promise.all(stories), [ends[0], ends[0], ends[1], ends[1]]);
  assert.deepEqual(await cairn.timers().toArray(), []);
});

test("sleeps use the cluster's clock", { timeout: 20_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}")); // the node's clock is an hour behind
  const hour = 3_600_000;
  const date = new Date(Date.now() - hour / 2);
  const match = { types: ["OrderPlaced", "fulfil.Woken"] };
  await cairn.defineGroup("fulfil", { match, key: "tag:order", start: "beginning" });
  await cairn.append("orders", [
    { type: "OrderPlaced", tags: ["order:1"], data: "5d" },
    { type: "OrderPlaced", tags: ["order:2"] },
  ]);
  const stop = new AbortController();
  const run = (p: Process) => p.sleep(p.begun.data ?? date);
  const working = cairn.process("fulfil", run, { key: "order", begins: "OrderPlaced", signal: stop.signal });
  const ended = working.catch(() => undefined);
  const until = new Map<string, number>();
  for await (const { stream, type, data } of cairn.follow({ category: "fulfil" })) {
    if (type === "fulfil.Waiting") until.set(stream, Date.parse(data.until));
    if (until.size === 2) break;
  }
  stop.abort();
  await ended;
  assert.equal(until.get("fulfil-2"), date.getTime());
  const off = (until.get("fulfil-1") ?? 0) - (Date.now() - hour + 5 * 24 * hour);
  assert.ok(Math.abs(off) < 60_000, `5 days are ${off} ms too long`);
});
