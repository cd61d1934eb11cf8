import type * as api from "./api.js";
import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import type { Parted } from "./history.js";
import { type Delivery } from "./settling.js";
/** The request body of an append. */
export interface Append {
    readonly events: readonly api.NewStreamEvent[];
    readonly conditions?: readonly api.Condition[];
    readonly settles?: readonly api.Settlement[];
    readonly timers?: readonly api.NewTimer[];
    readonly cancel_timers?: readonly string[];
}
/** The parameters of an append that are not part of its body. */
export interface AppendContext {
    readonly key?: string | undefined;
    /** The append is on a read, so its key stores only one answer. */
    readonly isAnswer?: boolean;
    readonly place?: Parted;
    readonly signal?: AbortSignal | undefined;
    /** The deliveries that the append acknowledges. */
    readonly settles?: readonly Delivery[];
    readonly isConclusive?: Call["isConclusive"];
}
/** Sends appends, either as separate requests or over a shared connection. */
export declare class Appends {
    #private;
    constructor(cluster: Cluster);
    /**
     * An append that acknowledges a delivery is retried while the worker has the lease, so that the handler's work is not
     * lost.
     */
    append(append: Append, context: AppendContext): Promise<api.Appended>;
    /** Repeats an append while its outcome is unknown, because only a response to the same append reveals the outcome. */
    untilKnown(append: Append, context: AppendContext, conflictIsFinal: boolean): Promise<api.Appended>;
    /** Closes the shared connection once its appends have completed. */
    close(): void;
}
