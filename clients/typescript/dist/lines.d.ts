import type * as api from "./api.js";
import type { Sender } from "./call.js";
/**
 * One endless request, whose lines are the appends, or the reads, of the whole program. The node answers each line
 * as soon as it is decided, in any order. That costs both sides a fraction of what separate
 * requests do.
 */
export declare class Lines<T = api.Appended> {
    #private;
    readonly node: string;
    /** The log of all versions and positions on this connection. */
    readonly log: string;
    /** Lines may be sent. */
    usable: boolean;
    over: boolean;
    constructor(cluster: Sender, node: string, carries?: "appends" | "reads");
    /** Opens the connection, and reads answers until it ends. Throws if it could not be opened. */
    run(onOpen?: () => void): Promise<void>;
    /**
     * Sends a JSON object as a line, and waits for the response. The process does not wait for a line in the `background`.
     */
    send(body: string, background?: boolean): Promise<T>;
    /** Accepts no more appends, and ends when those that wait are answered. */
    retire(): void;
}
