import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import type { NewEvent, Recorded } from "./events.js";
import type { History, Parted } from "./history.js";
/** A worker's lease on an event. It lasts until the event is acknowledged, retried or parked, or the lease expires. */
export interface Delivery {
    readonly group: string;
    /** The position of the event. */
    readonly position: number;
    /** Events with the same key are delivered in order. Without a key, the event is unordered. */
    readonly key: string | undefined;
    /** The attempt number. Failures and expired leases increase it, but {@link RetryIn} does not. */
    readonly attempt: number;
    /** An earlier attempt may have started handling the event, so its side effects, such as a charge, may have happened. */
    readonly redelivered?: boolean;
    /**
     * A fencing token, which increases with each delivery. An external service that has seen a higher one for the same
     * key can reject requests from a worker that has lost its lease.
     */
    readonly fence: number;
    /** The ID of the log that the position and the fencing token belong to. */
    readonly log: string;
    /** Aborted when the lease is lost, or when the worker stops and its grace period is over. */
    readonly signal: AbortSignal;
}
/** Returns the `settles` field of an append. */
export declare function settling(deliveries: readonly Delivery[]): {
    settles?: api.Settlement[];
};
/** Registers a delivery as active. */
export declare function deliver(delivery: Delivery, event: Recorded, inheritTags?: boolean): Delivery;
/** Unregisters a delivery. */
export declare function end(delivery: Delivery): void;
/** Records that the node has already acknowledged a workflow's delivery, so that the worker does not acknowledge it again. */
export declare function noteSettled(delivery: Delivery): void;
export declare function isSettled(delivery: Delivery): boolean;
/** Reports whether a delivery is active and has not been aborted. */
export declare function isUnderWay(delivery: Delivery): boolean;
/** Copies the delivered event's tags to a handler's events. They never vary, so retries with explicit IDs stay identical. */
export declare function tagged<E extends NewEvent>(settles: readonly Delivery[], events: readonly E[]): readonly E[];
/**
 * Adds tags, a causation ID and a correlation ID to the events that acknowledge a delivery. Events with explicit IDs
 * get only the tags: they may already be stored with another cause, and would then be rejected.
 */
export declare function answering<E extends NewEvent>(settles: readonly Delivery[], events: readonly E[]): readonly E[];
/** Returns the highest log position among `place` and the deliveries' leases. Throws {@link LogChanged} if a restore lost a lease. */
export declare function latest(history: History, place: Parted, deliveries: readonly Delivery[]): Parted;
/**
 * Throw this from a handler to have the event redelivered after a duration such as `10s` or `1h30m`, without counting a
 * failed attempt. The delay is capped at one day.
 */
export declare class RetryIn extends Error {
    readonly wait: string;
    constructor(wait: string, reason?: string);
}
/** Throw this from a handler to park (dead-letter) the event. The message is stored as the reason. */
export declare class Park extends Error {
}
type Result = NonNullable<api.SettleRequest["results"]>[number];
/** The result of handling an event. */
export type Outcome = Pick<Result, "result" | "in" | "reason" | "begun">;
/** Converts a handler's exception to the result that is reported to the group. */
export declare function resultOf(error: unknown): Outcome;
export declare function reasonOf(error: unknown): string;
/** Returns the message of any thrown value. Unpaired surrogates are replaced, because nodes reject them. */
export declare function textOf(error: unknown, most?: number): string;
/** Parses a duration such as 1m30s, 29.5s or 2d. Returns NaN if it is invalid. */
export declare function milliseconds(duration: string): number;
/** Reports results to a consumer group in batches, with one request in flight. */
export declare class Settling {
    #private;
    constructor(cluster: Cluster, group: string, worker: string, signal: AbortSignal);
    /** Reports a result, and returns the error if it was rejected. */
    tell({ position, fence, log }: Delivery, result: Outcome): Promise<unknown>;
}
export {};
