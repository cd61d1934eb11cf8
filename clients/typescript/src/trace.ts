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

type Trace = Pick<api.Event, "traceparent" | "tracestate">;

function telemetry(): Telemetry {
  return (globalThis as { [name: symbol]: Telemetry })[Symbol.for("opentelemetry.js.api.1")] ?? {};
}

/** Returns the active trace context as event fields. */
export function currentTrace(): Trace {
  const { context, propagation } = telemetry();
  const found: Record<string, string> = {};
  const setter = {
    set(carrier: Record<string, string>, name: string, value: string) {
      carrier[name] = value;
    },
  };
  if (context) propagation?.inject(context.active(), found, setter);
  const { traceparent, tracestate } = found;
  return { ...(traceparent && { traceparent }), ...(tracestate && { tracestate }) };
}

/** Runs a function in the trace context of an event. */
export function inTraceOf<T>(event: Trace, run: () => T): T {
  const { context, propagation } = telemetry();
  if (!context || !propagation || !event.traceparent) return run();
  const getter = { get: (carrier: Record<string, string>, name: string) => carrier[name], keys: Object.keys };
  return context.with(propagation.extract(context.active(), event, getter), run);
}
