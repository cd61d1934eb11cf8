// Answers of a model while they are written: import { LiveAnswer, followAnswer } from "cairn-events/live".
import { pause } from "./attempt.js";
import type { Client } from "./cairn.js";
import { newId } from "./ids.js";

/**
 * A piece of an answer. `attempt` tells apart the workers that write it, and `at` says where in the answer the text
 * stands: a worker repeats what may be lost.
 */
type Piece = { type: "AnswerWritten" | "AnswerEnded"; data: { attempt: string; at: number; text: string } };

/** An event leaves 60 bytes for good, so an answer is sent so often, in milliseconds. */
const every = 500;

export interface LiveAnswerOptions {
  /** What the name of the stream begins with; left out: `answer`. */
  category?: string;
  /** Such as `customer:4001`: an erasure by a person's tag finds the answer. */
  tags?: readonly string[];
}

/**
 * Passes an answer on while a model writes it, in a stream of its own: that of `7` is `answer-7`. If the worker dies, the
 * next one makes a new `LiveAnswer` of this name, and readers begin anew.
 *
 * The stream is for those who watch. Keep the whole answer elsewhere, and let the cluster delete these streams:
 * `cairn expire answer --after 1h`. They have no correlation id, so that no trace has them.
 */
export class LiveAnswer {
  readonly #cairn: Pick<Client, "append">;
  readonly #stream: string;
  readonly #tags: string[];
  readonly #attempt = newId();
  readonly #end = new AbortController();
  #text = "";
  /** So much of the text is in the stream. */
  #sent = 0;
  #sending: Promise<void> = Promise.resolve();
  #busy = false;
  #warned = false;

  /** A text instead of options is the category. */
  constructor(cairn: Pick<Client, "append">, name: string, options: string | LiveAnswerOptions = {}) {
    const { category = "answer", tags = [] } = typeof options === "string" ? { category: options } : options;
    this.#cairn = cairn;
    this.#stream = `${category}-${name}`;
    this.#tags = [...tags];
  }

  /** Adds to the answer. It never throws: an answer that nobody can watch is still an answer. */
  write(text: string): void {
    this.#text += text;
    if (!this.#busy) this.#sending = this.#send();
  }

  /** Says that the answer is whole, and returns it. */
  async end(): Promise<string> {
    this.#end.abort();
    await this.#sending;
    await this.#append("AnswerEnded", this.#text.length);
    return this.#text;
  }

  async #send(): Promise<void> {
    const { signal } = this.#end;
    this.#busy = true;
    for (let next = this.#next(); next > this.#sent && !signal.aborted; next = this.#next()) {
      const isSent = await this.#append("AnswerWritten", next);
      await pause(every, signal).catch(() => undefined);
      if (!isSent) break; // the next piece tries again
    }
    this.#busy = false;
  }

  /** Returns how much can be sent: a model may have written only half of an emoji. */
  #next(): number {
    return this.#text.length - (/[\ud800-\udbff]$/.test(this.#text) ? 1 : 0);
  }

  async #append(type: Piece["type"], to: number): Promise<boolean> {
    const text = this.#text.slice(this.#sent, to).replace(/\p{Surrogate}/gu, "\ufffd");
    try {
      const data = { attempt: this.#attempt, at: this.#sent, text };
      await this.#cairn.append<Piece>(this.#stream, { type, data, tags: this.#tags });
      this.#sent = to;
      return true;
    } catch (error) {
      if (!this.#warned) console.warn(`cairn: cannot publish the live answer ${this.#stream}:`, error);
      this.#warned = true;
      return false;
    }
  }
}

/**
 * Yields the text of an answer whenever there is more of it, each time from its beginning, and ends with the whole one. If it was
 * written again, the last one counts. The answer need not have begun.
 */
export async function* followAnswer(
  cairn: Pick<Client, "follow"> & Partial<Pick<Client, "read">>,
  name: string,
  { category = "answer", signal }: { category?: string; signal?: AbortSignal } = {},
): AsyncGenerator<string, void, void> {
  const stream = `${category}-${name}`;
  const attempts = new Set<string>();
  let [current, text] = ["", ""];
  /** The answer is whole if no other one begins up to this version. */
  let last = Number.POSITIVE_INFINITY;
  for await (const { type, data, version } of cairn.follow<Piece>({ stream, signal })) {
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
    if (version >= last) return;
  }
}
