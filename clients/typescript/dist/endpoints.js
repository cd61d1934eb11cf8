import { pause } from "./attempt.js";
import { InvalidRequest } from "./errors.js";
import { nextPageCall } from "./events.js";
import { parse, stringify } from "./json.js";
import { checkOptions } from "./options.js";
import { Found, pages } from "./reading.js";
/** How long a node may take for a slow request, such as a deletion, in milliseconds. */
export const writeTimeout = 35_000;
/** Returns a path below /v1, with each segment escaped. */
export function apiPath(...segments) {
    return `/v1/${segments.map((segment) => encodeURIComponent(segment ?? "")).join("/")}`;
}
/** Validates options that may only contain a signal, and returns the signal. */
export function signalOf(method, options = {}) {
    checkOptions(method, options, ["signal"]);
    return options.signal;
}
/** Returns the call for an idempotent write. */
export function writeCall(method, path, body, signal) {
    return {
        method,
        path,
        write: true,
        signal,
        ...(body !== undefined && { body: stringify(body) }),
    };
}
/** Returns the call for a write that may take longer than `attemptTimeout`. It fails over late from a node that hangs. */
export function slowWriteCall(...call) {
    return { ...writeCall(...call), limit: writeTimeout };
}
/** Sends a request and returns its JSON response, or undefined if the response is empty. */
export async function send(cluster, call) {
    const { text, body } = await cluster.request(call);
    return (text ? parse(text) : body);
}
/** Iterates over the array `member` of pages that are linked by `next`. */
export function list(cluster, member, first) {
    return new Found(async function* (note) {
        for await (const page of pages(cluster, first, (page) => nextPageCall(first, page))) {
            note(page.answer.position);
            yield* page[member];
        }
    });
}
/** Returns the items of all pages. Nodes up to release 0.5 reject the paging parameters, and send the list in one response. */
export async function wholeList(cluster, member, call) {
    try {
        return await list(cluster, member, { ...call, path: `${call.path}?limit=10000` }).toArray();
    }
    catch (error) {
        if (!(error instanceof InvalidRequest))
            throw error;
        return list(cluster, member, call).toArray();
    }
}
/**
 * Calls `read` until its result satisfies `done`, and returns that result. Each pause is a `share` of the time waited,
 * from 20 ms to 1 s.
 */
export async function poll(read, done, signal, share = 0.03) {
    const start = performance.now();
    for (;;) {
        const result = await read();
        if (done(result))
            return result;
        const waited = performance.now() - start;
        await pause(Math.min(Math.max(share * waited, 20), 1_000), signal);
    }
}
