// Tests recorded decisions against a real node.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Cairn } from "cairn-events";
import { startCairn } from "cairn-events/testing";

test("recordDecisions stores the selection, and repeated commands are still deduplicated", async (t) => {
  await using plain = await startCairn();
  const cairn = new Cairn({ nodes: [plain.url], recordDecisions: true });
  t.after(() => cairn.close());
  const noted = { type: "Noted", data: { n: 1 }, id: "once", meta: { model: "m" } };
  const [streams, items] = [["note-1"], [{ tags: ["x"] }]];
  for (const client of [cairn, cairn, plain])
    await client.decide({ streams, query: items, begin: () => 0, fold: (n) => n + 1, decide: () => [noted] });
  assert.deepEqual(noted.meta, { model: "m" });
  await cairn.defineProjection("note", { match: { category: "note" } });
  const row = { projection: "note", key: "note-1" };
  for (const client of [cairn, plain]) await client.decide({ row, decide: () => [{ type: "Noted", data: { n: 2 } }] });
  const decideWith = (value: unknown) =>
    cairn.decide({ row, decide: () => [{ type: "Noted", data: { n: 3 }, meta: { decided_on: value } }] });
  for (const own of ["2026-03-01", new Date(0), null, { row: 7 }, { streams: [1] }, { streams, by: "ann" }])
    await assert.rejects(decideWith(own), /would overwrite meta.decided_on/);
  await decideWith({ streams, query: {} });
  const stored = [];
  for await (const event of cairn.read("note-1")) stored.push(event.meta);
  assert.deepEqual(stored, [
    { model: "m", decided_on: { streams, query: { items } } },
    { decided_on: { row } },
    undefined,
    { decided_on: { row } },
  ]);
});
