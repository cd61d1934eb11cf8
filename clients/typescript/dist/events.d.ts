import type * as api from "./api.js";
import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { type Place } from "./history.js";
import { type Note, type Page } from "./reading.js";
/** What a program knows of its events: their types, and the data of each. */
export interface AnyEvent {
    type: string;
    data?: any;
}
/**
 * An event as it is read. `E` is a type of events, or a union of several: `type` then tells which
 * `data` it has.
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
/** Which events of all streams are meant. All that is given must hold. */
export interface Filter {
    /** What stands before the first `-` of the streams' names. */
    category?: string | undefined;
    streamPrefix?: string | undefined;
    /** Any of them. */
    type?: string | readonly string[] | undefined;
    /** All of them. */
    tag?: string | readonly string[] | undefined;
    correlationId?: string | undefined;
    causationId?: string | undefined;
}
/** The events that were folded into a row of a projection, whose rows are not streams. */
export interface OfRow {
    projection?: string | undefined;
    /** The key of the row. */
    row?: string | undefined;
}
/** How events are read. */
export interface ReadOptions {
    /** Most events; all if it is left out. */
    limit?: number | undefined;
    /** Newest first. */
    descending?: boolean | undefined;
    /** As of this position. */
    atPosition?: Place | undefined;
    /** Waits until the node has this position. */
    minPosition?: Place | undefined;
    /** Reads what the node has, without asking the others whether that is everything. */
    local?: boolean | undefined;
    /** Events as they are stored, not in the form of the newest schema. */
    raw?: boolean | undefined;
    signal?: AbortSignal | undefined;
}
export declare const filterNames: readonly ["category", "streamPrefix", "type", "tag", "correlationId", "causationId"];
export declare const readOptionNames: readonly ["limit", "descending", "atPosition", "minPosition", "local", "raw", "signal"];
type EventPage = {
    events: Recorded[];
    version?: number;
    next?: string;
    head?: number;
};
/** Returns the call that reads a path with these options, and more parameters. */
export declare function readCall(cluster: Cluster, path: string, options: ReadOptions & {
    after?: Place | undefined;
}, parameters: object, body?: object): Call;
/** The schemas in whose form events are read, as parameters. */
export declare function schemasOf(cluster: Cluster, raw?: boolean): string[];
/** The parameters for a filter. An empty name is an error: without it, the filter would choose all events. */
export declare function filterOf({ category, streamPrefix, type, tag, correlationId, causationId }: Filter): object;
/** The parameters for the events of a row. */
export declare function rowOf({ projection, row }: OfRow): object;
/** Returns a query, of which items alone may be given. */
export declare function queryOf(given: readonly api.QueryItem[] | api.Query): api.Query;
/** Removes the fields that nodes add to an event, so that it can be appended again. */
export declare function withoutRecordedFields(event: NewEvent): NewEvent;
/** Prepares an event for `append(stream, …)`. One that was read becomes a copy for that stream. */
export declare function addressedTo(stream: string, event: NewEvent): NewEvent;
export declare function streamPath(stream: string): string;
/** Fetches pages of events. */
export declare function eventPages(cluster: Cluster, first: Call): AsyncGenerator<Page<EventPage>, void, void>;
/** Returns the call for the page that `next` links to, or undefined after the last page. */
export declare function nextPageCall(first: Call, { next, answer: { node, position, log } }: Page<{
    next?: string;
}>): Call | undefined;
/** Yields events, at most `limit`. */
export declare function eventsOf<E extends AnyEvent>(cluster: Cluster, first: Call, limit?: number, note?: Note): AsyncGenerator<Recorded<E>, void, void>;
export {};
