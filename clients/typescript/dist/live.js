// Answers of a model while they are written: import { LiveAnswer, followAnswer } from "cairn-events/live".
import { pause } from "./attempt.js";
import { newId } from "./ids.js";
/** An event leaves 60 bytes for good, so an answer is sent so often, in milliseconds. */
const every = 500;
/**
 * Passes an answer on while a model writes it, in a stream of its own: that of `7` is `answer-7`. If the worker dies, the
 * next one makes a new `LiveAnswer` of this name, and readers begin anew.
 *
 * The stream is for those who watch. Keep the whole answer elsewhere, and let the cluster delete these streams:
 * `cairn expire answer --after 1h`. They have no correlation id, so that no trace has them.
 */
export class LiveAnswer {
    #cairn;
    #stream;
    #tags;
    #attempt = newId();
    #end = new AbortController();
    #text = "";
    /** So much of the text is in the stream. */
    #sent = 0;
    #sending = Promise.resolve();
    #busy = false;
    #warned = false;
    /** A text instead of options is the category. */
    constructor(cairn, name, options = {}) {
        const { category = "answer", tags = [] } = typeof options === "string" ? { category: options } : options;
        this.#cairn = cairn;
        this.#stream = `${category}-${name}`;
        this.#tags = [...tags];
    }
    /** Adds to the answer. It never throws: an answer that nobody can watch is still an answer. */
    write(text) {
        this.#text += text;
        if (!this.#busy)
            this.#sending = this.#send();
    }
    /** Says that the answer is whole, and returns it. */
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
                break; // the next piece tries again
        }
        this.#busy = false;
    }
    /** Returns how much can be sent: a model may have written only half of an emoji. */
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
 * Yields the text of an answer whenever there is more of it, each time from its beginning, and ends with the whole one. If it was
 * written again, the last one counts. The answer need not have begun.
 */
export async function* followAnswer(cairn, name, { category = "answer", signal } = {}) {
    const stream = `${category}-${name}`;
    const attempts = new Set();
    let [current, text] = ["", ""];
    /** The answer is whole if no other one begins up to this version. */
    let last = Number.POSITIVE_INFINITY;
    for await (const { type, data, version } of cairn.follow({ stream, signal })) {
        if (data && !attempts.has(data.attempt)) {
            attempts.add(data.attempt);
            [current, text, last] = [data.attempt, "", Number.POSITIVE_INFINITY];
        }
        // Without data it was erased. A worker that was overtaken may still write.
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
