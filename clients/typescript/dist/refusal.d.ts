import { type Problem } from "./errors.js";
import type { Response } from "./transport.js";
/** A node rejected the request. */
export declare class Refusal extends Error {
    readonly problem: Problem;
    readonly leader: string | undefined;
    /** The delay that the node requests before a retry, in milliseconds. */
    readonly wait: number;
    constructor(problem: Problem, header?: (name: string) => string | undefined);
}
/** The response is from an event log that is neither the one that the client knows nor restored from it. */
export declare class OtherLog extends Error {
    /** The node performed the write anyway, which only nodes of the first release do. */
    readonly done: boolean;
    constructor(cause: Problem, done: boolean);
}
/** The response is missing, malformed or not from a Cairn node. */
export declare class BadResponse extends Error {
}
/** A shared connection broke. The node is already marked as failed. */
export declare class Broken extends Error {
}
/** Returns the error for a response that is not a success. */
export declare function refusalOf(node: string, response: Response, text: string): Refusal;
