import type * as api from "./api.js";
import { type CallOptions, Endpoints } from "./endpoints.js";
import { type AnyEvent, type Filter, type ReadOptions, type Recorded } from "./events.js";
import { type Found } from "./reading.js";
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
export declare abstract class LookupEndpoints extends Endpoints {
    #private;
    /** Returns the event at a position of the log, or throws `NotFound`. */
    event<E extends AnyEvent = AnyEvent>(position: number, options?: LookupOptions): Promise<Recorded<E>>;
    /** Returns the event with a version of a stream, or throws `NotFound`. */
    eventAt<E extends AnyEvent = AnyEvent>(stream: string, version: number, options?: LookupOptions): Promise<Recorded<E>>;
    /** Returns the event with an id in a stream, or throws `NotFound`. */
    eventById<E extends AnyEvent = AnyEvent>(stream: string, id: string, options?: LookupOptions): Promise<Recorded<E>>;
    /** Returns all row changes that the event at a position caused. */
    eventChanges(position: number, options?: CallOptions): Promise<Omit<api.Effects, "next">>;
    /** Returns the delivery status of the event at a position in each consumer group. */
    eventGroups(position: number, options?: CallOptions): Promise<api.Handlings>;
    /** Returns a signed proof that the event at a position is in the log. The client does not verify it; the CLI can. */
    receipt(position: number, options?: CallOptions): Promise<string>;
    /** Returns the current version of a stream, or 0 if the stream does not exist. */
    head(stream: string, options?: CallOptions): Promise<number>;
    /** Lists streams and their versions, ordered by name. */
    streams(options?: ListOptions): Found<api.StreamPage["streams"][number]>;
    /** Lists the event types, tags or categories in use, with their event counts. */
    names(kind: "type" | "tag" | "category", options?: ListOptions): Found<api.Names["names"][number]>;
    /** Counts the events that match a filter, in total and per time bucket. */
    count(options?: CountOptions): Promise<api.Counts>;
    /** Returns the name and the permissions of the client's token. */
    whoAmI(options?: CallOptions): Promise<api.Identity>;
}
