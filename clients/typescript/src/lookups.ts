// Reads of single events, names and counts.

import type * as api from "./api.js";
import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { apiPath, type CallOptions, list, send, signalOf } from "./endpoints.js";
import { NotFound } from "./errors.js";
import { type Filter, filterNames, filterOf, type ReadOptions, readCall, schemasOf } from "./events.js";
import { checkOptions } from "./options.js";
import { type Found, pageSize, withQuery } from "./reading.js";

/** Options for reading a single event. */
export type LookupOptions = Pick<ReadOptions, "minPosition" | "local" | "raw" | "signal">;

/** Options for listing names. */
export interface ListOptions extends CallOptions {
  prefix?: string | undefined;
}

/** Selects the events to count, and the buckets of the histogram. */
export interface CountOptions extends Filter {
  fromTime?: Date | string | undefined;
  toTime?: Date | string | undefined;
  /** The number of time buckets. Default: 1. */
  parts?: number | undefined;
  signal?: AbortSignal | undefined;
}

/** Reads the event at `path`. `position` is its position, if the path contains that. */
export async function readEvent<T>(
  cluster: Cluster,
  path: string,
  options: LookupOptions = {},
  position = 0,
): Promise<T> {
  checkOptions("event", options, ["minPosition", "local", "raw", "signal"]);
  const { minPosition, local, raw, signal } = options;
  const call = readCall(cluster, path, { minPosition, local, raw, signal }, { schema: schemasOf(cluster, raw) });
  return send(cluster, position > (call.place?.position ?? 0) ? { ...call, place: { position, log: "" } } : call);
}

/** Implements `Client.eventChanges`. */
export async function eventChanges(
  cluster: Cluster,
  position: number,
  options?: CallOptions,
): Promise<Omit<api.Effects, "next">> {
  const call = eventCall(apiPath("events", position, "changes"), position, signalOf("eventChanges", options));
  let page = await send<api.Effects>(cluster, call);
  const { changes } = page;
  while (page.next) {
    page = await send<api.Effects>(cluster, { ...call, path: withQuery(call.path, { after: page.next }) });
    changes.push(...page.changes);
  }
  return { ...page, changes };
}

/** Implements `Client.head`. */
export async function streamVersion(cluster: Cluster, stream: string, options?: CallOptions): Promise<number> {
  // A HEAD request would be cheaper, but its error responses have no problem document.
  const path = withQuery(apiPath("streams", stream, "events"), { order: "desc", limit: 1, raw: true });
  try {
    return (await send<{ version: number }>(cluster, { path, signal: signalOf("head", options) })).version;
  } catch (error) {
    if (error instanceof NotFound) return 0;
    throw error;
  }
}

/** Implements `Client.streams`. */
export function listStreams(cluster: Cluster, options: ListOptions): Found<api.StreamPage["streams"][number]> {
  checkOptions("streams", options, ["prefix", "signal"]);
  const { prefix, signal } = options;
  const headers = { "cairn-short-pages": "true" }; // `list` continues after an empty page
  return list(cluster, "streams", { path: withQuery("/v1/streams", { prefix, limit: pageSize }), headers, signal });
}

/** Implements `Client.names`. */
export function listNames(
  cluster: Cluster,
  kind: "type" | "tag" | "category",
  options: ListOptions,
): Found<api.Names["names"][number]> {
  checkOptions("names", options, ["prefix", "signal"]);
  const { prefix, signal } = options;
  return list(cluster, "names", { path: withQuery("/v1/names", { kind, prefix, limit: pageSize }), signal });
}

/** Implements `Client.count`. */
export async function countEvents(cluster: Cluster, options: CountOptions): Promise<api.Counts> {
  checkOptions("count", options, [...filterNames, "fromTime", "toTime", "parts", "signal"]);
  const { fromTime, toTime, parts = 1, signal } = options;
  return send(cluster, {
    path: withQuery("/v1/counts", { ...filterOf(cluster, options), from_time: fromTime, to_time: toTime, parts }),
    signal,
  });
}

export function eventCall(path: string, position: number, signal: AbortSignal | undefined): Call {
  return { path, place: { position, log: "" }, signal };
}
