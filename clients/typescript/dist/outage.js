import { messageOf } from "./retries.js";
/** Milliseconds of outage before the first warning. A leader election takes much less, so it causes none. */
const firstWarning = 10_000;
const warningInterval = 60_000;
/** Reports the connection failures of a loop that retries forever: to its callback, or else as console warnings. */
export class Outage {
    #subject;
    #interrupted;
    #since;
    #warnedAt;
    constructor(subject, interrupted) {
        this.#subject = subject;
        this.#interrupted = interrupted;
    }
    /** Records the failure of a request that was already retried for `retried` milliseconds. */
    failed(error, retried = 0) {
        this.#interrupted?.(error);
        const now = Date.now();
        this.#since ??= now - retried;
        const due = this.#warnedAt === undefined ? this.#since + firstWarning : this.#warnedAt + warningInterval;
        if (this.#interrupted || now < due)
            return;
        this.#warnedAt = now;
        const seconds = Math.round((now - this.#since) / 1_000);
        console.warn(`cairn: ${this.#subject} has been interrupted for ${seconds} s, retrying: ${messageOf(error)}`);
    }
    /** Records a successful response. */
    recovered() {
        if (this.#warnedAt !== undefined)
            console.warn(`cairn: ${this.#subject} has resumed`);
        this.#since = this.#warnedAt = undefined;
    }
}
