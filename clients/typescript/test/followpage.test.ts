// Tests live pages, against a real node.
import assert from "node:assert/strict";
import { test } from "node:test";
import { startCairn } from "cairn-events/testing";

test("a live page follows its rows and their count", async (t) => {
  const cairn = await startCairn();
  t.after(() => cairn.stop());
  const add = (...streams: string[]) => cairn.append(streams.map((stream) => ({ stream, type: "Added", data: {} })));
  await cairn.defineProjection("tasks", {});
  const pages = cairn.followPage("tasks", { limit: 2, count: true });
  const nextPage = async () => {
    const { rows, count } = (await pages.next()).value;
    return [rows.map(({ key }) => key), count];
  };
  assert.deepEqual(await nextPage(), [[], 0]);
  await add("b", "c", "d");
  assert.deepEqual(await nextPage(), [["b", "c"], 3]);
  await add("a");
  assert.deepEqual(await nextPage(), [["a", "b"], 4]);
  await cairn.delete("b");
  assert.deepEqual(await nextPage(), [["a", "c"], 3]);
});
