import type { Client } from "./cairn.js";
export interface LiveAnswerOptions {
    /** The category of the stream. Default: `answer`. */
    category?: string;
    /** Tags such as `customer:4001`, so that an erasure by tag covers the answer. */
    tags?: readonly string[];
}
/**
 * Publishes an answer while a model generates it. The answer `7` uses the stream `answer-7`. If the worker crashes, its
 * successor creates a `LiveAnswer` with the same name, and readers start over.
 *
 * The stream is only for live readers. Store the final answer elsewhere, and expire these streams:
 * `cairn expire answer --after 1h`. Their events have no correlation ID, so they do not appear in traces.
 */
export declare class LiveAnswer {
    #private;
    /** Passing a string as `options` is short for `{ category }`. */
    constructor(cairn: Pick<Client, "append">, name: string, options?: string | LiveAnswerOptions);
    /** Adds text to the answer. It never throws, because a failure to publish must not fail the agent. */
    write(text: string): void;
    /** Marks the answer as complete, and returns its text. */
    end(): Promise<string>;
}
/**
 * Yields the whole text so far whenever an answer grows, and returns once it is complete. If the answer is restarted,
 * the latest attempt replaces the text. The answer need not have started.
 */
export declare function followAnswer(cairn: Pick<Client, "follow"> & Partial<Pick<Client, "read">>, name: string, { category, signal }?: {
    category?: string;
    signal?: AbortSignal;
}): AsyncGenerator<string, void, void>;
