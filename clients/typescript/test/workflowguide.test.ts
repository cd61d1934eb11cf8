// Runs the examples of docs/processes.md.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { Failure, type Process, type Step } from "cairn-events";
import { ProcessTest } from "cairn-events/testing";

const ask = async (what: string, amount: number, _key: string) => `${what} ${amount}`;

async function fulfil(p: Process) {
  if (p.begun.erased) throw new Failure("the order was erased");
  const stock = (type: string) => (step: Step) => {
    step.also.push({ type, stream: "stock", tags: p.begun.tags ?? [] });
  };
  await p.do("StockReserved", stock("ItemTaken"));
  p.onFailure("StockReleased", stock("ItemReturned"));

  const amount = Math.floor(p.begun.data.total / 10);
  const deposit = await p.do("DepositCharged", (step) => ask("charge", amount, step.key));
  p.onFailure("DepositRefunded", (step) => ask(`refund ${deposit}`, amount, step.key));

  const paid = await p.named("payment").wait(["PaymentReceived", "OrderCancelled"], "15m");
  if (!paid) throw new Failure("not paid in time");
  if (paid.type === "OrderCancelled") throw new Failure("cancelled");
  await p.do("OrderShipped", (step) => ask("ship", 1, step.key));
}

async function expire(p: Process) {
  if (await p.named("payment").wait("HoldPaid", "15m")) return;
  await p.decide("HoldChecked", {
    streams: [p.begun.stream],
    begin: () => false,
    fold: (ended: boolean, event) => ended || event.type === "HoldPaid" || event.type === "HoldExpired",
    decide: (ended: boolean) => (ended ? [] : [{ type: "HoldExpired" }]),
  });
}

test("the workflow guide shows this code", async () => {
  const read = (path: string) => readFile(new URL(path, import.meta.url), "utf8");
  const source = await read("../test/workflowguide.test.ts");
  const blocks = [...(await read("../../../docs/processes.md")).matchAll(/```ts\n(.*?)```/gs)];
  assert.equal(blocks.length, 2);
  for (const [, code = ""] of blocks)
    for (const part of code.split(/(?<=^import .*\n)\n/m)) assert.ok(part && source.includes(part), part);
});

test("the guide's workflow ships or compensates", async (t) => {
  const hears = ["PaymentReceived", "OrderCancelled"];
  const shop = new ProcessTest("fulfil", fulfil, { key: "order", begins: "OrderPlaced", hears, strict: true });
  t.after(() => shop.close());
  for (const n of [1, 2, 3]) await shop.append({ type: "OrderPlaced", data: { total: 90 }, tags: [`order:${n}`] });
  await shop.append({ type: "PaymentReceived", tags: ["order:1"] }, { type: "OrderCancelled", tags: ["order:2"] });
  await shop.advance("15m");

  const receipts = (stream: string) => shop.events(stream).flatMap((e) => (typeof e.data === "string" ? [e.data] : []));
  assert.deepEqual(receipts("fulfil-1"), ["charge 9", "ship 1"]);
  for (const stream of ["fulfil-2", "fulfil-3"]) assert.deepEqual(receipts(stream), ["charge 9", "refund charge 9 9"]);
  const stock = shop.events("stock").map((e) => e.type);
  assert.deepEqual(stock, ["ItemTaken", "ItemTaken", "ItemTaken", "ItemReturned", "ItemReturned"]);
});

test("the guide's deciding step expires only an unpaid hold", async (t) => {
  const holds = new ProcessTest("expire", expire, {
    key: "hold",
    begins: "HoldPlaced",
    hears: ["HoldPaid"],
    strict: true,
  });
  t.after(() => holds.close());
  for (const n of [1, 2, 3]) await holds.append({ type: "HoldPlaced", stream: `hold-${n}`, tags: [`hold:${n}`] });
  await holds.append({ type: "HoldPaid", stream: "hold-1", tags: ["hold:1"] });
  await holds.append({ type: "HoldPaid", stream: "hold-2" }); // without the tag, only the deciding step sees this payment
  await holds.advance("15m");

  const last = [1, 2, 3].map((n) => holds.events(`hold-${n}`).at(-1)?.type);
  assert.deepEqual(last, ["HoldPaid", "HoldPaid", "HoldExpired"]);
});
