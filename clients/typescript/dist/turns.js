import { abortable } from "./attempt.js";
/**
 * How long one `decide` call may block those queued behind it, in milliseconds. After that they all proceed, because its callback may
 * hang or call `decide` for the same stream.
 */
const turnLimit = 1_000;
/** One decision's entries in the queues. The decision must call `leave` when it finishes. */
export class QueuePlace {
    hasQueued = false;
    #turns;
    #in = new Map();
    constructor(turns) {
        this.#turns = turns;
    }
    /** Waits until this call is first in the queue for `key`, as well as in its other queues. Reports whether it had to wait. */
    async takeTurn(key, signal) {
        const own = this.#in.get(key);
        if (own && own.queue === this.#turns.get(key))
            return false;
        const keys = [key, ...[...this.#in.keys()].filter((held) => held > key).sort()];
        for (const held of keys)
            this.#leave(held);
        let waited = false;
        for (const wanted of keys)
            waited = (await this.#join(wanted, signal)) || waited;
        return waited;
    }
    async #join(key, signal) {
        const queue = this.#turns.get(key) ?? { key, waiters: [] };
        this.#turns.set(key, queue);
        const ready = new Promise((waiter) => {
            this.#in.set(key, { queue, waiter });
            queue.waiters.push(waiter);
        });
        this.hasQueued = true;
        const waits = queue.waiters.length > 1;
        if (!waits)
            this.#nextTurn(queue);
        await abortable(ready, signal);
        return waits;
    }
    leave() {
        for (const key of this.#in.keys())
            this.#leave(key);
    }
    #leave(key) {
        const own = this.#in.get(key);
        if (!own)
            return;
        const { queue, waiter } = own;
        this.#in.delete(key);
        const at = queue.waiters.indexOf(waiter);
        if (at >= 0)
            queue.waiters.splice(at, 1);
        if (at === 0)
            this.#nextTurn(queue);
    }
    #nextTurn(queue) {
        clearTimeout(queue.overdue);
        const end = () => {
            this.#turns.delete(queue.key);
            for (const waiter of queue.waiters.splice(0))
                waiter();
        };
        const [first] = queue.waiters;
        if (first) {
            queue.overdue = setTimeout(end, turnLimit);
            first();
        }
        else
            end();
    }
}
