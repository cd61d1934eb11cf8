import type * as api from "./api.js";

/**
 * The part of the OpenTelemetry API that the client uses. The API registers itself globally, so it need not be
 * imported.
 */
interface Telemetry {
  context?: { active(): unknown; with<T>(context: unknown, run: () => T): T };
  propagation?: {
    inject(context: unknown, carrier: Trace, setter: object): void;
    extract(context: unknown, carrier: Trace, getter: object): unknown;
  };
}

export type Trace = Pick<api.Event, "traceparent" | "tracestate">;

export const traceFormat: RegExp = /^00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}$/;
const stateFormat = /^[\t -~]{1,512}$/;

function telemetry(): Telemetry {
  return (globalThis as { [name: symbol]: Telemetry })[Symbol.for("opentelemetry.js.api.1")] ?? {};
}

/** Returns the active trace context as event fields. Tracing must not make an append fail, so invalid values are omitted. */
export function currentTrace(): Trace {
  const { context, propagation } = telemetry();
  const found: Record<string, string> = {};
  const setter = {
    set(carrier: Record<string, string>, name: string, value: string) {
      carrier[name] = value;
    },
  };
  try {
    if (context) propagation?.inject(context.active(), found, setter);
  } catch {
    return {}; // a faulty propagator must not fail the append
  }
  const { traceparent = "", tracestate = "" } = found;
  if (!traceFormat.test(traceparent)) return {};
  return stateFormat.test(tracestate) ? { traceparent, tracestate } : { traceparent };
}

/** Runs a function in the trace context of an event. */
export function inTraceOf<T>(event: Trace, run: () => T): T {
  const { context, propagation } = telemetry();
  if (!context || !propagation || !event.traceparent) return run();
  const getter = { get: (carrier: Record<string, string>, name: string) => carrier[name], keys: Object.keys };
  return context.with(propagation.extract(context.active(), event, getter), run);
}
