import { messageOf } from "./retries.js";

/** Milliseconds of outage before the first warning. A leader election takes much less, so it causes none. */
const firstWarning = 10_000;
const warningInterval = 60_000;

/** Reports the connection failures of a loop that retries forever: to its callback, or else as console warnings. */
export class Outage {
  readonly #subject: string;
  readonly #interrupted: ((error: unknown) => void) | undefined;
  #since: number | undefined;
  #warnedAt: number | undefined;

  constructor(subject: string, interrupted: ((error: unknown) => void) | undefined) {
    this.#subject = subject;
    this.#interrupted = interrupted;
  }

  /** Records the failure of a request that was already retried for `retried` milliseconds. */
  failed(error: unknown, retried = 0): void {
    this.#interrupted?.(error);
    const now = Date.now();
    this.#since ??= now - retried;
    const due = this.#warnedAt === undefined ? this.#since + firstWarning : this.#warnedAt + warningInterval;
    if (this.#interrupted || now < due) return;
    this.#warnedAt = now;
    const seconds = Math.round((now - this.#since) / 1_000);
    console.warn(`cairn: ${this.#subject} has been interrupted for ${seconds} s, retrying: ${messageOf(error)}`);
  }

  /** Records a successful response. */
  recovered(): void {
    if (this.#warnedAt !== undefined) console.warn(`cairn: ${this.#subject} has resumed`);
    this.#since = this.#warnedAt = undefined;
  }
}
