// Runs the example of docs/processes.md.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { Failure, type Process, ProcessTest, type Step } from "cairn-events";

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

test("the workflow guide shows this code", async () => {
  const read = (path: string) => readFile(new URL(path, import.meta.url), "utf8");
  const source = await read("../test/workflowguide.test.ts");
  const blocks = [...(await read("../../../docs/processes.md")).matchAll(/```ts\n(.*?)```/gs)];
  assert.equal(blocks.length, 1);
  for (const [, code] of blocks) assert.ok(code && source.includes(code), code);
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
