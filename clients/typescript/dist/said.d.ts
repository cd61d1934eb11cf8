/** One transcript entry in an event's `meta.said`, as described in docs/agents.md. */
export interface Said {
    /** `user`, `system`, `tool`, or the agent's name, which defaults to `assistant`. */
    who: string;
    /** The message, the arguments of a tool call, or a tool's result. */
    text?: string;
    /** The name of the tool, for a call or a result. */
    tool?: string;
    model?: string;
    /** How long the response or tool call took, such as `1.2s`. */
    duration?: string;
}
/** Returns the metadata for a transcript. Texts are truncated to fit, but the event's data has them in full. */
export declare function saidIn(said: readonly Said[], bytes?: number): {
    said: Said[];
};
/** Converts any value to a string, because applications put arbitrary values into messages. */
export declare function wordsOf(value: unknown): string;
/** Formats a duration with about three significant digits. */
export declare function durationOf(ms: number): string;
