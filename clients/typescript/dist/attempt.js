/** The inactivity timeout of one attempt. It does not limit the duration of the whole response. */
export class Attempt {
    #end = new AbortController();
    #node;
    #caller;
    #timer;
    constructor(node, limit, caller) {
        this.#node = node;
        this.#caller = caller;
        this.expect(limit);
        if (caller?.aborted)
            this.#follow();
        else
            caller?.addEventListener("abort", this.#follow);
    }
    get signal() {
        return this.#end.signal;
    }
    /** Restarts the timeout with `limit` milliseconds. `reason` replaces the default timeout error. */
    expect(limit, reason) {
        clearTimeout(this.#timer);
        this.#timer = startTimer(() => this.breakOff(reason ?? new Error(`${this.#node} sent nothing for ${Math.round(limit)} ms`)), limit);
        unref(this.#timer); // the connection keeps the process alive
    }
    /** Suspends the timeout while the application processes what it has received. */
    rest() {
        clearTimeout(this.#timer);
    }
    /** Aborts the request. */
    breakOff(reason) {
        this.done();
        this.#end.abort(reason);
    }
    /** Releases the timer and the listener once the response is complete. */
    done() {
        clearTimeout(this.#timer);
        this.#caller?.removeEventListener("abort", this.#follow);
    }
    #follow = () => this.breakOff(this.#caller?.reason);
}
/** Awaits a promise, or throws the signal's reason when it is aborted. */
export async function abortable(promise, signal) {
    if (!signal)
        return promise;
    let stop = () => undefined;
    const stopped = new Promise((_, reject) => {
        stop = () => reject(signal.reason);
        if (signal.aborted)
            stop();
        else
            signal.addEventListener("abort", stop);
    });
    try {
        return await Promise.race([promise, stopped]);
    }
    finally {
        signal.removeEventListener("abort", stop);
    }
}
/** Yields items, or throws the signal's reason when it is aborted. */
export async function* untilAborted(items, signal) {
    const all = items[Symbol.asyncIterator]();
    try {
        for (let next = await abortable(all.next(), signal); !next.done; next = await abortable(all.next(), signal))
            yield next.value;
    }
    finally {
        void all.return?.()?.catch(() => undefined); // not awaited, because the iterator may be blocked
    }
}
/** Sleeps, or throws the signal's reason when it is aborted. */
export function pause(ms, signal) {
    return new Promise((resolve, reject) => {
        const stop = () => {
            clearTimeout(timer);
            reject(signal?.reason);
        };
        const timer = startTimer(() => {
            signal?.removeEventListener("abort", stop);
            resolve();
        }, ms);
        if (signal?.aborted)
            stop();
        else
            signal?.addEventListener("abort", stop, { once: true });
    });
}
/** The longest delay of setTimeout, about 24 days. A longer one would fire immediately. */
const longestTimer = 2 ** 31 - 1;
/** Like setTimeout, but caps the delay, so that Infinity is safe. */
export function startTimer(run, ms) {
    return setTimeout(run, Math.min(ms, longestTimer));
}
/** Prevents a timer from keeping the process alive. It does nothing in browsers. */
export function unref(timer) {
    if (typeof timer === "object")
        timer.unref();
}
