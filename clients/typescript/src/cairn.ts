import type * as api from "./api.js";
import { Appends } from "./appends.js";
import type { CheckpointStore } from "./checkpoint.js";
import { type Call, Cluster } from "./cluster.js";
import { type Decider, type Decision, decide } from "./decide.js";
import {
  type AnyEvent,
  eventsOf,
  type Filter,
  filterNames,
  readOptionNames,
  filterOf,
  type NewEvent,
  type OfRow,
  queryOf,
  type ReadOptions,
  type Recorded,
  readCall,
  rowOf,
  schemasOf,
  streamPath,
} from "./events.js";
import { type FollowOptions, follow } from "./follow.js";
import { type Place, part } from "./history.js";
import { complete, newId } from "./ids.js";
import { parse, stringify } from "./json.js";
import { checkOptions, checkSettings } from "./options.js";
import { parseTime, timeFormats } from "./times.js";
import { AlreadySettled } from "./errors.js";
import { checkNames, invalid } from "./names.js";
import { address } from "./nodes.js";
import { define, type Process, type ProcessOptions, work } from "./process.js";
import { processCommand, type StepVerdict } from "./processcommands.js";
import { type DeletedRows, Found, FoundInStream, FoundRows, type Note, pageSize, pages, withQuery } from "./reading.js";
import { answering, type Delivery, latest, settling, tagged } from "./settling.js";
import { currentTrace } from "./trace.js";
import type { Transport } from "./transport.js";
import { type Handler, Work, type WorkOptions, workerOptionNames } from "./work.js";

/** How to reach a cluster. Everything may be left out. */
export interface Options {
  /**
   * Addresses of some nodes. The client learns the others from them. `unix:/run/cairn.sock` is a
   * socket.
   */
  nodes?: string | readonly string[];
  /**
   * For a token that changes while the program runs, give a function. It is called for each
   * request, and should be quick. If it fails, the call throws Unauthenticated.
   */
  token?: string | (() => string | Promise<string>) | undefined;
  /**
   * The certificates, as PEM, of the authorities that issue those of the nodes. Browsers trust
   * those of the system.
   */
  ca?: string | undefined;
  /**
   * The schemas that the program was written for: their numbers, by event type. It then goes on
   * when a newer program writes another form.
   */
  schemas?: Readonly<Record<string, number>>;
  /** Use no other nodes than these, in their order. */
  fixed?: boolean;
  /**
   * How long a node may send nothing until another one is tried, in milliseconds. Left out: 3,000.
   */
  attemptTimeout?: number;
  /**
   * How long a call is tried again, in milliseconds. Left out: 30,000. While the token is over its
   * rate or paused, a call waits until its signal ends it.
   */
  retryFor?: number;
}

/** What the place where the program runs provides. */
export interface Platform {
  /** Options that the environment has. */
  defaults(): Options;
  transport(ca: string | undefined): Transport;
  /** The store for a checkpoint with this name. */
  checkpoint(name: string): CheckpointStore;
}

/** The events of an append, and what must hold for it. */
export interface AppendOptions {
  /**
   * The stream has this version; 0 = it does not exist. `3@<log id>` also says in which log it was
   * read.
   */
  version?: Place | undefined;
  /** The stream exists, or does not. */
  exists?: boolean | undefined;
  /** All of these hold. */
  conditions?: readonly api.Condition[] | undefined;
  /**
   * Events of groups that the append answers. It is refused if another worker has one of them now.
   * The handler of `work` gets what this needs.
   */
  settles?: readonly Delivery[] | undefined;
  /**
   * A program that was restarted repeats its append with the same key, and the events are in the
   * log once.
   */
  key?: string | undefined;
  signal?: AbortSignal | undefined;
}

/** As of when a state is read. */
export interface StateOptions {
  atVersion?: number | undefined;
  atPosition?: Place | undefined;
  atTime?: Date | string | undefined;
  minPosition?: Place | undefined;
  local?: boolean | undefined;
  signal?: AbortSignal | undefined;
}

/**
 * A client of one cluster. Any number of calls may run at once. A process ends without closing it.
 */
export abstract class Client {
  readonly #cluster: Cluster;
  readonly #appends: Appends;
  readonly #platform: Platform;

  protected constructor(platform: Platform, given: string | Options = {}) {
    if (typeof given !== "string") checkSettings("Cairn", given ?? {}, ["nodes", "token", "ca", "schemas", "fixed", "attemptTimeout", "retryFor"]);
    const options = { ...platform.defaults(), ...(typeof given === "string" ? { nodes: given } : given) };
    const { token = "", schemas = {}, fixed = false, attemptTimeout = 3_000, retryFor = 30_000 } = options;
    const nodes = [options.nodes ?? []].flat().map((node) => {
      const base = address(node);
      if (base === undefined) throw new TypeError(`${node} is not an address such as http://127.0.0.1:7010`);
      return base;
    });
    if (nodes.length === 0) throw new TypeError("nodes: at least one address is needed");
    this.#platform = platform;
    this.#cluster = new Cluster(
      { nodes, token, schemas, fixed, attemptTimeout, retryFor },
      platform.transport(options.ca),
    );
    this.#appends = new Appends(this.#cluster);
  }

  /**
   * Appends one event or several, all or none. It returns when they are on the disks of a majority.
   * It is safe to repeat: an event is in its stream once.
   */
  append<E extends AnyEvent>(
    stream: string,
    events: NewEvent<E> | readonly NewEvent<E>[],
    options?: AppendOptions,
  ): Promise<api.Appended>;
  /** Appends events that name their streams. */
  append<E extends AnyEvent>(
    events: NewEvent<E> | readonly NewEvent<E>[],
    options?: AppendOptions,
  ): Promise<api.Appended>;
  async append(...given: unknown[]): Promise<api.Appended> {
    const { append, ...context } = this.#appendOf(given);
    return this.#appends.append(append, context);
  }

  #appendOf(given: unknown[]) {
    const stream = typeof given[0] === "string" ? (given.shift() as string) : undefined;
    const [events, options = {}] = given as [NewEvent | readonly NewEvent[], AppendOptions?];
    checkOptions("append", options, ["version", "exists", "conditions", "settles", "key", "signal"]);
    const { version, exists, conditions = [], settles = [], key, signal } = options;
    if (stream !== undefined) checkNames(streamPath(stream));
    const all = [...conditions];
    if (version !== undefined || exists !== undefined) {
      if (stream === undefined) throw new TypeError("version and exists need a stream; use conditions for several");
      // 3@log: the API takes such a version as a text.
      if (version !== undefined) all.push({ stream, version: version as number });
      if (exists !== undefined) all.push({ stream, exists });
    }
    const positions = all.map((condition) => ("query" in condition ? part(condition.after).position : 0));
    const place = latest(this.#cluster.history, { position: Math.max(0, ...positions), log: "" }, settles);
    // The node makes the ids of the key.
    const answers = (key === undefined ? answering : tagged)(settles, [events].flat() as NewEvent[]);
    const list = complete(this.#cluster, answers, stream, key === undefined);
    const append = { events: list, ...(all.length > 0 && { conditions: all }), ...settling(settles) };
    return { append, key, place, signal, settles };
  }

  /**
   * Has an append wait until a time, or for a duration such as `15m` or `2d`. The cluster appends the
   * events then, once, if the conditions hold, even if the program has ended. With the same key
   * there is one timer, however often this is called. Reusing the key with a different date throws `IdReused`
   * (see `rescheduleTimer`), or `AlreadySettled` once the timer has finished.
   */
  appendAt<E extends AnyEvent>(
    when: Date | string,
    stream: string,
    events: NewEvent<E> | readonly NewEvent<E>[],
    options?: AppendOptions,
  ): Promise<api.TimerSet>;
  appendAt<E extends AnyEvent>(
    when: Date | string,
    events: NewEvent<E> | readonly NewEvent<E>[],
    options?: AppendOptions,
  ): Promise<api.TimerSet>;
  appendAt(when: Date | string, ...given: unknown[]): Promise<api.TimerSet> {
    return this.#setTimer(when, given);
  }

  /**
   * Replaces the timer `id` with a new one, which takes the arguments of `appendAt` and needs its own key. It throws
   * {@link AlreadySettled} if the old timer has fired.
   *
   * The new timer is set before the old one is cancelled, so a failure never leaves you without a timer. If the call is
   * interrupted, both may be pending: repeat it with the same key.
   */
  rescheduleTimer<E extends AnyEvent>(id: string, when: Date | string, stream: string, events: NewEvent<E> | readonly NewEvent<E>[], options?: AppendOptions): Promise<api.TimerSet>;
  rescheduleTimer<E extends AnyEvent>(id: string, when: Date | string, events: NewEvent<E> | readonly NewEvent<E>[], options?: AppendOptions): Promise<api.TimerSet>;
  async rescheduleTimer(id: string, when: Date | string, ...given: unknown[]): Promise<api.TimerSet> {
    // Cancelling a finished timer throws, unless it was cancelled, as by an earlier attempt of this call.
    if ((await this.timer(id)).state !== "waiting") await this.cancelTimer(id);
    const set = await this.#setTimer(when, given);
    if (set.timer === id) throw invalid("the new timer needs a different key than the timer that it replaces");
    try {
      await this.cancelTimer(id);
    } catch (error) {
      if (error instanceof AlreadySettled) await this.cancelTimer(set.timer); // the old timer fired in between
      throw error;
    }
    return set;
  }

  async #setTimer(when: Date | string, given: unknown[]): Promise<api.TimerSet> {
    const { append, key = newId(), place, signal } = this.#appendOf(given);
    const time = parseTime(when);
    if (!time) throw invalid(`a timer takes ${timeFormats}, not ${when}`);
    return this.#ask({
      method: "POST",
      path: withQuery("/v1/append", { schema: schemasOf(this.#cluster) }),
      body: stringify({ ...append, ...time }),
      headers: { ...currentTrace(), "idempotency-key": key },
      write: true,
      place,
      signal,
    });
  }

  /** The timers that wait, the earliest first. */
  timers(signal?: AbortSignal): Found<api.Timer> {
    const first = { path: "/v1/timers", signal };
    const cluster = this.#cluster;
    return new Found(async function* () {
      type Timers = { timers: api.Timer[]; next?: string };
      for await (const page of pages<Timers>(cluster, first, ({ next }) =>
        next ? { ...first, path: next } : undefined,
      ))
        yield* page.timers;
    });
  }

  /** A timer, also one that has ended. */
  timer(id: string): Promise<api.Timer> {
    return this.#ask({ path: `/v1/timers/${encodeURIComponent(id)}` });
  }

  /** Cancels a timer. It is {@link AlreadySettled} if the timer has ended. */
  cancelTimer(id: string): Promise<api.Timer> {
    return this.#ask({ method: "DELETE", path: `/v1/timers/${encodeURIComponent(id)}`, write: true });
  }

  /**
   * Has the process with a tag such as `order:71` fail: no new step starts, and those that were done are undone. The
   * answer says what will happen. It is {@link ConditionFailed} if this doesn't fit the state of the process.
   */
  cancelProcess(name: string, tag: string, reason: string): Promise<api.ProcessAnswer> {
    return this.#ask(processCommand(name, "cancel", { process: tag, reason }));
  }

  /** Ends a process for good, and undoes nothing. */
  endProcess(name: string, tag: string, reason = ""): Promise<api.ProcessAnswer> {
    return this.#ask(processCommand(name, "end", { process: tag, reason }));
  }

  /** Wakes a process that sleeps. If its wait has a limit, the time is up. */
  wakeProcess(name: string, tag: string): Promise<api.ProcessAnswer> {
    return this.#ask(processCommand(name, "wake", { process: tag }));
  }

  /** Has a process go on that needs a person, or waits after a failure. */
  retryProcess(name: string, tag: string, step?: StepVerdict): Promise<api.ProcessAnswer> {
    return this.#ask(processCommand(name, "retry", { process: tag, ...step }));
  }

  /**
   * Reads the events of a stream, from version `from` on. It is {@link NotFound} if there is no
   * such stream. `version` of the result is that of the stream.
   */
  read<E extends AnyEvent = AnyEvent>(
    stream: string,
    options?: ReadOptions & { from?: number },
  ): FoundInStream<Recorded<E>>;
  /** Reads the events of all streams that a filter chooses. */
  read<E extends AnyEvent = AnyEvent>(filter: Filter & OfRow & ReadOptions & { after?: Place }): Found<Recorded<E>>;
  read<E extends AnyEvent>(
    what: string | (Filter & OfRow & ReadOptions & { after?: Place }),
    more: ReadOptions & { from?: number } = {},
  ): Found<Recorded<E>> {
    if (typeof what !== "string") {
      const all = { ...what, ...more };
      for (const given of [what, all]) checkOptions("read", given, [...filterNames, "projection", "row", "after", ...readOptionNames]);
      return new Found(this.#events("/v1/events", all, { ...filterOf(all), ...rowOf(all) }));
    }
    checkOptions("read", more, ["from", ...readOptionNames]);
    return new FoundInStream(this.#events(`${streamPath(what)}/events`, more, { from: more.from }));
  }

  /**
   * Reads the events that one of the items matches. `{ items, streams }` and `{ items, category }` look
   * only there: then a token needs the right to read only that.
   */
  query<E extends AnyEvent = AnyEvent>(
    items: readonly api.QueryItem[] | api.Query,
    options: ReadOptions & { after?: Place } = {},
  ): Found<Recorded<E>> {
    checkOptions("query", options, ["after", ...readOptionNames]);
    return new Found(this.#events("/v1/query", options, {}, { query: queryOf(items) }));
  }

  #events<E extends AnyEvent>(
    path: string,
    options: ReadOptions,
    parameters: object,
    body?: object,
  ): (note?: Note) => AsyncGenerator<Recorded<E>, void, void> {
    const { limit, raw } = options;
    const schema = schemasOf(this.#cluster, raw);
    const page = { ...options, limit: Math.min(limit ?? pageSize, pageSize) };
    return (note) =>
      eventsOf<E>(this.#cluster, readCall(this.#cluster, path, page, { ...parameters, schema }, body), limit, note);
  }

  /**
   * Deletes a stream for good, or with `before` only the versions before that one. No node returns
   * the events any more. To repeat it changes nothing.
   */
  delete(
    stream: string,
    options: { before?: number | undefined; signal?: AbortSignal | undefined } = {},
  ): Promise<api.Deletion> {
    checkOptions("delete", options, ["before", "signal"]);
    const { before, signal } = options;
    const path = streamPath(stream);
    checkNames(path);
    return this.#ask({
      method: "DELETE",
      path: withQuery(path, { before }),
      headers: { "idempotency-key": newId() },
      write: true,
      limit: 35_000,
      signal,
    });
  }

  /**
   * Deletes each stream of a category that long after its last event, such as `"30d"`. `null` ends this
   * rule. It needs the right to administer.
   */
  expire(category: string, after: string): Promise<api.ExpiryRule>;
  expire(category: string, after: null): Promise<undefined>;
  expire(category: string, after: string | null): Promise<api.ExpiryRule | undefined> {
    const path = `/v1/expiry/${encodeURIComponent(category)}`;
    checkNames(path);
    if (after === null) return this.#ask({ method: "DELETE", path, write: true });
    return this.#ask({ method: "PUT", path, body: stringify({ after }), write: true, limit: 35_000 });
  }

  /** A row of a projection, as it is or was. */
  row<S = unknown>(
    projection: string,
    key: string,
    options: StateOptions = {},
  ): Promise<Omit<api.RowState, "state"> & { state: S }> {
    return this.#state(
      `/v1/projections/${encodeURIComponent(projection)}/rows/${encodeURIComponent(key)}`,
      options,
      {},
    );
  }

  /** The rows of a projection, in the order of their keys. `deleted` of the result says which earlier rows it lacks. */
  rows<S = unknown>(
    projection: string,
    options: StateOptions & { prefix?: string; after?: string } = {},
  ): FoundRows<Omit<api.Row, "state"> & { state: S }> {
    type Rows = {
      rows: (Omit<api.Row, "state"> & { state: S })[];
      next?: string;
      as_of: number;
      generation: number;
      deleted?: DeletedRows;
    };
    const { prefix, after, ...as } = options;
    const cluster = this.#cluster;
    const call = (from: string | undefined, now: StateOptions) =>
      stateCall(cluster, `/v1/projections/${encodeURIComponent(projection)}/rows`, now, {
        prefix,
        after: from,
        limit: 500,
      });
    return new FoundRows(async function* (note) {
      let generation = 0;
      let deleted: DeletedRows | undefined; // the first page says it
      const all = pages<Rows>(cluster, call(after, as), ({ next, as_of, answer }) => {
        // A time that is not over would be another moment for each page.
        const moment = { ...as, atTime: undefined, atPosition: `${as_of}@${answer.log}` };
        return next === undefined ? undefined : call(next, moment);
      });
      for await (const page of all) {
        if (generation && page.generation !== generation)
          throw new Error(`projection ${projection} got a new definition while it was read: read it again`);
        generation = page.generation;
        deleted ??= page.deleted;
        note(page.as_of, deleted);
        yield* page.rows;
      }
    });
  }

  /**
   * The data of a stream's events, merged one after the other, as it is or was. It needs no
   * projection.
   */
  streamState<S = unknown>(
    stream: string,
    options: StateOptions = {},
  ): Promise<Omit<api.StreamState, "state"> & { state: S }> {
    return this.#state(`${streamPath(stream)}/state`, options, { schema: schemasOf(this.#cluster) });
  }

  #state<T>(path: string, options: StateOptions, parameters: object): Promise<T> {
    return this.#ask(stateCall(this.#cluster, path, options, parameters));
  }

  /**
   * Follows events: first those that there are, then new ones as they are appended. The loop ends
   * only by `break` or an exception.
   */
  follow<E extends AnyEvent = AnyEvent>(options: FollowOptions = {}): AsyncGenerator<Recorded<E>, never, void> {
    const { checkpoint } = options;
    return follow<E>(
      this.#cluster,
      options,
      typeof checkpoint === "string" ? this.#platform.checkpoint(checkpoint) : checkpoint,
    );
  }

  /**
   * Appends events that depend on others, only if no such event was added meanwhile. Otherwise it
   * reads the new ones and decides again. Decisions that compete for a stream, or for the same query,
   * take turns in the order in which they came. If one takes longer than a second, the others go on
   * without it.
   */
  decide<E extends AnyEvent, S>(decider: Decider<E, S>): Promise<Decision<S>> {
    return decide(this.#cluster, this.#appends, decider);
  }

  /**
   * Defines a group, such as `{ match: { category: "order" }, start: "beginning" }`. If it is there,
   * its options, such as the lease, are changed.
   */
  defineGroup(name: string, definition: api.GroupDefinition): Promise<api.Group> {
    return this.request("PUT", `/v1/groups/${encodeURIComponent(name)}`, definition);
  }

  /**
   * Handles the events of a group, together with all its other workers. The events that the handler
   * returns are appended, exactly once, even if the same event is handled again after a crash. If
   * they can never be appended, the event is parked: a person reads why. After an exception it is
   * handed out again. `work` ends with an exception: the reason of the signal, or that the cluster
   * refuses.
   */
  async work<E extends AnyEvent = AnyEvent>(group: string, handle: Handler<E>, options: WorkOptions<E> = {}): Promise<never> {
    checkSettings("work", options, [...workerOptionNames, "erased", "inheritTags"]);
    return new Work(this.#cluster, this.#appends, group, handle, options).run();
  }

  /**
   * Defines processes, and returns. From then on each event of the type `begins` has its process, also if no worker
   * runs yet. `process` does that too, but it doesn't return, and earlier events begin nothing. So await this before
   * the program takes requests. It takes the options of `process`.
   */
  defineProcess<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent>(
    name: string,
    options: ProcessOptions<B, H>,
  ): Promise<void> {
    return define(this, name, options);
  }

  /**
   * Runs a function for each tag such as `order:7`, together with all other workers. It survives crashes: the
   * result of each step is an event, and when something happens that the process waits for, the function runs
   * from its beginning, while steps that have an event only return it. So outside of steps it must not depend on
   * the time, on chance or on settings that change. If it throws a {@link Failure}, the process has ended; after any
   * other exception it runs again. `process` ends as `work` does.
   */
  process<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent>(
    name: string,
    run: (p: Process<B, H>) => Promise<unknown>,
    options: ProcessOptions<B, H>,
  ): Promise<never> {
    return work(this, this.#cluster, name, run, options);
  }

  /**
   * The position of the newest event, with its log. To follow only what comes from now on, pass it
   * as `after`.
   */
  async position(): Promise<string> {
    const { position, log } = await this.#cluster.request({ path: "/v1/types" }); // this read needs no right
    return `${position}@${log}`;
  }

  /** The state of the cluster, as one node sees it. */
  cluster(): Promise<api.Cluster> {
    return this.#ask({ path: "/v1/cluster" });
  }

  /**
   * Sends any other request of the API, such as `request("GET", "/v1/projections")`, and returns the
   * response. A POST that may have succeeded is not repeated.
   */
  request<T = unknown>(method: "GET" | "PUT" | "POST" | "DELETE", path: string, body?: unknown): Promise<T> {
    const write = method !== "GET";
    return this.#ask({
      method,
      path,
      write,
      once: method === "POST",
      limit: write ? 35_000 : undefined,
      ...(body !== undefined && { body: stringify(body) }),
    });
  }

  async #ask<T>(call: Call): Promise<T> {
    const { text } = await this.#cluster.request(call);
    return (text ? parse(text) : undefined) as T;
  }

  /** Closes idle connections. Calls that still run are not disturbed. */
  close(): void {
    this.#appends.close();
    this.#cluster.transport.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

function stateCall(
  cluster: Cluster,
  path: string,
  { atVersion, atTime, ...options }: StateOptions,
  parameters: object,
): Call {
  return readCall(cluster, path, options, { ...parameters, at_version: atVersion, at_time: atTime });
}
