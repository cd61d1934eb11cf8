// Tests selection by a tenant's prefix, against a real node.
import assert from "node:assert/strict";
import { test } from "node:test";
import { startCairn } from "cairn-events/testing";

test("a tenant's prefix", async (t) => {
  const cairn = await startCairn();
  t.after(() => cairn.stop());
  const added = (stream: string) => ({ stream, type: "Added", data: {} });
  await cairn.defineProjection("tasks", {});
  await cairn.append(["a.task-1", "a.task-2", "b.task-1"].map(added));
  const page = await cairn.rowsPage("tasks", { prefix: "a.", limit: 1, count: true });
  assert.deepEqual([page.count, page.countCapped], [2, false]);
  const batches = cairn.followRows("tasks", { prefix: "a." });
  const nextKeys = async () => (await batches.next()).value.rows.map(({ key }) => key);
  assert.deepEqual(await nextKeys(), ["a.task-1", "a.task-2"]);
  await cairn.decide({
    query: { stream_prefix: "a." },
    begin: 0,
    fold: (count: number) => count + 1,
    decide: async (count: number) => {
      await cairn.append([added("b.task-2")]); // must not conflict
      return [added(`a.task-${count + 1}`)];
    },
  });
  assert.deepEqual(await nextKeys(), ["a.task-3"]);
  assert.equal((await cairn.erase({ stream_prefix: "a.", reason: "test" })).events, 3);
  await assert.rejects(cairn.deleteStreams("a.", { dry_run: true } as never), /dry_run/);
  assert.equal((await cairn.deleteStreams("a.", { dryRun: true })).streams, 3);
  assert.equal((await cairn.deleteStreams("a.")).streams, 3);
  assert.equal((await cairn.deleteStreams("a.")).streams, 0);
  const warn = t.mock.method(console, "warn", () => {});
  assert.deepEqual((await cairn.rowsPage("tasks", { prefix: "b*" })).rows, []);
  assert.match(warn.mock.calls[0]?.arguments[0], /is not a pattern/);
});
