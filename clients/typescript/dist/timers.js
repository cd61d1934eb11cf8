import { apiPath, send } from "./endpoints.js";
import { InvalidRequest } from "./errors.js";
import { checkNames } from "./names.js";
import { withQuery } from "./reading.js";
/**
 * Sends a request about one timer. The ID contains a slash, which many proxies decode or reject in a path, so it goes into
 * the query. Nodes up to release 0.7 accept it only in the path.
 */
export async function sendToTimer(cluster, id, call) {
    const path = apiPath("timers", id);
    checkNames(path);
    try {
        return await send(cluster, { ...call, path: withQuery("/v1/timers/-", { id }) });
    }
    catch (error) {
        if (!(error instanceof InvalidRequest))
            throw error;
        return send(cluster, { ...call, path });
    }
}
