// Tests local reads, the aggregate cache, decisions based on projection rows, and multiplexed reads against real nodes.
import assert from "node:assert/strict";
import { once } from "node:events";
import { Agent, createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { type AnyEvent, aggregate, Cairn, NotFound, RowStopped } from "cairn-events";
import { given, startCairn } from "cairn-events/testing";
import { seeded } from "./random.js";

const fold = (state: unknown[], event: AnyEvent) => [...state, event.data];
const copy = (state: unknown[]) => [{ stream: "copy", type: "Copied", data: state }];
const numbered = (...numbers: number[]) => numbers.map((data) => ({ type: "T", data }));

function transcripts(cache = {}) {
  const folded = { count: 0 };
  const counting = (state: unknown[], event: AnyEvent) => {
    folded.count += 0.5; // each event is folded twice
    state.push(event.data);
    return state;
  };
  return { folded, cached: aggregate({ begin: (): unknown[] => [], fold: counting, cache }) };
}

async function upcast(cairn: Cairn, version: number) {
  if (version === 2) await cairn.registerSchema("T", 1, { schema: {} });
  await cairn.registerSchema("T", version, { schema: {}, upcast: "data + 100", examples: [{ old: 1, new: 101 }] });
}

/**
 * Returns a client behind a proxy that can replay a stale read, or omit `basis` (the read position) like an old
 * node.
 */
async function proxied(t: TestContext, direct: Cairn) {
  const node = (await direct.cluster()).members[0]?.http ?? "";
  const proxy = { reads: [] as string[], old: false, stale: undefined as Response | undefined };
  const server = createServer(async (incoming, outgoing) => {
    const { url = "", method, headers } = incoming;
    if (url.includes("/events?")) proxy.reads.push(url);
    if (proxy.stale && url.includes("consistency=local"))
      return void outgoing.writeHead(200, Object.fromEntries(proxy.stale.headers)).end(await proxy.stale.text());
    const forwarded = request(node + url, { method, headers }, async (response) => {
      const body = await text(response).catch(() => "");
      delete response.headers["content-length"];
      outgoing.writeHead(response.statusCode ?? 0, response.headers);
      outgoing.end(proxy.old ? body.replace('"basis":', '"unknown":') : body);
    });
    incoming.pipe(forwarded.on("error", () => outgoing.destroy()));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const cairn = new Cairn({
    nodes: [`http://127.0.0.1:${(server.address() as AddressInfo).port}`],
    fixed: true,
    token: "",
  });
  return { cairn, proxy, node };
}

test("a decision reflects changes that its first read missed", async (t) => {
  await using direct = await startCairn();
  const third = { id: "third", type: "T", data: 3 };
  const add = (stream: string) => direct.append(stream, third);
  const cases: [unknown[], (stream: string) => unknown, (() => AnyEvent[])?][] = [
    [[1, 2], () => undefined],
    [[1, 2, 3], add],
    [[1, 2, 3], add, () => []],
    [[1, 2, 3], add, () => [third]],
    [[1, 2, 3], add, () => [{ type: "" }]],
    [[1, 2, 3], add, () => assert.fail("refused")],
    [[2], (stream) => direct.delete(stream, { before: 2 })],
    [[null, null], (stream) => direct.erase({ stream, reason: "test" })],
    [[101, 102], () => upcast(direct, 2)],
  ];
  for (const [i, [expected, change, ifStale]] of cases.entries()) {
    const { cairn, proxy, node } = await proxied(t, direct);
    const { last_position } = await cairn.append(`s-${i}`, numbered(1, 2));
    // The first read shows the client that the node can detect stale reads, which enables local reads. The node may
    // have appended a system event since last_position.
    const { position } = await cairn.load(transcripts().cached, { streams: ["other"] });
    assert.ok(position >= last_position);
    proxy.reads.length = 0;
    proxy.stale = await fetch(`${node}/v1/streams/s-${i}/events?consistency=local`);
    await change(`s-${i}`);
    const decide = (state: unknown[]) => (ifStale && state.length < 3 ? ifStale() : copy(state));
    const { state, appended } = await cairn.decide({ streams: [`s-${i}`], begin: [], fold, decide });
    assert.deepEqual([state, appended?.version], [expected, i + 1]);
    assert.match(proxy.reads[0] ?? "", new RegExp(`min_position=${position}%40.*consistency=local`));
    assert.equal(proxy.reads.length === 1, i === 0);
  }
});

test("cached and uncached states are equal in a random history", async (t) => {
  await using cairn = await startCairn();
  const random = seeded(t);
  const { cached, folded } = transcripts();
  const query = [{ tags: ["t0"] }];
  const boundaries = [{ streams: ["s0"] }, { streams: ["s0", "s1"] }, { query }, { streams: ["s1"], query }];
  let schema = 1;
  let total = 0;
  for (let step = 0; step < 150; step++) {
    const stream = `s${random(2)}`;
    const event = { type: "T", data: step, tags: [`t${random(2)}`] };
    const { version = 0 } = await cairn.append(stream, event);
    const n = random(40);
    if (n === 0) await cairn.erase({ stream, reason: "test" });
    if (n === 1) await cairn.delete(stream);
    if (n === 2 && version > 4) await cairn.delete(stream, { before: version - 3 });
    if (n === 3) await upcast(cairn, ++schema);
    const boundary = boundaries[random(4)] ?? {};
    const expected = await cairn.decide({ ...boundary, begin: [], fold, decide: () => [], linearizable: true });
    const { state } = random(2)
      ? await cairn.load(cached, boundary)
      : await cairn.decide({ ...boundary, aggregate: cached, decide: () => [{ ...event, stream }] });
    assert.deepEqual(state, expected.state, `step ${step}`);
    total += state.splice(0).length; // must not affect the cache
  }
  assert.ok(folded.count < total * 0.75, `folded ${folded.count} of ${total}`);
});

test("the cache is bounded, expires, and is bypassed with old nodes", async (t) => {
  await using direct = await startCairn();
  const { cairn, proxy } = await proxied(t, direct);
  for (const stream of "abc") await cairn.append(stream, numbered(1));
  const folds = async ({ cached, folded }: ReturnType<typeof transcripts>, streams: string) => {
    folded.count = 0;
    for (const stream of streams) await cairn.load(cached, { streams: [stream] });
    return folded.count;
  };
  const small = transcripts({ entries: 2 });
  assert.equal(await folds(small, "abacab"), 4);
  const brief = transcripts({ maxAge: "1ms" });
  await folds(brief, "a");
  await sleep(5);
  assert.equal(await folds(brief, "a"), 1);
  const instance = aggregate({ begin: () => [new URL("http://localhost")], fold: (state) => state });
  await assert.rejects(cairn.load(instance, { streams: ["a"] }), /clone is required/);
  proxy.old = true;
  assert.equal(await folds(small, "aa"), 2);
  await given(small.cached, numbered(1))
    .when(copy)
    .thenEvents(copy([1]));
});

test("a decision from a row", async () => {
  await using cairn = await startCairn();
  const row = { projection: "sum", key: "n-1" };
  const seen: number[] = [];
  const decide = async ({ sum }: { sum: number }) => {
    if (seen.push(sum) === 1) await cairn.append("n-1", numbered(100));
    if (seen.length === 2) await cairn.delete("n-1");
    return [{ type: "T", data: "no number" }];
  };
  await assert.rejects(cairn.decide({ row, decide }), NotFound);
  const definition = { match: { category: "n" }, init: { sum: 5 }, when: { T: "{'sum': state.sum + event.data}" } };
  await cairn.defineProjection("sum", definition);
  const { appended } = await cairn.decide({ row, decide });
  assert.deepEqual(seen, [5, 105, 5]);
  await assert.rejects(
    cairn.decide({ row, decide }),
    (e) => e instanceof RowStopped && e.position === appended?.last_position,
  );
  await assert.rejects(cairn.decide({ row: { ...row, key: "m-1" }, decide }), /must be keyed/);
});

test("frequent reads share a connection and return the same", { timeout: 120_000 }, async (t) => {
  await using cairn = await startCairn();
  await cairn.append("größe/1", { type: "T", data: [2n ** 60n, "ä\n"] });
  await cairn.append("long", numbered(...Array(300).keys()));
  const read = () =>
    Promise.all(["größe/1", "missing", "long"].map((name) => cairn.read(name).toArray().catch(String)));
  const expected = await read();
  const requests = t.mock.method(Agent.prototype as unknown as { addRequest(): void }, "addRequest");
  do {
    requests.mock.resetCalls();
    await cairn.read("größe/1", { signal: t.signal }).toArray();
  } while (requests.mock.callCount() > 0);
  assert.deepEqual(await read(), expected);
});
