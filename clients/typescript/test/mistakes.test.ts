// Tests that common application mistakes neither lose data nor go unnoticed.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { AlreadySettled, Cairn, type Erasable, InvalidRequest, type NewEvent } from "cairn-events";
import { Outage } from "../dist/outage.js";
import { preserving } from "../dist/state.js";
import { FaultyNodes } from "./faulty.js";

let faulty: FaultyNodes;
before(async () => {
  faulty = await FaultyNodes.start();
});
after(() => faulty.stop());

/** Bypasses the compiler, as a JavaScript caller does. */
const untyped = (value: unknown) => value as never;

test("unknown options are rejected before anything is sent", async () => {
  using cairn = new Cairn(await faulty.begin("{}"));
  const event = { type: "Booked" };
  await cairn.append("a-1", [event, event]);
  const decider = { streams: ["a-1"], begin: 0, fold: () => 0, decide: () => [event] };
  const mistakes: [() => unknown, RegExp][] = [
    [() => cairn.delete("a-1", untyped({ beforeVersion: 2 })), /did you mean "before"/],
    [() => cairn.delete("a-1", untyped({ beforeVersion: undefined })), /did you mean "before"/],
    [() => cairn.expire("a", "30d", untyped({ dryRun: true })), /unknown option "dryRun"/],
    [() => cairn.append("a-1", event, untyped({ verison: 0 })), /did you mean "version"/],
    [() => cairn.delete("a-1", untyped(2)), /must be an object/],
    [() => cairn.append("a-1", event, untyped({ expectedVersion: 0 })), /did you mean "version"/],
    [() => cairn.append("a-1", event, untyped(0)), /must be an object/],
    [() => cairn.append("a-1", event, untyped(event)), /unknown option "type"/],
    [() => cairn.appendAt("1h", "a-1", event, untyped({ idempotencyKey: "k" })), /did you mean "key"/],
    [() => cairn.read(untyped({ tags: ["a"] })), /did you mean "tag"/],
    [() => cairn.read("a-1", untyped({ fromVersion: 2 })), /did you mean "from"/],
    [() => cairn.query([], untyped({ maxCount: 2 })), /did you mean "limit"/],
    [() => cairn.follow(untyped({ types: ["A"] })).next(), /did you mean "type"/],
    [() => cairn.row("a", "a-1", untyped({ min_position: 2 })), /did you mean "minPosition"/],
    [() => cairn.rows("a", untyped({ filter: "true" })), /unknown option "filter"/],
    [() => cairn.decide(untyped({ ...decider, fail_on_erased: true })), /did you mean "failOnErased"/],
    [() => cairn.work("g", () => undefined, untyped({ inherit_tags: true })), /did you mean "inheritTags"/],
    [() => cairn.defineProcess("p", untyped({ key: "a", begins: "A", hear: ["B"] })), /did you mean "hears"/],
    [() => new Cairn(untyped({ url: "unix:/unused" })), /did you mean "nodes"/],
  ];
  for (const [mistake, message] of mistakes)
    await assert.rejects(async () => mistake(), { name: "TypeError", message });
  await assert.rejects(async () => cairn.delete("a-1", untyped({ before: "" })), InvalidRequest);
  assert.equal((await cairn.read("a-1").toArray()).length, 2);
});

test("a decider may have members of its own, with one warning", async (t) => {
  const warn = t.mock.method(console, "warn", () => undefined);
  using cairn = new Cairn(await faulty.begin("{}"));
  const decider = { title: "booking", streams: ["a-1"], begin: 0, fold: () => 0, decide: () => [] };
  await cairn.decide(decider);
  await cairn.decide(decider);
  assert.equal(warn.mock.callCount(), 1);
});

test("modifications of an initial state move to a copy", async () => {
  const begin = {
    byKey: new Map([["a", [1]]]),
    keys: new Set(["a"]),
    date: new Date(0),
    shallow: Object.freeze({ list: [1] }),
    constant: { kind: "open" },
    instance: new URLSearchParams(),
    get size() {
      return this.keys.size;
    },
  };
  assert.equal(
    preserving(begin, () => begin),
    begin,
  );
  const modify = () => {
    begin.byKey.get("a")?.push(2);
    begin.keys.add("b");
    begin.date.setTime(1);
    begin.shallow.list.push(2);
    return begin;
  };
  const copy = await preserving(begin, modify);
  assert.deepEqual([copy.byKey.get("a"), +copy.date, copy.shallow.list], [[1, 2], 1, [1, 2]]);
  const later = async () => preserving(begin, () => setImmediate().then(modify));
  assert.deepEqual(await later(), copy);
  await Promise.all([later(), later()].map((overlapping) => assert.rejects(overlapping, /make begin a function/)));
  assert.throws(() => preserving(begin, () => assert.ok(!modify(), "refused")), /refused/);
  assert.deepEqual([begin.byKey.get("a"), begin.size, copy.size, +begin.date, begin.shallow.list], [[1], 1, 2, 0, [1]]);
  assert.ok(copy.constant === begin.constant && copy.instance === begin.instance);
});

test("an outage is logged after 10 s, then every minute, and when it ends", (t) => {
  let now = 0;
  const warned: number[] = [];
  t.mock.method(Date, "now", () => now * 1_000);
  t.mock.method(console, "warn", () => warned.push(now));
  for (const outage of [new Outage("logged", undefined), new Outage("with a callback", () => undefined)]) {
    for (now = 0; now < 100; now++) outage.failed(new Error("refused"));
    outage.recovered();
    outage.failed(new Error("refused"));
    outage.recovered();
  }
  assert.deepEqual(warned, [10, 70, 100]);
});

test("Erasable makes the compiler require a check for erased data", async () => {
  using cairn = new Cairn(await faulty.begin("{}"));
  type Booked = { type: "Booked"; data: { name: string } };
  const booked: NewEvent<Booked> = { type: "Booked", data: { name: "Ada" } };
  await cairn.append<Erasable<Booked>>("a-1", booked);
  // @ts-expect-error: the data is still checked
  ({ type: "Booked", data: null }) satisfies NewEvent<Erasable<Booked>>;
  for await (const event of cairn.read<Erasable<Booked>>("a-1")) {
    // @ts-expect-error: data may be null
    assert.equal(event.data.name, "Ada");
    if (!event.erased) assert.equal(event.data.name, "Ada");
  }
});

test("a subscription saves its start before the first event, in case the application is killed", async () => {
  using cairn = new Cairn(await faulty.begin("{}"));
  const start = await cairn.position();
  await cairn.append("a-1", { type: "Booked" });
  for (const after of [start, Number.parseInt(start, 10)]) {
    const saved: string[] = [];
    const events = cairn.follow({ after, checkpoint: { load: () => undefined, save: (at) => void saved.push(at) } });
    const first = events.next();
    await setImmediate(); // yields, but not long enough for a response to arrive
    const beforeResponse = [...saved];
    await first;
    const beforeEvent = [...saved];
    await events.return(undefined as never);
    assert.deepEqual(after === start ? beforeResponse : beforeEvent, [start]);
  }
});

test("a subscription without a callback logs an outage and its end", async (t) => {
  using cairn = new Cairn(await faulty.begin('{"faults":[{"on":"follow","do":"refuse","times":2}]}'));
  await cairn.append("a-1", { type: "Booked" });
  let now = Date.now();
  t.mock.method(Date, "now", () => (now += 10_000));
  const warn = t.mock.method(console, "warn", () => undefined);
  for await (const _ of cairn.follow()) break;
  assert.equal(warn.mock.callCount(), 2);
});

test("harmless extra options only warn", async (t) => {
  const warn = t.mock.method(console, "warn", () => undefined);
  using cairn = new Cairn(untyped({ ...(await faulty.begin("{}")), schema: "public" }));
  await cairn.append("a-1", { type: "Booked" });
  await cairn.streamState("a-1", untyped({ local: true, raw: true }));
  assert.equal(warn.mock.callCount(), 2);
});

test("decide may modify the initial state", async () => {
  using cairn = new Cairn(await faulty.begin("{}"));
  const begin = { n: 0 };
  const decide = (state: typeof begin) => {
    state.n++;
    return [{ type: "Counted", data: state }];
  };
  for (const stream of ["a-1", "a-2"]) {
    await cairn.decide({ streams: [stream], begin, fold: (state) => state, decide });
    assert.deepEqual((await cairn.read(stream).toArray())[0]?.data, { n: 1 });
  }
});

test("concurrent appends set their timers once", async () => {
  using cairn = new Cairn(await faulty.begin("{}"));
  const due = { when: "1h", events: { type: "Due" }, version: 1 };
  const place = async (n: number) => {
    const timers = [{ ...due, key: `k${n}` }, due];
    const appended = await cairn.append(`a-${n}`, { type: "Placed", id: "place" }, { timers });
    return appended.timers?.map(({ timer }) => timer);
  };
  const ids = (await Promise.all([0, 1, 2].map(place))).flat();
  assert.deepEqual(await place(0), ["k0/0", ids[1]]);
  assert.deepEqual((await cairn.timers().toArray()).map(({ id }) => id).sort(), ids.sort());
});

test("rescheduling with another delay is not a retry", async () => {
  using cairn = new Cairn(await faulty.begin("{}"));
  const { timer } = await cairn.appendAt("1h", "a-1", { type: "Due" });
  const move = (delay: string) => cairn.rescheduleTimer(timer, delay, "a-1", { type: "Due" });
  assert.deepEqual(await move("2h"), await move("2h"));
  await assert.rejects(move("3h"), AlreadySettled);
});

test("a reset clears the checkpoint of rows", async () => {
  using cairn = new Cairn(await faulty.begin("{}"));
  const saved = [await cairn.position()];
  await cairn.defineProjection("a", { match: { category: "a" } });
  const checkpoint = { load: () => saved.at(-1), save: (at: string) => void saved.push(at) };
  for (const run of [1, 2]) {
    assert.ok((await cairn.followRows("a", { checkpoint }).next()).value.reset);
    assert.match(saved[run] ?? "", /^0@./);
  }
});

test("a retry sees only the stored events", async () => {
  using cairn = new Cairn(await faulty.begin("{}"));
  class Count {
    n = 0;
  }
  let folds = 0;
  const inPlace = (state: Count) => {
    folds++;
    state.n++;
    return state;
  };
  const asInstance = ({ n }: Count) => Object.assign(new Count(), { n: n + 1 });
  const retried = async (stream: string, begin: Count, fold: (state: Count) => Count, step: number) => {
    const seen: number[] = [];
    const decide = async (state: Count) => {
      if (seen.push(state.n) < 3) await cairn.append(stream, { type: "Booked" });
      state.n += step;
      return [{ type: "Counted" }];
    };
    await cairn.decide({ streams: [stream], begin, fold, decide, tries: 3 });
    return seen;
  };
  assert.deepEqual(await retried("a-1", { n: 0 }, inPlace, 0), [0, 1, 2]);
  assert.equal(folds, 2, "an unmodified state needs only the new events");
  assert.deepEqual(await retried("a-2", { n: 0 }, inPlace, 1), [0, 1, 2]);
  assert.deepEqual(await retried("a-2", new Count(), asInstance, 1), [3, 4, 5]);
  await assert.rejects(retried("a-2", new Count(), inPlace, 1), /cannot retry/);
});

test("read needs no arguments, but rejects an undefined stream", async () => {
  using cairn = new Cairn(await faulty.begin("{}"));
  await cairn.append("a-1", { type: "Booked" });
  const types: string[] = [];
  for await (const event of cairn.read()) types.push(event.type);
  assert.deepEqual(types, ["log-created", "Booked"]);
  assert.throws(() => cairn.read(untyped(undefined)), /must be an object/);
});

test("truncate requires a version, and delete warns about an undefined one", async (t) => {
  const warn = t.mock.method(console, "warn", () => undefined);
  using cairn = new Cairn(await faulty.begin("{}"));
  await cairn.append("a-1", [{ type: "A" }, { type: "B" }]);
  for (const options of [undefined, 2, {}, ...[undefined, null, "", 0, 1.5, Number.NaN].map((before) => ({ before }))])
    await assert.rejects(cairn.truncate("a-1", untyped(options)), /TypeError: truncate/);
  await assert.rejects(cairn.truncate("a-1", untyped({ before: 2, dryRun: true })), /unknown option/);
  await assert.rejects(cairn.truncate("a-1", { before: 2, version: 1 }), { code: "condition-failed" });
  await cairn.truncate("a-1", { before: 2 });
  assert.deepEqual(
    (await cairn.read("a-1").toArray()).map(({ type }) => type),
    ["B"],
  );
  await cairn.delete("a-1", { before: undefined });
  await assert.rejects(cairn.read("a-1").toArray(), { code: "not-found" });
  assert.equal(warn.mock.callCount(), 1);
});

test("append copies events that were read, and never redirects a new event", async (t) => {
  const warn = t.mock.method(console, "warn", () => undefined);
  using cairn = new Cairn(await faulty.begin("{}"));
  await cairn.append("a-1", { type: "A", stream: "a-1" });
  assert.deepEqual((await cairn.append("a-2", await cairn.read("a-1").toArray())).versions, { "a-2": 1 });
  assert.equal(warn.mock.callCount(), 0);
  assert.deepEqual((await cairn.append("a-1", { type: "A", stream: "a-3" })).versions, { "a-3": 1 });
  assert.equal(warn.mock.callCount(), 1);
});

test("after a lost response, a conflict is final only if no deletion can undo it", async () => {
  for (const [stream, code] of Object.entries({ $erasures: "condition-failed", "a-1": "outcome-unknown" })) {
    using cairn = new Cairn(await faulty.begin('{"faults":[{"on":"append","do":"cut","skip":1,"times":1}]}'));
    await cairn.append("a-1", { type: "A", data: 1 });
    await cairn.erase({ stream: "a-1", reason: "test" });
    await assert.rejects(cairn.append("b-1", { type: "B" }, { conditions: [{ stream, version: 0 }] }), { code });
  }
});

// The shared cases cover the other calls.
test("pinnedTypesOnly checks counts and workflow definitions", async () => {
  const options = { nodes: "unix:/unused", pinnedTypesOnly: true, retryFor: 0 };
  assert.throws(() => new Cairn(options), /schemas must list/);
  using cairn = new Cairn({ ...options, schemas: { LoanOpened: 1, LoanReturned: 1, MemberJoined: 1 } });
  const nearest = /the nearest pinned type is "LoanReturned"/;
  await assert.rejects(cairn.count({ type: "LoanReturnd" }), nearest);
  await assert.rejects(cairn.defineProcess("remind", { key: "loan", begins: "LoanReturnd" }), nearest);
  const hearing = { key: "loan", begins: "LoanOpened", hears: ["LoanReturnd"] };
  await assert.rejects(cairn.defineProcess("remind", hearing), nearest);
});
