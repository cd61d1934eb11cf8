import type { RunnableConfig } from "@langchain/core/runnables";
import { type ChannelVersions, type Checkpoint, type CheckpointMetadata, type CheckpointPendingWrite, type CheckpointTuple, type PendingWrite } from "@langchain/langgraph-checkpoint";
import type { Recorded } from "./events.js";
import type { Heard } from "./langgraphsaid.js";
import { type ThreadStream } from "./langgraphthread.js";
export interface Value {
    /** Without the values of channels that an earlier checkpoint has. */
    checkpoint: Checkpoint;
    metadata: CheckpointMetadata;
}
/** What a task has written. */
export interface Writes {
    task: string;
    path: string;
    writes: [channel: string, index: number, value: unknown][];
}
/** What is known of a checkpoint that this program has loaded or saved. */
export interface Known {
    readonly position: number;
    /** The id of its event. */
    readonly event: string;
    /** The id of the event with which its run began. */
    readonly run: string;
    readonly from: Readonly<Record<string, string>>;
    readonly versions: ChannelVersions;
    /** When the run had it, in milliseconds; left out: an earlier run has saved it. */
    readonly time?: number;
    /** Tasks had written for it when it was loaded. */
    readonly hasWrites?: boolean;
}
/** What this program knows of a thread. */
export interface Thread {
    readonly stream: ThreadStream;
    /** The newest checkpoints, by their tags. */
    readonly known: Map<string, Known>;
    /** What is being saved, with its graph and the tag of the checkpoint that it goes on from. */
    readonly saving: Map<Promise<unknown>, {
        namespace: string;
        from: string;
    }>;
    /** Graphs in which somebody has looked for a checkpoint, and found none. */
    readonly empty: Set<string>;
    /** The writers of runs that were refused. What their graphs still save must not begin the thread anew. */
    readonly refused: WeakSet<object>;
    heard: Heard;
    /** Those that programs have given. */
    tags: readonly string[];
    /** The correlation id that programs have given; left out: the thread is a case of its own. */
    caseId?: string | undefined;
}
/** Returns a checkpoint with all its values. `seen` says how far the log was read for it, and `chosen` that it was asked for by its id. */
export declare function load(thread: Thread, event: Recorded, seen: number, chosen?: boolean): Promise<CheckpointTuple>;
/** Learns what was said in the graphs of tasks that are done. They don't run again, and the next checkpoint gets their messages. */
export declare function hearInner(thread: Thread, checkpoint: Recorded, { pendingWrites }: CheckpointTuple): Promise<void>;
/** Returns the events with what a checkpoint has besides its own event: parts, values of earlier ones, and writes. */
export declare function belonging(stream: ThreadStream, event: Recorded): Promise<Recorded[]>;
/** Notes a checkpoint that was loaded or saved. */
export declare function know(thread: Thread, namespace: string, id: string, known: Known): void;
/** How a run has begun with a graph. */
interface Load {
    readonly namespace: string;
    /** How far the log was read for it. */
    readonly seen: number;
    /** Tells it apart from other runs that begin at the same place. */
    readonly id: string;
    /** The run has chosen the checkpoint by its id: it may be an earlier one. */
    readonly chosen: boolean;
}
/** Returns how a run has begun with a graph; undefined = the thread was new. */
export declare function loadOf(config: RunnableConfig, namespace: string): Load | undefined;
/** LangGraph gives all graphs of a run the same writer, and each run its own. A change by hand has none. */
export declare function writerOf(config: RunnableConfig & {
    writer?: object;
}): object | undefined;
/** Returns the checkpoints of the graphs around a graph, the outermost first. The map may have others, too. */
export declare function aroundOf(namespace: string, checkpoints?: Readonly<Record<string, string>>): [string, string][];
/** Returns how far the log was read for a config; 0 = the thread was new. */
export declare function seenBy(config: RunnableConfig): number;
/** Returns what tasks of all runs have written for a checkpoint. */
export declare function writesFor(stream: ThreadStream, namespace: string, checkpoint: string): Promise<PendingWrite[]>;
/** Returns the writes in their order. A repeated one changes nothing, unless it is an error, an interrupt or the like. */
export declare function pending(stream: ThreadStream, events: readonly Recorded[]): Promise<CheckpointPendingWrite[]>;
/** Notes something as the newest, and forgets the oldest. */
export declare function remember<T>(all: Map<string, T>, name: string, one: T, most: number): void;
export {};
