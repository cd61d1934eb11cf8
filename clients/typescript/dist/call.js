/** Matches the paths of the POST requests whose retries are recognized by event IDs or fencing tokens. */
const selfIdentified = /^[^?]*\/(append|events|lease|settle|report)(\?|$)/;
/** Reports whether a call is a write whose retries, or copies by a proxy, a node cannot recognize without a key. */
export function needsKey(call) {
    if (!call.write || call.headers?.["idempotency-key"])
        return false;
    return call.method !== "POST" || !selfIdentified.test(call.path);
}
/** Returns an attempt of a call with a key. A first attempt that changes nothing needs no record in the log. */
export function withKey(call, key, isFirst) {
    const headers = { ...call.headers, "idempotency-key": key, ...(isFirst && { "cairn-first-attempt": "true" }) };
    return { ...call, headers };
}
