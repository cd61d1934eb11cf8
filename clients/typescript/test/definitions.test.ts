// Tests changes of projections and schemas that meet erasures and deletions, against a real node.
import assert from "node:assert/strict";
import { test } from "node:test";
import { startCairn } from "cairn-events/testing";

const total = (field: string) => ({
  match: { category: "till" },
  key: "'all'",
  init: { sum: 0 },
  when: { Sold: `{'sum': state.sum + event.data.${field}}` },
});

test("a rebuild continues a generation, and losing deleted events needs consent", async (t) => {
  const cairn = await startCairn();
  t.after(() => cairn.stop());
  for (const stream of ["till-1", "till-2", "till-3"])
    await cairn.append(stream, { type: "Sold", data: { amount: 5, net: 4 } });
  const { generation } = await cairn.defineProjection("takings", total("amount"));
  await cairn.erase({ stream: "till-1", reason: "request 17" }, { wait: true });
  assert.notEqual((await cairn.projection("takings")).generation, generation);
  await cairn.waitLive("takings", generation);

  await cairn.delete("till-2");
  await assert.rejects(cairn.defineProjection("takings", total("net")), { code: "drops-deleted" });
  await cairn.defineProjection("takings", total("net"), { dropDeleted: true });
  assert.deepEqual((await cairn.row("takings", "all")).state, { sum: 4 });
  await assert.rejects(cairn.waitLive("takings", generation), { code: "not-live" });

  await cairn.registerSchema("Sold", 1, { schema: {} }, { dropDeleted: ["takings"] });
  assert.equal((await cairn.types())[0]?.newest, 1);
});

test("a listing continues after an erasure, but not after a new definition", async (t) => {
  const cairn = await startCairn();
  t.after(() => cairn.stop());
  const events = Array.from({ length: 1_002 }, (_, i) => ({ stream: `till-${1_000 + i}`, type: "Sold" }));
  await cairn.append(events.slice(0, 501));
  await cairn.append(events.slice(501));
  const tills = { match: { category: "till" } };
  const { generation } = await cairn.defineProjection("tills", tills);
  const list = async (meanwhile: () => Promise<unknown>) => {
    const keys = [];
    for await (const { key } of cairn.rows("tills")) if (keys.push(key) === 1) await meanwhile();
    return keys;
  };

  const keys = await list(() => cairn.erase({ stream: "till-2001", reason: "request 17" }, { wait: true }));
  assert.notEqual((await cairn.projection("tills")).generation, generation);
  assert.deepEqual([keys.length, keys.at(-1)], [1_001, "till-2000"]);
  const redefine = () => cairn.defineProjection("tills", { ...tills, init: { open: true } });
  await assert.rejects(list(redefine), /new definition/);
});
