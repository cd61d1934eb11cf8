import type * as api from "./api.js";
import { type CallOptions } from "./endpoints.js";
interface Client {
    erasure(id: string, options: CallOptions): Promise<api.Erasure>;
    planErasure(request: api.ErasureRequest, options: CallOptions): Promise<api.ErasurePlan>;
}
/** Waits until the payloads are gone from all files, and plans the request again to verify that nothing remains. */
export declare function awaitErasure(client: Client, request: api.ErasureRequest, first: api.Erasure, signal: AbortSignal | undefined): Promise<api.Erasure>;
export {};
