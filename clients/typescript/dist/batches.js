import { problemOf } from "./errors.js";
import { parse } from "./json.js";
import { BadResponse, Refusal } from "./refusal.js";
/** Runs a function when all callers have run that can run now. Browsers have only timers for that. */
const soon = globalThis.setImmediate ?? setTimeout;
/** A batch ends with the append that makes it longer than so many characters. */
const batchSize = 512 << 10;
/**
 * Sends appends together where no connection can answer each by itself: those that are made while a
 * batch is under way are the next.
 */
export class Batches {
    #cluster;
    #node;
    #log;
    #waiting = [];
    #sending = false;
    constructor(cluster, node) {
        this.#cluster = cluster;
        this.#node = node;
        this.#log = cluster.history.newest;
    }
    fits(node, log) {
        return this.#node === node && this.#log === log;
    }
    /**
     * Sends an append, and waits for the answer. `body` is the JSON object of a request of its own.
     */
    send(body) {
        return new Promise((resolve, reject) => {
            this.#waiting.push({ body, resolve, reject });
            if (!this.#sending)
                void this.#run();
        });
    }
    async #run() {
        this.#sending = true;
        while (this.#waiting.length > 0) {
            await new Promise((resolve) => soon(resolve)); // the callers that were just answered go together
            let count = 0;
            for (let size = 0; size < batchSize && count < this.#waiting.length; count++)
                size += this.#waiting[count]?.body.length ?? 0;
            await this.#batch(this.#waiting.splice(0, count));
        }
        this.#sending = false;
    }
    async #batch(batch) {
        const body = batch.map((one) => `${one.body}\n`).join("");
        const headers = { "content-type": "application/x-ndjson" };
        const call = { method: "POST", path: "/v1/append?on_error=continue", headers, body, write: true };
        try {
            const answer = await this.#cluster.attempt(this.#node, call, this.#log);
            const lines = answer.text.split("\n");
            for (const [i, { resolve, reject }] of batch.entries()) {
                if (!lines[i])
                    throw new BadResponse(`${this.#node} has answered only ${i} of ${batch.length} appends`);
                const result = parse(lines[i]);
                const problem = problemOf(result, answer);
                if (problem)
                    reject(new Refusal(problem));
                else
                    resolve(result);
            }
        }
        catch (error) {
            for (const { reject } of batch)
                reject(error); // has no effect on those that are answered
        }
    }
}
