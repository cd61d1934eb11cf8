// Tests the client's management methods against a real node.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { BadDefinition, Cairn, ConditionFailed, NotFound, Park } from "cairn-events";
import { startCairn, type TestCairn } from "cairn-events/testing";

let cairn: TestCairn;
before(async () => {
  cairn = await startCairn();
});
after(() => cairn.stop());

test("projections, rows and lookups", async (t) => {
  const events = Array.from({ length: 1_002 }, (_, n) => ({
    stream: `slot-${1_000 + n}`,
    type: "Opened",
    id: "e",
    data: { n },
  }));
  const { first_position } = await cairn.append(events.slice(0, 501));
  await cairn.append(events.slice(501));
  for (const event of [cairn.event(first_position), cairn.eventAt("slot-1000", 1), cairn.eventById("slot-1000", "e")])
    assert.deepEqual((await event).data, { n: 0 });
  assert.deepEqual([await cairn.head("slot-1000"), await cairn.head("slot-0")], [1, 0]);
  assert.equal((await cairn.streams({ prefix: "slot" }).toArray()).length, 1_002);
  assert.equal((await cairn.names("type", { prefix: "Open" }).toArray())[0]?.events, 1_002);
  assert.equal((await cairn.count({ category: "slot" })).events, 1_002);
  assert.equal((await cairn.whoAmI()).required, false);

  const definition = { match: { category: "slot" } };
  assert.equal((await cairn.tryProjection(definition, { limit: 1 })).rows.length, 1);
  await assert.rejects(cairn.defineProjection("slots", { key: "(" }), BadDefinition);
  const { generation } = await cairn.defineProjection("slots", definition);
  assert.equal((await cairn.projections()).find(({ name }) => name === "slots")?.state, "live");
  await assert.rejects(cairn.waitLive("slots", generation - 1), { code: "not-live" });

  const { next } = await cairn.rowsPage("slots", { where: "state.n > 4", limit: 2 });
  assert.equal((await cairn.rowsPage("slots", { after: next })).rows[0]?.key, "slot-1007");
  assert.equal((await cairn.rows("slots", { limit: 501 }).toArray()).length, 501);
  const warn = t.mock.method(console, "warn", () => undefined);
  await assert.rejects(cairn.rows("slots", { where: "state.m > 4" }).toArray(), /where failed for 1002 rows/);
  const misspelled = cairn.rows("slots", { where: "state.n > 4 && state.m > 4" });
  assert.deepEqual([await misspelled.toArray(), misspelled.failed?.rows, warn.mock.callCount()], [[], 997, 1]);
  assert.equal((await cairn.row("slots", "slot-1000", { origins: true })).origins?.events.length, 1);
  await cairn.append("slot-1000", Array(150).fill({ type: "Changed", data: {} }));
  assert.equal((await cairn.rowHistory("slots", "slot-1000").toArray()).length, 151);

  const position = await cairn.position();
  await assert.rejects(cairn.followRows("slots", { checkpoint: position }).next(), TypeError);
  await assert.rejects(cairn.followRows("slots", { after: position, signal: AbortSignal.timeout(20) }).next(), {
    name: "TimeoutError",
  });
  using impatient = new Cairn({ nodes: cairn.url, attemptTimeout: 500, retryFor: 0 });
  await impatient.request("GET", `/v1/projections/slots/changes?after=${position}&wait=600ms`);
  await cairn.deleteProjection("slots");
  await assert.rejects(cairn.projection("slots"), NotFound);
});

test("schemas", async () => {
  const first = { schema: { type: "object" } };
  await cairn.trySchema("Paid", 1, first);
  assert.equal((await cairn.registerSchema("Paid", 1, first)).created, true);
  await cairn.append("bill-1", { type: "Paid", data: { euros: 1 } });
  await cairn.defineProjection("bills", { match: { types: ["Paid"] } });
  await cairn.registerSchema("Paid", 2, {
    ...first,
    upcast: "{'cents': data.euros * 100}",
    examples: [{ old: { euros: 1 }, new: { cents: 100 } }],
  });
  assert.deepEqual((await cairn.row("bills", "bill-1")).state, { cents: 100 });
  assert.deepEqual(await cairn.schema("Paid", 1), first);
});

test("deletion, expiry and erasure", async () => {
  await cairn.append("patient-1", { type: "Registered", data: "Ada", tags: ["patient:1"] });
  assert.equal((await cairn.planDeletion("patient-1")).events, 1);
  await assert.rejects(cairn.delete("patient-1", { version: 2 }), ConditionFailed);
  assert.equal((await cairn.planExpiry("patient", "30d")).streams, 0);
  assert.deepEqual((await cairn.expiry()).rules, []);
  assert.equal((await cairn.planErasure({ tag: "patient:1" })).events, 1);
  assert.deepEqual(await cairn.erasures(), []);
  for (const attempt of ["first", "repeated"])
    assert.equal((await cairn.erase({ tag: "patient:1", reason: "request 17" }, { wait: true })).gone, true, attempt);
});

test("consumer groups and parked events", async () => {
  await cairn.defineGroup("mailer", { match: { category: "mail" } });
  const { first_position } = await cairn.append(["mail-1", "mail-2"].map((stream) => ({ stream, type: "Queued" })));
  const stop = new AbortController();
  const park = ({ stream }: { stream: string }) => {
    if (stream === "mail-2") stop.abort();
    throw new Park("no address");
  };
  await assert.rejects(cairn.work("mailer", park, { signal: stop.signal }), { name: "AbortError" });
  assert.equal(await cairn.dropParked("mailer", []), 0);
  await assert.rejects(cairn.dropParked("mailer", undefined as never), TypeError);
  assert.equal((await cairn.parked("mailer").toArray()).length, 2);
  assert.equal(await cairn.dropParked("mailer", [first_position]), 1);
  assert.equal(await cairn.retryParked("mailer", "all"), 1);
  assert.equal((await cairn.group("mailer")).waiting, 1);
  assert.deepEqual(await cairn.delayed("mailer").toArray(), []);
  assert.ok((await cairn.pauseGroup("mailer")).paused);
  assert.ok(!(await cairn.resumeGroup("mailer")).paused);
  assert.equal((await cairn.seekGroup("mailer", { position: 0 })).waiting, 2);
  await cairn.deleteGroup("mailer");
  assert.deepEqual(await cairn.groups().toArray(), []);
  await cairn.defineProcess("remind", { key: "visit", begins: "Booked" });
  assert.deepEqual(await cairn.processCancellations("remind"), []);
});
