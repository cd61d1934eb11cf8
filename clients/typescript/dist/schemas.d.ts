import type * as api from "./api.js";
import { type CallOptions } from "./endpoints.js";
import { type DefineOptions, ProjectionEndpoints } from "./projections.js";
/** The schema registry. */
export declare abstract class SchemaEndpoints extends ProjectionEndpoints {
    /**
     * Registers the next schema version of an event type permanently, and waits until it is active, which may require
     * rebuilding projections. It is idempotent.
     */
    registerSchema(type: string, version: number, registration: api.Registration, options?: DefineOptions): Promise<api.Registered>;
    /** Reports how a schema would affect stored events, projections and writers. It registers nothing. */
    trySchema(type: string, version: number, registration: api.Registration, options?: CallOptions): Promise<api.SchemaTrial>;
    /** Returns a schema version as it was registered. */
    schema(type: string, version: number, options?: CallOptions): Promise<api.Registration>;
    /** Returns the event types that have schemas, with their versions. */
    types(options?: CallOptions): Promise<api.Types["types"]>;
}
