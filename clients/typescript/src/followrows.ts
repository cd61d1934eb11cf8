import type * as api from "./api.js";
import { pause } from "./attempt.js";
import type { CheckpointStore } from "./checkpoint.js";
import type { Cluster } from "./cluster.js";
import { apiPath } from "./endpoints.js";
import { LogChanged, ProjectionBuilding, Unavailable } from "./errors.js";
import { part } from "./history.js";
import { parse } from "./json.js";
import { checkOptions } from "./options.js";
import { Outage } from "./outage.js";
import { withQuery } from "./reading.js";
import { type RowOf, rowPages } from "./rows.js";

/** Options of `followRows`. */
export interface FollowRowsOptions {
  /** Selects only the rows whose keys begin with this. A checkpoint is valid only for the same prefix. */
  prefix?: string | undefined;
  /** Resumes after the `checkpoint` of an earlier batch, for applications that store it together with the rows. */
  after?: string | undefined;
  /** A file name, a localStorage key or a store. The checkpoint is saved when the loop asks for the next batch. */
  checkpoint?: string | CheckpointStore | undefined;
  /** The approximate maximum number of rows in a batch. */
  batchSize?: number | undefined;
  /** Called before a retry, if the cluster is unavailable or the projection is being built. By default, this is logged. */
  interrupted?: ((error: unknown) => void) | undefined;
  signal?: AbortSignal | undefined;
}

/** Changes to apply to a copy of a projection. */
export interface RowBatch<S> {
  /** Delete all rows of the copy, and its checkpoint, before applying this batch. */
  reset: boolean;
  /** Rows to insert or replace. */
  rows: RowOf<S>[];
  /** Keys of rows to delete. The copy may not contain all of them. */
  ended: string[];
  /** Set if the copy is consistent as of one position after this batch. Otherwise more batches follow immediately. */
  checkpoint: string | undefined;
}

/** How long a node waits for row changes before it responds, in milliseconds. */
const longPoll = 10_000;
export const retryPause = 250;

/** Yields the batches that keep a copy of a projection up to date, and retries through outages. */
export async function* followRows<S>(
  cluster: Cluster,
  projection: string,
  options: FollowRowsOptions,
  store: CheckpointStore | undefined,
): AsyncGenerator<RowBatch<S>, never, void> {
  checkOptions("followRows", options, ["prefix", "after", "checkpoint", "batchSize", "interrupted", "signal"]);
  if (typeof options.checkpoint === "string" && /^\d+@/.test(options.checkpoint))
    throw new TypeError('followRows: "checkpoint" names a store; pass the checkpoint of a batch as "after"');
  const outage = new Outage(`the subscription to projection ${projection}`, options.interrupted);
  const feed = new RowFeed<S>(cluster, projection, options, store, (await store?.load()) || options.after);
  for (;;) {
    let started = Date.now();
    try {
      for await (const batch of feed.poll()) {
        yield batch;
        if (batch.checkpoint) await store?.save(batch.checkpoint);
        started = Date.now();
      }
      outage.recovered();
    } catch (error) {
      if (error instanceof LogChanged && feed.restart()) continue;
      if (!(error instanceof Unavailable || error instanceof ProjectionBuilding)) throw error;
      outage.failed(error, Date.now() - started);
      await pause(retryPause, options.signal);
    }
  }
}

interface ChangesOptions extends Pick<FollowRowsOptions, "after" | "prefix" | "signal"> {
  limit: number | undefined;
  target?: string | undefined;
}

/** Requests the changes up to the position `target`. Without a target, it waits for a change. */
export async function rowChanges(
  cluster: Cluster,
  projection: string,
  options: ChangesOptions,
): Promise<api.RowChanges> {
  const { after, target, limit, prefix, signal } = options;
  const parameters = { after, limit, ...(target ? { at_position: target } : { wait: `${longPoll}ms` }), prefix };
  const path = withQuery(apiPath("projections", projection, "changes"), parameters);
  // Skip the client's own check of the position (`place`), which would reject a checkpoint from before a restore. The node accepts any
  // checkpoint, and sets `compare` if the client must fetch all rows again.
  const { text } = await cluster.request({ path, signal, limit: longPoll + cluster.settings.attemptTimeout });
  return parse(text) as api.RowChanges;
}

/** Tracks how much of a projection the application has received. */
class RowFeed<S> {
  readonly #cluster: Cluster;
  readonly #projection: string;
  readonly #options: FollowRowsOptions;
  readonly #store: CheckpointStore | undefined;
  /** The checkpoint after which to request changes, or undefined if the application needs all rows. */
  #after: string | undefined;
  /** The log position at which the current catch-up ends. It is fixed, so that the reader finishes even if the log keeps growing. */
  #target: string | undefined;

  constructor(
    cluster: Cluster,
    projection: string,
    options: FollowRowsOptions,
    store: CheckpointStore | undefined,
    after: string | undefined,
  ) {
    this.#store = store;
    this.#cluster = cluster;
    this.#projection = projection;
    this.#options = options;
    this.#after = after;
  }

  /** Discards the progress, and reports whether a series of batches was incomplete. */
  restart(): boolean {
    const incomplete = this.#target !== undefined;
    this.#after = this.#target = undefined;
    return incomplete;
  }

  /** Requests changes once, and yields the resulting batches. */
  async *poll(): AsyncGenerator<RowBatch<S>, void, void> {
    const { batchSize: limit, prefix, signal } = this.#options;
    if (this.#after === undefined) this.#target = undefined; // an interrupted full copy starts over
    const target = this.#target;
    const changes = await rowChanges(this.#cluster, this.#projection, {
      after: this.#after,
      target,
      limit,
      prefix,
      signal,
    });
    const { rows = [], ended = [], more, checkpoint } = changes;
    if (changes.compare) return yield* this.#fullCopy(changes);
    this.#after = checkpoint;
    this.#target = more ? `${changes.as_of}@${part(checkpoint).log}` : undefined;
    const completesSeries = target !== undefined && !more;
    if (rows.length > 0 || ended.length > 0 || completesSeries)
      yield { reset: false, rows: rows as RowOf<S>[], ended, checkpoint: more ? undefined : checkpoint };
  }

  async *#fullCopy({ checkpoint, generation }: api.RowChanges): AsyncGenerator<RowBatch<S>, void, void> {
    const { batchSize: limit, prefix, signal } = this.#options;
    this.#after = undefined;
    this.#target = checkpoint;
    await this.#store?.save(`0@${part(checkpoint).log}`); // position 0 makes a restart begin with a full copy
    let reset = true;
    const selection = { atPosition: checkpoint, prefix, limit, signal };
    for await (const page of rowPages(this.#cluster, this.#projection, selection)) {
      if (page.generation !== generation) return; // redefined during the copy, so the next poll starts over
      yield {
        reset,
        rows: page.rows as RowOf<S>[],
        ended: [],
        checkpoint: page.next === undefined ? checkpoint : undefined,
      };
      reset = false;
    }
    this.#after = checkpoint;
    this.#target = undefined;
  }
}
