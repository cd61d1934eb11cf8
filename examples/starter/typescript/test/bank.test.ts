import assert from "node:assert/strict";
import { test } from "node:test";
import { SchemaViolation } from "cairn-events";
import { ProcessTest, startCairn } from "cairn-events/testing";
import { deposit, largestAccounts, pins, requestPayout, withdraw } from "../src/bank.js";
import { definition, payout, work } from "../src/payout.js";

/** Starts a temporary node with the definitions folder. */
const start = () => startCairn({ definitions: "definitions", ...pins });

test("mistakes are not stored", async () => {
  await using cairn = await start();
  await deposit(cairn, "ada", "1", { amount: 100 });
  await assert.rejects(withdraw(cairn, "ada", "1", { amount: 101 }), /insufficient funds/);
  await assert.rejects(requestPayout(cairn, "ada", "1", { amount: 20, due: "31.02.2027" }), SchemaViolation);
  await assert.rejects(cairn.append("account-ada", { type: "FundsWithdrwan", data: { amount: 101 } }), /not pinned/);
});

test("the list counts a retried deposit once", async () => {
  await using cairn = await start();
  await deposit(cairn, "ada", "1", { amount: 100 });
  await deposit(cairn, "ben", "1", { amount: 300 });
  await deposit(cairn, "ben", "1", { amount: 300 });
  assert.deepEqual(await largestAccounts(cairn), [
    { account: "ben", balance: 300 },
    { account: "ada", balance: 100 },
  ]);
});

test("the worker sends a due payout", { timeout: 120_000 }, async (t) => {
  await using cairn = await start();
  await deposit(cairn, "ada", "1", { amount: 100 });
  await requestPayout(cairn, "ada", "1", { amount: 20, due: "2020-01-01T00:00:00Z" });
  const stop = new AbortController();
  const awaitPayment = async () => {
    for await (const event of cairn.follow({ stream: "payout-ada_1", signal: t.signal })) {
      if (event.type === "PaymentSent") break;
    }
    stop.abort();
  };
  await Promise.all([work(cairn, stop.signal), awaitPayment()]);
  assert.deepEqual(await largestAccounts(cairn), [{ account: "ada", balance: 80 }]);
});

// This test uses a simulated clock, and no node.
test("a declined payout is returned when it is due", async () => {
  const payouts = new ProcessTest("payout", payout, definition);
  const due = new Date((await payouts.now()).getTime() + 24 * 60 * 60 * 1000).toISOString();
  const data = { amount: 5000, due };
  await payouts.append({ type: "PayoutRequested", stream: "account-ada", tags: ["payout:ada_1"], data });
  assert.equal(payouts.events("account-ada").at(-1)?.type, "FundsWithdrawn");
  await payouts.advance("24h");
  assert.equal(payouts.events("account-ada").at(-1)?.type, "FundsDeposited");
});
