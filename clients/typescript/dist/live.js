// Streams a model's answer to live readers: import { LiveAnswer, followAnswer } from "cairn-events/live".
import { pause } from "./attempt.js";
import { newId } from "./uuid.js";
/** The interval between chunks, in milliseconds. Each event permanently occupies 60 bytes, even after deletion. */
const every = 500;
/**
 * Publishes an answer while a model generates it. The answer `7` uses the stream `answer-7`. If the worker crashes, its
 * successor creates a `LiveAnswer` with the same name, and readers start over.
 *
 * The stream is only for live readers. Store the final answer elsewhere, and expire these streams:
 * `cairn expire answer --after 1h`. Their events have no correlation ID, so they do not appear in traces.
 */
export class LiveAnswer {
    #cairn;
    #stream;
    #tags;
    #attempt = newId();
    #end = new AbortController();
    #text = "";
    /** The length of the text that has been appended. */
    #sent = 0;
    #sending = Promise.resolve();
    #busy = false;
    #warned = false;
    /** Passing a string as `options` is short for `{ category }`. */
    constructor(cairn, name, options = {}) {
        const { category = "answer", tags = [] } = typeof options === "string" ? { category: options } : options;
        this.#cairn = cairn;
        this.#stream = `${category}-${name}`;
        this.#tags = [...tags];
    }
    /** Adds text to the answer. It never throws, because a failure to publish must not fail the agent. */
    write(text) {
        this.#text += text;
        if (!this.#busy)
            this.#sending = this.#send();
    }
    /** Marks the answer as complete, and returns its text. */
    async end() {
        this.#end.abort();
        await this.#sending;
        await this.#append("AnswerEnded", this.#text.length);
        return this.#text;
    }
    async #send() {
        const { signal } = this.#end;
        this.#busy = true;
        for (let next = this.#next(); next > this.#sent && !signal.aborted; next = this.#next()) {
            const isSent = await this.#append("AnswerWritten", next);
            await pause(every, signal).catch(() => undefined);
            if (!isSent)
                break; // the next write retries
        }
        this.#busy = false;
    }
    /** Returns the length that can be sent without splitting a surrogate pair. */
    #next() {
        return this.#text.length - (/[\ud800-\udbff]$/.test(this.#text) ? 1 : 0);
    }
    async #append(type, to) {
        const text = this.#text.slice(this.#sent, to).replace(/\p{Surrogate}/gu, "\ufffd");
        try {
            const data = { attempt: this.#attempt, at: this.#sent, text };
            await this.#cairn.append(this.#stream, { type, data, tags: this.#tags });
            this.#sent = to;
            return true;
        }
        catch (error) {
            if (!this.#warned)
                console.warn(`cairn: cannot publish the live answer ${this.#stream}:`, error);
            this.#warned = true;
            return false;
        }
    }
}
/**
 * Yields the whole text so far whenever an answer grows, and returns once it is complete. If the answer is restarted,
 * the latest attempt replaces the text. The answer need not have started.
 */
export async function* followAnswer(cairn, name, { category = "answer", signal } = {}) {
    const stream = `${category}-${name}`;
    const attempts = new Set();
    let [current, text] = ["", ""];
    /** Once the answer has ended, the stream version up to which to keep reading, in case another writer has restarted it. */
    let last = Number.POSITIVE_INFINITY;
    for await (const { type, data, version } of cairn.follow({ stream, signal })) {
        if (data && !attempts.has(data.attempt)) {
            attempts.add(data.attempt);
            [current, text, last] = [data.attempt, "", Number.POSITIVE_INFINITY];
        }
        // Skip erased events, and those of a superseded writer.
        if (data?.attempt === current && last === Number.POSITIVE_INFINITY) {
            text = text.slice(0, data.at) + data.text;
            yield text;
            if (type === "AnswerEnded") {
                const [newest] = (await cairn.read?.(stream, { descending: true, limit: 1, signal }).toArray()) ?? [];
                last = newest?.version ?? version;
            }
        }
        if (version >= last)
            return;
    }
}
