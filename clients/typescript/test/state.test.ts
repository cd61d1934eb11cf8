// A decision must not depend on how its initial state (`begin`) is given, or on whether the state is cached.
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
  const deep = (account: Account) => Object.assign(new Account(), structuredClone(account));
  await compare<Account>({ begin: Account, fold: push, clone: deep }, (account) => account.moves.splice(0));
  await compare<unknown[]>({ begin: () => [], fold: (_, e) => [markers[e.data % 3]], clone: structuredClone }, (s) =>
    s.map(indexOf),
  );
  class Exposed {
    #n: number;
    constructor(n = 0) {
      this.#n = n;
    }
    get n() {
      return this.#n;
    }
  }
  const exposed = { begin: Exposed, fold: (s: Exposed) => new Exposed(s.n + 1) };
  await compare<Exposed>({ ...exposed, clone: (s) => new Exposed(s.n) }, (s) => s.n);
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

  class Hidden {
    #n = 0;
    next() {
      return ++this.#n;
    }
  }
  class Arrow {
    n = 0;
    next = () => ++this.n;
  }
  const shallow = <S extends object>(begin: new () => S) => ({ begin, clone: (s: S) => Object.assign(new begin(), s) });
  await compare<Account>({ ...shallow(Account), fold: push }, (account) => account.moves.splice(0));
  await compare<Exposed>({ ...exposed, ...shallow(Exposed) }, (s) => s.n);
  type Counter = { next(): number };
  const count = (s: Counter) => {
    s.next();
    return s;
  };
  for (const begin of [Hidden, Arrow])
    await compare<Counter>({ ...shallow<Counter>(begin), fold: count }, (s) => s.next());
  assert.equal(warn.mock.callCount(), 4);
});

test("every decision has a position that includes what it read and wrote", async () => {
  const model = { streams: ["positions"], begin: () => 0, fold: () => 0 };
  const { position, appended } = await cairn.decide({ ...model, decide: () => [moved(1)] });
  assert.equal(position, appended?.last_position);
  assert.equal((await cairn.decide({ ...model, decide: () => [] })).position, position);
});

test("concurrent loads with a shallow clone apply each event once", async () => {
  const cached = aggregate<AnyEvent, { moves: number[] }>({
    begin: () => ({ moves: [] }),
    fold: push,
    clone: (s) => ({ ...s }),
  });
  const load = async () => (await cairn.load(cached, { streams: ["shallow"] })).state.moves;
  await load();
  await cairn.append("shallow", moved(1));
  assert.deepEqual(await Promise.all([load(), load()]), [[1], [1]]);
});

test("state does not leak silently between decisions", async (t) => {
  const warn = t.mock.method(console, "warn", () => undefined);
  await cairn.append("leak", moved(1));
  const base = { streams: ["leak"], decide: () => [] };
  const modify = (s: { moves: number[] }) => [moved(s.moves.push(1))];
  for (const decide of [modify, async (s: { moves: number[] }) => modify(s)]) {
    const moves: number[] = [];
    await assert.rejects(cairn.decide({ ...base, begin: () => ({ moves }), fold: (s) => s, decide }), /inside begin/);
  }
  const nested = (account: Account) => ({
    begin: () => ({ account }),
    fold: (_: unknown, e: AnyEvent) => ({ account: push(account, e) }),
  });
  await assert.rejects(cairn.decide({ ...base, ...nested(new Account()) }), /inside begin/);
  const begin = new Account();
  for (const warnings of [0, 1]) {
    await cairn.decide({ ...base, begin, fold: push<Account> });
    assert.equal(warn.mock.callCount(), warnings);
  }
  const withService = aggregate<AnyEvent, { account: Account }>({ ...nested(new Account()), clone: (s) => ({ ...s }) });
  await cairn.decide({ ...base, aggregate: withService });
  assert.equal(warn.mock.callCount(), 2);
});

test("the entries of a Set or a Map are not dropped from an event", async () => {
  for (const seats of [new Set([1]), new Map([[1, 2]])]) {
    const event = { type: "Booked", data: { seats } };
    const scenario = given({ begin: () => 0, fold: (n) => n }, []).when(() => [event]);
    await assert.rejects(cairn.append("seats", event), /seats: JSON cannot/);
    await assert.rejects(cairn.appendAt("1h", "seats", event), /seats: JSON cannot/);
    await assert.rejects(scenario.thenEvents([event]), /seats: JSON cannot/);
  }
});
