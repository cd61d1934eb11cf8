import { type AgentInputItem, type RunContext, type RunContextAwareSession, type SessionHistoryTransactionArgs, type SessionHistoryTransactionAwareSession } from "@openai/agents";
import { Cairn } from "./index.js";
export interface CairnSessionOptions {
    /** The category of the stream. By default, session 7 is the stream `openai-7`. */
    category?: string;
    /** Tags such as `customer:4001` for all further events of the session, so that an erasure by tag covers them. */
    tags?: readonly string[];
    /** The correlation ID of the conversation, which later runs keep. Default: the name of the stream. */
    correlationId?: string;
    /** The ID of the event that caused the run. */
    causationId?: string;
    /**
     * Pass `step.key` if the agent runs in a process step, and create a new session for each attempt. A retry then starts
     * from the history before the first attempt, and replaces that attempt's items unless another run has continued the
     * session.
     */
    key?: string;
}
/** The runner's context, which is empty if the application calls the session directly. */
type Run = Partial<Pick<RunContext, "usage">>;
/**
 * Stores a conversation as a stream, such as `openai-7`, with one event per item. Removed and cleared items remain in
 * the log until the stream is deleted.
 *
 * If two agents continue a session concurrently, the second throws {@link ConditionFailed}, because it has not seen the
 * first one's items. It requires read and append permissions for `openai-*`.
 */
export declare class CairnSession implements RunContextAwareSession, SessionHistoryTransactionAwareSession {
    #private;
    /** Makes the runner pass its context to each call. */
    readonly acceptsRunContext: true;
    /** Passing a string as `options` is short for `{ category }`. */
    constructor(id?: string, cairn?: Cairn, options?: string | CairnSessionOptions);
    getSessionId(): Promise<string>;
    getItems(limit?: number, { usage: run }?: Run): Promise<AgentInputItem[]>;
    addItems(items: AgentInputItem[], context?: Run): Promise<void>;
    popItem({ usage: run }?: Run): Promise<AgentInputItem | undefined>;
    clearSession({ usage: run }?: Run): Promise<void>;
    /**
     * Replaces the history atomically. It throws {@link ConditionFailed} if another client has modified the session since
     * `getItems`, because that change would be lost.
     */
    replaceHistoryWithCompaction(items: AgentInputItem[], { usage: run }?: Run): Promise<void>;
    /** Applies a transaction at most once per `operationId`, even across restarts. */
    applyHistoryTransaction({ operationId, transaction }: SessionHistoryTransactionArgs, { usage: run }?: Run): Promise<void>;
}
export {};
