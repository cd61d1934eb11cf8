import type * as api from "./api.js";
import type { AnyDecider } from "./decider.js";
import type { AnyEvent, Recorded } from "./events.js";
import type { Process, Step } from "./processapi.js";
import { type Evaluate } from "./processdecide.js";
import type { Ways } from "./processways.js";
import { type Delivery } from "./settling.js";
/** The state that all runs of one process definition share. */
export interface Worker {
    readonly name: string;
    readonly definition: api.ProcessDefinition;
    readonly absoluteDates: boolean;
    readonly strict: boolean;
    readonly removed: readonly string[];
    readonly run: (p: Process) => unknown;
    /** A random ID, by which nodes track what this worker has seen. */
    readonly id: string;
    readonly ways: Ways;
}
type Send = (report: api.ProcessReport) => Promise<api.ProcessReply>;
type Effect = (step: Step) => unknown;
type Result = Promise<any>;
/** One execution of a workflow function, triggered by one delivered event. It replays the stored results and then continues. */
export declare class Run implements Process {
    #private;
    begun: Recorded;
    constructor(worker: Worker, delivery: Delivery, send: Send, evaluate: Evaluate);
    /**
     * Runs the function until it finishes or sleeps. Returns "settled" if the node has acknowledged the delivery, and
     * throws like a handler.
     */
    run(): Promise<"done" | "settled">;
    now(): Date;
    do(type: string, effect: Effect): Result;
    doOnce(type: string, effect: Effect): Result;
    decide<E extends AnyEvent, S>(type: string, decider: AnyDecider<E, S>): Result;
    onFailure(type: string, effect: Effect): void;
    named(name: string): this;
    wait(types: string | readonly string[], time?: string | Date): Result;
    sleep(time: string | Date): Promise<void>;
    waitRow(projection: string, key: string, where: string, time?: string | Date): Result;
    fromNowOn(name: string, { iteration }?: {
        iteration?: number;
    }): Promise<boolean>;
    restart(state: unknown): Promise<never>;
}
export {};
