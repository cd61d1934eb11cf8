import { type AgentInputItem, type RunContext, type RunContextAwareSession, type SessionHistoryTransactionArgs, type SessionHistoryTransactionAwareSession } from "@openai/agents";
import { Cairn } from "./index.js";
export interface CairnSessionOptions {
    /** What the names of the streams begin with: session 7 is the stream `openai-7`, unless this says otherwise. */
    category?: string;
    /** All events of the session have them from then on, such as `customer:4001`. So an erasure by a person's tag finds them. */
    tags?: readonly string[];
    /** The case that the conversation belongs to. The session keeps it. Left out: the session is a case of its own. */
    correlationId?: string;
    /** The id of the event that made the agent begin. */
    causationId?: string;
    /**
     * `step.key`, if the agent runs in a step of a process. When the step is done again, the agent begins with what was there before
     * the first time, and what it says then replaces what it has said, unless another run has carried on the session. Make a new
     * session for each attempt.
     */
    key?: string;
}
/** What the runner says about its run; nothing if a program calls the session itself. */
type Run = Partial<Pick<RunContext, "usage">>;
/**
 * Keeps the history of one conversation in Cairn: session 7 is the stream `openai-7`, and each item an event. What is
 * taken back or cleared stays in the log, until the stream is deleted.
 *
 * If two agents carry on one session at the same time, the second gets a {@link ConditionFailed}: it has not seen what the first
 * one has added.
 *
 * A token needs the rights to read and append to `openai-*`.
 */
export declare class CairnSession implements RunContextAwareSession, SessionHistoryTransactionAwareSession {
    #private;
    /** Tells the runner to say which run asks. */
    readonly acceptsRunContext: true;
    /** A text instead of options is the category. */
    constructor(id?: string, cairn?: Cairn, options?: string | CairnSessionOptions);
    getSessionId(): Promise<string>;
    getItems(limit?: number, { usage: run }?: Run): Promise<AgentInputItem[]>;
    addItems(items: AgentInputItem[], context?: Run): Promise<void>;
    popItem({ usage: run }?: Run): Promise<AgentInputItem | undefined>;
    clearSession({ usage: run }?: Run): Promise<void>;
    /**
     * Replaces the history in one step, so that a crash leaves the old or the new one. It is {@link ConditionFailed} if
     * another program has changed the session since `getItems`: the new history would lack that.
     */
    replaceHistoryWithCompaction(items: AgentInputItem[], { usage: run }?: Run): Promise<void>;
    /** Changes the history once for each `operationId`, also if the program has ended meanwhile. */
    applyHistoryTransaction({ operationId, transaction }: SessionHistoryTransactionArgs, { usage: run }?: Run): Promise<void>;
}
export {};
