import type * as api from "./api.js";
import type { NewEvent } from "./events.js";
import type { AppendOptions, Cairn } from "./index.js";
export type Append = (stream: string, events: NewEvent | readonly NewEvent[], options: AppendOptions) => Promise<api.Appended>;
/**
 * Prevents a running agent from storing data again that was erased after the agent read it. After any erasure, the
 * events that it read are checked before the next append.
 */
export declare class SinceRead {
    #private;
    constructor(cairn: Cairn);
    /** Returns an append function that calls `check` after each new erasure. `check` must throw if the agent is affected. */
    unlessErased(check: () => Promise<void>): Append;
}
