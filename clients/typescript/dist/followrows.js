import { pause } from "./attempt.js";
import { apiPath } from "./endpoints.js";
import { LogChanged, ProjectionBuilding, Unavailable } from "./errors.js";
import { part } from "./history.js";
import { parse } from "./json.js";
import { checkOptions } from "./options.js";
import { Outage } from "./outage.js";
import { withQuery } from "./reading.js";
import { rowPages } from "./rows.js";
/** How long a node waits for row changes before it responds, in milliseconds. */
const longPoll = 10_000;
export const retryPause = 250;
/** Yields the batches that keep a copy of a projection up to date, and retries through outages. */
export async function* followRows(cluster, projection, options, store) {
    checkOptions("followRows", options, ["prefix", "after", "checkpoint", "batchSize", "interrupted", "signal"]);
    if (typeof options.checkpoint === "string" && /^\d+@/.test(options.checkpoint))
        throw new TypeError('followRows: "checkpoint" names a store; pass the checkpoint of a batch as "after"');
    const outage = new Outage(`the subscription to projection ${projection}`, options.interrupted);
    const feed = new RowFeed(cluster, projection, options, store, (await store?.load()) || options.after);
    for (;;) {
        let started = Date.now();
        try {
            for await (const batch of feed.poll()) {
                yield batch;
                if (batch.checkpoint)
                    await store?.save(batch.checkpoint);
                started = Date.now();
            }
            outage.recovered();
        }
        catch (error) {
            if (error instanceof LogChanged && feed.restart())
                continue;
            if (!(error instanceof Unavailable || error instanceof ProjectionBuilding))
                throw error;
            outage.failed(error, Date.now() - started);
            await pause(retryPause, options.signal);
        }
    }
}
/** Requests the changes up to the position `target`. Without a target, it waits for a change. */
export async function rowChanges(cluster, projection, options) {
    const { after, target, limit, prefix, signal } = options;
    const parameters = { after, limit, ...(target ? { at_position: target } : { wait: `${longPoll}ms` }), prefix };
    const path = withQuery(apiPath("projections", projection, "changes"), parameters);
    // Skip the client's own check of the position (`place`), which would reject a checkpoint from before a restore. The node accepts any
    // checkpoint, and sets `compare` if the client must fetch all rows again.
    const { text } = await cluster.request({ path, signal, limit: longPoll + cluster.settings.attemptTimeout });
    return parse(text);
}
/** Tracks how much of a projection the application has received. */
class RowFeed {
    #cluster;
    #projection;
    #options;
    #store;
    /** The checkpoint after which to request changes, or undefined if the application needs all rows. */
    #after;
    /** The log position at which the current catch-up ends. It is fixed, so that the reader finishes even if the log keeps growing. */
    #target;
    constructor(cluster, projection, options, store, after) {
        this.#store = store;
        this.#cluster = cluster;
        this.#projection = projection;
        this.#options = options;
        this.#after = after;
    }
    /** Discards the progress, and reports whether a series of batches was incomplete. */
    restart() {
        const incomplete = this.#target !== undefined;
        this.#after = this.#target = undefined;
        return incomplete;
    }
    /** Requests changes once, and yields the resulting batches. */
    async *poll() {
        const { batchSize: limit, prefix, signal } = this.#options;
        if (this.#after === undefined)
            this.#target = undefined; // an interrupted full copy starts over
        const target = this.#target;
        const changes = await rowChanges(this.#cluster, this.#projection, {
            after: this.#after,
            target,
            limit,
            prefix,
            signal,
        });
        const { rows = [], ended = [], more, checkpoint } = changes;
        if (changes.compare)
            return yield* this.#fullCopy(changes);
        this.#after = checkpoint;
        this.#target = more ? `${changes.as_of}@${part(checkpoint).log}` : undefined;
        const completesSeries = target !== undefined && !more;
        if (rows.length > 0 || ended.length > 0 || completesSeries)
            yield { reset: false, rows: rows, ended, checkpoint: more ? undefined : checkpoint };
    }
    async *#fullCopy({ checkpoint, generation }) {
        const { batchSize: limit, prefix, signal } = this.#options;
        this.#after = undefined;
        this.#target = checkpoint;
        await this.#store?.save(`0@${part(checkpoint).log}`); // position 0 makes a restart begin with a full copy
        let reset = true;
        const selection = { atPosition: checkpoint, prefix, limit, signal };
        for await (const page of rowPages(this.#cluster, this.#projection, selection)) {
            if (page.generation !== generation)
                return; // redefined during the copy, so the next poll starts over
            yield {
                reset,
                rows: page.rows,
                ended: [],
                checkpoint: page.next === undefined ? checkpoint : undefined,
            };
            reset = false;
        }
        this.#after = checkpoint;
        this.#target = undefined;
    }
}
