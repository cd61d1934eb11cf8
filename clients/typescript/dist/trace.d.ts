import type * as api from "./api.js";
export type Trace = Pick<api.Event, "traceparent" | "tracestate">;
export declare const traceFormat: RegExp;
/** Returns the active trace context as event fields. Tracing must not make an append fail, so invalid values are omitted. */
export declare function currentTrace(): Trace;
/** Runs a function in the trace context of an event. */
export declare function inTraceOf<T>(event: Trace, run: () => T): T;
