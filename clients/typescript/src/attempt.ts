/** The inactivity timeout of one attempt. It does not limit the duration of the whole response. */
export class Attempt {
  readonly #end = new AbortController();
  readonly #node: string;
  readonly #caller: AbortSignal | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(node: string, limit: number, caller?: AbortSignal) {
    this.#node = node;
    this.#caller = caller;
    this.expect(limit);
    if (caller?.aborted) this.#follow();
    else caller?.addEventListener("abort", this.#follow);
  }

  get signal(): AbortSignal {
    return this.#end.signal;
  }

  /** Restarts the timeout with `limit` milliseconds. `reason` replaces the default timeout error. */
  expect(limit: number, reason?: unknown): void {
    clearTimeout(this.#timer);
    this.#timer = startTimer(
      () => this.breakOff(reason ?? new Error(`${this.#node} sent nothing for ${Math.round(limit)} ms`)),
      limit,
    );
    unref(this.#timer); // the connection keeps the process alive
  }

  /** Suspends the timeout while the application processes what it has received. */
  rest(): void {
    clearTimeout(this.#timer);
  }

  /** Aborts the request. */
  breakOff(reason: unknown): void {
    this.done();
    this.#end.abort(reason);
  }

  /** Releases the timer and the listener once the response is complete. */
  done(): void {
    clearTimeout(this.#timer);
    this.#caller?.removeEventListener("abort", this.#follow);
  }

  readonly #follow = (): void => this.breakOff(this.#caller?.reason);
}

/** Awaits a promise, or throws the signal's reason when it is aborted. */
export async function abortable<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (!signal) return promise;
  let stop = (): void => undefined;
  const stopped = new Promise<never>((_, reject) => {
    stop = () => reject(signal.reason);
    if (signal.aborted) stop();
    else signal.addEventListener("abort", stop);
  });
  try {
    return await Promise.race([promise, stopped]);
  } finally {
    signal.removeEventListener("abort", stop);
  }
}

/** Yields items, or throws the signal's reason when it is aborted. */
export async function* untilAborted<T>(items: AsyncIterable<T>, signal: AbortSignal): AsyncGenerator<T, void, void> {
  const all = items[Symbol.asyncIterator]();
  try {
    for (let next = await abortable(all.next(), signal); !next.done; next = await abortable(all.next(), signal))
      yield next.value;
  } finally {
    void all.return?.()?.catch(() => undefined); // not awaited, because the iterator may be blocked
  }
}

/** Sleeps, or throws the signal's reason when it is aborted. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const stop = () => {
      clearTimeout(timer);
      reject(signal?.reason);
    };
    const timer = startTimer(() => {
      signal?.removeEventListener("abort", stop);
      resolve();
    }, ms);
    if (signal?.aborted) stop();
    else signal?.addEventListener("abort", stop, { once: true });
  });
}

/** The longest delay of setTimeout, about 24 days. A longer one would fire immediately. */
const longestTimer = 2 ** 31 - 1;

/** Like setTimeout, but caps the delay, so that Infinity is safe. */
export function startTimer(run: () => void, ms: number): ReturnType<typeof setTimeout> {
  return setTimeout(run, Math.min(ms, longestTimer));
}

/** Prevents a timer from keeping the process alive. It does nothing in browsers. */
export function unref(timer: ReturnType<typeof setTimeout>): void {
  if (typeof timer === "object") timer.unref();
}
