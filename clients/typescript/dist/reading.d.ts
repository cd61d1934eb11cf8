import type { Answer, Call } from "./call.js";
import type { Cluster } from "./cluster.js";
/** Receives the position at which a page was read, and the version of its stream at that position. */
export type Note = (position: number, version?: number) => void;
/** The result of a read. Pages are fetched during iteration, all at the same position. */
export declare class Found<T> implements AsyncIterable<T> {
    #private;
    constructor(items: (note: Note) => AsyncGenerator<T, void, void>);
    /** The position of the read, or 0 before iteration starts. */
    get position(): number;
    [Symbol.asyncIterator](): AsyncGenerator<T, void, void>;
    /** Fetches all pages into an array. */
    toArray(): Promise<T[]>;
}
/** The events of a stream. */
export declare class FoundInStream<T> extends Found<T> {
    #private;
    /** @internal */
    constructor(items: (note: Note) => AsyncGenerator<T, void, void>);
    /**
     * The version of the stream at the time of the read, even if only some events were read. It is 0 before iteration
     * starts.
     */
    get version(): number;
}
/** Rows that a read of the past omits, because their streams have since been deleted. */
export interface DeletedRows {
    /** The number of deleted streams, counted up to 1,000. */
    readonly streams: number;
    /** The first deleted stream. */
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
export type Page<T> = T & {
    readonly answer: Answer;
};
/** Yields consecutive pages. `next` returns the call for the following page, or undefined after the last. */
export declare function pages<T>(cluster: Cluster, first: Call, next: (page: Page<T>) => Call | undefined): AsyncGenerator<Page<T>, void, void>;
/** The maximum number of items in a page. */
export declare const pageSize = 1000;
/** Adds query parameters to a path, omitting undefined and empty values. */
export declare function withQuery(path: string, parameters: object): string;
