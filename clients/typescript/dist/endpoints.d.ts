import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { Found } from "./reading.js";
/** Options of a call that can only be cancelled. */
export interface CallOptions {
    signal?: AbortSignal | undefined;
}
/** How long a node may take for a slow request, such as a deletion, in milliseconds. */
export declare const writeTimeout = 35000;
/** Returns a path below /v1, with each segment escaped. */
export declare function apiPath(...segments: (string | number)[]): string;
/** Validates options that may only contain a signal, and returns the signal. */
export declare function signalOf(method: string, options?: CallOptions): AbortSignal | undefined;
/** Returns the call for an idempotent write. */
export declare function writeCall(method: string, path: string, body: unknown, signal: AbortSignal | undefined): Call;
/** Returns the call for a write that may take longer than `attemptTimeout`. It fails over late from a node that hangs. */
export declare function slowWriteCall(...call: Parameters<typeof writeCall>): Call;
/** Sends a request and returns its JSON response, or undefined if the response is empty. */
export declare function send<T>(cluster: Cluster, call: Call): Promise<T>;
/** Iterates over the array `member` of pages that are linked by `next`. */
export declare function list<T>(cluster: Cluster, member: string, first: Call): Found<T>;
/** Returns the items of all pages. Nodes up to release 0.5 reject the paging parameters, and send the list in one response. */
export declare function wholeList<T>(cluster: Cluster, member: string, call: Call): Promise<T[]>;
/**
 * Calls `read` until its result satisfies `done`, and returns that result. Each pause is a `share` of the time waited,
 * from 20 ms to 1 s.
 */
export declare function poll<T>(read: () => Promise<T>, done: (result: T) => boolean, signal: AbortSignal | undefined, share?: number): Promise<T>;
