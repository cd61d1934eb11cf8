// Tests deployed definitions, a worker and erasures together, against a real node.
import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { NotFound, Park, type Process } from "cairn-events";
import { startCairn } from "cairn-events/testing";

const definitions = fileURLToPath(new URL("../../testdata/definitions", import.meta.url));
const booked = { type: "Booked", tags: ["patient:7"], data: { mail: "ann" } };

test("startCairn reports a folder that cannot be applied", () =>
  assert.rejects(startCairn({ definitions: "missing" }), /no such file/));

test("a worker changes a definition and parks a process, which an erasure ends", async (t) => {
  await using cairn = await startCairn({ definitions });
  const { first_position } = await cairn.append("visit-7", booked);
  const warn = t.mock.method(console, "warn", () => undefined);
  const stop = new AbortController();
  const options = { key: "patient", begins: "Booked", hears: ["Moved"], signal: stop.signal };
  const run = async (p: Process) => {
    await p.do("Drafted", () => "hello");
    await p.do("Mailed", () => {
      stop.abort();
      throw new Park("no address");
    });
  };
  await cairn.defineProcess("remind", options);
  await assert.rejects(cairn.process("remind", run, options), { name: "AbortError" });
  assert.equal(warn.mock.callCount(), 1);
  assert.match(warn.mock.calls[0]?.arguments[0], /added Moved to/);
  assert.deepEqual(await cairn.processStatus("remind", "patient:7"), {
    state: "parked",
    reason: "Mailed: no address",
    paused: false,
  });
  assert.equal((await cairn.eventGroups(first_position)).groups[0]?.group, "remind");
  assert.equal((await cairn.eventChanges(first_position)).changes[0]?.key, "ann");
  assert.match(await cairn.receipt(first_position), /\n/);
  await cairn.retryProcess("remind", "patient:7");
  assert.equal((await cairn.processStatus("remind", "patient:7")).state, "running");
  await assert.rejects(
    cairn.rerunProcess("remind", "patient:7", { undoes: { Discarded: ["Drafted"], Logged: [] }, repeat: ["Mailed"] }),
    /cannot be rerun, because it has not ended/,
  );

  await assert.rejects(
    cairn.erase({ projection: "mail", row: "ann", reason: "r" }, { wait: true }),
    /unfinished \(1\)/,
  );
  const erasure = await cairn.erase({ stream: "visit-7", reason: "r" }, { endProcesses: true, wait: true });
  assert.equal(erasure.ended?.count, 1);
  await assert.rejects(cairn.processStatus("remind", "patient:7"), NotFound);

  await cairn.defineProcess("remind", { key: "patient", begins: "Moved", hears: ["Booked"] });
  assert.match(warn.mock.calls.at(-1)?.arguments[0], /from Booked to Moved/);
});

test("erase reports data that is written back, and a retention lock", async (t) => {
  await using cairn = await startCairn({ definitions });
  await cairn.append("visit-7", booked);
  t.mock.method(cairn, "erasure", async () => {
    await cairn.append("visit-7", { type: "Noted", data: "ann" });
    return { nodes: [{ gone: true, archive: { earlier: [{ kept_until: "2040-01-01T00:00:00Z" }] } }] };
  });
  const request = { projection: "mail", row: "ann", whole_streams: true, reason: "r" };
  await assert.rejects(cairn.erase(request, { wait: true }), /ErasureIncomplete.*still have data \(1,.*until 2040/);
});
