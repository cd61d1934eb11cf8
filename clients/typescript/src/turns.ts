import { abortable } from "./attempt.js";

/**
 * How long one `decide` call may block those queued behind it, in milliseconds. After that they all proceed, because its callback may
 * hang or call `decide` for the same stream.
 */
const turnLimit = 1_000;

/** The decisions that compete for one stream or query. */
interface Queue {
  readonly key: string;
  /** The functions that resume the queued `decide` calls. The first entry belongs to the call that is running. */
  readonly waiters: (() => void)[];
  overdue?: ReturnType<typeof setTimeout>;
}

/**
 * The queues of one client, by key. Decisions that compete for a stream or a query run in arrival order, because they
 * would otherwise conflict, and one could starve. This is only an optimization: append conditions guarantee
 * correctness.
 *
 * A queue is created by a conflict and removed when it is empty, so uncontended decisions never wait. A decision that
 * needs several turns acquires them in key order, which prevents deadlocks.
 */
export type Turns = Map<string, Queue>;

/** One decision's entries in the queues. The decision must call `leave` when it finishes. */
export class QueuePlace {
  hasQueued = false;
  readonly #turns: Turns;
  readonly #in = new Map<string, { queue: Queue; waiter: () => void }>();

  constructor(turns: Turns) {
    this.#turns = turns;
  }

  /** Waits until this call is first in the queue for `key`, as well as in its other queues. Reports whether it had to wait. */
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
