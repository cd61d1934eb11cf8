// Tests appends of a renamed type by clients with and without pins, against a real node.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Cairn } from "cairn-events";
import { startCairn } from "cairn-events/testing";

const rename = { schema: {}, renamed: "Charged", upcast: "data", unnamed: 1, examples: [{ old: 1, new: 1 }] };
const toCents = { schema: {}, upcast: "data * 100", downcast: "data / 100", examples: [{ old: 1, new: 100 }] };
const charged = { type: "Charged", data: 7 };
const charge = (cairn: Cairn) =>
  cairn.decide({ streams: ["order-1"], begin: 0, fold: (n: number) => n + 1, decide: () => [charged] });

test("appends carry the pins of a renamed type", async (t) => {
  const unpinned = await startCairn();
  t.after(() => unpinned.stop());
  const connect = (schemas: Record<string, number>) => new Cairn({ nodes: unpinned.url, token: "", schemas });
  await unpinned.registerSchema("Paid", 1, { schema: {} });
  await unpinned.registerSchema("Paid", 2, rename);
  await assert.rejects(charge(unpinned), { code: "schema-violation" });
  using pinned = connect({ Paid: 2 });
  await charge(pinned);

  await unpinned.registerSchema("Charged", 1, toCents);
  using early = connect({ Paid: 2, "Später, 100%": 1 });
  for (let round = 0; round < 4; round++)
    await Promise.all(Array.from({ length: 16 }, () => early.append("order-1", charged)));
  using cents = connect({ Charged: 1 });
  const amounts: unknown[] = [];
  for await (const event of cents.read("order-1")) amounts.push(event.data);
  assert.deepEqual(amounts, Array(65).fill(700));
});
