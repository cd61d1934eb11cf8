import { Attempt, pause } from "./attempt.js";
import type { Cluster } from "./cluster.js";
import { BadResponse } from "./refusal.js";

/** While the log keeps growing, waiting loops look for their events so often, in milliseconds. */
const lookEvery = 500;

/** Waiting loops look for their events after so many milliseconds, even if the log seems not to grow. */
const lookAnyway = 25_000;

/** The loops of a page have so many streams at once. So other requests find a connection, whatever the loops wait for. */
const mostStreams = 3;

/** By the addresses of a cluster, the loops of this page. A page may have several clients. */
const pages = new Map<string, Followers>();

/** Returns the loops that share connections with those of this client; undefined = it has enough connections. */
export function followersOf({ transport, settings }: Cluster): Followers | undefined {
  if (!transport.few) return undefined;
  const name = settings.nodes.join();
  const followers = pages.get(name) ?? new Followers();
  pages.set(name, followers);
  return followers;
}

/**
 * The follow loops of a web page. Over HTTP/1.1 a browser has six connections to a node. So a loop
 * keeps its stream open only while it is alone. Several loops close theirs when they have
 * everything, and share one request that lasts until the log grows. Then each opens its stream
 * again, to see whether there is something for it.
 */
export class Followers {
  /** Each loop's function that closes its stream. */
  readonly #loops = new Set<() => void>();
  #streams = 0;
  /** Loops that wait until another one closes its stream. */
  readonly #waiting: (() => void)[] = [];
  /** Ends with the shared request. */
  #growth: Promise<void> | undefined;
  /** The shared request waits for an event after this position. */
  #after = 0;
  #attempt: Attempt | undefined;
  #looked = 0;

  get several(): boolean {
    return this.#loops.size > 1;
  }

  join(letGo: () => void): void {
    if (this.#loops.size === 1) for (const alone of this.#loops) alone();
    this.#loops.add(letGo);
  }

  leave(letGo: () => void): void {
    this.#loops.delete(letGo);
    if (this.#loops.size === 0) this.#end();
  }

  /** Waits until a loop may open its stream. `closed` ends with the stream. */
  async open(closed: AbortSignal): Promise<void> {
    if (this.#streams < mostStreams) this.#streams++;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    if (closed.aborted) this.#next();
    else closed.addEventListener("abort", this.#next);
  }

  /** Lets the next loop open its stream. */
  readonly #next = (): void => {
    const next = this.#waiting.shift();
    if (next) next();
    else this.#streams--;
  };

  /**
   * Waits until there may be events after a position, up to which a loop has everything. `path` and
   * `body` are those of its stream.
   */
  growth(cluster: Cluster, path: string, after: number, body?: string): Promise<void> {
    if (this.#growth && after < this.#after) return pause(lookEvery); // there are some already
    if (!this.#growth) {
      this.#after = after;
      this.#growth = this.#wait(cluster, path, body).finally(() => {
        this.#looked = Date.now();
        this.#growth = undefined;
      });
    }
    return this.#growth;
  }

  async #wait(cluster: Cluster, path: string, body: string | undefined): Promise<void> {
    await pause(Math.max(0, this.#looked + lookEvery - Date.now()));
    await cluster.transport.visible?.(this.#end);
    if (this.#loops.size === 0) return;
    const node = cluster.nodes.pick(false) as string; // there is at least the configured one
    const attempt = new Attempt(node, lookAnyway);
    this.#attempt = attempt;
    try {
      // The response begins when the node has the position.
      await cluster.open(node, {
        method: body ? "POST" : "GET",
        body,
        path: `${path}&min_position=${this.#after + 1}&timeout=60s`,
        headers: await cluster.headers(cluster.history.newest, { body, signal: attempt.signal }),
        signal: attempt.signal,
      });
    } catch {
      // Each loop finds out for itself what is wrong.
    } finally {
      this.#end();
    }
  }

  readonly #end = (): void => this.#attempt?.breakOff(new BadResponse("no loop waits for this any more"));
}
