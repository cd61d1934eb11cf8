import assert from "node:assert/strict";
import { test } from "node:test";
import { CommandHandler, type Event, ExpectedVersionConflictError } from "@event-driven-io/emmett";
import { Cairn } from "cairn-events";
import { cairnConsumer } from "./cairnConsumer.js";
import { getCairnEventStore } from "./cairnEventStore.js";

type Taken = Event<"SeatTaken", { by: number }>;
const count = { evolve: (n: number, _: Taken) => n + 1, initialState: () => 0 };
const taken = (by: number): Taken => ({ type: "SeatTaken", data: { by } });
const newStream = () => `seats-${crypto.randomUUID()}`;

test("a stream is read as it was appended", async () => {
  const store = getCairnEventStore(new Cairn());
  const stream = newStream();
  assert.deepEqual(await store.readStream(stream), { currentStreamVersion: 0n, events: [], streamExists: false });
  const done = await store.appendToStream(stream, [taken(1), taken(2), taken(3)]);
  assert.deepEqual([done.nextExpectedStreamVersion, done.createdNewStream], [3n, true]);
  // The version is that of the stream, also if only a part is read.
  const part = await store.readStream<Taken>(stream, { from: 2n, maxCount: 1n });
  assert.deepEqual([part.currentStreamVersion, part.events.map((e) => e.data.by)], [3n, [2]]);
  assert.deepEqual([part.events[0]?.metadata.streamPosition, part.events[0]?.metadata.streamName], [2n, stream]);
  const none = await store.readStream(stream, { from: 2n, to: 1n });
  assert.deepEqual([none.currentStreamVersion, none.events], [3n, []]);
  assert.equal((await store.aggregateStream<number, Taken>(stream, count)).state, 3);
  assert.deepEqual([await store.streamExists(stream), await store.streamExists(newStream())], [true, false]);
});

test("an append with a wrong version is refused", async () => {
  const store = getCairnEventStore(new Cairn());
  const stream = newStream();
  const append = (expectedStreamVersion: bigint | "STREAM_EXISTS" | "STREAM_DOES_NOT_EXIST") =>
    store.appendToStream(stream, [taken(1)], { expectedStreamVersion });
  await assert.rejects(append("STREAM_EXISTS"), ExpectedVersionConflictError);
  await append("STREAM_DOES_NOT_EXIST");
  await assert.rejects(append("STREAM_DOES_NOT_EXIST"), ExpectedVersionConflictError);
  await assert.rejects(append(7n), { name: "Error", message: /7/ });
  assert.equal((await append(1n)).nextExpectedStreamVersion, 2n);
});

test("20 customers want 5 seats at once", { timeout: 60_000 }, async () => {
  const handle = CommandHandler<number, Taken>({ ...count, retry: { onVersionConflict: 50 } });
  const store = getCairnEventStore(new Cairn());
  const stream = newStream();
  const take = (by: number) =>
    handle(store, stream, (seats) => {
      if (seats >= 5) throw new Error("sold out");
      return taken(by);
    });
  const outcomes = await Promise.allSettled(Array.from({ length: 20 }, (_, by) => take(by)));
  assert.equal(outcomes.filter((o) => o.status === "fulfilled").length, 5);
  assert.equal((await store.readStream(stream)).events.length, 5);
});

test("a reactor gets each event once, and in order", { timeout: 60_000 }, async () => {
  const cairn = new Cairn();
  const stream = newStream();
  await getCairnEventStore(cairn).appendToStream(stream, [taken(1), taken(2)]);
  const consumer = cairnConsumer(cairn, { stream });
  const seen: number[] = [];
  const all = new Promise<void>((resolve) => {
    consumer.reactor<Taken>({
      processorId: stream,
      eachMessage: async (e) => {
        if (seen.push(e.data.by) === 3) resolve();
      },
    });
  });
  void consumer.start();
  await getCairnEventStore(cairn).appendToStream(stream, [taken(3)]);
  await all;
  await consumer.close();
  assert.deepEqual(seen, [1, 2, 3]);
  assert.equal(consumer.isRunning, false);
});

test("a reactor that throws ends the consumer, and gets the event again", { timeout: 60_000 }, async () => {
  const cairn = new Cairn();
  const stream = newStream();
  await getCairnEventStore(cairn).appendToStream(stream, [taken(1), taken(2)]);
  const consumer = cairnConsumer(cairn, { stream });
  const seen: number[] = [];
  const mailed: number[] = [];
  let away = true;
  consumer.reactor<Taken>({ processorId: `${stream}-seen`, eachMessage: async (e) => void seen.push(e.data.by) });
  consumer.reactor<Taken>({
    processorId: `${stream}-mailed`,
    eachMessage: async (e) => {
      if (away) throw new Error("the mail server is away");
      mailed.push(e.data.by);
    },
  });
  await assert.rejects(consumer.start(), /away/);
  assert.equal(consumer.isRunning, false);
  away = false;
  const ended = consumer.start();
  while (seen.length < 2 || mailed.length < 2) await new Promise((resolve) => setTimeout(resolve, 10));
  await consumer.stop();
  await ended;
  assert.deepEqual({ seen, mailed }, { seen: [1, 2], mailed: [1, 2] });
});

test("a reactor that starts at the end gets no history", { timeout: 60_000 }, async () => {
  const cairn = new Cairn();
  const store = getCairnEventStore(cairn);
  const stream = newStream();
  await store.appendToStream(stream, [taken(1)]);
  const consumer = cairnConsumer(cairn, { stream });
  const all: number[] = [];
  const fresh: number[] = [];
  consumer.reactor<Taken>({ processorId: `${stream}-all`, eachMessage: async (e) => void all.push(e.data.by) });
  consumer.reactor<Taken>({
    processorId: `${stream}-new`,
    startFrom: "END",
    eachMessage: async (e) => void fresh.push(e.data.by),
  });
  void consumer.start();
  while (all.length < 1) await new Promise((resolve) => setTimeout(resolve, 10));
  await consumer.stop();
  await store.appendToStream(stream, [taken(2)]);
  void consumer.start();
  while (fresh.length < 1) await new Promise((resolve) => setTimeout(resolve, 10));
  await consumer.close();
  assert.deepEqual({ all, fresh }, { all: [1, 2], fresh: [2] });
});

test("a state is not made without an erased event, if the store is told so", async () => {
  const cairn = new Cairn();
  const stream = newStream();
  await cairn.append(stream, [taken(1), { ...taken(2), tags: [stream] }]);
  await cairn.request("POST", "/v1/erasures", { tag: stream, reason: "asked for" });
  assert.equal((await getCairnEventStore(cairn).aggregateStream<number, Taken>(stream, count)).state, 1);
  const strict = getCairnEventStore(cairn, { failOnErased: true });
  await assert.rejects(strict.aggregateStream<number, Taken>(stream, count), { code: "erased" });
});
