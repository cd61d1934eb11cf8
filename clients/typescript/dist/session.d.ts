import type { Answer, Call } from "./call.js";
import type { History } from "./history.js";
/** Reports whether a call starts a read of events or rows whose consistency the caller has left to the client. */
export declare function isSessionRead(call: Call): boolean;
/**
 * Reports whether the session's position covers the outcome of a failed write. Most rejections are not covered, because a
 * follower may report one before it has applied the cause.
 */
export declare function isPlaced(error: unknown): boolean;
/** Rejects a client with session reads for an agent adapter, which must see what other processes have stored. */
export declare function requireLinearizable(client: {
    readonly sessionReads: boolean;
}): void;
/** The session of one client. */
export declare class Session {
    #private;
    constructor(history: History, send: (call: Call) => Promise<Answer>);
    /** Records that a write has ended without a position that covers its outcome. The next barrier supplies one. */
    noteUnplaced(): void;
    token(): string;
    resume(token: string, signal: AbortSignal | undefined): Promise<void>;
    /** Sends a call as a session read. */
    read(call: Call): Promise<Answer>;
}
