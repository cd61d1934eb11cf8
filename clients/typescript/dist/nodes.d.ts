import type * as api from "./api.js";
import type { History } from "./history.js";
/** Tracks the addresses and the health of the nodes, and the leader. */
export declare class Nodes {
    #private;
    /** The active cluster version, or 0 until it is known. */
    clusterVersion: number;
    /** How often a response has named a new leader. */
    leadersNamed: number;
    /** With `fixed`, only the seeds are used, in the given order. */
    constructor(seeds: readonly string[], fixed: boolean, history: History);
    /** Returns all known nodes in order of preference. */
    all(leaderFirst?: boolean): string[];
    /**
     * The node to try next. Nodes that have failed come last. Returns undefined if all were tried.
     */
    pick(leaderFirst: boolean, tried?: readonly string[]): string | undefined;
    /** Records a response, and the leader that it named. */
    answered(node: string, leader?: string): void;
    /** Starts or extends the cooldown of a node. */
    failed(node: string): void;
    /**
     * Updates the members and the leader from a cluster status. `leadersNamed` is that field from before the request.
     * A leader that was named since may be newer, so it is kept.
     */
    learn(cluster: api.Cluster, leadersNamed: number): void;
    /** Returns the nodes to query for the cluster status now, to probe them or to refresh the membership. */
    due(): string[];
    /** Returns all nodes once per interval. The caller calls `noteReady` or `noteUnready` for each. */
    toMeasure(): string[];
    /** Ranks a node by its round-trip time or, if the nodes are fixed, by the configured order. */
    noteReady(node: string, roundTrip: number): void;
    noteUnready(node: string): void;
}
/**
 * Normalizes an address to http://host:port or unix:/path, without a trailing slash. Returns undefined if it is
 * invalid.
 */
export declare function address(text: string): string | undefined;
