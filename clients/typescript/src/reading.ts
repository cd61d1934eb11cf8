import type { Answer, Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { parse } from "./json.js";

/** Gets the position as of which a page was read, and the version that its stream had then. */
export type Note = (position: number, version?: number) => void;

/** What a read found. Pages are fetched while the loop goes on, all as of the same position. */
export class Found<T> implements AsyncIterable<T> {
  readonly #items: (note: Note) => AsyncGenerator<T, void, void>;
  #position = 0;

  constructor(items: (note: Note) => AsyncGenerator<T, void, void>) {
    this.#items = items;
  }

  /** The position as of which it was read. 0 = nothing was read yet. */
  get position(): number {
    return this.#position;
  }

  [Symbol.asyncIterator](): AsyncGenerator<T, void, void> {
    return this.#items((position) => {
      this.#position = position;
    });
  }

  /** Returns everything at once. */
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
   * The version that the stream had when it was read, also if the loop gets only some of its events. 0 =
   * nothing was read yet.
   */
  get version(): number {
    return this.#version;
  }
}

/** Rows that existed at an earlier moment, and whose streams were deleted since. Nobody gets them any more. */
export interface DeletedRows {
  /** How many streams, counted up to 1,000. */
  readonly streams: number;
  /** The first that was deleted. */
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

/** A page, and what is known of its place. */
export type Page<T> = T & { readonly answer: Answer };

/** Fetches page after page. `next` returns the call for the page after this one, or undefined. */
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
      // A caller that needs a second page probably reads on. So the next one is fetched while this
      // one is used.
      pending = cluster.request(call);
      pending.catch(() => undefined); // the loop may have ended
    }
    yield page;
    if (call && !pending) pending = cluster.request(call);
  }
}

/** Most items of a page. */
export const pageSize = 1_000;

/**
 * Adds parameters to a path. Those that are undefined are left out, and those with an empty text or
 * list.
 */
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
