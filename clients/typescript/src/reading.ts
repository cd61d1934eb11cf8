import type { Answer, Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { parse } from "./json.js";

/** Receives the position at which a page was read, and the version of its stream at that position. */
export type Note = (position: number, version?: number) => void;

/** The result of a read. Pages are fetched during iteration, all at the same position. */
export class Found<T> implements AsyncIterable<T> {
  readonly #items: (note: Note) => AsyncGenerator<T, void, void>;
  #position = 0;

  constructor(items: (note: Note) => AsyncGenerator<T, void, void>) {
    this.#items = items;
  }

  /** The position of the read, or 0 before iteration starts. */
  get position(): number {
    return this.#position;
  }

  [Symbol.asyncIterator](): AsyncGenerator<T, void, void> {
    return this.#items((position) => {
      this.#position = position;
    });
  }

  /** Fetches all pages into an array. */
  async toArray(): Promise<T[]> {
    const all: T[] = [];
    for await (const item of this) all.push(item);
    return all;
  }
}

/** The events of a stream. */
export class FoundInStream<T> extends Found<T> {
  #version = 0;

  /** @internal */
  constructor(items: (note: Note) => AsyncGenerator<T, void, void>) {
    super((note) =>
      items((position, version = this.#version) => {
        note(position);
        this.#version = version;
      }),
    );
  }

  /**
   * The version of the stream at the time of the read, even if only some events were read. It is 0 before iteration
   * starts.
   */
  get version(): number {
    return this.#version;
  }
}

/** Rows that a read of the past omits, because their streams have since been deleted. */
export interface DeletedRows {
  /** The number of deleted streams, counted up to 1,000. */
  readonly streams: number;
  /** The first deleted stream. */
  readonly stream: string;
}

/** Rows that were omitted because `where` could not be evaluated for them, for example because a field is missing. */
export interface FailedRows {
  /** The number of such rows. */
  readonly rows: number;
  /** The key of the first one, and its error. */
  readonly key: string;
  readonly reason: string;
}

/** The rows of a projection. */
export class FoundRows<T> extends Found<T> {
  #deleted: DeletedRows | undefined;
  #failed: FailedRows | undefined;

  /** @internal */
  constructor(
    items: (
      note: (position: number, deleted?: DeletedRows, failed?: FailedRows) => void,
    ) => AsyncGenerator<T, void, void>,
  ) {
    super((note) =>
      items((position, deleted, failed) => {
        note(position);
        this.#deleted = deleted;
        this.#failed = failed;
      }),
    );
  }

  /** The rows that a read of the past lacks because their streams were deleted, if any. */
  get deleted(): DeletedRows | undefined {
    return this.#deleted;
  }

  /** The rows read so far for which `where` failed, if any. */
  get failed(): FailedRows | undefined {
    return this.#failed;
  }
}

export type Page<T> = T & { readonly answer: Answer };

/** Yields consecutive pages. `next` returns the call for the following page, or undefined after the last. */
export async function* pages<T>(
  cluster: Cluster,
  first: Call,
  next: (page: Page<T>) => Call | undefined,
): AsyncGenerator<Page<T>, void, void> {
  let pending: Promise<Answer> | undefined = cluster.request(first);
  for (let second = false; pending; second = true) {
    const answer: Answer = await pending;
    const page: Page<T> = { ...((answer.body ?? parse(answer.text)) as T), answer };
    const call = next(page);
    pending = undefined;
    if (call && second) {
      // A caller that needs a second page probably needs more, so the next one is prefetched.
      pending = cluster.request(call);
      pending.catch(() => undefined); // the caller may never await it
    }
    yield page;
    if (call && !pending) pending = cluster.request(call);
  }
}

/** The maximum number of items in a page. */
export const pageSize = 1_000;

/** Adds query parameters to a path, omitting undefined and empty values. */
export function withQuery(path: string, parameters: object): string {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(parameters)) {
    for (const one of Array.isArray(value) ? value : [value]) {
      if (one !== undefined && one !== "") query.append(name, one instanceof Date ? one.toISOString() : String(one));
    }
  }
  const text = query.toString();
  return text ? `${path}?${text}` : path;
}
