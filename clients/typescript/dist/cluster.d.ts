import type * as api from "./api.js";
import { type Answer, type Call, type Settings } from "./call.js";
import { History } from "./history.js";
import { Nodes } from "./nodes.js";
import { Session } from "./session.js";
import { SharedReads } from "./sharedreads.js";
import type { Request, Response, Transport } from "./transport.js";
import type { Turns } from "./turns.js";
/** Routes requests to nodes, and holds the state that all calls of a client share. */
export declare class Cluster {
    #private;
    readonly settings: Settings;
    readonly nodes: Nodes;
    readonly history: History;
    readonly session: Session;
    readonly transport: Transport;
    readonly turns: Turns;
    readonly reads: SharedReads;
    /** A random ID for cache keys, so that clients that share an `Aggregate` do not get each other's states. */
    readonly id: string;
    /** Caches the definitions of the projections whose rows `decide` has read, by name and log ID. */
    readonly projections: Map<string, api.Projection>;
    /**
     * Whether the last read of a decision returned a basis, the token with which an append checks that the read is still
     * current. If so, the next decision can start with a local read, which may be stale.
     */
    hasBasis: boolean;
    /** The Cairn-Schemas header. Nodes need all pins, because a renamed type may be pinned under another name. */
    readonly pins: string;
    constructor(settings: Settings, transport: Transport);
    /** Sends a request, with retries and failover. `first` is a failed attempt that the caller has already made. */
    request(call: Call, first?: {
        node: string;
        error: unknown;
    }): Promise<Answer>;
    /** Sends a request to one node, and checks the log ID of its response. */
    attempt(node: string, call: Call, log: string): Promise<Answer>;
    /** Throws unless a response's log ID is the known one or a successor. `written` means that the request has changed that log. */
    meet(node: string, log: string | undefined, named: string, written?: boolean): Promise<void>;
    /** Sends a request, and returns once the response headers arrive. The caller must check the log ID. */
    open(node: string, request: Request): Promise<Response>;
    /** Returns the request headers. An empty `log` omits Cairn-Log. */
    headers(log: string, call: Partial<Call>): Promise<Record<string, string>>;
    /** Refreshes the membership, probes failed nodes and measures distances in the background. */
    tend(): void;
}
