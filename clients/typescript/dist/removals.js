// Deletion and expiry of streams, and erasure of payloads.
import { apiPath, send, slowWriteCall } from "./endpoints.js";
import { InvalidRequest } from "./errors.js";
import { highest } from "./history.js";
import { invalid } from "./names.js";
import { checkOptions, warnOnce } from "./options.js";
import { withQuery } from "./reading.js";
import { newId } from "./uuid.js";
/** Implements `Client.delete`. */
export async function deleteStream(cluster, stream, options) {
    const call = deleteCall(stream, options, false);
    if ("before" in options && options.before === undefined)
        warnOnce("delete: before is undefined, so the whole stream is deleted; use truncate to delete only old events");
    return send(cluster, call);
}
/** Implements `Client.deleteStreams`. */
export async function deleteStreams(cluster, prefix, options) {
    checkOptions("deleteStreams", options, ["dryRun", "signal"]);
    const path = withQuery("/v1/streams", { prefix, dry_run: options.dryRun || undefined });
    const call = slowWriteCall("DELETE", path, undefined, options.signal);
    return send(cluster, { ...call, headers: { "idempotency-key": newId() }, write: !options.dryRun });
}
/** Implements `Client.truncate`. */
export async function truncate(cluster, stream, options) {
    checkOptions("truncate", options ?? {}, ["before", "version", "signal"]);
    if (!Number.isSafeInteger(options?.before) || options.before < 1)
        throw new TypeError(`truncate: before must be the first version to keep, a positive integer; got ${options?.before}`);
    return send(cluster, deleteCall(stream, options, false));
}
/** Implements `Client.planErasure`. */
export async function planErasure(cluster, request, options) {
    checkOptions("planErasure", options, ["endProcesses", "signal"]);
    const call = slowWriteCall("POST", "/v1/erasures?dry_run=true", erasureBody(request, options), options.signal);
    return send(cluster, { ...call, write: false, place: highest(request.positions) }).catch(explainEndProcesses);
}
/** Omits `end_processes` unless it is set, because nodes up to release 0.5 reject the field. */
export function erasureBody({ end_processes, ...rest }, options) {
    const ends = options.endProcesses ?? end_processes;
    return ends ? { ...rest, end_processes: ends } : rest;
}
/** Adds advice to the error with which an older node rejects `end_processes`. */
export function explainEndProcesses(error) {
    if (error instanceof InvalidRequest && error.message.includes("end_processes"))
        error.message +=
            "; nodes up to release 0.5 cannot end workflows in an erasure, so upgrade all nodes, or end the workflows first";
    throw error;
}
export function deleteCall(stream, options, dryRun) {
    checkOptions(dryRun ? "planDeletion" : "delete", options, ["before", "version", "signal"]);
    const { before, version, signal } = options;
    // An empty value would be omitted from the URL, which would delete the whole stream.
    if (String(before) === "")
        throw invalid("before must be a version, not an empty value");
    const path = withQuery(apiPath("streams", stream), { before, dry_run: dryRun || undefined });
    const headers = { "idempotency-key": newId(), ...(version !== undefined && { "if-match": `"${version}"` }) };
    return { ...slowWriteCall("DELETE", path, undefined, signal), headers, write: !dryRun };
}
