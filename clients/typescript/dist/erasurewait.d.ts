import type * as api from "./api.js";
import type { RemovalEndpoints } from "./removals.js";
/** Waits until the payloads are gone from all files, and plans the request again to verify that nothing remains. */
export declare function awaitErasure(client: RemovalEndpoints, request: api.ErasureRequest, first: api.Erasure, signal: AbortSignal | undefined): Promise<api.Erasure>;
