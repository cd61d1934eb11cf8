import type * as api from "./api.js";
/** A position, optionally with the ID of its log: `812@<log id>`. */
export type Place = number | string;
/** A position and its log ID, parsed from a {@link Place} such as `812@<log id>`. */
export interface Parted {
    position: number;
    /** The log ID. If it is empty, the position refers to the log in which this client saw it. */
    log: string;
}
export declare function part(place: Place | undefined): Parted;
/** Returns the highest of the positions, or 0, without a log ID. */
export declare function highest(positions?: readonly number[]): Parted;
export type Ancestors = api.Cluster["ancestors"];
/**
 * Tracks the logs that the cluster has had. A restore or a recovery starts a new log, which shares the events of the
 * old one up to some position.
 *
 * Positions and versions are only meaningful within one log, but applications pass them as plain numbers. Each request
 * therefore names the newest log in which the client has seen its position. The client switches to a log that continues
 * the known one. It never switches back, and avoids nodes that serve an older or unrelated log.
 */
export declare class History {
    #private;
    /** The ID of the newest log, or "" before the first response. */
    newest: string;
    constructor(ask: (node: string) => Promise<{
        log: string;
        ancestors: Ancestors;
    }>);
    see(log: string | undefined, position: number): void;
    /** Records a position that a response reflects without returning it, such as the one at which a stream did not exist. */
    raiseFloor({ log, position }: Parted): void;
    /** The lowest position that a node must have applied for a read to reflect everything that this client has seen. */
    get floor(): number;
    /** Records that the log ends before the floor, as it does after all disks were reverted to an older copy. */
    noteFloorLost(): void;
    /**
     * Whether reads must be linearizable, because no node can reach the floor. That ends when the log has grown past it.
     * Lowering the floor instead could drop the position of a concurrent write.
     */
    get isFloorLost(): boolean;
    /**
     * Returns the Cairn-Log header for a request whose highest position is `position` of `log`. A write always names the
     * newest log, so that a node with an older one rejects it. Throws {@link LogChanged} if the newest log lacks the
     * position.
     */
    logFor({ log, position }: Parted, write: boolean): string;
    /** Adopts a response's log ID if that log was restored or recovered from the known one. Throws {@link LogChanged} for others. */
    meet(node: string, log: string | undefined, named?: string): Promise<void>;
    /** Throws {@link LogChanged} unless the node's `log` contains `place`, which may be from an earlier log. */
    check(node: string, log: string, place: Parted): Promise<void>;
    /** Returns the last position that a node's log has in common with an older log. */
    common(node: string, log: string, older: string): Promise<number>;
}
