import { apiPath, send, signalOf, slowWriteCall, wholeList } from "./endpoints.js";
import { awaitErasure } from "./erasurewait.js";
import { InvalidRequest } from "./errors.js";
import { highest } from "./history.js";
import { newId } from "./ids.js";
import { invalid } from "./names.js";
import { checkOptions, warnOnce } from "./options.js";
import { withQuery } from "./reading.js";
import { SchemaEndpoints } from "./schemas.js";
/** Deletion and expiry of streams, and erasure of payloads. */
export class RemovalEndpoints extends SchemaEndpoints {
    /** Permanently deletes a stream. Use `truncate` to delete only its oldest events. */
    async delete(stream, options = {}) {
        const call = deleteCall(stream, options, false);
        if ("before" in options && options.before === undefined)
            warnOnce("delete: before is undefined, so the whole stream is deleted; use truncate to delete only old events");
        return send(this, call);
    }
    /** Permanently deletes the events of a stream whose versions are below `before`. */
    async truncate(stream, options) {
        checkOptions("truncate", options ?? {}, ["before", "version", "signal"]);
        if (!Number.isSafeInteger(options?.before) || options.before < 1)
            throw new TypeError(`truncate: before must be the first version to keep, a positive integer; got ${options?.before}`);
        return send(this, deleteCall(stream, options, false));
    }
    /** Reports what `delete` or `truncate` would remove. It changes nothing. */
    async planDeletion(stream, options = {}) {
        return send(this, deleteCall(stream, options, true));
    }
    expire(category, after, options) {
        const signal = signalOf("expire", options);
        const path = apiPath("expiry", category);
        return send(this, after === null ? { method: "DELETE", path, write: true, signal } : slowWriteCall("PUT", path, { after }, signal));
    }
    /** Reports how many streams an expiry rule would delete now. It changes nothing. */
    async planExpiry(category, after, options) {
        const path = `${apiPath("expiry", category)}?dry_run=true`;
        return send(this, { ...slowWriteCall("PUT", path, { after }, signalOf("planExpiry", options)), write: false });
    }
    /** Returns all expiry rules. */
    async expiry(options) {
        return send(this, { path: "/v1/expiry", signal: signalOf("expiry", options) });
    }
    /**
     * Permanently erases the data and metadata of the selected events. Stream names, types, ids, tags and `reason` remain in
     * the log, so they must not contain personal data.
     */
    async erase(request, options = {}) {
        checkOptions("erase", options, ["endProcesses", "wait", "key", "signal"]);
        const { wait, key = newId(), signal } = options;
        const body = erasureBody(request, options);
        const call = slowWriteCall("POST", "/v1/erasures", body, signal);
        const erasure = await send(this, {
            ...call,
            headers: { "idempotency-key": key },
            place: highest(request.positions),
        }).catch(explainEndProcesses);
        return wait ? awaitErasure(this, body, erasure, signal) : erasure;
    }
    /** Reports what `erase` would erase, and the affected projections, groups and processes. It changes nothing. */
    async planErasure(request, options = {}) {
        checkOptions("planErasure", options, ["endProcesses", "signal"]);
        const call = slowWriteCall("POST", "/v1/erasures?dry_run=true", erasureBody(request, options), options.signal);
        return send(this, { ...call, write: false, place: highest(request.positions) }).catch(explainEndProcesses);
    }
    /** Returns an erasure with the progress of each node. */
    async erasure(id, options) {
        return send(this, { path: apiPath("erasures", id), signal: signalOf("erasure", options) });
    }
    /** Returns all erasures, oldest first, without their progress. */
    async erasures(options) {
        const call = { path: "/v1/erasures", signal: signalOf("erasures", options) };
        return wholeList(this, "erasures", call);
    }
}
/** Omits `end_processes` unless it is set, because nodes up to release 0.5 reject the field. */
function erasureBody({ end_processes, ...rest }, options) {
    const ends = options.endProcesses ?? end_processes;
    return ends ? { ...rest, end_processes: ends } : rest;
}
/** Adds advice to the error with which an older node rejects `end_processes`. */
function explainEndProcesses(error) {
    if (error instanceof InvalidRequest && error.message.includes("end_processes"))
        error.message +=
            "; nodes up to release 0.5 cannot end processes in an erasure, so upgrade all nodes, or end the processes first";
    throw error;
}
function deleteCall(stream, options, dryRun) {
    checkOptions(dryRun ? "planDeletion" : "delete", options, ["before", "version", "signal"]);
    const { before, version, signal } = options;
    // An empty value would be omitted from the URL, which would delete the whole stream.
    if (String(before) === "")
        throw invalid("before must be a version, not an empty value");
    const path = withQuery(apiPath("streams", stream), { before, dry_run: dryRun || undefined });
    const headers = { "idempotency-key": newId(), ...(version !== undefined && { "if-match": `"${version}"` }) };
    return { ...slowWriteCall("DELETE", path, undefined, signal), headers, write: !dryRun };
}
