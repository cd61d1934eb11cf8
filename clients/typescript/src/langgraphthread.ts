import { createHash } from "node:crypto";
import type { SerializerProtocol } from "@langchain/langgraph-checkpoint";
import type { QueryItem } from "./api.js";
import { type Append, SinceRead } from "./erasures.js";
import { CairnError, NotFound } from "./errors.js";
import type { NewEvent, ReadOptions, Recorded } from "./events.js";
import type { AppendOptions, Cairn } from "./index.js";
import { stringify } from "./json.js";
import { appendParts, fits, joined, type Parts } from "./parts.js";

/** A checkpoint with the values that it changed. */
export const saved = "CheckpointSaved";
/** What tasks have written since a checkpoint. */
export const written = "WritesSaved";

/** A query may have 256 terms. */
const mostItems = 100;

/** What an event says besides its value. */
export interface Head {
  thread: string;
  /** Of the graph: "" is the outermost one. */
  namespace: string;
  checkpoint: string;
  parent?: string;
  /** The id of the event with which the run began; left out: this one. */
  run?: string;
  /** By channel, which checkpoint has its value. */
  from?: Record<string, string>;
}

/** `format` is that of the serializer. */
type Data = Head & ({ value: unknown } | { parts: Parts; format: string });

/** A value as the serializer has written it. */
type Snapshot = Promise<[format: string, bytes: Uint8Array]>;

/** LangGraph's serializer writes this instead of a value that has, for example, a bigint somewhere. */
const unwritable = '"[unable to serialize';

/** The stream of one thread of LangGraph. */
export class ThreadStream {
  readonly name: string;
  readonly thread: string;
  readonly #cairn: Cairn;
  readonly #serde: SerializerProtocol;
  readonly #sinceRead: SinceRead;

  constructor(cairn: Cairn, serde: SerializerProtocol, category: string, thread: string) {
    const name = `${category}-${thread}`;
    const usable = new TextEncoder().encode(name).length <= 512 && !/\p{Cc}|\p{Surrogate}/u.test(name);
    this.name = usable ? name : `${category}-${digest(thread)}`;
    this.thread = thread;
    this.#cairn = cairn;
    this.#serde = serde;
    this.#sinceRead = new SinceRead(cairn);
  }

  /** Finds events that one of the items matches. A token needs no more than the right to read the stream. */
  find(
    items: readonly QueryItem[],
    options: ReadOptions & { after?: number } = {},
  ): Promise<Recorded<{ type: string; data: Data }>[]> {
    return this.#cairn
      .query<{ type: string; data: Data }>({ items: [...items], streams: [this.name] }, { raw: true, ...options })
      .toArray();
  }

  /** Finds the newest event that the item matches, and says how far the log was read. */
  async newest(item: QueryItem): Promise<{ event: Recorded | undefined; seen: number }> {
    const found = this.#cairn.query({ items: [item], streams: [this.name] }, { raw: true, descending: true, limit: 1 });
    const [event] = await found.toArray();
    return { event, seen: found.position };
  }

  /** Finds events by many items. One request is enough for most checkpoints. */
  async findAll(items: readonly QueryItem[]): Promise<Recorded<{ type: string; data: Data }>[]> {
    const some = Array.from({ length: Math.ceil(items.length / mostItems) }, (_, i) =>
      this.find(items.slice(i * mostItems, (i + 1) * mostItems)),
    );
    return (await Promise.all(some)).flat();
  }

  /** Yields all events of a graph, the newest first. */
  backwards(namespace: string): AsyncIterable<Recorded> {
    const items = [{ tags: [tagOf("namespace", namespace)] }];
    return this.#cairn.query({ items, streams: [this.name] }, { raw: true, descending: true });
  }

  /**
   * Throws if the thread has lost its beginning. Then it is not known what was in it, and a program that found nothing
   * would take it for new.
   */
  async checkBeginning(): Promise<void> {
    const [first] = await this.#cairn
      .read<{ type: string; data: Data }>(this.name, { limit: 1, raw: true })
      .toArray()
      .catch((error) => {
        if (error instanceof NotFound) return [];
        throw error;
      });
    const begins = first?.type === saved ? first.data?.parent === undefined : first?.meta?.["begins"] === true;
    if (first && first.version > 1 && !begins) throw this.lost("the beginning of the thread was deleted");
  }

  /** Returns the error of a thread that can't be loaded. */
  lost(why: string): CairnError {
    const how = `To start over, delete the whole thread: deleteThread(${JSON.stringify(this.thread)})`;
    return new CairnError("thread-lost", `thread ${this.thread} can't be loaded: ${why}. ${how}`);
  }

  /** Returns the error of a thread that a program in another language has begun. */
  foreign(): CairnError {
    const how = "Use another thread_id, or give each application its own category: new CairnSaver(cairn, { category })";
    return new CairnError(
      "thread-foreign",
      `thread ${this.thread} was saved by LangGraph for Python, and only a Python application can resume it. ${how}`,
    );
  }

  /**
   * Serializes a value as it is now. Call it before any wait: LangGraph goes on while it saves, and a node may change the
   * value in place. An error is kept for `append`, so that what came earlier is still saved.
   */
  snapshot(value: unknown): Snapshot {
    const taken = (async () => this.#serde.dumpsTyped(value))();
    taken.catch(() => undefined);
    return taken;
  }

  /** Appends an event with a value of any size, and returns its position. `check` throws if something was erased that the run has read. */
  async append(
    event: NewEvent,
    head: Head,
    value: Snapshot,
    options: AppendOptions,
    check: () => Promise<void>,
  ): Promise<number> {
    const append: Append = this.#sinceRead.unlessErased(check);
    const [format, bytes] = await value;
    const text = format === "json" ? new TextDecoder().decode(bytes) : undefined;
    if (text?.startsWith(unwritable))
      throw new TypeError(
        `thread ${this.thread} was not changed: the state has a value that can't be saved, such as a bigint. Convert it to a string or a number`,
      );
    let data: Data;
    if (text !== undefined && fits(`[${stringify(head)},${text}]`)) data = { ...head, value: JSON.parse(text) };
    else {
      const begins = event.type === saved && head.parent === undefined;
      const like = { tags: event.tags ?? [], ...(begins && { meta: { begins } }) };
      data = { ...head, parts: await appendParts(append, this.name, bytes, like, options), format };
    }
    return (await append(this.name, { ...event, data }, options)).last_position;
  }

  /** Returns the value of an event. `others` has its parts. */
  async valueOf<T>({ data, erased, position }: Recorded, others: readonly Recorded[]): Promise<T> {
    if (erased) throw this.lost(`the data of the event at position ${position} were erased`);
    if (isForeign(data)) throw this.foreign();
    if ("value" in data) {
      if (typeof data.value === "string")
        throw this.lost(`its state at position ${position} had a value that can't be saved`);
      const text = JSON.stringify(data.value, (_, value) => (typeof value === "bigint" ? Number(value) : value));
      return this.#serde.loadsTyped("json", text);
    }
    const bytes = joined(data.parts, others);
    if (!bytes) throw this.lost(`parts of the value at position ${position} were erased or deleted`);
    return this.#serde.loadsTyped(data.format, bytes);
  }
}

/** Reports whether data are of the saver for Python, which packs values in another way. */
export function isForeign(data: object & { format?: string }): boolean {
  return "bytes" in data || data.format?.endsWith("+zlib") === true || data.format?.startsWith("msgpack") === true;
}

const kinds = ["namespace", "checkpoint", "writes", "turn", "once"] as const;

/** Returns the tags of an event that a program has given. */
export function givenTags({ tags = [] }: Recorded): string[] {
  return tags.filter((tag) => !kinds.some((kind) => tag.startsWith(`${kind}:`)));
}

/** Returns the tag of what belongs to a graph or a checkpoint. It may have 256 bytes. */
export function tagOf(kind: (typeof kinds)[number], ...names: string[]): string {
  const tag = `${kind}:${names.join(" ").trimEnd()}`;
  return new TextEncoder().encode(tag).length <= 256 && !/\p{Surrogate}/u.test(tag) ? tag : `${kind}:${digest(tag)}`;
}

function digest(text: string): string {
  return createHash("sha256").update(text).digest("base64url");
}
