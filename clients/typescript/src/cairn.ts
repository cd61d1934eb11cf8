import type { Aggregate } from "./aggregate.js";
import type * as api from "./api.js";
import { Appends } from "./appends.js";
import type { CheckpointStore } from "./checkpoint.js";
import { Cluster } from "./cluster.js";
import { decide, load } from "./decide.js";
import type { AnyDecider, Decision, LoadOptions } from "./decider.js";
import { apiPath, type CallOptions, list, send, signalOf, wholeList } from "./endpoints.js";
import {
  type AnyEvent,
  addressedTo,
  eventsOf,
  type Filter,
  filterNames,
  filterOf,
  type NewEvent,
  type OfRow,
  queryOf,
  type ReadOptions,
  type Recorded,
  readCall,
  readOptionNames,
  rowOf,
  schemasOf,
  streamPath,
} from "./events.js";
import { type FollowOptions, follow } from "./follow.js";
import { type FollowRowsOptions, followRows, type RowBatch } from "./followrows.js";
import { GroupEndpoints } from "./groups.js";
import { type Place, part } from "./history.js";
import { complete, newId } from "./ids.js";
import { stringify } from "./json.js";
import { checkNames, invalid } from "./names.js";
import { address } from "./nodes.js";
import { checkOptions } from "./options.js";
import { define, type ProcessOptions, work } from "./process.js";
import type { Process } from "./processapi.js";
import { processCommand, type StepVerdict } from "./processcommands.js";
import { type ProcessStatus, processStatus } from "./processstatus.js";
import { type RequestOptions, rawCall } from "./rawcall.js";
import { Found, FoundInStream, type Note, pageSize, withQuery } from "./reading.js";
import { reschedule } from "./reschedule.js";
import { answering, type Delivery, latest, settling, tagged } from "./settling.js";
import { timerTime } from "./times.js";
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

/**
 * A client of one cluster. Any number of calls may run at once. A process ends without closing it.
 */
export abstract class Client extends GroupEndpoints {
  readonly #cluster: Cluster;
  readonly #appends: Appends;
  readonly #platform: Platform;

  protected constructor(platform: Platform, given: string | Options = {}) {
    if (typeof given !== "string")
      checkOptions("Cairn", given ?? {}, ["nodes", "token", "ca", "schemas", "fixed", "attemptTimeout", "retryFor"]);
    const options = { ...platform.defaults(), ...(typeof given === "string" ? { nodes: given } : given) };
    const { token = "", schemas = {}, fixed = false, attemptTimeout = 3_000, retryFor = 30_000 } = options;
    const nodes = [options.nodes ?? []].flat().map((node) => {
      const base = address(node);
      if (base === undefined) throw new TypeError(`${node} is not an address such as http://127.0.0.1:7010`);
      return base;
    });
    if (nodes.length === 0) throw new TypeError("nodes: at least one address is needed");
    const cluster = new Cluster(
      { nodes, token, schemas, fixed, attemptTimeout, retryFor },
      platform.transport(options.ca),
    );
    super(cluster);
    this.#platform = platform;
    this.#cluster = cluster;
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

  #appendOf(given: unknown[], defaultKey?: string) {
    const stream = typeof given[0] === "string" ? (given.shift() as string) : undefined;
    const [events, options = {}] = given as [NewEvent | readonly NewEvent[], AppendOptions?];
    checkOptions("append", options, ["version", "exists", "conditions", "settles", "key", "signal"]);
    const { version, exists, conditions = [], settles = [], key = defaultKey, signal } = options;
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
    const listed = [events].flat() as NewEvent[];
    const addressed = stream === undefined ? listed : listed.map((event) => addressedTo(stream, event));
    // The node makes the ids of the key.
    const answers = (key === undefined ? answering : tagged)(settles, addressed);
    const completed = complete(this.#cluster, answers, stream, key === undefined);
    const append = { events: completed, ...(all.length > 0 && { conditions: all }), ...settling(settles) };
    return { append, key, place, signal, settles };
  }

  /**
   * Has an append wait until a time, or for a duration such as `15m` or `2d`. The cluster appends the
   * events then, once, if the conditions hold, even if the program has ended. With the same key
   * there is one timer, however often this is called. Reusing the key with a different date throws `IdReused`
   * (see `rescheduleTimer`), or `AlreadySettled` once the timer has finished. A retry that computes `now + delay` again is
   * an exception: if the new date is not earlier, and the delay is within one minute of the first call's, the result is
   * the existing timer with its original date.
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
    return this.#setTimer(when, given, undefined);
  }

  /**
   * Replaces the timer `id` with a new one, and returns it for the next change. The arguments are those of `appendAt`, except
   * that the key is derived from `id`, so a timer has at most one replacement, even with concurrent calls. It throws
   * `AlreadySettled` if the old timer has finished, was cancelled or erased, or has a different replacement.
   *
   * The new timer is set before the old one is cancelled, so a failure never leaves you without a timer. If the call is
   * interrupted, both may be pending: repeat it.
   */
  rescheduleTimer<E extends AnyEvent>(
    id: string,
    when: Date | string,
    stream: string,
    events: NewEvent<E> | readonly NewEvent<E>[],
    options?: Omit<AppendOptions, "key">,
  ): Promise<api.TimerSet>;
  rescheduleTimer<E extends AnyEvent>(
    id: string,
    when: Date | string,
    events: NewEvent<E> | readonly NewEvent<E>[],
    options?: Omit<AppendOptions, "key">,
  ): Promise<api.TimerSet>;
  async rescheduleTimer(id: string, when: Date | string, ...given: unknown[]): Promise<api.TimerSet> {
    if (this.#appendOf([...given]).key !== undefined)
      throw invalid("omit the key: rescheduling derives it from the ID of the old timer");
    return reschedule(this, id, timerTime(when), (key) => this.#setTimer(when, given, key));
  }

  async #setTimer(when: Date | string, given: unknown[], derivedKey: string | undefined): Promise<api.TimerSet> {
    const { append, key = newId(), place, signal } = this.#appendOf(given, derivedKey);
    const time = timerTime(when);
    return send(this, {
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
    return list(this, "timers", { path: "/v1/timers", signal });
  }

  /** A timer, also one that has ended. */
  timer(id: string): Promise<api.Timer> {
    return send(this, { path: `/v1/timers/${encodeURIComponent(id)}` });
  }

  /** Cancels a timer. It is {@link AlreadySettled} if the timer has ended. */
  cancelTimer(id: string): Promise<api.Timer> {
    return send(this, { method: "DELETE", path: `/v1/timers/${encodeURIComponent(id)}`, write: true });
  }

  /**
   * Has the process with a tag such as `order:71` fail: no new step starts, and those that were done are undone. The
   * answer says what will happen. It is {@link ConditionFailed} if this doesn't fit the state of the process.
   */
  cancelProcess(name: string, tag: string, reason: string): Promise<api.ProcessAnswer> {
    return send(this, processCommand(name, "cancel", { process: tag, reason }));
  }

  /** Ends a process for good, and undoes nothing. */
  endProcess(name: string, tag: string, reason = ""): Promise<api.ProcessAnswer> {
    return send(this, processCommand(name, "end", { process: tag, reason }));
  }

  /** Wakes a process that sleeps. If its wait has a limit, the time is up. */
  wakeProcess(name: string, tag: string): Promise<api.ProcessAnswer> {
    return send(this, processCommand(name, "wake", { process: tag }));
  }

  /** Has a process go on that needs a person, or waits after a failure. */
  retryProcess(name: string, tag: string, step?: StepVerdict): Promise<api.ProcessAnswer> {
    return send(this, processCommand(name, "retry", { process: tag, ...step }));
  }

  /**
   * Returns the status of the process with a tag such as `order:7`, scanning its group's parked and delayed events. It throws
   * `NotFound` if the process has ended or has not recorded anything yet.
   */
  async processStatus(name: string, tag: string, options?: CallOptions): Promise<ProcessStatus> {
    return processStatus(this, name, tag, { signal: signalOf("processStatus", options) });
  }

  /** Lists the processes that were cancelled and have not finished their compensations. */
  async processCancellations(name: string, options?: CallOptions): Promise<api.ProcessCancellations["cancellations"]> {
    const call = {
      path: apiPath("processes", name, "cancellations"),
      signal: signalOf("processCancellations", options),
    };
    return wholeList(this, "cancellations", call);
  }

  /**
   * Reads the events of a stream, from version `from` on. It is {@link NotFound} if there is no
   * such stream. `version` of the result is that of the stream.
   */
  read<E extends AnyEvent = AnyEvent>(
    stream: string,
    options?: ReadOptions & { from?: number },
  ): FoundInStream<Recorded<E>>;
  /** Reads the events of all streams. */
  read<E extends AnyEvent = AnyEvent>(): Found<Recorded<E>>;
  /** Reads the events of all streams that a filter chooses. */
  read<E extends AnyEvent = AnyEvent>(filter: Filter & OfRow & ReadOptions & { after?: Place }): Found<Recorded<E>>;
  read<E extends AnyEvent>(
    ...args:
      | []
      | [string | (Filter & OfRow & ReadOptions & { after?: Place }), ((ReadOptions & { from?: number }) | undefined)?]
  ): Found<Recorded<E>> {
    // A default parameter would also read all streams for a stream name that is undefined by mistake.
    if (args.length === 0) return this.read<E>({});
    const [what, more = {}] = args;
    if (typeof what !== "string") {
      const all = { ...what, ...more };
      for (const given of [what, all])
        checkOptions("read", given, [...filterNames, "projection", "row", "after", ...readOptionNames]);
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
   * Follows events: first those that there are, then new ones as they are appended. The loop ends
   * only by `break` or an exception.
   */
  follow<E extends AnyEvent = AnyEvent>(options: FollowOptions = {}): AsyncGenerator<Recorded<E>, never, void> {
    return follow<E>(this.#cluster, options, this.#store(options.checkpoint));
  }

  /**
   * Subscribes to a projection: yields all rows first, then the rows that change. After an erasure, a new definition or a
   * restore, it starts over with a batch that has `reset` set. The loop ends only by `break` or an exception.
   */
  followRows<S = unknown>(
    projection: string,
    options: FollowRowsOptions = {},
  ): AsyncGenerator<RowBatch<S>, never, void> {
    return followRows<S>(this.#cluster, projection, options, this.#store(options.checkpoint));
  }

  #store(checkpoint: string | CheckpointStore | undefined): CheckpointStore | undefined {
    return typeof checkpoint === "string" ? this.#platform.checkpoint(checkpoint) : checkpoint;
  }

  /**
   * Appends events that depend on others, only if no such event was added meanwhile. Otherwise it
   * reads the new ones and decides again. Decisions that compete for a stream, or for the same query,
   * take turns in the order in which they came. If one takes longer than a second, the others go on
   * without it.
   */
  decide<E extends AnyEvent, S>(decider: AnyDecider<E, S>): Promise<Decision<S>> {
    return decide(this.#cluster, this.#appends, decider);
  }

  /** Returns the state of an aggregate, and the position at which it was read. The read is linearizable. */
  load<E extends AnyEvent, S>(
    aggregate: Aggregate<E, S>,
    options: LoadOptions,
  ): Promise<{ state: S; position: number }> {
    return load(this.#cluster, aggregate, options);
  }

  /**
   * Handles the events of a group, together with all its other workers. The events that the handler
   * returns are appended, exactly once, even if the same event is handled again after a crash. If
   * they can never be appended, the event is parked: a person reads why. After an exception it is
   * handed out again. `work` ends with an exception: the reason of the signal, or that the cluster
   * refuses.
   */
  async work<E extends AnyEvent = AnyEvent>(
    group: string,
    handle: Handler<E>,
    options: WorkOptions<E> = {},
  ): Promise<never> {
    checkOptions("work", options, [...workerOptionNames, "erased", "inheritTags"]);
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
    return send(this, { path: "/v1/cluster" });
  }

  /**
   * Sends any other request of the API, such as `request("GET", "/v1/projections")`, and returns the
   * response. A POST that may have succeeded is not repeated, unless it has an Idempotency-Key header.
   */
  async request<T = unknown>(
    method: "GET" | "PUT" | "POST" | "DELETE",
    path: string,
    body?: unknown,
    options: RequestOptions = {},
  ): Promise<T> {
    return send(this, rawCall(this.#cluster, method, path, body, options));
  }

  /** Closes idle connections. Calls that still run are not disturbed. */
  close(): void {
    this.#appends.close();
    this.#cluster.reads.close();
    this.#cluster.transport.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}
