// Tests `decide` while events are erased or deleted. Setting CAIRN_BIN to release 0.6 tests the fallback for old nodes.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type AnyEvent, aggregate, Cairn, ConditionFailed, type Recorded } from "cairn-events";
import { startCairn, type TestCairn } from "cairn-events/testing";
import { Cluster } from "../dist/cluster.js";

let cairn: TestCairn;
before(async () => {
  cairn = await startCairn();
  await cairn.defineProjection("sums", {
    match: { category: "s" },
    init: { n: 0 },
    when: { T: "{'n': state.n + event.data}" },
  });
});
after(() => cairn.stop());

class Sum {
  n = 0;
}

function fold(state: Sum, event: Recorded): Sum {
  state.n += event.data ?? 0;
  return state;
}

const summing = { begin: () => ({ n: 0 }), fold };
const cached = aggregate(summing);
const sources = {
  stream: (stream: string) => ({ streams: [stream], ...summing }),
  "linearizable read": (stream: string) => ({ streams: ["missing", stream], ...summing, linearizable: true }),
  "64 streams": (stream: string) => ({ streams: [...Array(63).keys(), stream].map(String), ...summing }),
  query: (stream: string) => ({ query: { streams: [stream] }, ...summing }),
  aggregate: (stream: string) => ({ streams: [stream], aggregate: cached }),
  row: (key: string) => ({ row: { projection: "sums", key } }),
};
const removals = [
  (stream: string) => cairn.erase({ stream, reason: "test" }),
  (stream: string) => cairn.delete(stream),
];

async function funded(): Promise<string> {
  const stream = `s-${crypto.randomUUID()}`;
  await cairn.append(stream, { type: "T", data: 100 });
  return stream;
}

for (const [name, source] of Object.entries(sources))
  test(`a removal before the append causes a new decision: ${name}`, async () => {
    for (const remove of removals) {
      const stream = await funded();
      const seen: number[] = [];
      const decide = async ({ n }: Sum) => {
        if (seen.push(n) === 1) await remove(stream);
        return [{ stream: "copies", type: "Copied", data: n }];
      };
      const { position } = await cairn.decide<AnyEvent, Sum>({ ...source(stream), decide });
      assert.deepEqual([seen[0], (await cairn.event(position)).data], [100, 0]);
    }
  });

test("a removal between two requests restarts the read before anything is folded", async (t) => {
  for (const remove of removals) {
    const streams = [await funded(), await funded()];
    const { mock } = t.mock.method(
      Cluster.prototype,
      "request",
      async function (this: Cluster, ...call: Parameters<Cluster["request"]>) {
        mock.restore();
        const answer = await this.request(...call);
        for (const stream of streams) await remove(stream);
        return answer;
      },
    );
    await cairn.load(aggregate({ begin: () => undefined, fold: (_, { data }) => void assert.equal(data, null) }), {
      streams,
    });
  }
});

test("a class instance as begin survives a conflict", async () => {
  const stream = await funded();
  const decide = async ({ n }: Sum) => {
    if (n === 100) await cairn.append(stream, { type: "T", data: 1 });
    return [{ type: "Copied" }];
  };
  assert.equal((await cairn.decide({ streams: [stream], begin: new Sum(), fold, decide })).state.n, 101);
});

test("a decision gives up if every read is stale", async (t) => {
  using impatient = new Cairn({ nodes: cairn.url, token: "", retryFor: 0 });
  const stale = { text: '{"events":[],"stale":true}', log: "", position: 1 };
  const { mock } = t.mock.method(Cluster.prototype, "request", async () => stale);
  await assert.rejects(impatient.load(cached, { streams: ["a"] }), ConditionFailed);
  assert.equal(mock.callCount(), 30);
});
