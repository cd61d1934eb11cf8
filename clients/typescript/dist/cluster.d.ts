import type * as api from "./api.js";
import { History, type Parted } from "./history.js";
import { Nodes } from "./nodes.js";
import { Refusal } from "./retries.js";
import { SharedReads } from "./sharedreads.js";
import type { Request, Response, Transport } from "./transport.js";
import type { Turns } from "./turns.js";
/** A request to the cluster, which is sent to one node after the other until one serves it. */
export interface Call {
    readonly method?: string;
    readonly path: string;
    readonly headers?: Readonly<Record<string, string>>;
    readonly body?: string | undefined;
    /** The highest position in the request. */
    readonly place?: Parted;
    /**
     * It changes something: the leader serves it best, and if an attempt fails the outcome is
     * unknown.
     */
    readonly write?: boolean;
    /** It must not be sent again if an attempt may have succeeded. */
    readonly once?: boolean;
    /** It is tried again for as long as that takes. */
    readonly endless?: boolean;
    /** Of the events that it appends. */
    readonly ids?: readonly string[];
    /** How long a node may send nothing, in milliseconds. */
    readonly limit?: number | undefined;
    /** It reads a stream from its start or from a later version, so it may use a shared connection. */
    readonly shares?: "start" | "tail" | undefined;
    readonly signal?: AbortSignal | undefined;
}
/** A response that was read to its end. */
export interface Answer {
    readonly node: string;
    readonly text: string;
    readonly log: string;
    /** The position as of which the node responded; 0 = it does not say. */
    readonly position: number;
    readonly leader: string | undefined;
    readonly refusal: Refusal | undefined;
    /** The parsed body, which replaces `text` on a shared connection. */
    readonly body?: unknown;
    /** The headers Cairn-Rewritten and Cairn-System-Versions. */
    readonly rewritten: number | undefined;
    readonly systemVersions: string | undefined;
}
/** Settings of the client, complete. Times are in milliseconds. */
export interface Settings {
    readonly nodes: readonly string[];
    readonly fixed: boolean;
    readonly token: string | (() => string | Promise<string>);
    readonly schemas: Readonly<Record<string, number>>;
    readonly attemptTimeout: number;
    readonly retryFor: number;
}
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
/** Returns the error for a response that is not a success. */
export declare function refusalOf(node: string, response: Response, text: string): Refusal;
