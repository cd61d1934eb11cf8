import type { SerializerProtocol } from "@langchain/langgraph-checkpoint";
import type { QueryItem } from "./api.js";
import { CairnError } from "./errors.js";
import type { NewEvent, ReadOptions, Recorded } from "./events.js";
import type { AppendOptions, Cairn } from "./index.js";
import { type Parts } from "./parts.js";
/** The event type of a checkpoint, which contains the values that changed. */
export declare const saved = "CheckpointSaved";
/** The event type of a task's pending writes. */
export declare const written = "WritesSaved";
/** The fields of an event's data other than the serialized value. */
export interface Head {
    thread: string;
    /** Identifies the subgraph. It is "" for the root graph. */
    namespace: string;
    checkpoint: string;
    parent?: string;
    /** The ID of the first event of the graph run. It is absent in that first event. */
    run?: string;
    /** For each channel, the ID of the checkpoint that stores its value, because unchanged values are not stored again. */
    from?: Record<string, string>;
}
/** The data of a checkpoint or writes event. `format` is the encoding that LangGraph's serializer reported. */
type Data = Head & ({
    value: unknown;
} | {
    parts: Parts;
    format: string;
});
/** A serialized value. */
type Snapshot = Promise<[format: string, bytes: Uint8Array]>;
/** The stream of one thread of LangGraph. */
export declare class ThreadStream {
    #private;
    readonly name: string;
    readonly thread: string;
    constructor(cairn: Cairn, serde: SerializerProtocol, category: string, thread: string);
    /** Returns the events that match any item. It only requires read permission for this stream. */
    find(items: readonly QueryItem[], options?: ReadOptions & {
        after?: number;
    }): Promise<Recorded<{
        type: string;
        data: Data;
    }>[]>;
    /** Returns the latest matching event, and the position of the read. */
    newest(item: QueryItem): Promise<{
        event: Recorded | undefined;
        seen: number;
    }>;
    /** Like `find`, but splits a long list of items into several queries. */
    findAll(items: readonly QueryItem[]): Promise<Recorded<{
        type: string;
        data: Data;
    }>[]>;
    /** Yields all events of a graph, the newest first. */
    backwards(namespace: string): AsyncIterable<Recorded>;
    /** Throws if the thread was truncated, because it could otherwise be mistaken for a new one. */
    checkBeginning(): Promise<void>;
    lost(why: string): CairnError;
    /** Returns the error for a thread that the Python saver created. */
    foreign(): CairnError;
    /**
     * Serializes a value. Call it before any await, because LangGraph continues while it saves, and a graph node may
     * modify the value. Errors are deferred to `append`, so that earlier saves still complete.
     */
    snapshot(value: unknown): Snapshot;
    /**
     * Appends an event with a value of any size, and returns its position. `check` must throw if the run has read data
     * that is now erased.
     */
    append(event: NewEvent, head: Head, value: Snapshot, options: AppendOptions, check: () => Promise<void>): Promise<number>;
    /** Deserializes the value of an event. If it was too large for one event, `others` must include the events with its chunks. */
    valueOf<T>({ data, erased, position }: Recorded, others: readonly Recorded[]): Promise<T>;
}
/** Reports whether the data was written by the Python saver, which uses another serialization. */
export declare function isForeign(data: object & {
    format?: string;
}): boolean;
declare const kinds: readonly ["namespace", "checkpoint", "writes", "turn", "once"];
/** Returns the application's tags of an event, without the saver's own. */
export declare function givenTags({ tags }: Recorded): string[];
/** Returns one of the saver's tags. It uses a digest if the names would not form a valid tag. */
export declare function tagOf(kind: (typeof kinds)[number], ...names: string[]): string;
export {};
