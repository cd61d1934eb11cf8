import { abortable } from "./attempt.js";
/**
 * How many milliseconds one turn may take. Then the queue ends and all its decisions go on, so that
 * they don't depend on a function that hangs, or that decides about the same stream itself.
 */
const turnLimit = 1_000;
/** The places of one decision in queues. The decision must leave them at its end. */
export class QueuePlace {
    hasQueued = false;
    #turns;
    #in = new Map();
    constructor(turns) {
        this.#turns = turns;
    }
    /**
     * Waits for the turn in the queue with that key, and for those that it had so far. Reports whether
     * others were before it.
     */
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
