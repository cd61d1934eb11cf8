import type * as api from "./api.js";
import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { type Place, part } from "./history.js";
import { stringify } from "./json.js";
import { invalid } from "./names.js";
import { warnOnce } from "./options.js";
import { type Note, type Page, pages, withQuery } from "./reading.js";

/** The shape of an application's event types. */
export interface AnyEvent {
  type: string;
  // biome-ignore lint/suspicious/noExplicitAny: as with JSON.parse, the program knows what its data is
  data?: any;
}

/**
 * A stored event. If `E` is a union, checking `type` narrows `data`. An erased event has null as its data: use
 * {@link Erasable} to make the compiler require a check.
 */
export type Recorded<E extends AnyEvent = AnyEvent> = E extends AnyEvent ? Omit<api.Event, "type" | "data"> & E : never;

/**
 * Adds the erased variant to an event type. With `read<Erasable<Booked>>(…)`, and likewise `follow`, `decide`, `work` and
 * `process`, the compiler requires a check of `event.erased` before `event.data` is used.
 */
export type Erasable<E extends AnyEvent> = E extends AnyEvent
  ? (E & { erased?: false }) | { type: E["type"]; data: null; erased: true }
  : never;

/** An event to append. Only `type` is required. */
export type NewEvent<E extends AnyEvent = AnyEvent> = E extends AnyEvent
  ? Omit<api.NewStreamEvent, "type" | "data" | "stream"> & { stream?: string } & (E | Unerased<E>)
  : never;

/** Removes the marker that `Erasable` adds, so that a `NewEvent<E>` is also a `NewEvent<Erasable<E>>`. */
type Unerased<E extends AnyEvent> = "erased" extends keyof E
  ? E extends { erased: true }
    ? never
    : Omit<E, "erased"> & { type: string }
  : never;

/** Selects events across streams. An event must match every field that is set. */
export interface Filter {
  /** The part of the stream name before the first `-`. */
  category?: string | undefined;
  streamPrefix?: string | undefined;
  /** Matches events with any of these types. */
  type?: string | readonly string[] | undefined;
  /** Matches events with all of these tags. */
  tag?: string | readonly string[] | undefined;
  correlationId?: string | undefined;
  causationId?: string | undefined;
}

/** Selects the events that were applied to one row of a projection that is not keyed by stream. */
export interface OfRow {
  projection?: string | undefined;
  /** The key of the row. */
  row?: string | undefined;
}

/** Options of `read` and `query`. */
export interface ReadOptions {
  /** The maximum number of events. Default: all. */
  limit?: number | undefined;
  /** Returns the newest events first. */
  descending?: boolean | undefined;
  /** Ignores events after this position. */
  atPosition?: Place | undefined;
  /** Waits until the node has applied this position, which guarantees that you read your own write. */
  minPosition?: Place | undefined;
  /** Skips the check with the leader, so the result may be stale. */
  local?: boolean | undefined;
  /** Returns events as stored, without upcasting. */
  raw?: boolean | undefined;
  signal?: AbortSignal | undefined;
}

export const filterNames = ["category", "streamPrefix", "type", "tag", "correlationId", "causationId"] as const;
export const readOptionNames = ["limit", "descending", "atPosition", "minPosition", "local", "raw", "signal"] as const;

/** `basis` is a token for checking later that a read is still valid; `stale` means that it is not. Both need cluster version 9. */
export type Validity = { basis?: string; stale?: boolean };

type EventPage = Validity & { events: Recorded[]; version?: number; next?: string; head?: number };

export function readCall(
  cluster: Cluster,
  path: string,
  options: ReadOptions & { after?: Place | undefined },
  parameters: object,
  body?: object,
): Call {
  const { limit, descending, atPosition, minPosition, after, local, raw, signal } = options;
  const places = [part(after), part(atPosition), part(minPosition)];
  const last = places.reduce((a, b) => (b.position > a.position ? b : a));
  const target = withQuery(path, {
    after,
    limit,
    raw: raw || undefined,
    at_position: atPosition,
    min_position: minPosition,
    order: descending ? "desc" : undefined,
    consistency: local ? "local" : undefined,
    // The node must time out before the client does, so that it can report the cause.
    timeout: `${Math.min(Math.round(cluster.settings.attemptTimeout * 0.8), 60_000)}ms`,
    ...parameters,
  });
  return { path: target, place: last, signal, ...(body && { method: "POST", body: stringify(body) }) };
}

/** Returns the pinned schema versions as values of the `schema` parameter. */
export function schemasOf(cluster: Cluster, raw?: boolean): string[] {
  return raw ? [] : Object.entries(cluster.settings.schemas).map(([type, number]) => `${type}:${number}`);
}

/** Returns the query parameters of a filter. An empty name is rejected, because omitting it would select all events. */
export function filterOf(cluster: Cluster, filter: Filter): object {
  const { category, streamPrefix, type, tag, correlationId, causationId } = filter;
  for (const [name, value] of Object.entries({ category, type, tag, correlationId, causationId }))
    if ([value].flat().includes("")) throw invalid(`${name} can't be "": is a variable empty?`);
  cluster.settings.pinned.check(type);
  return { category, stream_prefix: streamPrefix, type, tag, correlation_id: correlationId, causation_id: causationId };
}

export function rowOf({ projection, row }: OfRow): object {
  if (projection === "" || row === "") throw invalid(`projection and row can't be "": is a variable empty?`);
  return { projection, row };
}

/** Normalizes a query, which may be given as an array of items. */
export function queryOf(given: readonly api.QueryItem[] | api.Query): api.Query {
  const query = "length" in given ? { items: [...given] } : given;
  if (query.category === "" || query.streams?.includes(""))
    throw invalid(`the query names a category or stream "": is a variable empty?`);
  if (query.stream_prefix === "") throw invalid(`the query has the stream_prefix "": is a variable empty?`);
  return query;
}

/** Removes the fields that nodes add to an event, so that it can be appended again. */
export function withoutRecordedFields(event: NewEvent): NewEvent {
  const { position, version, time, by, settles, upcast_error, ...sent } = event as Recorded;
  return sent;
}

/** Prepares an event for `append(stream, …)`. An event that was read from the store is copied to `stream`. */
export function addressedTo(stream: string, event: NewEvent): NewEvent {
  if (event.stream === undefined) return event;
  if ("position" in event && "version" in event) return { ...withoutRecordedFields(event), stream };
  if (event.stream !== stream)
    warnOnce(
      "append(stream, events): an event that names another stream is stored there; use append(events) for several streams",
    );
  return event;
}

export function streamPath(stream: string): string {
  return `/v1/streams/${encodeURIComponent(stream)}`;
}

export function eventPages(cluster: Cluster, first: Call): AsyncGenerator<Page<EventPage>, void, void> {
  const shares = /[?&]from=(?!1\b)/.test(first.path) ? "tail" : "start";
  const call: Call = first.path.startsWith("/v1/streams/") ? { ...first, shares } : first;
  return pages<EventPage>(cluster, call, (page) => nextPageCall(first, page));
}

/** Returns the call for the page that `next` links to, or undefined after the last page. */
export function nextPageCall(
  first: Call,
  { next, answer: { node, position, log } }: Page<{ next?: string }>,
): Call | undefined {
  if (!next) return undefined;
  // Behind a proxy with a path prefix, links already include that prefix.
  const prefix = node.startsWith("unix:") ? "" : new URL(node).pathname.replace(/\/$/, "");
  return { ...first, path: next.startsWith(prefix) ? next.slice(prefix.length) : next, place: { position, log } };
}

export async function* eventsOf<E extends AnyEvent>(
  cluster: Cluster,
  first: Call,
  limit: number = Number.POSITIVE_INFINITY,
  note?: Note,
): AsyncGenerator<Recorded<E>, void, void> {
  let left = limit;
  for await (const { events, version, answer } of eventPages(cluster, first)) {
    note?.(answer.position, version);
    for (const event of events) {
      if (left-- <= 0) return;
      yield event as Recorded<E>;
    }
    if (left <= 0) return;
  }
}
