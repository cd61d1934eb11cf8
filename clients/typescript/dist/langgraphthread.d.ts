import type { SerializerProtocol } from "@langchain/langgraph-checkpoint";
import type { QueryItem } from "./api.js";
import { CairnError } from "./errors.js";
import type { NewEvent, ReadOptions, Recorded } from "./events.js";
import type { AppendOptions, Cairn } from "./index.js";
import { type Parts } from "./parts.js";
/** A checkpoint with the values that it changed. */
export declare const saved = "CheckpointSaved";
/** What tasks have written since a checkpoint. */
export declare const written = "WritesSaved";
/** What an event says besides its value. */
export interface Head {
    thread: string;
    /** Of the graph: "" is the outermost one. */
    namespace: string;
    checkpoint: string;
    parent?: string;
    /** The id of the event with which the run began; left out: this one. */
    run?: string;
    /** By channel, which checkpoint has its value. */
    from?: Record<string, string>;
}
/** `format` is that of the serializer. */
type Data = Head & ({
    value: unknown;
} | {
    parts: Parts;
    format: string;
});
/** A value as the serializer has written it. */
type Snapshot = Promise<[format: string, bytes: Uint8Array]>;
/** The stream of one thread of LangGraph. */
export declare class ThreadStream {
    #private;
    readonly name: string;
    readonly thread: string;
    constructor(cairn: Cairn, serde: SerializerProtocol, category: string, thread: string);
    /** Finds events that one of the items matches. A token needs no more than the right to read the stream. */
    find(items: readonly QueryItem[], options?: ReadOptions & {
        after?: number;
    }): Promise<Recorded<{
        type: string;
        data: Data;
    }>[]>;
    /** Finds the newest event that the item matches, and says how far the log was read. */
    newest(item: QueryItem): Promise<{
        event: Recorded | undefined;
        seen: number;
    }>;
    /** Finds events by many items. One request is enough for most checkpoints. */
    findAll(items: readonly QueryItem[]): Promise<Recorded<{
        type: string;
        data: Data;
    }>[]>;
    /** Yields all events of a graph, the newest first. */
    backwards(namespace: string): AsyncIterable<Recorded>;
    /**
     * Throws if the thread has lost its beginning. Then it is not known what was in it, and a program that found nothing
     * would take it for new.
     */
    checkBeginning(): Promise<void>;
    /** Returns the error of a thread that can't be loaded. */
    lost(why: string): CairnError;
    /** Returns the error of a thread that a program in another language has begun. */
    foreign(): CairnError;
    /**
     * Serializes a value as it is now. Call it before any wait: LangGraph goes on while it saves, and a node may change the
     * value in place. An error is kept for `append`, so that what came earlier is still saved.
     */
    snapshot(value: unknown): Snapshot;
    /** Appends an event with a value of any size, and returns its position. `check` throws if something was erased that the run has read. */
    append(event: NewEvent, head: Head, value: Snapshot, options: AppendOptions, check: () => Promise<void>): Promise<number>;
    /** Returns the value of an event. `others` has its parts. */
    valueOf<T>({ data, erased, position }: Recorded, others: readonly Recorded[]): Promise<T>;
}
/** Reports whether data are of the saver for Python, which packs values in another way. */
export declare function isForeign(data: object & {
    format?: string;
}): boolean;
declare const kinds: readonly ["namespace", "checkpoint", "writes", "turn", "once"];
/** Returns the tags of an event that a program has given. */
export declare function givenTags({ tags }: Recorded): string[];
/** Returns the tag of what belongs to a graph or a checkpoint. It may have 256 bytes. */
export declare function tagOf(kind: (typeof kinds)[number], ...names: string[]): string;
export {};
