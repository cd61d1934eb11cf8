/** The inactivity timeout of one attempt. It does not limit the duration of the whole response. */
export declare class Attempt {
    #private;
    constructor(node: string, limit: number, caller?: AbortSignal);
    get signal(): AbortSignal;
    /** Restarts the timeout with `limit` milliseconds. `reason` replaces the default timeout error. */
    expect(limit: number, reason?: unknown): void;
    /** Suspends the timeout while the application processes what it has received. */
    rest(): void;
    /** Aborts the request. */
    breakOff(reason: unknown): void;
    /** Releases the timer and the listener once the response is complete. */
    done(): void;
}
/** Awaits a promise, or throws the signal's reason when it is aborted. */
export declare function abortable<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T>;
/** Yields items, or throws the signal's reason when it is aborted. */
export declare function untilAborted<T>(items: AsyncIterable<T>, signal: AbortSignal): AsyncGenerator<T, void, void>;
/** Sleeps, or throws the signal's reason when it is aborted. */
export declare function pause(ms: number, signal?: AbortSignal): Promise<void>;
/** Like setTimeout, but caps the delay, so that Infinity is safe. */
export declare function startTimer(run: () => void, ms: number): ReturnType<typeof setTimeout>;
/** Prevents a timer from keeping the process alive. It does nothing in browsers. */
export declare function unref(timer: ReturnType<typeof setTimeout>): void;
