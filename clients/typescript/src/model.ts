import type * as api from "./api.js";
import type { Answer } from "./call.js";
import type { Cluster } from "./cluster.js";
import { Deleted, NotFound } from "./errors.js";
import { eventPages, type NewEvent, type Recorded, readCall, schemasOf, streamPath } from "./events.js";
import type { Parted } from "./history.js";

/** The system streams that change how earlier events are read, in the order of Cairn-System-Versions. */
export const rewriting: readonly string[] = ["$erasures", "$types", "$deletions"];

const maxConditions = 64;
/** How often deletions may interrupt the reads of one decision. */
const maxRestarts = 30;

/** Events may have changed since they were read, so the state must be discarded. */
export class Rewritten extends Error {}

/** How far a model has read. */
export interface Cursor {
  readonly place: Parted;
  readonly versions: ReadonlyMap<string, number>;
}

/** The events that a decision depends on. */
export class Model {
  /** Everything up to here was read. */
  place: Parted = { position: 0, log: "" };
  /** Reads skip the quorum round. */
  local = false;
  /** The state started from a cached state or from a local read. */
  provisional = false;
  /** A node did not report whether events were rewritten, so the state must not be cached. */
  unchecked = false;
  /** The versions of the rewriting streams in the last local read; undefined if no selected stream exists. */
  #system: string | undefined;
  #restarts = 0;
  readonly #cluster: Cluster;
  readonly #versions: Map<string, number>;
  readonly #query: api.Query | undefined;
  readonly signal: AbortSignal | undefined;

  constructor(
    cluster: Cluster,
    streams: readonly string[],
    query: api.Query | undefined,
    signal: AbortSignal | undefined,
  ) {
    this.#cluster = cluster;
    this.#versions = new Map(streams.map((stream) => [stream, 0]));
    this.#query = query;
    this.signal = signal;
  }

  get cursor(): Cursor {
    return { place: this.place, versions: new Map(this.#versions) };
  }

  /** The stream of new events that specify none. */
  get first(): string | undefined {
    return this.#versions.keys().next().value;
  }

  /** Makes the next read linearizable, and starts it at a cached cursor or at the first event. */
  reset(cached?: Cursor): void {
    this.place = cached?.place ?? { position: 0, log: "" };
    for (const stream of this.#versions.keys()) this.#versions.set(stream, cached?.versions.get(stream) ?? 0);
    this.provisional = cached !== undefined;
    this.local = false;
    this.unchecked = false;
  }

  /** Reports whether an append is likely to be able to validate a local read. */
  mayReadLocally(): boolean {
    const { history, localAfter } = this.#cluster;
    return history.floor > 0 && Date.now() >= localAfter && this.#versions.size + rewriting.length < maxConditions;
  }

  /** Returns the key of the queue for one of the streams, or else for the query. No stream has a name like that. */
  keyOf(stream: string | undefined = this.#query ? undefined : this.first): string {
    return stream !== undefined && this.#versions.has(stream) ? stream : `\0${JSON.stringify(this.#query)}`;
  }

  /** Returns the key of a queue whose decisions would lose against these events, if there is one. */
  contested(events: readonly NewEvent[]): string | undefined {
    const { turns } = this.#cluster;
    if (turns.size === 0) return undefined;
    for (const { stream = this.first } of events) {
      if (stream !== undefined && this.#versions.has(stream) && turns.has(stream)) return stream;
    }
    if (!this.#query || !turns.has(this.keyOf())) return undefined;
    const matches = ({ types = [], tags = [] }: api.QueryItem) =>
      events.some((e) => (types.length === 0 || types.includes(e.type)) && tags.every((tag) => e.tags?.includes(tag)));
    return !this.#query.items?.length || this.#query.items.some(matches) ? this.keyOf() : undefined;
  }

  /** Requires that none of the events was added since the last read. */
  conditions(): api.Condition[] {
    const conditions = [...this.#versions].map(([stream, version]): api.Condition => ({ stream, version }));
    if (this.#query) conditions.push({ query: this.#query, after: this.place.position });
    // A lagging node may have missed an erasure, a truncation or an upcast, none of which fails the conditions above.
    const system = this.#system?.split(",");
    if (system) conditions.push(...rewriting.map((stream, i) => ({ stream, version: Number(system[i]) })));
    return conditions;
  }

  /**
   * Returns the events that are new since the last call, in their order. All reads are as of the
   * same position: that of the first.
   */
  async read(): Promise<Recorded[]> {
    const { place: before, local } = this;
    const { floor, newest } = this.#cluster.history;
    this.provisional ||= local;
    this.#system = undefined;
    if (local && before.log && before.log !== newest) throw new Rewritten();
    const least = local ? `${Math.max(floor, before.position)}@${newest}` : undefined;
    const found = new Map<number, Recorded>();
    const schema = schemasOf(this.#cluster);
    let at = 0;
    const note = async ({ node, log, position }: Pick<Answer, "node" | "log" | "position">) => {
      await this.#cluster.history.check(node, log, before);
      if (this.provisional && before.log && before.log !== log) throw new Rewritten();
      this.place = { position, log };
      at = position;
    };
    const read = async (path: string, options: object, parameters: object, body?: object) => {
      const as = { signal: this.signal, local, ...(at > 0 && { atPosition: `${at}@${this.place.log}` }), ...options };
      let version = 0;
      for await (const page of eventPages(
        this.#cluster,
        readCall(this.#cluster, path, as, { limit: 1_000, schema, ...parameters }, body),
      )) {
        await note(page.answer);
        this.#check(page.answer, before.position);
        version = page.version ?? 0;
        for (const event of page.events) found.set(event.position, event);
      }
      return version;
    };
    const since = before.position > 0 ? `${before.position}@${before.log}` : undefined;
    for (const [stream, version] of this.#versions) {
      try {
        // The version was read as of that position. If the cluster has another log now, it is the
        // same there if that log has it.
        const now = await read(`${streamPath(stream)}/events`, { minPosition: least ?? since }, { from: version + 1 });
        this.#versions.set(stream, now);
      } catch (error) {
        if (error instanceof Deleted && this.#restarts++ < maxRestarts) throw new Rewritten();
        if (!(error instanceof NotFound) || version > 0 || !error.position) throw error;
        await note(error); // the stream does not exist
      }
    }
    if (this.#query) await read("/v1/query", { after: since, minPosition: least }, {}, { query: this.#query });
    const events = [...found.values()].sort((a, b) => a.position - b.position);
    return local && !this.local ? events.concat(await this.read()) : events;
  }

  /**
   * Throws if a page must not be folded into the state as of `position`. It clears `local` if an append cannot validate
   * the page, in which case a linearizable read must follow.
   */
  #check({ rewritten, systemVersions }: Answer, position: number): void {
    if (rewritten === undefined) {
      this.unchecked = true;
      this.#cluster.localAfter = Date.now() + 60_000;
      if (this.provisional) throw new Rewritten();
    } else if (position > 0 && rewritten > position) {
      // While streams expire, each confirmation of a query would read everything again.
      if (this.#query) this.#cluster.localAfter = Date.now() + 1_000;
      throw new Rewritten();
    }
    if (!this.local) return;
    this.#system ??= systemVersions;
    this.local = systemVersions !== undefined && systemVersions === this.#system;
  }
}
