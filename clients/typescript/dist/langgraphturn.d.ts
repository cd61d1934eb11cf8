import type { RunnableConfig } from "@langchain/core/runnables";
import type { PendingWrite } from "@langchain/langgraph-checkpoint";
import type { Condition } from "./api.js";
import { type Thread } from "./langgraphtuple.js";
/** Returns the object that tracks a run's pending writes for a checkpoint, creating it if necessary. */
export declare function turnOf(thread: Thread, config: RunnableConfig, namespace: string, checkpoint: string): Turn;
/**
 * Waits for the run's writes in parent graphs, and throws if one was rejected, because the subgraph must then save
 * nothing.
 */
export declare function settledAround(thread: Thread, config: RunnableConfig, namespace: string): Promise<void>;
/**
 * The pending writes of one run for one checkpoint. The first write excludes other runs, so that two runs that resume
 * the same interrupt cannot interleave.
 */
export declare class Turn {
    #private;
    readonly namespace: string;
    readonly checkpoint: string;
    readonly writes: PendingWrite[];
    constructor(thread: Thread, name: string, namespace: string, checkpoint: string, seen: number);
    /** Registers a task's writes, and awaits their save. */
    take(writes: readonly PendingWrite[], saving: Promise<void>): Promise<void>;
    /** Appends a task's writes. `position` is that of the checkpoint. */
    append(position: number, save: (tags: string[], alone: Condition) => Promise<number>): Promise<void>;
    /**
     * Returns the condition that no other run has saved a checkpoint in this namespace, or writes for this checkpoint,
     * since this run loaded it.
     */
    alone(position: number): Promise<Condition>;
    /** Waits for pending saves, and throws if one may have conflicted, because the run must then save nothing more. */
    settled(): Promise<void>;
    /** Stops tracking these writes once the next checkpoint is saved at `position`, and likewise those of idle, outdated runs. */
    end(position: number): void;
}
