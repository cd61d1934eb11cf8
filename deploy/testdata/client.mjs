// Uses the node that the environment names, for proxy_test.go. No attempt has a time limit, so one that hangs is noticed.
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { Cairn } from "../../clients/typescript/dist/index.js";

const cairn = new Cairn({ attemptTimeout: 3_600_000 });
const stream = "typescript-a/b c";
const [rounds, each] = [8, 50];
for (let round = 0; round < rounds; round++) {
  await Promise.all(Array.from({ length: each }, () => cairn.append(stream, { type: "Added", data: "x".repeat(1000) })));
  const reads = Array.from({ length: each }, () => cairn.read(stream, { descending: true, limit: 1 }).toArray());
  for (const [last] of await Promise.all(reads)) assert.equal(last.version, (round + 1) * each);
  await setTimeout(200); // after a second, the client knows whether it can share connections
}
const versions = (await cairn.read(stream).toArray()).map(({ version }) => version);
assert.deepEqual(
  versions,
  Array.from({ length: rounds * each }, (_, i) => i + 1),
);

const after = await cairn.position();
await cairn.defineGroup("typescript", { match: { types: ["TypeScriptAsked"] } });
await cairn.append(stream, { type: "TypeScriptAsked" });
const stop = new AbortController();
let work;
for await (const event of cairn.follow({ streamPrefix: "typescript-", after })) {
  if (event.type === "Answered") break;
  work = cairn.work("typescript", () => [{ type: "Answered" }], { signal: stop.signal });
}
stop.abort();
await assert.rejects(work, { name: "AbortError" });
