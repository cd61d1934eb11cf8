// Given/when/then tests of deciders, without a cluster.
import assert from "node:assert/strict";
import { Aggregate } from "./aggregate.js";
import type { Query } from "./api.js";
import { type AggregateDecider, type Decider, type DecisionModel, runCommand } from "./decide.js";
import { type AnyEvent, type NewEvent, queryOf, type Recorded } from "./events.js";
import { foldEvents } from "./folded.js";
import { parse, stringify } from "./json.js";
import { checkStrictly } from "./options.js";

/** A decider with a history. */
export interface Given<E extends AnyEvent, S> {
  /** Sets the command under test: the `decide` function of the decider. */
  when(decide: Decider<E, S>["decide"]): Scenario<E>;
}

/** Assertions about a command. Await them. */
export interface Scenario<E extends AnyEvent> {
  /** Asserts the new events: their type and data, and any other member that the expected event sets. */
  thenEvents(expected: readonly NewEvent<E>[]): Promise<void>;
  /** Asserts an error of this class, or with a matching message. */
  thenThrows(expected: RegExp | (new (...args: never[]) => Error)): Promise<void>;
}

/** Marks a given event as erased, so that `fold` receives it with `erased` set and null as its data. */
export function erased<const T extends AnyEvent>(event: T): T {
  return { ...event, erased: true };
}

/**
 * Starts a test of a decider. As in a cluster, the events get positions, versions and times, their data passes through
 * JSON, and `fold` receives only those that `streams` or `query` select. Each test runs twice to detect impure functions.
 * Without `streams` and `query`, `fold` receives all given events.
 */
export function given<E extends AnyEvent, S>(
  model: Aggregate<E, S> | DecisionModel<E, S> | Omit<AggregateDecider<E, S>, "decide">,
  history: readonly NoInfer<NewEvent<E>>[],
): Given<E, S> {
  if (model instanceof Aggregate) return given<E, S>({ aggregate: model }, history);
  const withFold = (): DecisionModel<E, S> =>
    "fold" in model ? model : { ...model, begin: model.aggregate.begin(), fold: model.aggregate.fold };
  const { query = [] } = model;
  checkQuery(queryOf(query));
  const stream = model.streams?.[0] ?? ("length" in query && query.length === 0 ? "test" : undefined);
  return {
    when(decide) {
      const run = async () => {
        const decider = withFold();
        const events = record(history, stream ?? "test").filter((event) => selects(decider, event));
        const [, decided] = await runCommand(
          { begin: decider.begin, decide },
          await foldEvents(decider, decider.begin, events),
        );
        return decided.map((event) => checkedEvent(throughJson(event), stream));
      };
      return {
        async thenEvents(expected) {
          const wanted = expected.map(throughJson);
          const compared = async () => (await run()).map((event, i) => withMembersOf(wanted[i] ?? event, event));
          assert.deepEqual(await compared(), wanted);
          assert.deepEqual(await compared(), wanted, impure);
        },
        async thenThrows(expected) {
          await assert.rejects(run, expected);
          await assert.rejects(run, expected, impure);
        },
      };
    },
  };
}

const impure = "a second run had a different result: fold and decide must be deterministic and free of side effects";

function checkNames(field: string, names: unknown): void {
  if (!Array.isArray(names) || !names.every((name) => typeof name === "string" && /^\P{Cc}+$/u.test(name)))
    throw new TypeError(
      `${field}: expected an array of non-empty strings without control characters, got ${stringify(names)}`,
    );
}

function checkQuery(query: Query): void {
  checkStrictly("query", query, ["items", "category", "streams"]);
  checkNames("query streams", query.streams ?? []);
  for (const item of query.items ?? []) {
    checkStrictly("query item", item, ["types", "tags"]);
    checkNames("query types", item.types ?? []);
    checkNames("query tags", item.tags ?? []);
  }
}

function checkedEvent(event: NewEvent, defaultStream: string | undefined): NewEvent {
  const { stream = defaultStream, type, tags = [] } = event;
  if (stream === undefined) throw new TypeError(`the event ${type} has no stream`);
  checkNames("stream and type", [stream, type]);
  checkNames("tags", tags);
  if (new Set(tags).size < tags.length) throw new TypeError(`tags: remove the duplicate from ${stringify(tags)}`);
  return { ...event, stream };
}

function throughJson(event: NewEvent): NewEvent {
  return { data: null, ...(parse(stringify(event)) as NewEvent) };
}

function withMembersOf(pattern: object, event: object): object {
  return Object.fromEntries(Object.entries(event).filter(([name]) => name in pattern));
}

function record(history: readonly NewEvent[], defaultStream: string): Recorded[] {
  const versions = new Map<string, number>();
  return history.map(throughJson).map((event, i) => {
    const { stream = defaultStream, id = `event-${i + 1}` } = event;
    const version = (versions.get(stream) ?? 0) + 1;
    versions.set(stream, version);
    if (event.erased) {
      event.data = null;
      delete event.meta;
    }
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
  const { items = [], category, streams: within } = queryOf(query);
  const inScope = allows(within, event.stream) && (category === undefined || category === event.stream.split("-")[0]);
  const matches =
    items.length === 0 ||
    items.some(({ types, tags = [] }) => allows(types, event.type) && tags.every((tag) => event.tags?.includes(tag)));
  return streams.includes(event.stream) || (inScope && matches);
}
