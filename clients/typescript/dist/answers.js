import { CairnError, DiskFull, OutcomeUnknown, Unavailable } from "./errors.js";
import { isTimerChange } from "./newtimer.js";
/** The fields of a new event. */
const members = new Set([
    ...["stream", "type", "data", "content_type", "data_base64", "id", "tags", "correlation_id", "causation_id"],
    ...["traceparent", "tracestate", "compensates", "meta", "schema"],
]);
/** Other results often have a list named `history`, so only a boolean is the event's mark. */
const isMember = ([name, value]) => members.has(name) || (name === "history" && typeof value === "boolean");
/** Extracts the events and timer changes from a handler's result. If the result is a generator, this runs it. */
export async function writesIn(value) {
    if (!Array.isArray(value) && !isGenerator(value)) {
        // Reject unknown fields, because a handler may accidentally return another call's result that also has a `type`.
        const alone = isEvent(value) && Object.entries(value).every(isMember);
        return alone || isTimerChange(value)
            ? { writes: [value], other: undefined }
            : { writes: [], other: value ?? undefined };
    }
    const writes = [];
    let other;
    // All promises are awaited together, because an unhandled rejection would terminate the process.
    for await (const one of Array.isArray(value) ? await Promise.all(value) : value) {
        if (isEvent(one) || isTimerChange(one))
            writes.push(one);
        else
            other ??= one ?? undefined;
    }
    return { writes, other };
}
function isEvent(value) {
    return (typeof value === "object" &&
        value !== null &&
        Object.hasOwn(value, "type") &&
        typeof value.type === "string");
}
function isGenerator(value) {
    return /Generator\]$/.test(Object.prototype.toString.call(value));
}
/** Reports whether an error is transient, so that the same request may eventually succeed. */
export function mayStillSucceed(error) {
    return [Unavailable, OutcomeUnknown, DiskFull].some((kind) => error instanceof kind);
}
/** The error codes for appends that are rejected because of their events or the token's permissions. */
const wrong = [
    ...["invalid-request", "invalid-event", "too-large", "forbidden", "id-reused", "guard-failed", "fold-failed"],
    ...["schema-unknown", "schema-violation"],
];
/** Errors with which nodes permanently rejected the events that a consumer group handler produced. */
const refused = new WeakSet();
/** Records the error of an append that acknowledges a delivery, if it is permanent. */
export function noteRefused(error) {
    const unwritable = error instanceof TypeError; // the events cannot be encoded as JSON
    if (unwritable || (error instanceof CairnError && wrong.includes(error.code)))
        refused.add(error);
}
/** Reports whether `noteRefused` recorded an error or one of its causes, in which case a redelivery would fail again. */
export function isRefused(error) {
    const causes = new Set(); // causes may form a cycle
    for (let one = error; one instanceof Error && !causes.has(one); one = one.cause) {
        if (refused.has(one))
            return true;
        causes.add(one);
    }
    return false;
}
