import type { History, Parted } from "./history.js";
import type { Nodes } from "./nodes.js";
import type { Refusal } from "./refusal.js";
import type { Transport } from "./transport.js";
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
/** The part of `Cluster` that retries and shared connections use. */
export interface Sender {
    readonly settings: Settings;
    readonly nodes: Nodes;
    readonly history: History;
    readonly transport: Transport;
    attempt(node: string, call: Call, log: string): Promise<Answer>;
    headers(log: string, call: Pick<Call, "body" | "headers" | "signal">): Promise<Record<string, string>>;
}
