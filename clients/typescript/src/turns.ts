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
 * wait. A decision that competes in several places needs all their turns at once. It takes them in the
 * order of their keys, so no two decisions wait for each other.
 */
export type Turns = Map<string, Queue>;

/** The places of one decision in queues. The decision must leave them at its end. */
export class QueuePlace {
  hasQueued = false;
  readonly #turns: Turns;
  readonly #in = new Map<string, { queue: Queue; waiter: () => void }>();

  constructor(turns: Turns) {
    this.#turns = turns;
  }

  /**
   * Waits for the turn in the queue with that key, and for those that it had so far. Reports whether
   * others were before it.
   */
  async takeTurn(key: string, signal: AbortSignal | undefined): Promise<boolean> {
    const own = this.#in.get(key);
    if (own && own.queue === this.#turns.get(key)) return false;
    const keys = [key, ...[...this.#in.keys()].filter((held) => held > key).sort()];
    for (const held of keys) this.#leave(held);
    let waited = false;
    for (const wanted of keys) waited = (await this.#join(wanted, signal)) || waited;
    return waited;
  }

  async #join(key: string, signal: AbortSignal | undefined): Promise<boolean> {
    const queue: Queue = this.#turns.get(key) ?? { key, waiters: [] };
    this.#turns.set(key, queue);
    const ready = new Promise<void>((waiter) => {
      this.#in.set(key, { queue, waiter });
      queue.waiters.push(waiter);
    });
    this.hasQueued = true;
    const waits = queue.waiters.length > 1;
    if (!waits) this.#nextTurn(queue);
    await abortable(ready, signal);
    return waits;
  }

  leave(): void {
    for (const key of this.#in.keys()) this.#leave(key);
  }

  #leave(key: string): void {
    const own = this.#in.get(key);
    if (!own) return;
    const { queue, waiter } = own;
    this.#in.delete(key);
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
