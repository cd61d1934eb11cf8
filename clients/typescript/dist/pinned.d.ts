import type * as api from "./api.js";
/** The event types that a client with `pinnedTypesOnly` accepts. An empty list accepts every type. */
export declare class PinnedTypes {
    #private;
    constructor(names: readonly string[]);
    /** Throws `InvalidRequest` for the first type that is not pinned. */
    check(types: string | readonly string[] | undefined): void;
    checkQuery(query: api.Query | undefined): void;
    checkConditions(conditions: readonly api.Condition[]): void;
}
