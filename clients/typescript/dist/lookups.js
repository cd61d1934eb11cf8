// Reads of single events, names and counts.
import { apiPath, list, send, signalOf } from "./endpoints.js";
import { NotFound } from "./errors.js";
import { filterNames, filterOf, readCall, schemasOf } from "./events.js";
import { checkOptions } from "./options.js";
import { pageSize, withQuery } from "./reading.js";
/** Reads the event at `path`. `position` is its position, if the path contains that. */
export async function readEvent(cluster, path, options = {}, position = 0) {
    checkOptions("event", options, ["minPosition", "local", "raw", "signal"]);
    const { minPosition, local, raw, signal } = options;
    const call = readCall(cluster, path, { minPosition, local, raw, signal }, { schema: schemasOf(cluster, raw) });
    return send(cluster, position > (call.place?.position ?? 0) ? { ...call, place: { position, log: "" } } : call);
}
/** Implements `Client.eventChanges`. */
export async function eventChanges(cluster, position, options) {
    const call = eventCall(apiPath("events", position, "changes"), position, signalOf("eventChanges", options));
    let page = await send(cluster, call);
    const { changes } = page;
    while (page.next) {
        page = await send(cluster, { ...call, path: withQuery(call.path, { after: page.next }) });
        changes.push(...page.changes);
    }
    return { ...page, changes };
}
/** Implements `Client.head`. */
export async function streamVersion(cluster, stream, options) {
    // A HEAD request would be cheaper, but its error responses have no problem document.
    const path = withQuery(apiPath("streams", stream, "events"), { order: "desc", limit: 1, raw: true });
    try {
        return (await send(cluster, { path, signal: signalOf("head", options) })).version;
    }
    catch (error) {
        if (error instanceof NotFound)
            return 0;
        throw error;
    }
}
/** Implements `Client.streams`. */
export function listStreams(cluster, options) {
    checkOptions("streams", options, ["prefix", "signal"]);
    const { prefix, signal } = options;
    const headers = { "cairn-short-pages": "true" }; // `list` continues after an empty page
    return list(cluster, "streams", { path: withQuery("/v1/streams", { prefix, limit: pageSize }), headers, signal });
}
/** Implements `Client.names`. */
export function listNames(cluster, kind, options) {
    checkOptions("names", options, ["prefix", "signal"]);
    const { prefix, signal } = options;
    return list(cluster, "names", { path: withQuery("/v1/names", { kind, prefix, limit: pageSize }), signal });
}
/** Implements `Client.count`. */
export async function countEvents(cluster, options) {
    checkOptions("count", options, [...filterNames, "fromTime", "toTime", "parts", "signal"]);
    const { fromTime, toTime, parts = 1, signal } = options;
    return send(cluster, {
        path: withQuery("/v1/counts", { ...filterOf(cluster, options), from_time: fromTime, to_time: toTime, parts }),
        signal,
    });
}
export function eventCall(path, position, signal) {
    return { path, place: { position, log: "" }, signal };
}
