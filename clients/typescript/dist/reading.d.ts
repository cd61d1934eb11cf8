import type { Answer, Call } from "./call.js";
import type { Cluster } from "./cluster.js";
/** Gets the position as of which a page was read, and the version that its stream had then. */
export type Note = (position: number, version?: number) => void;
/** What a read found. Pages are fetched while the loop goes on, all as of the same position. */
export declare class Found<T> implements AsyncIterable<T> {
    #private;
    constructor(items: (note: Note) => AsyncGenerator<T, void, void>);
    /** The position as of which it was read. 0 = nothing was read yet. */
    get position(): number;
    [Symbol.asyncIterator](): AsyncGenerator<T, void, void>;
    /** Returns everything at once. */
    toArray(): Promise<T[]>;
}
/** The events of a stream. */
export declare class FoundInStream<T> extends Found<T> {
    #private;
    /** @internal */
    constructor(items: (note: Note) => AsyncGenerator<T, void, void>);
    /**
     * The version that the stream had when it was read, also if the loop gets only some of its events. 0 =
     * nothing was read yet.
     */
    get version(): number;
}
/** Rows that existed at an earlier moment, and whose streams were deleted since. Nobody gets them any more. */
export interface DeletedRows {
    /** How many streams, counted up to 1,000. */
    readonly streams: number;
    /** The first that was deleted. */
    readonly stream: string;
}
/** Rows that were omitted because `where` could not be evaluated for them, for example because a field is missing. */
export interface FailedRows {
    /** The number of such rows. */
    readonly rows: number;
    /** The key of the first one, and its error. */
    readonly key: string;
    readonly reason: string;
}
/** The rows of a projection. */
export declare class FoundRows<T> extends Found<T> {
    #private;
    /** @internal */
    constructor(items: (note: (position: number, deleted?: DeletedRows, failed?: FailedRows) => void) => AsyncGenerator<T, void, void>);
    /** The rows that a read of the past lacks because their streams were deleted, if any. */
    get deleted(): DeletedRows | undefined;
    /** The rows read so far for which `where` failed, if any. */
    get failed(): FailedRows | undefined;
}
/** A page, and what is known of its place. */
export type Page<T> = T & {
    readonly answer: Answer;
};
/** Fetches page after page. `next` returns the call for the page after this one, or undefined. */
export declare function pages<T>(cluster: Cluster, first: Call, next: (page: Page<T>) => Call | undefined): AsyncGenerator<Page<T>, void, void>;
/** Most items of a page. */
export declare const pageSize = 1000;
/**
 * Adds parameters to a path. Those that are undefined are left out, and those with an empty text or
 * list.
 */
export declare function withQuery(path: string, parameters: object): string;
