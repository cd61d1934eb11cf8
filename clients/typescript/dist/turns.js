import { abortable } from "./attempt.js";
/**
 * How many milliseconds one turn may take. Then the queue ends and all its decisions go on, so that
 * they don't depend on a function that hangs, or that decides about the same stream itself.
 */
const turnLimit = 1_000;
/** The place of one decision, in at most one queue. The decision must leave it at its end. */
export class QueuePlace {
    hasQueued = false;
    #turns;
    #in;
    constructor(turns) {
        this.#turns = turns;
    }
    /** Waits for the turn in the queue with that key. Reports whether others were before it. */
    async takeTurn(key, signal) {
        const queue = this.#turns.get(key) ?? { key, waiters: [] };
        if (this.#in?.queue === queue)
            return false;
        this.leave();
        this.#turns.set(key, queue);
        const ready = new Promise((waiter) => {
            this.#in = { queue, waiter };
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
        if (!this.#in)
            return;
        const { queue, waiter } = this.#in;
        this.#in = undefined;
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
