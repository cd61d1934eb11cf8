/**
 * One thing that was said in a conversation, as `meta.said` of an event has it. docs/agents.md describes the members.
 */
export interface Said {
    /** `user`, `system`, `tool`, or the name of an agent: `assistant` if it has none. */
    who: string;
    /** Of a call: the arguments. Of `tool`: what it returned. */
    text?: string;
    /** The tool that is called, or that has returned. */
    tool?: string;
    model?: string;
    /** Such as `1.2s`. */
    duration?: string;
}
/** Returns the member of `meta`. Texts are cut until all fit: the data of the event has them whole. */
export declare function saidIn(said: readonly Said[], bytes?: number): {
    said: Said[];
};
/** Returns any value as a text. Programs put all kinds of values into the fields of messages. */
export declare function wordsOf(value: unknown): string;
/** Returns a duration with about three digits. */
export declare function durationOf(ms: number): string;
