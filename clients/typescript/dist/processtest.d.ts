import type { AnyEvent, NewEvent, Recorded } from "./events.js";
import { type ProcessOptions } from "./process.js";
import type { Process } from "./processapi.js";
/**
 * Tests processes without a cluster, with events in memory and a simulated clock. It runs `cairn process test`, from
 * CAIRN_BIN or the PATH, which applies the same rules as a node.
 *
 * It simulates a crash after each of a process's first steps and waits, so it detects a function that depends on the
 * clock or on random values outside steps.
 */
export declare class ProcessTest<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent, A extends AnyEvent = AnyEvent> {
    #private;
    /** The arguments are those of `process`. */
    constructor(name: string, run: (p: Process<B, H, A>) => Promise<unknown>, options: ProcessOptions<B, H>);
    /**
     * Appends events, and runs the processes until all are waiting or finished. It throws the error of a process that is
     * parked or awaits a retry.
     */
    append(...events: NewEvent[]): Promise<void>;
    /** Advances the clock by a duration such as `15m`, firing timers in order. It throws like `append`. */
    advance(duration: string): Promise<void>;
    /**
     * Simulates a deployment of a new function, which sleeping processes use when they wake. By default, the options are
     * unchanged.
     */
    deploy<B2 extends AnyEvent = B, H2 extends AnyEvent = H, A2 extends AnyEvent = A>(run: (p: Process<B2, H2, A2>) => Promise<unknown>, options?: ProcessOptions<B2, H2>): Promise<void>;
    /** Makes a row satisfy all current and future waits for it. It runs the processes and throws like `append`. */
    setRow(projection: string, key: string, state: unknown): Promise<void>;
    /** Retries parked processes, as `cairn process retry` does. It throws like `append`. */
    retry(): Promise<void>;
    /** Returns the simulated time. */
    now(): Promise<Date>;
    /** Returns the events of a stream, such as `fulfil-7` for the process of `order:7`. */
    events(stream: string): Recorded[];
    /** Stops the child process. Otherwise it stops when this object is garbage-collected or the application exits. */
    close(): void;
    [Symbol.dispose](): void;
}
