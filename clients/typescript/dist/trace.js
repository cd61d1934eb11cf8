function telemetry() {
    return globalThis[Symbol.for("opentelemetry.js.api.1")] ?? {};
}
/** Returns the active trace context as event fields. */
export function currentTrace() {
    const { context, propagation } = telemetry();
    const found = {};
    const setter = {
        set(carrier, name, value) {
            carrier[name] = value;
        },
    };
    if (context)
        propagation?.inject(context.active(), found, setter);
    const { traceparent, tracestate } = found;
    return { ...(traceparent && { traceparent }), ...(tracestate && { tracestate }) };
}
/** Runs a function in the trace context of an event. */
export function inTraceOf(event, run) {
    const { context, propagation } = telemetry();
    if (!context || !propagation || !event.traceparent)
        return run();
    const getter = { get: (carrier, name) => carrier[name], keys: Object.keys };
    return context.with(propagation.extract(context.active(), event, getter), run);
}
