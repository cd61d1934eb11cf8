import type * as api from "./api.js";
import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { type Place } from "./history.js";
import { type Note, type Page } from "./reading.js";
/** The shape of an application's event types. */
export interface AnyEvent {
    type: string;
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
export type Erasable<E extends AnyEvent> = E extends AnyEvent ? (E & {
    erased?: false;
}) | {
    type: E["type"];
    data: null;
    erased: true;
} : never;
/** An event to append. Only `type` is required. */
export type NewEvent<E extends AnyEvent = AnyEvent> = E extends AnyEvent ? Omit<api.NewStreamEvent, "type" | "data" | "stream"> & {
    stream?: string;
} & (E | Unerased<E>) : never;
/** Removes the marker that `Erasable` adds, so that a `NewEvent<E>` is also a `NewEvent<Erasable<E>>`. */
type Unerased<E extends AnyEvent> = "erased" extends keyof E ? E extends {
    erased: true;
} ? never : Omit<E, "erased"> & {
    type: string;
} : never;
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
export declare const filterNames: readonly ["category", "streamPrefix", "type", "tag", "correlationId", "causationId"];
export declare const readOptionNames: readonly ["limit", "descending", "atPosition", "minPosition", "local", "raw", "signal"];
/** `basis` is a token for checking later that a read is still valid; `stale` means that it is not. Both need cluster version 9. */
export type Validity = {
    basis?: string;
    stale?: boolean;
};
type EventPage = Validity & {
    events: Recorded[];
    version?: number;
    next?: string;
    head?: number;
};
export declare function readCall(cluster: Cluster, path: string, options: ReadOptions & {
    after?: Place | undefined;
}, parameters: object, body?: object): Call;
/** Returns the pinned schema versions as values of the `schema` parameter. */
export declare function schemasOf(cluster: Cluster, raw?: boolean): string[];
/** Returns the query parameters of a filter. An empty name is rejected, because omitting it would select all events. */
export declare function filterOf(cluster: Cluster, filter: Filter): object;
export declare function rowOf({ projection, row }: OfRow): object;
/** Normalizes a query, which may be given as an array of items. */
export declare function queryOf(given: readonly api.QueryItem[] | api.Query): api.Query;
/** Removes the fields that nodes add to an event, so that it can be appended again. */
export declare function withoutRecordedFields(event: NewEvent): NewEvent;
/** Prepares an event for `append(stream, …)`. An event that was read from the store is copied to `stream`. */
export declare function addressedTo(stream: string, event: NewEvent): NewEvent;
export declare function streamPath(stream: string): string;
export declare function eventPages(cluster: Cluster, first: Call): AsyncGenerator<Page<EventPage>, void, void>;
/** Returns the call for the page that `next` links to, or undefined after the last page. */
export declare function nextPageCall(first: Call, { next, answer: { node, position, log } }: Page<{
    next?: string;
}>): Call | undefined;
export declare function eventsOf<E extends AnyEvent>(cluster: Cluster, first: Call, limit?: number, note?: Note): AsyncGenerator<Recorded<E>, void, void>;
export {};
