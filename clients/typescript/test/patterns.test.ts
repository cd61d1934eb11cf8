// The examples of the manual and examples/readmodel/README.md that need a test fixture.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cairn, Erased, type Recorded, reactionId } from "cairn-events";
import { FaultyNodes } from "./faulty.js";

function forget(names: Map<number, string>, { stream, type, data }: Recorded): void {
  if (stream === "$erasures" && type === "payloads-erased")
    for (const position of data.positions) names.delete(position);
}

async function reverse(cairn: Cairn, event: Recorded): Promise<void> {
  const cancelled = { type: "OrderCancelled", id: await reactionId(event, "reverse"), compensates: event.id };
  await cairn.append(event.stream, cancelled);
}

let faulty: FaultyNodes;
before(async () => {
  faulty = await FaultyNodes.start();
});
after(() => faulty.stop());

test("a read model removes erased data", { timeout: 20_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  for (const name of ["Ann", "Ben"])
    await cairn.append("people", { type: "Named", data: { name }, tags: [`person:${name}`] });
  const names = new Map<number, string>();
  for await (const event of cairn.follow()) {
    if (event.type === "Named") {
      names.set(event.position, event.data.name);
      if (event.data.name === "Ben")
        await cairn.request("POST", "/v1/erasures", { tag: "person:Ann", reason: "asked for" });
    }
    forget(names, event);
    if (event.stream === "$erasures") break;
  }
  assert.deepEqual([...names.values()], ["Ben"]);
});

test("a reversal that is appended again is stored once", { timeout: 20_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  await cairn.append("order-7", { type: "OrderPlaced" });
  const [placed] = await cairn.read("order-7").toArray();
  assert.ok(placed);
  for (let i = 0; i < 2; i++) await reverse(cairn, placed);
  const events = await cairn.read("order-7").toArray();
  assert.deepEqual(
    events.map(({ type, compensates }) => [type, compensates]),
    [
      ["OrderPlaced", undefined],
      ["OrderCancelled", placed.id],
    ],
  );
});

test("a decision throws on an erased event only with failOnErased", { timeout: 20_000 }, async () => {
  const cairn = new Cairn(await faulty.begin("{}"));
  await cairn.append("account-7", [{ type: "FundsDeposited" }, { type: "FundsWithdrawn", data: {}, tags: ["gone"] }]);
  await cairn.request("POST", "/v1/erasures", { tag: "gone", reason: "asked for" });
  const decider = {
    streams: ["account-7"],
    begin: "",
    fold: async (state: string, event: Recorded) => `${state} ${event.erased ?? false}`,
    decide: () => [{ type: "FundsWithdrawn" }],
  };
  const failing = cairn.decide({ ...decider, failOnErased: true });
  await assert.rejects(failing, new Erased({ stream: "account-7", version: 2, position: 3 }));
  assert.equal((await cairn.decide(decider)).state, " false true");
});
