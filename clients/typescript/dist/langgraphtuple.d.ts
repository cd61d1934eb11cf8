import type { RunnableConfig } from "@langchain/core/runnables";
import { type ChannelVersions, type Checkpoint, type CheckpointMetadata, type CheckpointPendingWrite, type CheckpointTuple, type PendingWrite } from "@langchain/langgraph-checkpoint";
import type { Recorded } from "./events.js";
import type { Heard } from "./langgraphsaid.js";
import { type ThreadStream } from "./langgraphthread.js";
export interface Value {
    /** The checkpoint, without the channel values that an earlier checkpoint already stores. */
    checkpoint: Checkpoint;
    metadata: CheckpointMetadata;
}
/** The pending writes of one task. */
export interface Writes {
    task: string;
    path: string;
    writes: [channel: string, index: number, value: unknown][];
}
/** A summary of a checkpoint that this saver has loaded or saved. */
export interface Known {
    readonly position: number;
    /** The ID of the event that stores the checkpoint. */
    readonly event: string;
    /** The ID of the first event of the graph run that created the checkpoint. */
    readonly run: string;
    readonly from: Readonly<Record<string, string>>;
    readonly versions: ChannelVersions;
    /** The checkpoint's creation time in milliseconds. It is set only if this saver has saved the checkpoint. */
    readonly time?: number;
    /** Whether the checkpoint had pending writes when it was loaded. */
    readonly hasWrites?: boolean;
}
/** The saver's in-memory state of a thread. */
export interface Thread {
    readonly stream: ThreadStream;
    /** The newest checkpoints, by their tags. */
    readonly known: Map<string, Known>;
    /** The pending saves, each with its namespace and the tag of the checkpoint on which it builds. */
    readonly saving: Map<Promise<unknown>, {
        namespace: string;
        from: string;
    }>;
    /** The namespaces in which a lookup found no checkpoint. */
    readonly empty: Set<string>;
    /** The runs with a failed save, identified by LangGraph's writer object. Their later saves must not recreate the thread. */
    readonly refused: WeakSet<object>;
    heard: Heard;
    /** The application's tags. */
    tags: readonly string[];
    /** The application's correlation ID. Default: the name of the stream. */
    caseId?: string | undefined;
}
/**
 * Loads a checkpoint with all its values. `seen` is the position of the read, and `chosen` means that it was requested
 * by ID.
 */
export declare function load(thread: Thread, event: Recorded, seen: number, chosen?: boolean): Promise<CheckpointTuple>;
/**
 * Marks the messages of completed subgraphs as already in the transcript. Otherwise the resumed run would add them again, because its
 * next checkpoint contains them.
 */
export declare function hearInner(thread: Thread, checkpoint: Recorded, { pendingWrites }: CheckpointTuple): Promise<void>;
/** Returns the other events needed to load a checkpoint: its chunks, its pending writes, and checkpoints whose values it reuses. */
export declare function belonging(stream: ThreadStream, event: Recorded): Promise<Recorded[]>;
/** Caches the summary of a checkpoint. */
export declare function know(thread: Thread, namespace: string, id: string, known: Known): void;
/** Describes how a run loaded its first checkpoint in a namespace. */
interface Load {
    readonly namespace: string;
    /** The log position at which the checkpoint was read. */
    readonly seen: number;
    /** A unique ID, which distinguishes runs that start from the same checkpoint. */
    readonly id: string;
    /** The checkpoint was requested by ID, so it may not be the latest. */
    readonly chosen: boolean;
}
/** Returns the run's latest checkpoint read in a namespace, or undefined if the thread was new. */
export declare function loadOf(config: RunnableConfig, namespace: string): Load | undefined;
/** Identifies a run: LangGraph creates one writer per run, which subgraphs share. A manual state update has none. */
export declare function writerOf(config: RunnableConfig & {
    writer?: object;
}): object | undefined;
/** Returns the checkpoints of a subgraph's ancestors, root first. The map may contain unrelated entries. */
export declare function aroundOf(namespace: string, checkpoints?: Readonly<Record<string, string>>): [string, string][];
/** Returns the log position at which the run last read a checkpoint, or 0 if the thread was new. */
export declare function seenBy(config: RunnableConfig): number;
/** Returns the pending writes of a checkpoint, from all runs. */
export declare function writesFor(stream: ThreadStream, namespace: string, checkpoint: string): Promise<PendingWrite[]>;
/**
 * Returns the writes in LangGraph's order. Of duplicates the first wins, except for special writes such as errors and
 * interrupts.
 */
export declare function pending(stream: ThreadStream, events: readonly Recorded[]): Promise<CheckpointPendingWrite[]>;
/** Inserts an entry into an LRU cache of `most` entries. */
export declare function remember<T>(all: Map<string, T>, name: string, one: T, most: number): void;
export {};
