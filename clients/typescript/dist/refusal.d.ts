import { type Problem } from "./errors.js";
import type { Response } from "./transport.js";
/** A node refused the request. */
export declare class Refusal extends Error {
    readonly problem: Problem;
    readonly leader: string | undefined;
    /** So many milliseconds the node asks for before the next attempt. */
    readonly wait: number;
    constructor(problem: Problem, header?: (name: string) => string | undefined);
}
/**
 * The response is about a log that does not continue the known one, or this could not be found out.
 */
export declare class OtherLog extends Error {
    /**
     * The node did what was asked. Only nodes of the first release do that when the log is another.
     */
    readonly done: boolean;
    constructor(cause: Problem, done: boolean);
}
/** The response is not that of a node. */
export declare class BadResponse extends Error {
}
/** A shared connection broke. The client has noted already that the node failed. */
export declare class Broken extends Error {
}
/** Returns the error for a response that is not a success. */
export declare function refusalOf(node: string, response: Response, text: string): Refusal;
