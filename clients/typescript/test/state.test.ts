// Neither the form of `begin` nor the cache may change a decision.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { runInNewContext } from "node:vm";
import { type AggregateOptions, type AnyEvent, aggregate, type DecisionModel, type StateFactory } from "cairn-events";
import { given, startCairn, type TestCairn } from "cairn-events/testing";
import { seeded } from "./random.js";

let cairn: TestCairn;
before(async () => {
  cairn = await startCairn();
});
after(() => cairn.stop());

const moved = (data: number) => ({ type: "Moved", data });
const sum = (moves: number[]) => moves.reduce((a, b) => a + b, 0);

class Account {
  moves: number[] = [];
  get balance() {
    return sum(this.moves);
  }
}

function push<S extends { moves: number[] }>(state: S, event: AnyEvent): S {
  state.moves.push(event.data);
  return state;
}

test("begin may be a factory or a class, and determines the type of the state", async () => {
  await cairn.append("rich", moved(100));
  for (const begin of [Account, () => new Account()]) {
    for (const [stream, balance] of Object.entries({ rich: 100, poor: 0 })) {
      const { state } = await cairn.decide({ streams: [stream], begin, fold: (s, e) => push(s, e), decide: () => [] });
      assert.equal(state.balance, balance);
    }
    await given({ begin, fold: (s, e) => push(s, e) }, [moved(5)])
      .when((s) => [moved(s.balance)])
      .thenEvents([moved(5)]);
  }
  const base = { streams: ["rich"], decide: () => [] };
  assert.equal((await cairn.decide({ ...base, begin: () => 0, fold: (n) => n + 1 })).state.toFixed(), "1");
  assert.equal((await cairn.decide({ ...base, begin: Set, fold: (set) => set.add(1) })).state.size, 1);
  await assert.rejects(cairn.decide({ ...base, begin: async () => 0, fold: (n) => n }), /not a promise/);
  const withValue: DecisionModel<AnyEvent, number> = { begin: 0, fold: (n) => n };
  withValue.begin satisfies number;
});

test("a factory must not reuse an object that the fold modifies", async () => {
  const initial = { moves: [] as number[] };
  await cairn.append("reused", moved(100));
  for (const stream of ["reused", "empty"])
    await assert.rejects(
      cairn.decide({ streams: [stream], begin: () => ({ ...initial }), fold: (s, e) => push(s, e), decide: () => [] }),
      /create that object inside begin/,
    );
});

test("cached and uncached decisions see the same state", async (t) => {
  const random = seeded(t);
  const warn = t.mock.method(console, "warn", () => undefined);
  async function compare<S>(options: AggregateOptions<AnyEvent, S, StateFactory<S>>, view: (state: S) => unknown) {
    const stream = crypto.randomUUID();
    const cached = aggregate(options);
    const { begin, fold } = options;
    for (let step = 0; step < 15; step++) {
      const expected = await cairn.decide<AnyEvent, S>({ streams: [stream], begin, fold, decide: () => [] });
      const decide = () => Array.from({ length: random(3) }, () => moved(random(6)));
      const { state } = await cairn.decide({ streams: [stream], aggregate: cached, decide });
      assert.deepEqual(view(state), view(expected.state));
    }
  }
  const markers = [{}, { name: "closed" }, Object.freeze([]), new Account(), Symbol(), () => 0];
  const indexOf = (marker: unknown) => markers.indexOf(marker as never);
  await compare<unknown>({ begin: () => markers[0], fold: (_, e) => markers[e.data] }, indexOf);
  await compare({ begin: () => new Map(), fold: (map, e) => map.set(markers[e.data], e) }, (map) =>
    [...map].map(([key, event]) => [indexOf(key), event.data++]),
  );
  const key = Symbol();
  const unusual = () => {
    const moves: number[] = runInNewContext("[]");
    const state = { moves, [key]: moves, bare: Object.create(null), ["__proto__"]: new Date(0) };
    state.bare.cycle = Object.seal(state);
    return state;
  };
  await compare({ begin: unusual, fold: push<ReturnType<typeof unusual>> }, (s) => [
    [...s[key]],
    Object.keys(s),
    "toString" in s.bare,
    s.bare.cycle === s,
    Object.isSealed(s),
  ]);
  const shallow = (account: Account) => Object.assign(new Account(), account);
  await compare<Account>({ begin: Account, fold: push, clone: shallow }, (account) => account.moves.splice(0));
  assert.equal(warn.mock.callCount(), 0, "these states are cached");

  const withGetter = () => {
    const moves: number[] = [];
    return {
      moves,
      get balance() {
        return sum(moves);
      },
    };
  };
  const balance = (account: Account) => account.balance;
  await compare({ begin: withGetter, fold: push }, balance);
  for (const begin of [Account, withGetter])
    await compare<Account>({ begin, fold: push, clone: structuredClone }, balance);
  assert.equal(warn.mock.callCount(), 2);
});

test("every decision has a position that includes what it read and wrote", async () => {
  const model = { streams: ["positions"], begin: () => 0, fold: () => 0 };
  const { position, appended } = await cairn.decide({ ...model, decide: () => [moved(1)] });
  assert.equal(position, appended?.last_position);
  assert.equal((await cairn.decide({ ...model, decide: () => [] })).position, position);
});
