import type * as api from "./api.js";
import type { Answer, Call, Settings } from "./call.js";
import { History } from "./history.js";
import { Nodes } from "./nodes.js";
import { SharedReads } from "./sharedreads.js";
import type { Request, Response, Transport } from "./transport.js";
import type { Turns } from "./turns.js";
/** The cluster as the client sees it: its nodes, its log, and how requests reach it. */
export declare class Cluster {
    #private;
    readonly settings: Settings;
    readonly nodes: Nodes;
    readonly history: History;
    readonly transport: Transport;
    readonly turns: Turns;
    readonly reads: SharedReads;
    /** Distinguishes clients in the cache of an aggregate. */
    readonly id: string;
    /** The projections that decisions have used, by name and log. */
    readonly projections: Map<string, api.Projection>;
    /** Decisions read linearizably until this time, because a local read would probably be wasted. */
    localAfter: number;
    constructor(settings: Settings, transport: Transport);
    /**
     * Sends a request until a node serves it. It is a problem if a node refuses it. `first` is the
     * error of an attempt that was made already, if there was one.
     */
    request(call: Call, first?: {
        node: string;
        error: unknown;
    }): Promise<Answer>;
    /** Sends a request to one node, and checks which log its response is about. */
    attempt(node: string, call: Call, log: string): Promise<Answer>;
    /**
     * Compares the log of a response with the known one. `written`: the node did a change in this
     * log.
     */
    meet(node: string, log: string | undefined, named: string, written?: boolean): Promise<void>;
    /** Sends a request whose response has no end. The caller must have checked the log. */
    open(node: string, request: Request): Promise<Response>;
    /** The header of a request that names a log; "" = none. */
    headers(log: string, call: Pick<Call, "body" | "headers" | "signal">): Promise<Record<string, string>>;
    /** Keeps what is known of the nodes current, beside the calls. No call waits for it. */
    tend(): void;
}
