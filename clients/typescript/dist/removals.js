import { apiPath, poll, send, signalOf, slowWriteCall } from "./endpoints.js";
import { highest } from "./history.js";
import { newId } from "./ids.js";
import { invalid } from "./names.js";
import { checkOptions } from "./options.js";
import { withQuery } from "./reading.js";
import { SchemaEndpoints } from "./schemas.js";
/** Deletion and expiry of streams, and erasure of payloads. */
export class RemovalEndpoints extends SchemaEndpoints {
    /** Permanently deletes a stream, or its oldest events. */
    async delete(stream, options = {}) {
        return send(this, deleteCall(stream, options, false));
    }
    /** Reports what `delete` would remove. It changes nothing. */
    async planDeletion(stream, options = {}) {
        return send(this, deleteCall(stream, options, true));
    }
    expire(category, after) {
        const path = apiPath("expiry", category);
        return send(this, after === null ? { method: "DELETE", path, write: true } : slowWriteCall("PUT", path, { after }, undefined));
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
        checkOptions("erase", options, ["wait", "key", "signal"]);
        const { wait, key = newId(), signal } = options;
        const call = slowWriteCall("POST", "/v1/erasures", request, signal);
        const erasure = await send(this, {
            ...call,
            headers: { "idempotency-key": key },
            place: highest(request.positions),
        });
        if (!wait)
            return erasure;
        // Only the first response lists what the erasure leaves behind.
        return {
            ...erasure,
            ...(await poll(() => this.erasure(erasure.id, { signal }), ({ gone }) => gone === true, signal)),
        };
    }
    /** Reports what `erase` would erase, and the affected projections, groups and processes. It changes nothing. */
    async planErasure(request, options) {
        const call = slowWriteCall("POST", "/v1/erasures?dry_run=true", request, signalOf("planErasure", options));
        return send(this, { ...call, write: false, place: highest(request.positions) });
    }
    /** Returns an erasure with the progress of each node. */
    async erasure(id, options) {
        return send(this, { path: apiPath("erasures", id), signal: signalOf("erasure", options) });
    }
    /** Returns all erasures, oldest first, without their progress. */
    async erasures(options) {
        const call = { path: "/v1/erasures", signal: signalOf("erasures", options) };
        return (await send(this, call)).erasures;
    }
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
