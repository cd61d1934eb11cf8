import type * as api from "./api.js";
type Trace = Pick<api.Event, "traceparent" | "tracestate">;
/** Returns the active trace context as event fields. */
export declare function currentTrace(): Trace;
/** Runs a function in the trace context of an event. */
export declare function inTraceOf<T>(event: Trace, run: () => T): T;
export {};
