import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Cairn } from "cairn-events";
import { QueuePlace, type Turns } from "../dist/turns.js";
import { FaultyNodes } from "./faulty.js";

let faulty: FaultyNodes;
before(async () => {
  faulty = await FaultyNodes.start();
});
after(() => faulty.stop());

type Chosen = { streams: string[] } | { query: { tags: string[] }[] };
const counting = { begin: 0, fold: (n: number) => n + 1 };
const event = (type: string) => ({ stream: "a", type, tags: ["x"] });

/** Runs a decision that conflicts once. Its retry calls `meanwhile`, while competing decisions must queue. */
async function inTurn(chosen: Chosen, meanwhile: (cairn: Cairn) => Promise<void>): Promise<Cairn> {
  const cairn = new Cairn(await faulty.begin("{}"));
  const decide = async (n: number) => {
    if (n === 0) await cairn.append([event("Other")]);
    if (n === 1) await meanwhile(cairn);
    return [event("First")];
  };
  await cairn.decide({ ...chosen, ...counting, decide });
  return cairn;
}

/** Starts a decision, and returns after its first call of `decide`. `calls` resolves to the total number of calls. */
async function start(cairn: Cairn, chosen: Chosen, type: string, signal = new AbortController().signal) {
  let calls = 0;
  const decide = () => {
    calls++;
    return [event(type)];
  };
  const made = cairn.decide({ ...chosen, ...counting, decide, signal });
  while (calls === 0) await setImmediate();
  return { calls: made.then(() => calls) };
}

const types = async (cairn: Cairn) => (await cairn.read("a").toArray()).map(({ type }) => type);

for (const chosen of [{ streams: ["b", "a"] }, { query: [{ tags: ["x"] }] }]) {
  test(`decisions take turns in order, on ${Object.keys(chosen)}`, { timeout: 120_000 }, async (t) => {
    const timer = setTimeout; // the mock below extends the queue's one-second timeout for slow machines
    t.mock.method(globalThis, "setTimeout", (run: () => void, ms: number) => timer(run, ms === 1_000 ? 60_000 : ms));
    const calls: Promise<number>[] = [];
    const cairn = await inTurn(chosen, async (cairn) => {
      const stop = new AbortController();
      const stopped = await start(cairn, chosen, "Stopped", stop.signal);
      for (const type of "ABC") calls.push((await start(cairn, chosen, type)).calls);
      stop.abort(new Error("enough"));
      await assert.rejects(stopped.calls, /enough/);
      await cairn.decide({ ...chosen, ...counting, decide: () => [] }); // a decision without events is not queued
    });
    assert.deepEqual(await Promise.all(calls), [2, 2, 2]);
    assert.deepEqual(await types(cairn), ["Other", "First", "A", "B", "C"]);
  });
}

test("a nested decision on the same stream does not deadlock", { timeout: 120_000 }, async () => {
  const chosen = { streams: ["a"] };
  const cairn = await inTurn(chosen, async (cairn) => {
    const inner = await start(cairn, chosen, "Inner");
    assert.equal(await inner.calls, 1);
  });
  assert.deepEqual(await types(cairn), ["Other", "Inner", "First"]);
});

test("an empty queue is removed", async () => {
  const turns: Turns = new Map();
  const [first, second] = [new QueuePlace(turns), new QueuePlace(turns)];
  assert.equal(await first.takeTurn("a", undefined), false);
  const waited = second.takeTurn("a", undefined);
  first.leave();
  assert.equal(await waited, true);
  second.leave();
  assert.equal(turns.size, 0);
});

test("decisions that need several turns do not deadlock", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] }); // the queue's timeout never fires
  const turns: Turns = new Map();
  const [first, second] = [new QueuePlace(turns), new QueuePlace(turns)];
  const queued = () => ["a", "b"].map((key) => turns.get(key)?.waiters.length);
  await first.takeTurn("a", undefined);
  await second.takeTurn("b", undefined);
  const [one, other] = [first.takeTurn("b", undefined), second.takeTurn("a", undefined)];
  assert.equal(await one, true);
  assert.deepEqual(queued(), [2, 1]);
  first.leave();
  assert.equal(await other, true);
  assert.deepEqual(queued(), [1, 1]);
  second.leave();
  assert.equal(turns.size, 0);
});
