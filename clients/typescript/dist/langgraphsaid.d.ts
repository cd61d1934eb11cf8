import { type PendingWrite } from "@langchain/langgraph-checkpoint";
import { type Said } from "./said.js";
/** Which messages of a thread were said already, as far as this program knows. */
export declare class Heard {
    #private;
    /** The thread has messages. */
    get any(): boolean;
    /** Returns what is new in the values of channels. The graph needed `took` milliseconds for it. */
    news(values: readonly (readonly [channel: string, value: unknown])[], took?: number): News;
    /** Returns the answers of a person that a task has taken, and what it asks next. */
    questions(writes: readonly PendingWrite[], task: string): News;
}
/** What an event says for the first time. It counts as heard at once, because another event may be about to say it, too. */
export declare class News {
    #private;
    readonly said: Said[];
    constructor(heard: Set<string>);
    /** Notes whether something was heard. Reports whether that is new. */
    note(id: string, heard: boolean): boolean;
    /** Takes everything back, because the event could not be saved. The next one says it. */
    takeBack(): void;
}
/** Reports whether a text is the id of an interrupt. LangGraph notes an answer with such an id in its name. */
export declare function isQuestionId(text: string): boolean;
