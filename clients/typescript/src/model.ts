import type * as api from "./api.js";
import type { Answer } from "./call.js";
import type { Cluster } from "./cluster.js";
import { ConditionFailed, Deleted, NotFound } from "./errors.js";
import { eventPages, type NewEvent, type Recorded, readCall, schemasOf, streamPath, type Validity } from "./events.js";
import { type Source, systemConditions } from "./fallback.js";
import { type Parted, part } from "./history.js";
import { invalid } from "./names.js";

const maxConditions = 64;
/** If erasures, deletions or schema changes invalidate its reads, `decide` tries this many times, or more within `retryFor`. */
const minRestarts = 30;

/** Events may have changed since they were read, so the state must be discarded. */
export class Stale extends Error {}

/** The point up to which events have been read, from which a later `decide` call can continue. */
export interface Cursor {
  readonly place: Parted;
  readonly versions: ReadonlyMap<string, number>;
  readonly basis: string | undefined;
}

/** The JSON encoding of a read, which all clients share. */
interface ReadForm {
  basis: string;
  streams: string[];
  versions: number[];
  query?: api.Query;
}

function decodeRead(read: string): ReadForm {
  try {
    const form: ReadForm = JSON.parse(read);
    const { basis, streams, versions, query, ...unknown } = form;
    const hasVersions = streams.length === versions.length && versions.every(Number.isSafeInteger);
    const selects = streams.length > 0 ? streams.every(Boolean) : Boolean(query);
    if (/^[1-9]\d*@./.test(basis) && hasVersions && selects && Object.keys(unknown).length === 0) return form;
  } catch {} // reported below
  throw invalid(
    `${String(read).slice(0, 40)} is not a read: pass the member read of the result of load or missed unchanged`,
  );
}

/** Reads the events that a `decide` call selects, and builds the append conditions that detect changes to them. */
export class Model {
  /** The position of the last read. */
  place: Parted = { position: 0, log: "" };
  /** If true, a node serves reads without confirming with a quorum that it is up to date, so they may be stale. */
  local = false;
  /** True if no decision depends on the state, so that session reads may serve it. */
  inSession = false;
  /** True if the state may be outdated, because it started from the cache or from a local read. */
  provisional = false;
  /** A token from the last read, with which nodes check that the selected events are unchanged. It requires cluster version 9. */
  basis: string | undefined;
  /** Append conditions that detect erasures, deletions and schema changes on clusters that are too old to return `basis`. */
  system: readonly api.Condition[] = [];
  readonly #started = Date.now();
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
    cluster.settings.pinned.checkQuery(query);
    this.#cluster = cluster;
    this.#versions = new Map(streams.map((stream) => [stream, 0]));
    this.#query = query;
    this.signal = signal;
  }

  /** Returns a model that continues the result of `encode`. */
  static continuing(cluster: Cluster, read: string, signal: AbortSignal | undefined): Model {
    const { basis, streams, versions, query } = decodeRead(read);
    const model = new Model(cluster, streams, query, signal);
    model.reset({ place: part(basis), versions: new Map(streams.map((name, i) => [name, versions[i] ?? 0])), basis });
    return model;
  }

  /** Returns the last read as a string. */
  encode(): string {
    const form: ReadForm = {
      basis: `${this.place.position}@${this.place.log}`,
      streams: [...this.#versions.keys()],
      versions: [...this.#versions.values()],
      ...(this.#query && { query: this.#query }),
    };
    return JSON.stringify(form);
  }

  /** The value of `meta.decided_on`. */
  get selection(): object {
    const streams = [...this.#versions.keys()];
    return { ...(streams.length > 0 && { streams }), ...(this.#query && { query: this.#query }) };
  }

  get cursor(): Cursor {
    return { place: this.place, versions: new Map(this.#versions), basis: this.basis };
  }

  /** The first selected stream, which is the default stream for new events. */
  get first(): string | undefined {
    return this.#versions.keys().next().value;
  }

  /** Makes the next read linearizable, and starts it at a cached cursor or at the first event. */
  reset(cached?: Cursor): void {
    this.place = cached?.place ?? { position: 0, log: "" };
    for (const stream of this.#versions.keys()) this.#versions.set(stream, cached?.versions.get(stream) ?? 0);
    this.provisional = cached !== undefined;
    this.local = false;
    this.basis = cached?.basis;
  }

  /** Counts a stale read, and throws if there were too many. */
  countRestart(): void {
    if (++this.#restarts < minRestarts || Date.now() - this.#started < this.#cluster.settings.retryFor) return;
    const detail = `the selected events were erased, deleted or upcast during each of ${this.#restarts} reads; try again later`;
    throw new ConditionFailed({ type: "urn:cairn:error:condition-failed", title: "Stale read", status: 409, detail });
  }

  /** Whether a failed append condition is sure to keep failing, so that an earlier attempt still in flight cannot commit. */
  get conflictIsFinal(): boolean {
    return this.basis !== undefined || this.system.length > 0;
  }

  /** Returns the key under which competing `decide` calls queue: a stream name, or NUL (invalid in names) followed by the query. */
  keyOf(stream: string | undefined = this.#query ? undefined : this.first): string {
    return stream !== undefined && this.#versions.has(stream) ? stream : `\0${JSON.stringify(this.#query)}`;
  }

  /** Returns the key of a queue of this client's `decide` calls that appending these events would conflict with, if any. */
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

  /** Returns the conditions that the selection is unchanged since the last read. */
  conditions(): api.Condition[] {
    const { basis, system } = this;
    const streams = [...this.#versions.keys()];
    const queries = this.#query ? [this.#query] : [];
    if (basis) return [...streams.map((stream) => ({ stream, basis })), ...queries.map((query) => ({ query, basis }))];
    const fits = streams.length + queries.length + system.length <= maxConditions;
    const versions = fits ? [...this.#versions].map(([stream, version]) => ({ stream, version })) : [];
    if (!fits) queries.push({ streams });
    return [...versions, ...queries.map((query) => ({ query, after: this.place.position })), ...system];
  }

  /** Returns the events since the last call in log order, or throws `Stale`. All streams and the query are read at one position. */
  async read(): Promise<Recorded[]> {
    const { place: before, basis, local, signal } = this;
    const cluster = this.#cluster;
    const { floor, newest } = cluster.history;
    this.provisional ||= local;
    if (local && before.log && before.log !== newest) throw new Stale();
    const since = before.position > 0 ? `${before.position}@${before.log}` : undefined;
    const minPosition = local ? `${Math.max(floor, before.position)}@${newest}` : since;
    const found = new Map<number, Recorded>();
    let atPosition: string | undefined;
    let vouched = !since || basis !== undefined;
    const accept = async ({ node, log, position }: Pick<Answer, "node" | "log" | "position">, body: Validity) => {
      await cluster.history.check(node, log, before);
      if (body.stale) throw new Stale();
      cluster.hasBasis = body.basis !== undefined;
      vouched &&= cluster.hasBasis;
      if (!vouched && (local || basis)) throw new Stale();
      this.basis = vouched ? body.basis : undefined;
      this.place = { position, log };
      atPosition = `${position}@${log}`;
    };
    const read = async ({ path, body }: Source, start: { from: number } | { after: string | undefined }) => {
      const options = { signal, local, minPosition, atPosition, limit: 1_000 };
      const call = readCall(cluster, path, options, { ...start, basis, schema: schemasOf(cluster) }, body);
      let version = 0;
      for await (const page of eventPages(cluster, { ...call, outsideSession: !this.inSession, awaitsFloor: local })) {
        await accept(page.answer, page);
        version = page.version ?? 0;
        for (const event of page.events) found.set(event.position, event);
      }
      return version;
    };
    for (const [stream, version] of this.#versions) {
      try {
        this.#versions.set(stream, await read(streamSource(stream), { from: version + 1 }));
      } catch (error) {
        if (error instanceof Deleted) throw new Stale();
        if (!(error instanceof NotFound) || !error.position) throw error;
        await accept(error, error.document);
        if (version > 0) throw new Stale();
      }
    }
    if (this.#query) await read(querySource(this.#query), { after: since });
    if (!this.basis && !(await this.validateWithoutBasis(since ? before : this.place))) throw new Stale();
    return [...found.values()].sort((a, b) => a.position - b.position);
  }

  /** For clusters before version 9: reports whether the events read at `place` are still valid, and sets the `system` conditions. */
  async validateWithoutBasis(place: Parted): Promise<boolean> {
    const sources = [...this.#versions.keys()].map(streamSource).concat(this.#query ? querySource(this.#query) : []);
    const system = await systemConditions(this.#cluster, sources, place, this.signal);
    this.system = system ?? [];
    return system !== undefined;
  }
}

const streamSource = (stream: string): Source => ({ path: `${streamPath(stream)}/events` });
const querySource = (query: api.Query): Source => ({ path: "/v1/query", body: { query } });
