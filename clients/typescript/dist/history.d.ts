import type * as api from "./api.js";
/** A position, or one together with the id of its log: `812@<log id>`. */
export type Place = number | string;
/** A place taken apart. */
export interface Parted {
    position: number;
    /** "" = the log in which this program has seen the position. */
    log: string;
}
export declare function part(place: Place | undefined): Parted;
/** Returns the place of a request that contains these positions. */
export declare function highest(positions?: readonly number[]): Parted;
export type Ancestors = api.Cluster["ancestors"];
/**
 * What the client knows of the logs that its cluster has had. A restore or a recovery begins a new
 * log, which has the events of the old one up to some position.
 *
 * A position or version means something in one log only, but programs pass them as plain numbers.
 * So each request names the newest log in which the program has seen such a position. When the
 * cluster has a log that continues the known one, the client moves to it. It never moves back, and
 * uses no nodes that still serve an older log, or a foreign one.
 */
export declare class History {
    #private;
    /** The newest log; "" = none is known yet. */
    newest: string;
    constructor(ask: (node: string) => Promise<{
        log: string;
        ancestors: Ancestors;
    }>);
    /** Notes that the program sees a position. */
    see(log: string | undefined, position: number): void;
    /** Records the position at which a request was rejected, for example because a stream did not exist. */
    seeRejection({ log, position }: Parted): void;
    /** The position of the newest log that a read must reach to reflect all earlier responses. */
    get floor(): number;
    /**
     * Returns the log that a request must name if its positions, and its versions, are of `log` and
     * not above `position`. A change always names the newest log, so that no node takes it that still
     * serves an older one. Throws {@link LogChanged} if the newest log does not have the position.
     */
    logFor({ log, position }: Parted, write: boolean): string;
    /**
     * Compares the log of a response with the known one, and moves to it if it is newer. Throws
     * {@link LogChanged} if it does not continue the known one.
     */
    meet(node: string, log: string | undefined, named?: string): Promise<void>;
    /** Throws {@link LogChanged} if `log`, which a node has, lacks a place of another log. */
    check(node: string, log: string, place: Parted): Promise<void>;
    /** Returns the last position that a node's log has in common with an older log. */
    common(node: string, log: string, older: string): Promise<number>;
}
