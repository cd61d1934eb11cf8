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
import { stringifyEvents } from "./json.js";
import { checkNames, invalid } from "./names.js";
import { type NewTimer, timerOf } from "./newtimer.js";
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

/** Connection options. */
export interface Options {
  /**
   * The addresses of one or more nodes, from which the client discovers the others. `unix:/run/cairn.sock` is a Unix
   * socket.
   */
  nodes?: string | readonly string[];
  /**
   * The access token, or a function that returns a rotating one. The function is called for each request, so keep it
   * fast. If it throws, the call throws `Unauthenticated`.
   */
  token?: string | (() => string | Promise<string>) | undefined;
  /** The CA certificates to trust, in PEM format. Browsers always use the system's. */
  ca?: string | undefined;
  /**
   * The schema versions that the application reads and writes, by event type. Pinning them keeps it working when newer
   * applications write later versions.
   */
  schemas?: Readonly<Record<string, number>>;
  /** Disables discovery, so that the client uses only `nodes`, in the given order. */
  fixed?: boolean;
  /** How long a node may stay silent before the client tries another, in milliseconds. Default: 3,000. */
  attemptTimeout?: number;
  /**
   * How long a call is retried, in milliseconds. Default: 30,000. While the token is rate-limited or paused, a call
   * waits until its signal is aborted.
   */
  retryFor?: number;
}

/** The parts of the client that differ between browsers and server runtimes. */
export interface Platform {
  /** Returns the options that the environment specifies. */
  defaults(): Options;
  transport(ca: string | undefined): Transport;
  /** Returns the store for a named checkpoint. */
  checkpoint(name: string): CheckpointStore;
}

/** The conditions and options of an append. */
export interface AppendOptions {
  /**
   * The expected version of the stream, or 0 if it must not exist. `3@<log id>` also names the log in which it was
   * read.
   */
  version?: Place | undefined;
  /** Requires the stream to exist (true) or not to exist (false). */
  exists?: boolean | undefined;
  /** Further append conditions, all of which must hold. */
  conditions?: readonly api.Condition[] | undefined;
  /**
   * Consumer group deliveries to acknowledge atomically with the append, which is rejected if one was redelivered to
   * another worker. A `work` handler receives its delivery.
   */
  settles?: readonly Delivery[] | undefined;
  /** Timers to set if and only if the append commits. The result lists them. Requires cluster version 9. */
  timers?: readonly NewTimer[] | undefined;
  /** An idempotency key. Repeating the append with the same key, even after a restart, stores the events only once. */
  key?: string | undefined;
  /** Aborting it makes the call throw the signal's reason. An append that was already sent may still commit. */
  signal?: AbortSignal | undefined;
}

/** A client of one cluster. It supports concurrent calls, and does not keep the process alive while it is idle. */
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
   * Appends events atomically, and returns once a quorum has synced them to disk. The client's retries never duplicate
   * events. To make your own retries idempotent, pass event IDs or a `key`.
   *
   * Events that were read are copied to `stream`. A new event that names another stream is stored there, with a
   * warning.
   */
  append<E extends AnyEvent>(
    stream: string,
    events: NewEvent<E> | readonly NewEvent<E>[],
    options?: AppendOptions,
  ): Promise<api.Appended>;
  /** Appends events atomically, each to the stream that it names. */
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
    checkOptions("append", options, ["version", "exists", "conditions", "settles", "timers", "key", "signal"]);
    const { version, exists, conditions = [], settles = [], key = defaultKey, signal } = options;
    if (stream !== undefined) checkNames(streamPath(stream));
    const all = [...conditions];
    if (version !== undefined || exists !== undefined) {
      if (stream === undefined) throw new TypeError("version and exists need a stream; use conditions for several");
      // The cast is safe, because the API also accepts a version with a log ID, such as "3@<log id>".
      if (version !== undefined) all.push({ stream, version: version as number });
      if (exists !== undefined) all.push({ stream, exists });
    }
    const timers = (options.timers ?? []).map((timer) =>
      timerOf(this.#cluster, { ...timer, events: tagged(settles, [timer.events].flat()) }, stream),
    );
    const checked = [...all, ...timers.flatMap((timer) => timer.conditions ?? [])];
    const positions = checked.map((condition) => ("query" in condition ? part(condition.after).position : 0));
    const place = latest(this.#cluster.history, { position: Math.max(0, ...positions), log: "" }, settles);
    const listed = [events].flat() as NewEvent[];
    const addressed = stream === undefined ? listed : listed.map((event) => addressedTo(stream, event));
    // If the append has an idempotency key, the node derives the event IDs from it.
    const answers = (key === undefined ? answering : tagged)(settles, addressed);
    const completed = complete(this.#cluster, answers, stream, key === undefined);
    const append = { events: completed, ...(all.length > 0 && { conditions: all }), ...settling(settles) };
    return { append: { ...append, ...(timers.length > 0 && { timers }) }, key, place, signal, settles };
  }

  /**
   * Schedules an append (a timer) for a date, or after a duration such as `15m` or `2d`. The cluster appends the events
   * once, if the conditions hold at that time, even if the application has exited.
   *
   * Calls with the same key create one timer. Reusing the key with a different date throws `IdReused` (see
   * `rescheduleTimer`), or `AlreadySettled` once the timer has finished. A retry that computes `now + delay` again is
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
    return this.#setTimer(when, given);
  }

  /**
   * Replaces the timer `id` with a new one, and returns it for the next change. The arguments are those of `appendAt`, except
   * that the key is derived from `id`, so a timer has at most one replacement, even with concurrent calls. It throws
   * `AlreadySettled` if the old timer has finished, was cancelled or erased, or has a different replacement.
   *
   * The replacement is atomic, and the call is safe to repeat. Below cluster version 9 it takes several requests, so
   * both timers may be pending until an interrupted call is repeated.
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
    return reschedule(this, id, timerTime(when), (key, replaces) => this.#setTimer(when, [...given], key, replaces));
  }

  async #setTimer(
    when: Date | string,
    given: unknown[],
    derivedKey?: string,
    replaces?: string,
  ): Promise<api.TimerSet> {
    const { append, key = newId(), place, signal } = this.#appendOf(given, derivedKey);
    const time = timerTime(when);
    return send(this, {
      method: "POST",
      path: withQuery("/v1/append", { schema: schemasOf(this.#cluster) }),
      body: stringifyEvents({ ...append, ...time, ...(replaces !== undefined && { replaces }) }),
      headers: { ...currentTrace(), "idempotency-key": key },
      write: true,
      place,
      signal,
    });
  }

  /** Lists the pending timers, earliest first. */
  timers(signal?: AbortSignal): Found<api.Timer> {
    return list(this, "timers", { path: "/v1/timers", signal });
  }

  /** Returns a pending or finished timer. */
  timer(id: string): Promise<api.Timer> {
    return send(this, { path: `/v1/timers/${encodeURIComponent(id)}` });
  }

  /** Cancels a timer. It throws {@link AlreadySettled} if the timer has finished. */
  cancelTimer(id: string): Promise<api.Timer> {
    return send(this, { method: "DELETE", path: `/v1/timers/${encodeURIComponent(id)}`, write: true });
  }

  /**
   * Cancels the process with a tag such as `order:71`: no new step starts, and its compensations run. The response
   * describes what will happen. It throws {@link ConditionFailed} if the process cannot be cancelled in its current
   * state.
   */
  cancelProcess(name: string, tag: string, reason: string): Promise<api.ProcessAnswer> {
    return send(this, processCommand(name, "cancel", { process: tag, reason }));
  }

  /** Terminates a process permanently, without running its compensations. */
  endProcess(name: string, tag: string, reason = ""): Promise<api.ProcessAnswer> {
    return send(this, processCommand(name, "end", { process: tag, reason }));
  }

  /** Wakes a sleeping process. A wait with a time limit times out. */
  wakeProcess(name: string, tag: string): Promise<api.ProcessAnswer> {
    return send(this, processCommand(name, "wake", { process: tag }));
  }

  /** Resumes a process that is parked or waiting for a retry. `step` resolves a `doOnce` step with an unknown outcome. */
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
   * Reads the events of a stream, starting at version `from`. Iteration throws {@link NotFound} if the stream does not
   * exist. The result's `version` is the version of the stream.
   */
  read<E extends AnyEvent = AnyEvent>(
    stream: string,
    options?: ReadOptions & { from?: number },
  ): FoundInStream<Recorded<E>>;
  /** Reads the events of all streams. */
  read<E extends AnyEvent = AnyEvent>(): Found<Recorded<E>>;
  /** Reads the events of all streams that match a filter. */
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
   * Reads the events that match any item. `{ items, streams }` and `{ items, category }` restrict the search, so that
   * the token needs read permission only for those streams.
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
   * Subscribes to events: yields the stored ones, then new ones as they are appended. The loop ends only by `break` or
   * an exception.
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
   * Handles a command: folds the selected events into a state, calls `decide`, and appends its events if the selection
   * is unchanged. After a conflict, it reads and decides again.
   *
   * This client's decisions that compete for a stream or a query run in arrival order. If one takes longer than a
   * second, the others stop waiting for it.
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
   * Runs a worker of a consumer group. The events that the handler returns are appended exactly once, even if a crash
   * causes a redelivery. If they are rejected permanently, the delivered event is parked (dead-lettered). If the
   * handler throws, the event is redelivered.
   *
   * The call never returns. It throws the signal's reason, or a permanent error from the cluster.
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
   * Defines a durable workflow (process) without running a worker. Only events that are appended after the first
   * definition start a process, so await this before the application accepts requests. It takes the options of
   * `process`, which also creates the definition but does not return.
   */
  defineProcess<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent>(
    name: string,
    options: ProcessOptions<B, H>,
  ): Promise<void> {
    return define(this, name, options);
  }

  /**
   * Runs a worker for a durable workflow (process), with one instance per tag such as `order:7`. Each step's result is
   * stored as an event. After a crash or a wait, the function is replayed from the start, and completed steps return
   * their stored results. Code outside steps must therefore not depend on the clock, random values or mutable
   * configuration.
   *
   * A {@link Failure} ends the process, and any other exception causes a retry. Like `work`, the call never returns.
   */
  process<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent>(
    name: string,
    run: (p: Process<B, H>) => Promise<unknown>,
    options: ProcessOptions<B, H>,
  ): Promise<never> {
    return work(this, this.#cluster, name, run, options);
  }

  /** Returns the position of the latest event, as `position@log`. Pass it as `after` to subscribe to new events only. */
  async position(): Promise<string> {
    const { position, log } = await this.#cluster.request({ path: "/v1/types" }); // this route requires no permission
    return `${position}@${log}`;
  }

  /** Returns the status of the cluster, as one node sees it. */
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

  /** Closes idle connections. */
  close(): void {
    this.#appends.close();
    this.#cluster.reads.close();
    this.#cluster.transport.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}
