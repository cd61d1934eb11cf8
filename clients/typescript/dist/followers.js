import { Attempt, pause } from "./attempt.js";
import { BadResponse } from "./refusal.js";
/** The polling interval while the log keeps growing, in milliseconds. */
const lookEvery = 500;
/** The polling interval while the log appears idle, in milliseconds. */
const lookAnyway = 25_000;
/** The maximum number of subscription connections per page, which leaves connections for other requests. */
const mostStreams = 3;
/** The subscriptions of this page, by node addresses, because a page may have several clients. */
const pages = new Map();
/** Returns the subscriptions that share connections with this client, or undefined if connections are not limited. */
export function followersOf({ transport, settings }) {
    if (!transport.few)
        return undefined;
    const name = settings.nodes.join();
    const followers = pages.get(name) ?? new Followers();
    pages.set(name, followers);
    return followers;
}
/**
 * Coordinates the subscriptions of a web page. Over HTTP/1.1, a browser allows six connections per node, so a
 * subscription stays connected only if it is the only one. Otherwise subscriptions disconnect once they have caught up,
 * and share one long poll. When the log grows, each reconnects to check for its events.
 */
export class Followers {
    /** The function that disconnects each subscription. */
    #loops = new Set();
    #streams = 0;
    /** Subscriptions that wait for a free connection. */
    #waiting = [];
    /** Resolves when the shared long poll completes. */
    #growth;
    /** The shared request waits for an event after this position. */
    #after = 0;
    #attempt;
    #looked = 0;
    get several() {
        return this.#loops.size > 1;
    }
    join(letGo) {
        if (this.#loops.size === 1)
            for (const alone of this.#loops)
                alone();
        this.#loops.add(letGo);
    }
    leave(letGo) {
        this.#loops.delete(letGo);
        if (this.#loops.size === 0)
            this.#end();
    }
    /** Acquires a connection slot, which is released when `closed` is aborted. */
    async open(closed) {
        if (this.#streams < mostStreams)
            this.#streams++;
        else
            await new Promise((resolve) => this.#waiting.push(resolve));
        if (closed.aborted)
            this.#next();
        else
            closed.addEventListener("abort", this.#next);
    }
    /** Hands a freed connection slot to the next waiting subscription. */
    #next = () => {
        const next = this.#waiting.shift();
        if (next)
            next();
        else
            this.#streams--;
    };
    /** Waits until there may be events after a position. `path` and `body` are those of the subscription's request. */
    growth(cluster, path, after, body) {
        if (this.#growth && after < this.#after)
            return pause(lookEvery); // the log has already grown
        if (!this.#growth) {
            this.#after = after;
            this.#growth = this.#wait(cluster, path, body).finally(() => {
                this.#looked = Date.now();
                this.#growth = undefined;
            });
        }
        return this.#growth;
    }
    async #wait(cluster, path, body) {
        await pause(Math.max(0, this.#looked + lookEvery - Date.now()));
        await cluster.transport.visible?.(this.#end);
        if (this.#loops.size === 0)
            return;
        const node = cluster.nodes.pick(false); // at least one node is configured
        const attempt = new Attempt(node, lookAnyway);
        this.#attempt = attempt;
        try {
            // The node sends the headers once it has applied the position.
            await cluster.open(node, {
                method: body ? "POST" : "GET",
                body,
                path: `${path}&min_position=${this.#after + 1}&timeout=60s`,
                headers: await cluster.headers(cluster.history.newest, { body, signal: attempt.signal }),
                signal: attempt.signal,
            });
        }
        catch {
            // Each subscription handles the error when it reconnects.
        }
        finally {
            this.#end();
        }
    }
    #end = () => this.#attempt?.breakOff(new BadResponse("no loop waits for this any more"));
}
