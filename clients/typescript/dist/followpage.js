import { pause } from "./attempt.js";
import { LogChanged, ProjectionBuilding, Unavailable } from "./errors.js";
import { retryPause, rowChanges } from "./followrows.js";
import { part } from "./history.js";
import { stringify } from "./json.js";
import { Outage } from "./outage.js";
import { rowsPage } from "./rows.js";
/** Limits how often a page of a busy projection is read, in milliseconds. */
const pagePause = 100;
/** Reads a page again after each change of its projection, and retries through outages. */
export async function* followPage(cluster, projection, options) {
    const { interrupted, ...selection } = options;
    const { prefix, signal } = options;
    const outage = new Outage(`the subscription to projection ${projection}`, interrupted);
    let after;
    let shown;
    for (;;) {
        const started = Date.now();
        let position;
        try {
            const changes = await rowChanges(cluster, projection, { after, limit: 1, prefix, signal });
            position = `${changes.as_of}@${part(changes.checkpoint).log}`;
            const mayDiffer = changes.compare || changes.more || changes.rows?.length || changes.ended?.length;
            if (mayDiffer) {
                const page = await rowsPage(cluster, projection, { ...selection, minPosition: position });
                const content = stringify({ ...page, asOf: 0 });
                if (content !== shown)
                    yield page;
                shown = content;
            }
            after = position;
            outage.recovered();
            await pause(pagePause, signal);
        }
        catch (error) {
            if (error instanceof LogChanged && position !== undefined)
                continue; // restored between the two requests
            if (!(error instanceof Unavailable || error instanceof ProjectionBuilding))
                throw error;
            outage.failed(error, Date.now() - started);
            await pause(retryPause, signal);
        }
    }
}
