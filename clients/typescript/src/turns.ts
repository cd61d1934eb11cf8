import { abortable } from "./attempt.js";

/**
 * How many milliseconds one turn may take. Then the queue ends and all its decisions go on, so that
 * they don't depend on a function that hangs, or that decides about the same stream itself.
 */
const turnLimit = 1_000;

/** The decisions that compete for one stream or query. */
interface Queue {
  readonly key: string;
  /** What lets each of them go on. The first has the turn; none = the queue has ended. */
  readonly waiters: (() => void)[];
  overdue?: ReturnType<typeof setTimeout>;
}

/**
 * The queues of one client, by their keys. Its decisions that compete for a stream or a query go one
 * after the other, in the order in which they came. Otherwise they would refuse each other, and the
 * same one could lose each time. Turns only save work: the conditions of the appends still decide.
 *
 * A queue begins with a conflict, and ends when it is empty. So decisions without competition never
 * wait. A decision has at most one turn, so no two wait for each other.
 */
export type Turns = Map<string, Queue>;

/** The place of one decision, in at most one queue. The decision must leave it at its end. */
export class QueuePlace {
  hasQueued = false;
  readonly #turns: Turns;
  #in: { queue: Queue; waiter: () => void } | undefined;

  constructor(turns: Turns) {
    this.#turns = turns;
  }

  /** Waits for the turn in the queue with that key. Reports whether others were before it. */
  async takeTurn(key: string, signal: AbortSignal | undefined): Promise<boolean> {
    const queue: Queue = this.#turns.get(key) ?? { key, waiters: [] };
    if (this.#in?.queue === queue) return false;
    this.leave();
    this.#turns.set(key, queue);
    const ready = new Promise<void>((waiter) => {
      this.#in = { queue, waiter };
      queue.waiters.push(waiter);
    });
    this.hasQueued = true;
    const waits = queue.waiters.length > 1;
    if (!waits) this.#nextTurn(queue);
    await abortable(ready, signal);
    return waits;
  }

  leave(): void {
    if (!this.#in) return;
    const { queue, waiter } = this.#in;
    this.#in = undefined;
    const at = queue.waiters.indexOf(waiter);
    if (at >= 0) queue.waiters.splice(at, 1);
    if (at === 0) this.#nextTurn(queue);
  }

  #nextTurn(queue: Queue): void {
    clearTimeout(queue.overdue);
    const end = () => {
      this.#turns.delete(queue.key);
      for (const waiter of queue.waiters.splice(0)) waiter();
    };
    const [first] = queue.waiters;
    if (first) {
      queue.overdue = setTimeout(end, turnLimit);
      first();
    } else end();
  }
}
