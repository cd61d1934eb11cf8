import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import type { RowKey } from "./decider.js";
import type { StateSource } from "./folded.js";
import { Model } from "./model.js";
/** Supplies the state for `decide` from a projection row on the server, instead of computing it from events. */
export declare class RowSource<S> implements StateSource<S> {
    #private;
    readonly held: {
        state: S;
    };
    modified: boolean;
    readonly model: Model;
    readonly record: object | undefined;
    constructor(cluster: Cluster, row: RowKey, signal: AbortSignal | undefined);
    refresh(): Promise<boolean>;
    conditions(): api.Condition[];
}
