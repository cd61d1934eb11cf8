import type { AnyEvent, NewEvent, Recorded } from "./events.js";
import { type ProcessOptions } from "./process.js";
import type { Process } from "./processapi.js";
/**
 * Runs processes without a cluster, for tests. The events are in memory, and the clock is moved on by the test.
 * It starts `cairn process test`, which has the rules of the nodes: from PATH, or the program that CAIRN_BIN names.
 *
 * The worker crashes after the first steps and waits that a process has stored, and goes on from there. So a function
 * that depends on the time or on chance outside of steps is found here.
 */
export declare class ProcessTest<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent> {
    #private;
    /** The arguments are those of `process`. */
    constructor(name: string, run: (p: Process<B, H>) => Promise<unknown>, options: ProcessOptions<B, H>);
    /**
     * Appends events, and runs the processes that they wake until all wait or have ended. It throws the error of a
     * process that is to be tried again later, or needs a person.
     */
    append(...events: NewEvent[]): Promise<void>;
    /** Moves the clock on, for a duration such as `15m`. Whatever falls due happens in its order. Throws as `append` does. */
    advance(duration: string): Promise<void>;
    /**
     * Plays a deploy: from now on a new worker runs this function. Without options, they stay as they are. Processes that
     * sleep meet the new function when they wake.
     */
    deploy<B2 extends AnyEvent = B, H2 extends AnyEvent = H>(run: (p: Process<B2, H2>) => Promise<unknown>, options?: ProcessOptions<B2, H2>): Promise<void>;
    /** Has a row fulfil the condition of each wait for it, from now on. Runs the processes and throws as `append` does. */
    setRow(projection: string, key: string, state: unknown): Promise<void>;
    /** Has the processes go on that wait for a person, as `cairn process retry` does. Throws as `append` does. */
    retry(): Promise<void>;
    /** Returns the time of the test's clock. */
    now(): Promise<Date>;
    /** Returns the events of a stream, such as `fulfil-7` for the process of `order:7`. */
    events(stream: string): Recorded[];
    /** Ends the program at once. Otherwise it ends when the test is no longer used, or with this program. */
    close(): void;
    [Symbol.dispose](): void;
}
