import type * as api from "./api.js";
import type { Sender } from "./call.js";
/**
 * A long-lived NDJSON request that multiplexes a client's appends or reads, one per line. The node responds to the
 * lines in any order. This costs both sides much less than separate requests.
 */
export declare class Lines<T = api.Appended> {
    #private;
    readonly node: string;
    /** The ID of the event log that this connection's positions and stream versions refer to. A restore changes that ID. */
    readonly log: string;
    /** True while the connection is open and accepts further appends or reads. */
    usable: boolean;
    over: boolean;
    constructor(cluster: Sender, node: string, carries?: "appends" | "reads");
    /** Opens the connection, and reads responses until it closes. It throws only if opening fails. */
    run(onOpen?: () => void): Promise<void>;
    /** Sends a JSON object and waits for the response. A `background` line does not keep the process alive. */
    send(body: string, background?: boolean): Promise<T>;
    /** Stops accepting lines, and closes the connection once the pending ones have completed. */
    retire(): void;
}
