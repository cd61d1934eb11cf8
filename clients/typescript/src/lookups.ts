import type * as api from "./api.js";
import type { Call } from "./call.js";
import { apiPath, type CallOptions, clusterOf, Endpoints, list, send, signalOf } from "./endpoints.js";
import { NotFound } from "./errors.js";
import {
  type AnyEvent,
  type Filter,
  filterNames,
  filterOf,
  type ReadOptions,
  type Recorded,
  readCall,
  schemasOf,
} from "./events.js";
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

/** Reads of single events, names and counts. */
export abstract class LookupEndpoints extends Endpoints {
  /** Returns the event at a position of the log, or throws `NotFound`. */
  event<E extends AnyEvent = AnyEvent>(position: number, options?: LookupOptions): Promise<Recorded<E>> {
    return this.#event(apiPath("events", position), options, position);
  }

  /** Returns the event with a version of a stream, or throws `NotFound`. */
  eventAt<E extends AnyEvent = AnyEvent>(
    stream: string,
    version: number,
    options?: LookupOptions,
  ): Promise<Recorded<E>> {
    return this.#event(apiPath("streams", stream, "events", version), options);
  }

  /** Returns the event with an id in a stream, or throws `NotFound`. */
  eventById<E extends AnyEvent = AnyEvent>(stream: string, id: string, options?: LookupOptions): Promise<Recorded<E>> {
    return this.#event(apiPath("streams", stream, "ids", id), options);
  }

  async #event<T>(path: string, options: LookupOptions = {}, position = 0): Promise<T> {
    checkOptions("event", options, ["minPosition", "local", "raw", "signal"]);
    const cluster = clusterOf(this);
    const { minPosition, local, raw, signal } = options;
    const call = readCall(cluster, path, { minPosition, local, raw, signal }, { schema: schemasOf(cluster, raw) });
    return send(this, position > (call.place?.position ?? 0) ? { ...call, place: { position, log: "" } } : call);
  }

  /** Returns all row changes that the event at a position caused. */
  async eventChanges(position: number, options?: CallOptions): Promise<Omit<api.Effects, "next">> {
    const call = eventCall(apiPath("events", position, "changes"), position, signalOf("eventChanges", options));
    let page = await send<api.Effects>(this, call);
    const { changes } = page;
    while (page.next) {
      page = await send<api.Effects>(this, { ...call, path: withQuery(call.path, { after: page.next }) });
      changes.push(...page.changes);
    }
    return { ...page, changes };
  }

  /** Returns the delivery status of the event at a position in each consumer group. */
  async eventGroups(position: number, options?: CallOptions): Promise<api.Handlings> {
    return send(this, eventCall(apiPath("events", position, "groups"), position, signalOf("eventGroups", options)));
  }

  /** Returns a signed proof that the event at a position is in the log. The client does not verify it; the CLI can. */
  async receipt(position: number, options?: CallOptions): Promise<string> {
    const call = eventCall(apiPath("receipts", position), position, signalOf("receipt", options));
    return (await clusterOf(this).request(call)).text;
  }

  /** Returns the current version of a stream, or 0 if the stream does not exist. */
  async head(stream: string, options?: CallOptions): Promise<number> {
    // A HEAD request would be cheaper, but its error responses have no problem document.
    const path = withQuery(apiPath("streams", stream, "events"), { order: "desc", limit: 1, raw: true });
    try {
      return (await send<{ version: number }>(this, { path, signal: signalOf("head", options) })).version;
    } catch (error) {
      if (error instanceof NotFound) return 0;
      throw error;
    }
  }

  /** Lists streams and their versions, ordered by name. */
  streams(options: ListOptions = {}): Found<api.StreamPage["streams"][number]> {
    checkOptions("streams", options, ["prefix", "signal"]);
    const { prefix, signal } = options;
    return list(this, "streams", { path: withQuery("/v1/streams", { prefix, limit: pageSize }), signal });
  }

  /** Lists the event types, tags or categories in use, with their event counts. */
  names(kind: "type" | "tag" | "category", options: ListOptions = {}): Found<api.Names["names"][number]> {
    checkOptions("names", options, ["prefix", "signal"]);
    const { prefix, signal } = options;
    return list(this, "names", { path: withQuery("/v1/names", { kind, prefix, limit: pageSize }), signal });
  }

  /** Counts the events that match a filter, in total and per time bucket. */
  async count(options: CountOptions = {}): Promise<api.Counts> {
    checkOptions("count", options, [...filterNames, "fromTime", "toTime", "parts", "signal"]);
    const { fromTime, toTime, parts = 1, signal } = options;
    return send(this, {
      path: withQuery("/v1/counts", { ...filterOf(options), from_time: fromTime, to_time: toTime, parts }),
      signal,
    });
  }

  /** Returns the name and the permissions of the client's token. */
  async whoAmI(options?: CallOptions): Promise<api.Identity> {
    return send(this, { path: "/v1/whoami", signal: signalOf("whoAmI", options) });
  }
}

function eventCall(path: string, position: number, signal: AbortSignal | undefined): Call {
  return { path, place: { position, log: "" }, signal };
}
