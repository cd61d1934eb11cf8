import { apiPath, poll, send, signalOf, writeCall } from "./endpoints.js";
import { checkOptions } from "./options.js";
import { ProjectionEndpoints } from "./projections.js";
import { withQuery } from "./reading.js";
const schemaPath = (type, version) => apiPath("types", type, "schemas", version);
/** The schema registry. */
export class SchemaEndpoints extends ProjectionEndpoints {
    /**
     * Registers the next schema version of an event type permanently, and waits until it is active, which may require
     * rebuilding projections. It is idempotent.
     */
    async registerSchema(type, version, registration, options = {}) {
        checkOptions("registerSchema", options, ["wait", "force", "signal"]);
        const { wait = true, force, signal } = options;
        const path = withQuery(schemaPath(type, version), { stop_rows: force || undefined });
        const registered = await send(this, writeCall("PUT", path, registration, signal));
        if (!wait || !registered.pending)
            return registered;
        await poll(() => this.types({ signal }), (types) => types.some((one) => one.type === type && one.newest >= version), signal);
        return { ...registered, pending: false };
    }
    /** Reports how a schema would affect stored events, projections and writers. It registers nothing. */
    async trySchema(type, version, registration, options) {
        const path = `${schemaPath(type, version)}?dry_run=true`;
        return send(this, { ...writeCall("PUT", path, registration, signalOf("trySchema", options)), write: false });
    }
    /** Returns a schema version as it was registered. */
    async schema(type, version, options) {
        return send(this, { path: schemaPath(type, version), signal: signalOf("schema", options) });
    }
    /** Returns the event types that have schemas, with their versions. */
    async types(options) {
        const call = { path: "/v1/types", signal: signalOf("types", options) };
        return (await send(this, call)).types;
    }
}
