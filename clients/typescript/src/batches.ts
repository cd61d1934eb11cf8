import type * as api from "./api.js";
import type { Cluster } from "./cluster.js";
import { problemOf } from "./errors.js";
import { parse } from "./json.js";
import { BadResponse, Refusal } from "./refusal.js";

/** Defers a function to the next iteration of the event loop. Browsers lack setImmediate. */
const soon = globalThis.setImmediate ?? setTimeout;

interface Waiting {
  readonly body: string;
  readonly resolve: (appended: api.Appended) => void;
  readonly reject: (error: unknown) => void;
}

/** A batch is full once it reaches this number of characters. */
const batchSize = 512 << 10;

/**
 * Batches appends when a multiplexed connection is unavailable. Appends made while one batch is in flight form the
 * next.
 */
export class Batches {
  readonly #cluster: Cluster;
  readonly #node: string;
  readonly #log: string;
  #waiting: Waiting[] = [];
  #sending = false;

  constructor(cluster: Cluster, node: string) {
    this.#cluster = cluster;
    this.#node = node;
    this.#log = cluster.history.newest;
  }

  fits(node: string, log: string): boolean {
    return this.#node === node && this.#log === log;
  }

  /** Queues an append, given as its JSON request body, and waits for its response. */
  send(body: string): Promise<api.Appended> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ body, resolve, reject });
      if (!this.#sending) void this.#run();
    });
  }

  async #run(): Promise<void> {
    this.#sending = true;
    while (this.#waiting.length > 0) {
      await new Promise((resolve) => soon(resolve)); // lets the previous batch's callers append again
      let count = 0;
      for (let size = 0; size < batchSize && count < this.#waiting.length; count++)
        size += this.#waiting[count]?.body.length ?? 0;
      await this.#batch(this.#waiting.splice(0, count));
    }
    this.#sending = false;
  }

  async #batch(batch: readonly Waiting[]): Promise<void> {
    const body = batch.map((one) => `${one.body}\n`).join("");
    const headers = { "content-type": "application/x-ndjson" };
    const call = { method: "POST", path: "/v1/append?on_error=continue", headers, body, write: true };
    try {
      const answer = await this.#cluster.attempt(this.#node, call, this.#log);
      const lines = answer.text.split("\n");
      for (const [i, { resolve, reject }] of batch.entries()) {
        if (!lines[i]) throw new BadResponse(`${this.#node} has answered only ${i} of ${batch.length} appends`);
        const result = parse(lines[i]) as api.Appended;
        const problem = problemOf(result, answer);
        if (problem) reject(new Refusal(problem));
        else resolve(result);
      }
    } catch (error) {
      for (const { reject } of batch) reject(error); // has no effect on promises that are already settled
    }
  }
}
