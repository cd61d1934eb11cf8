import { part } from "./history.js";
import { stringify } from "./json.js";
import { invalid } from "./names.js";
import { warnOnce } from "./options.js";
import { pages, withQuery } from "./reading.js";
export const filterNames = ["category", "streamPrefix", "type", "tag", "correlationId", "causationId"];
export const readOptionNames = ["limit", "descending", "atPosition", "minPosition", "local", "raw", "signal"];
export function readCall(cluster, path, options, parameters, body) {
    const { limit, descending, atPosition, minPosition, after, local, raw, signal } = options;
    const places = [part(after), part(atPosition), part(minPosition)];
    const last = places.reduce((a, b) => (b.position > a.position ? b : a));
    const target = withQuery(path, {
        after,
        limit,
        raw: raw || undefined,
        at_position: atPosition,
        min_position: minPosition,
        order: descending ? "desc" : undefined,
        consistency: local ? "local" : undefined,
        // The node must time out before the client does, so that it can report the cause.
        timeout: `${Math.min(Math.round(cluster.settings.attemptTimeout * 0.8), 60_000)}ms`,
        ...parameters,
    });
    return { path: target, place: last, signal, ...(body && { method: "POST", body: stringify(body) }) };
}
/** Returns the pinned schema versions as values of the `schema` parameter. */
export function schemasOf(cluster, raw) {
    return raw ? [] : Object.entries(cluster.settings.schemas).map(([type, number]) => `${type}:${number}`);
}
/** Returns the query parameters of a filter. An empty name is rejected, because omitting it would select all events. */
export function filterOf(cluster, filter) {
    const { category, streamPrefix, type, tag, correlationId, causationId } = filter;
    for (const [name, value] of Object.entries({ category, type, tag, correlationId, causationId }))
        if ([value].flat().includes(""))
            throw invalid(`${name} can't be "": is a variable empty?`);
    cluster.settings.pinned.check(type);
    return { category, stream_prefix: streamPrefix, type, tag, correlation_id: correlationId, causation_id: causationId };
}
export function rowOf({ projection, row }) {
    if (projection === "" || row === "")
        throw invalid(`projection and row can't be "": is a variable empty?`);
    return { projection, row };
}
/** Normalizes a query, which may be given as an array of items. */
export function queryOf(given) {
    const query = "length" in given ? { items: [...given] } : given;
    if (query.category === "" || query.streams?.includes(""))
        throw invalid(`the query names a category or stream "": is a variable empty?`);
    if (query.stream_prefix === "")
        throw invalid(`the query has the stream_prefix "": is a variable empty?`);
    return query;
}
/** Removes the fields that nodes add to an event, so that it can be appended again. */
export function withoutRecordedFields(event) {
    const { position, version, time, by, settles, upcast_error, ...sent } = event;
    return sent;
}
/** Prepares an event for `append(stream, …)`. An event that was read from the store is copied to `stream`. */
export function addressedTo(stream, event) {
    if (event.stream === undefined)
        return event;
    if ("position" in event && "version" in event)
        return { ...withoutRecordedFields(event), stream };
    if (event.stream !== stream)
        warnOnce("append(stream, events): an event that names another stream is stored there; use append(events) for several streams");
    return event;
}
export function streamPath(stream) {
    return `/v1/streams/${encodeURIComponent(stream)}`;
}
export function eventPages(cluster, first) {
    const shares = /[?&]from=(?!1\b)/.test(first.path) ? "tail" : "start";
    const call = first.path.startsWith("/v1/streams/") ? { ...first, shares } : first;
    return pages(cluster, call, (page) => nextPageCall(first, page));
}
/** Returns the call for the page that `next` links to, or undefined after the last page. */
export function nextPageCall(first, { next, answer: { node, position, log } }) {
    if (!next)
        return undefined;
    // Behind a proxy with a path prefix, links already include that prefix.
    const prefix = node.startsWith("unix:") ? "" : new URL(node).pathname.replace(/\/$/, "");
    return { ...first, path: next.startsWith(prefix) ? next.slice(prefix.length) : next, place: { position, log } };
}
export async function* eventsOf(cluster, first, limit = Number.POSITIVE_INFINITY, note) {
    let left = limit;
    for await (const { events, version, answer } of eventPages(cluster, first)) {
        note?.(answer.position, version);
        for (const event of events) {
            if (left-- <= 0)
                return;
            yield event;
        }
        if (left <= 0)
            return;
    }
}
