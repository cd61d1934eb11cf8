export const traceFormat = /^00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}$/;
const stateFormat = /^[\t -~]{1,512}$/;
function telemetry() {
    return globalThis[Symbol.for("opentelemetry.js.api.1")] ?? {};
}
/** Returns the active trace context as event fields. Tracing must not make an append fail, so invalid values are omitted. */
export function currentTrace() {
    const { context, propagation } = telemetry();
    const found = {};
    const setter = {
        set(carrier, name, value) {
            carrier[name] = value;
        },
    };
    try {
        if (context)
            propagation?.inject(context.active(), found, setter);
    }
    catch {
        return {}; // a faulty propagator must not fail the append
    }
    const { traceparent = "", tracestate = "" } = found;
    if (!traceFormat.test(traceparent))
        return {};
    return stateFormat.test(tracestate) ? { traceparent, tracestate } : { traceparent };
}
/** Runs a function in the trace context of an event. */
export function inTraceOf(event, run) {
    const { context, propagation } = telemetry();
    if (!context || !propagation || !event.traceparent)
        return run();
    const getter = { get: (carrier, name) => carrier[name], keys: Object.keys };
    return context.with(propagation.extract(context.active(), event, getter), run);
}
