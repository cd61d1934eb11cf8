import { type PendingWrite } from "@langchain/langgraph-checkpoint";
import { type Said } from "./said.js";
/** Tracks which messages of a thread are known to be in its transcript. */
export declare class Heard {
    #private;
    /** Whether any message of the thread is known to be in its transcript. */
    get any(): boolean;
    /** Returns the new messages in channel values. `took` is the duration of the graph's step in milliseconds. */
    news(values: readonly (readonly [channel: string, value: unknown])[], took?: number): News;
    /** Returns the new resume values and interrupts in a task's writes. */
    questions(writes: readonly PendingWrite[], task: string): News;
}
/** The transcript entries that one event adds. They count as recorded before it is saved, so that no concurrent event repeats them. */
export declare class News {
    #private;
    readonly said: Said[];
    constructor(heard: Set<string>);
    /** Sets whether a message counts as recorded in the transcript, and reports whether that changed anything. */
    note(id: string, heard: boolean): boolean;
    /** Marks the entries as unrecorded again after a failed save, so that the next event includes them. */
    takeBack(): void;
}
/** Reports whether a string is an interrupt ID, which LangGraph also uses as the task ID of the resume value. */
export declare function isQuestionId(text: string): boolean;
