// Given/when/then tests of deciders, without a cluster.
import assert from "node:assert/strict";
import { Aggregate } from "./aggregate.js";
import type { NewStreamEvent } from "./api.js";
import type { AnyModel, Decider } from "./decider.js";
import { Erased } from "./errors.js";
import { type AnyEvent, type NewEvent, queryOf, type Recorded, withoutRecordedFields } from "./events.js";
import { Fold, runCommand } from "./fold.js";
import { parse, stringifyEvents } from "./json.js";
import { type NewTimer, type TimerChange, timerConditions, type Write, type Writes, writesOf } from "./newtimer.js";
import { checkAppend, checkEvent, checkSelection, checkTimers } from "./rules.js";
import { milliseconds } from "./settling.js";
import { timerTime } from "./times.js";
import { newId } from "./uuid.js";

/** A command handler under test, with its given events. */
export interface Given<E extends AnyEvent, S> {
  /** Sets the command under test: the `decide` function of the decider. */
  when(decide: Decider<E, S, S, TimerChange>["decide"]): Scenario<E>;
}

/** Assertions about a command. Await them. */
export interface Scenario<E extends AnyEvent> {
  /**
   * Asserts the new events: their type and data, and any other member that the expected event sets. `expected` must also
   * list the timers that the command sets or cancels.
   */
  thenEvents(expected: readonly Write<E>[]): Promise<void>;
  /** Asserts that the command, or `failOnErased`, throws an error of this class or with a matching message. */
  thenThrows(expected: RegExp | (new (...args: never[]) => Error)): Promise<void>;
}

/** Marks a given event as erased, so that `fold` receives it with `erased` set and null as its data. */
export function erased<const T extends AnyEvent>(event: T): T {
  return { ...event, erased: true };
}

/**
 * Starts a test of a decider. As in a cluster, the events get positions, versions and times, their data passes through
 * JSON, and `fold` receives only those that `streams` or `query` select. Each test runs twice to detect impure functions.
 * Without `streams` and `query`, `fold` receives all given events. A test fails if `fold` throws, or if nodes would reject
 * the events for a reason other than schemas, guards and permissions.
 */
export function given<E extends AnyEvent, S>(
  model: Aggregate<E, S> | AnyModel<E, S>,
  history: readonly NoInfer<NewEvent<E>>[],
): Given<E, S> {
  if (model instanceof Aggregate) return given<E, S>({ aggregate: model }, history);
  const { streams = [], query = [] } = model;
  checkSelection(streams, queryOf(query));
  const stream = streams[0] ?? ("length" in query && query.length === 0 ? "test" : undefined);

  /** Throws if the test is invalid. Otherwise it returns a function that returns or throws the outcome of the command. */
  async function run(
    decide: Decider<E, S, S, TimerChange>["decide"],
    fold: Fold<E, S>,
    cached: boolean,
  ): Promise<() => Writes> {
    const recorded = () => record(history, stream ?? "test");
    let rejected = false;
    const note = (error: unknown): never => {
      rejected = true;
      throw error;
    };
    try {
      fold.start();
      await fold.apply(recorded().filter((event) => selects({ streams, query }, event)));
      if (cached && fold.snapshot) fold.start(fold.snapshot);
      const [, decided] = await runCommand<E, S, TimerChange>((state) => observing(() => decide(state), note), fold);
      const writes = writesOf(decided);
      const events = writes.events.map((event) => inStream(throughJson(event), stream));
      checkAppend(
        events.map((event) => ({ ...event, id: event.id ?? newId() })),
        recorded(),
      );
      checkTimers(
        writes.timers.map((timer) => timerForm(timer, stream)),
        writes.cancelTimers,
      );
      return () => writes;
    } catch (error) {
      if (!rejected && !(error instanceof Erased)) throw error;
      return () => note(error);
    }
  }

  return {
    when: (decide) => ({
      async thenEvents(expected) {
        const wanted = writesOf(expected);
        for (const second of [false, true]) {
          const outcome = await run(decide, new Fold(model), second);
          const actual = comparable(outcome(), wanted, stream);
          // Node.js rejects an undefined message.
          if (second) assert.deepEqual(actual, comparable(wanted, wanted, stream), impure);
          else assert.deepEqual(actual, comparable(wanted, wanted, stream));
        }
      },
      async thenThrows(expected) {
        assert.throws(await run(decide, new Fold(model), false), expected);
        assert.throws(await run(decide, new Fold(model), true), expected, impure);
      },
    }),
  };
}

const impure =
  "a second run had a different result: fold and decide must be deterministic and free of side effects, and clone must be exact";

/** Passes the error of a callback to `failed`. A synchronous callback remains synchronous. */
function observing<T>(callback: () => T | Promise<T>, failed: (error: unknown) => never): T | Promise<T> {
  try {
    const result = callback();
    return "then" in Object(result) ? Promise.resolve(result).catch(failed) : result;
  } catch (error) {
    return failed(error);
  }
}

function inStream(event: NewEvent, defaultStream: string | undefined): NewStreamEvent {
  const stream = event.stream ?? defaultStream;
  if (stream === undefined) throw new TypeError(`the event ${event.type} has no stream`);
  return { ...event, stream };
}

function throughJson(event: NewEvent): NewEvent {
  return parse(stringifyEvents({ ...event })) as NewEvent;
}

function withData(event: NewEvent): NewEvent {
  return event.data_base64 === undefined ? { data: null, ...event } : event;
}

/** Returns a timer as a node receives it, with a time that can be compared. */
function timerForm(timer: NewTimer, stream: string | undefined) {
  const events = [timer.events].flat().map((event) => inStream(throughJson(event), stream));
  const time = timerTime(timer.when);
  const when = "at" in time ? new Date(time.at) : milliseconds(time.in);
  return { when, events, conditions: timerConditions(timer, events, stream), key: timer.key };
}

/** Reduces each event of `writes` to the members that its counterpart in `patterns` sets. */
function comparable(writes: Writes, patterns: Writes, stream: string | undefined): object[] {
  const stated = (events: readonly NewEvent[], wanted: readonly NewEvent[]) =>
    events.map((event, i) =>
      withMembersOf(withData(throughJson(wanted[i] ?? event)), { stream, ...withData(throughJson(event)) }),
    );
  const timers = writes.timers.map((timer, i) => {
    const form = timerForm(timer, stream);
    return { timer: { ...form, events: stated(form.events, [patterns.timers[i]?.events ?? []].flat()) } };
  });
  return [
    ...stated(writes.events, patterns.events),
    ...timers,
    ...writes.cancelTimers.map((cancelTimer) => ({ cancelTimer })),
  ];
}

function withMembersOf(pattern: object, event: object): object {
  return Object.fromEntries(Object.entries(event).filter(([name]) => name in pattern));
}

function record(history: readonly NewEvent[], defaultStream: string): Recorded[] {
  const versions = new Map<string, number>();
  const ids = new Set<string>();
  return history
    .map(throughJson)
    .map(withData)
    .map((event, i) => {
      const { stream = defaultStream, id = `event-${i + 1}` } = event;
      const version = (versions.get(stream) ?? 0) + 1;
      versions.set(stream, version);
      if (event.erased) {
        event.data = null;
        delete event.meta;
        delete event.data_base64;
        delete event.content_type;
      }
      checkEvent({ ...withoutRecordedFields(event), stream, id });
      if (ids.has(`${stream}\0${id}`)) throw new TypeError(`id: two given events of ${stream} have the ID ${id}`);
      ids.add(`${stream}\0${id}`);
      return {
        time: new Date(Date.UTC(2030, 0, 1, 0, 0, i)).toISOString(),
        ...event,
        stream,
        id,
        version,
        position: i + 1,
      };
    });
}

function selects(
  { streams = [], query = [] }: Pick<Decider<AnyEvent, unknown>, "streams" | "query">,
  event: Recorded,
): boolean {
  const allows = (names: readonly string[] | undefined, name: string) => !names?.length || names.includes(name);
  if ("length" in query && query.length === 0) return allows(streams, event.stream);
  const { items = [], category, stream_prefix: prefix = "", streams: within } = queryOf(query);
  const inScope =
    event.stream.startsWith(prefix) &&
    allows(within, event.stream) &&
    (category === undefined || category === event.stream.split("-")[0]);
  const matches =
    items.length === 0 ||
    items.some(({ types, tags = [] }) => allows(types, event.type) && tags.every((tag) => event.tags?.includes(tag)));
  return streams.includes(event.stream) || (inScope && matches);
}
