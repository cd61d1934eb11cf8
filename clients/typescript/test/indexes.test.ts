// Tests paging through projection rows by a secondary index, against a real node.
import assert from "node:assert/strict";
import { test } from "node:test";
import { startCairn } from "cairn-events/testing";

test("pages of an index", async (t) => {
  const cairn = await startCairn();
  t.after(() => cairn.stop());
  const to = "Ørnes' 📦";
  await cairn.defineProjection("parcels", { indexes: { to: ["nocase(to)", "time(at)"] } });
  const events = Array.from({ length: 510 }, (_, n) => ({
    stream: `p-${n}`,
    type: "Sent",
    data: { to, at: new Date(n) },
  }));
  await cairn.append(events);
  const list = { index: "to", match: { to: to.toLowerCase() }, range: { at: { gt: new Date(1) } }, descending: true };
  const page = await cairn.rowsPage("parcels", { ...list, limit: 2 });
  const rest = cairn.rows("parcels", { ...list, after: page.next, where: "state.to == params.to", params: { to } });
  const keys = [...page.rows, ...(await rest.toArray())].map(({ key }) => key);
  assert.deepEqual(
    keys.reverse(),
    events.slice(2).map(({ stream }) => stream),
  );
  // @ts-expect-error: the types reject undefined too
  await assert.rejects(cairn.rowsPage("parcels", { index: "to", match: { to: undefined } }), /match.to is undefined/);
  const values = [{}, { gt: "" }, [], () => to, Symbol(), new Date(Number.NaN)];
  for (const match of [null, "", new Map([["to", to]]), ...values.map((value) => ({ to: value }))])
    await assert.rejects(cairn.rowsPage("parcels", { index: "to", match: match as never }), /match(\.to| must)/);
  assert.deepEqual((await cairn.rowsPage("parcels", { index: "to", match: { to: null } })).rows, []);
  await assert.rejects(
    cairn.rows("parcels", { where: "state.x == params.to", params: { to } }).toArray(),
    /where failed/,
  );
});
