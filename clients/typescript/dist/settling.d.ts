import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import type { NewEvent, Recorded } from "./events.js";
import type { History, Parted } from "./history.js";
/** An event that a worker has until it settles it, or its time is up. */
export interface Delivery {
    readonly group: string;
    /** Of the event. */
    readonly position: number;
    /** Whose events are handed out in order; undefined = the event waits for no other one. */
    readonly key: string | undefined;
    /**
     * The number of this attempt. It counts those in which a worker failed or did not answer, and not
     * those that ended with {@link RetryIn}.
     */
    readonly attempt: number;
    /**
     * An earlier attempt may have begun the event. So its effects outside of the log may have happened
     * already: a card was charged, or a model was asked.
     */
    readonly redelivered?: boolean;
    /**
     * Rises each time an event is handed out. Send it along with effects outside of Cairn: a receiver
     * that knows a higher one for the same key can refuse a worker that was overtaken.
     */
    readonly fence: number;
    /** Id of the log that the position and the fence belong to. */
    readonly log: string;
    /** Aborted when the event was handed out to another worker, or the work has to end. */
    readonly signal: AbortSignal;
}
/** Returns the member of an append that settles deliveries. */
export declare function settling(deliveries: readonly Delivery[]): {
    settles?: api.Settlement[];
};
/** Notes the event of a delivery. */
export declare function deliver(delivery: Delivery, event: Recorded, inheritTags?: boolean): Delivery;
/** Notes that a worker is done with a delivery. */
export declare function end(delivery: Delivery): void;
/** Notes that a node has settled a delivery, so that its worker does not. */
export declare function noteSettled(delivery: Delivery): void;
export declare function isSettled(delivery: Delivery): boolean;
/** Reports whether a worker still has a delivery, and may go on with it. */
export declare function isUnderWay(delivery: Delivery): boolean;
/** Adds the tags that answers inherit. They are the same in each attempt, so events with an id get them, too. */
export declare function tagged<E extends NewEvent>(settles: readonly Delivery[], events: readonly E[]): readonly E[];
/**
 * Gives the events that answer a delivery their tags, cause and correlation. Those with an id get only the
 * tags: they may be in the log already, and the same id with another cause is refused.
 */
export declare function answering<E extends NewEvent>(settles: readonly Delivery[], events: readonly E[]): readonly E[];
/**
 * Returns the latest one of a place and those of deliveries, which a request names. Throws
 * {@link LogChanged} if the cluster lacks a delivery.
 */
export declare function latest(history: History, place: Parted, deliveries: readonly Delivery[]): Parted;
/**
 * Thrown by a handler: the event is handed out again after a duration such as `10s` or `1h30m`. That
 * is no failed attempt. A longer pause than a day is cut to a day: the handler then decides again.
 */
export declare class RetryIn extends Error {
    readonly wait: string;
    constructor(wait: string, reason?: string);
}
/** Thrown by a handler: the event is left to a person, who reads the reason. */
export declare class Park extends Error {
}
type Result = NonNullable<api.SettleRequest["results"]>[number];
/** What became of an event. */
export type Outcome = Pick<Result, "result" | "in" | "reason" | "begun">;
/** Returns the result that tells the group about the exception of a handler. */
export declare function resultOf(error: unknown): Outcome;
/** Returns the text of an exception for people. */
export declare function reasonOf(error: unknown): string;
/** Returns the text of an exception, which may be anything. Half an emoji is no text for a node. */
export declare function textOf(error: unknown, most?: number): string;
/** Reads a duration such as 1m30s, 29.5s or 2d. NaN = it is none. */
export declare function milliseconds(duration: string): number;
/** Tells a group what became of its events: several together, one request after the other. */
export declare class Settling {
    #private;
    constructor(cluster: Cluster, group: string, worker: string, signal: AbortSignal);
    /** Returns why the result did not count, or undefined. */
    tell({ position, fence, log }: Delivery, result: Outcome): Promise<unknown>;
}
export {};
