// install.test.ts compiles this file to CommonJS and runs it in Jest, against the installed package.
import assert from "node:assert/strict";
import { aggregate, type Cairn, ConditionFailed, type Process, ProcessTest } from "cairn-events";
import "cairn-events/live";
import { given, startCairn } from "cairn-events/testing";

declare function test(name: string, run: () => Promise<void>, timeout: number): void;
const timeout = 60_000;

export type Client = Cairn;

// In Jest, structuredClone returns objects of another realm.
const account = aggregate({ begin: () => ({ n: 0 }), fold: ({ n }) => structuredClone({ n: n + 1 }) });
const decide = (state: { n: number }) => [{ type: "Counted", data: state }];

test(
  "a decider",
  async () => {
    await given(account, [{ type: "Counted" }])
      .when(decide)
      .thenEvents(decide({ n: 1 }));
    await given({ begin: () => 0, fold: (n) => n + 1 }, [])
      .when((n) => assert.fail(n.toFixed()))
      .thenThrows(/0/);
  },
  timeout,
);

test(
  "a node",
  async () => {
    await using cairn = await startCairn();
    for (const n of [0, 1, 2])
      assert.equal((await cairn.decide({ streams: ["a"], aggregate: account, decide })).state.n, n);
    await assert.rejects(cairn.append("a", { type: "Counted" }, { version: 0 }), ConditionFailed);
    for await (const _ of cairn.follow()) break;
  },
  timeout,
);

test(
  "a process",
  async () => {
    const orders = new ProcessTest("ship", (p: Process) => p.do("Shipped", () => 1), {
      key: "order",
      begins: "Placed",
    });
    await orders.append({ stream: "order-1", type: "Placed", tags: ["order:1"] });
    assert.ok(orders.events("ship-1").some(({ type }) => type === "Shipped"));
  },
  timeout,
);
