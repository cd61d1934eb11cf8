// The one class that declares and documents every method of the client. Longer implementations are functions in the module of their topic.
import type { Aggregate } from "./aggregate.js";
import type * as api from "./api.js";
import { appendBody } from "./appendbody.js";
import { Appends } from "./appends.js";
import type { CheckpointStore } from "./checkpoint.js";
import { Cluster } from "./cluster.js";
import { decide, load, missed } from "./decide.js";
import type { AnyDecider, Decision, Loaded, LoadOptions, Missed } from "./decider.js";
import {
  apiPath,
  type CallOptions,
  list,
  poll,
  send,
  signalOf,
  slowWriteCall,
  wholeList,
  writeCall,
} from "./endpoints.js";
import { awaitErasure } from "./erasurewait.js";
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
import { type FollowPageOptions, followPage } from "./followpage.js";
import { type FollowRowsOptions, followRows, type RowBatch } from "./followrows.js";
import { resolveParked } from "./groups.js";
import { highest, type Place, part } from "./history.js";
import { stringifyEvents } from "./json.js";
import {
  type CountOptions,
  countEvents,
  eventCall,
  eventChanges,
  type ListOptions,
  type LookupOptions,
  listNames,
  listStreams,
  readEvent,
  streamVersion,
} from "./lookups.js";
import { Model } from "./model.js";
import { checkNames, invalid } from "./names.js";
import { type NewTimer, noLaterEventsIn, type TimerChange, type Unless, unlessConditions } from "./newtimer.js";
import { address } from "./nodes.js";
import { checkOptions } from "./options.js";
import { PinnedTypes } from "./pinned.js";
import { define, type ProcessOptions, work } from "./process.js";
import type { Process } from "./processapi.js";
import { processCommand, type RerunOptions, type StepVerdict } from "./processcommands.js";
import { type ProcessStatus, processStatus } from "./processstatus.js";
import {
  type DefineProjectionOptions,
  isActive,
  isLive,
  isReleased,
  type RegisterSchemaOptions,
  type TryOptions,
  tryProjection,
} from "./projections.js";
import { type RequestOptions, rawCall } from "./rawcall.js";
import { Found, FoundInStream, type FoundRows, type Note, pageSize, withQuery } from "./reading.js";
import { recorded } from "./record.js";
import {
  type DeleteOptions,
  type DeleteStreamsOptions,
  deleteCall,
  deleteStream,
  deleteStreams,
  type EraseOptions,
  erasureBody,
  explainEndProcesses,
  type PlanErasureOptions,
  planErasure,
  type TruncateOptions,
  truncate,
} from "./removals.js";
import { reschedule } from "./reschedule.js";
import {
  listRows,
  type RowOf,
  type RowsOptions,
  type RowsPage,
  type RowsPageOptions,
  readRow,
  rowHistory,
  rowsPage,
  type StateOptions,
  streamState,
} from "./rows.js";
import type { Delivery } from "./settling.js";
import { sendToTimer } from "./timers.js";
import { timerTime } from "./times.js";
import { currentTrace } from "./trace.js";
import type { Transport } from "./transport.js";
import { newId } from "./uuid.js";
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
  /**
   * Rejects event types that `schemas` does not list, so that a misspelt type is neither stored nor searched for. It applies
   * to appends, conditions, timers, filters and queries, and to the events that a workflow waits for or appends besides the
   * results of its steps. The `InvalidRequest` names the nearest listed type. With this option, `schemas` lists a type that
   * has no schema with version 0.
   */
  pinnedTypesOnly?: boolean;
  /** Disables discovery, so that the client uses only `nodes`, in the given order. */
  fixed?: boolean;
  /**
   * Serves reads of events and rows, and `load`, from the nearest ready node without a quorum round. They reflect everything
   * that this client has written or read before, but may lack recent writes of other clients; see `sessionToken`.
   */
  sessionReads?: boolean;
  /**
   * Makes `decide` store its streams, query or row in the metadata of its events, as `decided_on`. The web UI,
   * `cairn why --event` and MCP then show exactly what the decision read.
   */
  recordDecisions?: boolean;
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
   * The `read` of an earlier `load` or `missed`. The append then commits only if no event that it selects has been
   * appended, erased, deleted or upcast since, and the new events record the selection in their `meta`. After
   * `ConditionFailed`, `missed` returns the new events. Requires cluster version 9, and is not valid in `appendAt`.
   * From version 12, a `key` stores only one answer for a selection: other events throw `IdReused`, even in other streams.
   */
  decidedOn?: string;
  /**
   * Consumer group deliveries to acknowledge atomically with the append, which is rejected if one was redelivered to
   * another worker. A `work` handler receives its delivery.
   */
  settles?: readonly Delivery[] | undefined;
  /** Timers to set if and only if the append commits. The result lists them. Requires cluster version 9. */
  timers?: readonly NewTimer[] | undefined;
  /**
   * IDs of timers to cancel if and only if the append commits. Finished and unknown timers are skipped, and the result lists
   * the others. Requires cluster version 10.
   */
  cancelTimers?: readonly string[] | undefined;
  /** An idempotency key. Repeating the append with the same key, even after a restart, stores the events only once. */
  key?: string | undefined;
  /** Aborting it makes the call throw the signal's reason. An append that was already sent may still commit. */
  signal?: AbortSignal | undefined;
}

/** The conditions and options of a scheduled append. */
export interface TimerOptions extends AppendOptions {
  /** Stops the timer if one of these events is appended first. Requires cluster version 10. */
  unless?: Unless | undefined;
  /** Fires only if the streams of the events receive no other event first, and are not deleted. Requires cluster version 10. */
  noLaterEvents?: boolean | undefined;
}

/** A client of one cluster. It supports concurrent calls, and does not keep the process alive while it is idle. */
export abstract class Client<Events extends AnyEvent = AnyEvent> {
  readonly #cluster: Cluster;
  readonly #appends: Appends;
  readonly #platform: Platform;

  protected constructor(platform: Platform, given: string | Options = {}) {
    if (typeof given !== "string")
      checkOptions("Cairn", given ?? {}, [
        "nodes",
        "token",
        "ca",
        "schemas",
        "pinnedTypesOnly",
        "fixed",
        "sessionReads",
        "recordDecisions",
        "attemptTimeout",
        "retryFor",
      ]);
    const options = { ...platform.defaults(), ...(typeof given === "string" ? { nodes: given } : given) };
    const { token = "", schemas = {}, fixed = false, attemptTimeout = 3_000, retryFor = 30_000 } = options;
    const { sessionReads = false, recordDecisions = false, pinnedTypesOnly = false } = options;
    if (pinnedTypesOnly && Object.keys(schemas).length === 0)
      throw new TypeError(
        "schemas must list the application's event types, because pinnedTypesOnly rejects all others",
      );
    const pinned = new PinnedTypes(pinnedTypesOnly ? Object.keys(schemas) : []);
    const withVersion = Object.entries(schemas).filter(([, version]) => version !== 0); // nodes get only real versions
    const versions = pinnedTypesOnly ? Object.fromEntries(withVersion) : schemas;
    const nodes = [options.nodes ?? []].flat().map((node) => {
      const base = address(node);
      if (base === undefined) throw new TypeError(`${node} is not an address such as http://127.0.0.1:7010`);
      return base;
    });
    if (nodes.length === 0) throw new TypeError("nodes: at least one address is needed");
    this.#cluster = new Cluster(
      { nodes, token, schemas: versions, pinned, fixed, sessionReads, recordDecisions, attemptTimeout, retryFor },
      platform.transport(options.ca),
    );
    this.#platform = platform;
    this.#appends = new Appends(this.#cluster);
  }

  // Appends and timers.

  /**
   * Appends events atomically, and returns once a quorum has synced them to disk. The client's retries never duplicate
   * events. To make your own retries idempotent, pass event IDs or a `key`.
   *
   * Events that were read are copied to `stream`. A new event that names another stream is stored there, with a
   * warning.
   */
  append<E extends Events>(
    stream: string,
    events: NewEvent<E> | readonly NewEvent<E>[],
    options?: AppendOptions,
  ): Promise<api.Appended>;
  /** Appends events atomically, each to the stream that it names. */
  append<E extends Events>(
    events: NewEvent<E> | readonly NewEvent<E>[],
    options?: AppendOptions,
  ): Promise<api.Appended>;
  async append(...given: unknown[]): Promise<api.Appended> {
    const { append, decided, ...context } = this.#appendOf(given);
    if (!decided) return this.#appends.append(append, context);
    return this.#appends.untilKnown(append, { ...context, isAnswer: true }, decided.conflictIsFinal);
  }

  #appendOf(given: unknown[], defaultKey?: string) {
    const stream = typeof given[0] === "string" ? (given.shift() as string) : undefined;
    const [events, options = {}] = given as [NewEvent | readonly NewEvent[], TimerOptions?];
    checkOptions("append", options, [
      "version",
      "exists",
      "conditions",
      "decidedOn",
      "settles",
      "timers",
      "cancelTimers",
      "unless",
      "noLaterEvents",
      "key",
      "signal",
    ]);
    const { version, exists, conditions = [], settles = [], key = defaultKey, signal } = options;
    if (stream !== undefined) checkNames(streamPath(stream));
    const all = [...conditions];
    if (version !== undefined || exists !== undefined) {
      if (stream === undefined) throw new TypeError("version and exists need a stream; use conditions for several");
      // The cast is safe, because the API also accepts a version with a log ID, such as "3@<log id>".
      if (version !== undefined) all.push({ stream, version: version as number });
      if (exists !== undefined) all.push({ stream, exists });
    }
    const listed = [events].flat() as NewEvent[];
    const addressed = stream === undefined ? listed : listed.map((event) => addressedTo(stream, event));
    // An undefined read is rejected, because the append would otherwise be unconditional.
    const model = "decidedOn" in options ? Model.continuing(this.#cluster, options.decidedOn, signal) : undefined;
    const decided = model && { conflictIsFinal: all.length === 0 }; // other conditions may hold again after they have failed
    all.push(...(model?.conditions() ?? [])); // they name their log, so the request need not
    const written = model ? recorded(addressed, model.selection) : addressed;
    const writes = { events: written, timers: options.timers ?? [], cancelTimers: options.cancelTimers ?? [] };
    const { append, place } = appendBody(this.#cluster, writes, {
      stream,
      conditions: all,
      settles,
      keyed: key !== undefined,
    });
    const untouched = options.noLaterEvents ? noLaterEventsIn(append.events, new Set()) : [];
    const ofTimer = [...untouched, ...unlessConditions(options.unless, stream)];
    this.#cluster.settings.pinned.checkConditions(ofTimer);
    const more = ofTimer.length > 0 && { conditions: [...all, ...ofTimer] };
    return { append: { ...append, ...more }, key, place, signal, settles, decided };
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
  appendAt<E extends Events>(
    when: Date | string,
    stream: string,
    events: NewEvent<E> | readonly NewEvent<E>[],
    options?: TimerOptions,
  ): Promise<api.TimerSet>;
  appendAt<E extends Events>(
    when: Date | string,
    events: NewEvent<E> | readonly NewEvent<E>[],
    options?: TimerOptions,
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
  rescheduleTimer<E extends Events>(
    id: string,
    when: Date | string,
    stream: string,
    events: NewEvent<E> | readonly NewEvent<E>[],
    options?: Omit<TimerOptions, "key">,
  ): Promise<api.TimerSet>;
  rescheduleTimer<E extends Events>(
    id: string,
    when: Date | string,
    events: NewEvent<E> | readonly NewEvent<E>[],
    options?: Omit<TimerOptions, "key">,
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
    const { append, key = newId(), place, signal, decided } = this.#appendOf(given, derivedKey);
    if (decided) throw new TypeError("a timer cannot have decidedOn: pass it to append, together with timers");
    const time = timerTime(when);
    return send(this.#cluster, {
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
    return list(this.#cluster, "timers", { path: "/v1/timers", signal });
  }

  /** Lists the timers whose append was rejected, newest first. `unexpected` omits those whose own condition failed. */
  refusedTimers(options: CallOptions & { unexpected?: boolean | undefined } = {}): Found<api.Timer> {
    checkOptions("refusedTimers", options, ["unexpected", "signal"]);
    const path = withQuery("/v1/timers", { state: "refused", unexpected: options.unexpected || undefined });
    return list(this.#cluster, "timers", { path, signal: options.signal });
  }

  /** Returns a pending or finished timer. */
  timer(id: string): Promise<api.Timer> {
    return sendToTimer(this.#cluster, id, {});
  }

  /** Cancels a timer. It throws {@link AlreadySettled} if the timer has finished. */
  cancelTimer(id: string): Promise<api.Timer> {
    return sendToTimer(this.#cluster, id, { method: "DELETE", write: true });
  }

  // Commands to running workflows.

  /**
   * Cancels the process with a tag such as `order:71`: no new step starts, and its compensations run. The response
   * describes what will happen. It throws {@link ConditionFailed} if the process cannot be cancelled in its current
   * state.
   */
  cancelProcess(name: string, tag: string, reason: string): Promise<api.ProcessAnswer> {
    return send(this.#cluster, processCommand(name, "cancel", { process: tag, reason }));
  }

  /** Terminates a process permanently, without running its compensations. */
  endProcess(name: string, tag: string, reason = ""): Promise<api.ProcessAnswer> {
    return send(this.#cluster, processCommand(name, "end", { process: tag, reason }));
  }

  /** Wakes a sleeping process. A wait with a time limit times out. */
  wakeProcess(name: string, tag: string): Promise<api.ProcessAnswer> {
    return send(this.#cluster, processCommand(name, "wake", { process: tag }));
  }

  /** Resumes a process that is parked or waiting for a retry. `step` resolves a `doOnce` step with an unknown outcome. */
  retryProcess(name: string, tag: string, step?: StepVerdict): Promise<api.ProcessAnswer> {
    return send(this.#cluster, processCommand(name, "retry", { process: tag, ...step }));
  }

  /**
   * Runs a failed process again, with the same tag and start event. Completed steps keep their results, except for those
   * that `options` names, which run again with new idempotency keys. It requires cluster version 11.
   */
  rerunProcess(name: string, tag: string, options?: RerunOptions): Promise<api.ProcessAnswer> {
    const { allowUnrecorded = false, ...declarations } = options ?? {};
    const command = { ...declarations, allow_unrecorded: allowUnrecorded, process: tag };
    return send(this.#cluster, processCommand(name, "rerun", command));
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
    return wholeList(this.#cluster, "cancellations", call);
  }

  // Reads and subscriptions.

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
      return new Found(this.#events("/v1/events", all, { ...filterOf(this.#cluster, all), ...rowOf(all) }));
    }
    checkOptions("read", more, ["from", ...readOptionNames]);
    return new FoundInStream(this.#events(`${streamPath(what)}/events`, more, { from: more.from }));
  }

  /**
   * Reads the events that match any item. `streams`, `category` and `stream_prefix` restrict the search, so that
   * the token needs read permission only for those streams.
   */
  query<E extends AnyEvent = AnyEvent>(
    items: readonly api.QueryItem[] | api.Query,
    options: ReadOptions & { after?: Place } = {},
  ): Found<Recorded<E>> {
    checkOptions("query", options, ["after", ...readOptionNames]);
    const query = queryOf(items);
    this.#cluster.settings.pinned.checkQuery(query);
    return new Found(this.#events("/v1/query", options, {}, { query }));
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

  /**
   * Yields the result of `rowsPage` now, and again whenever it has changed, without downloading the other rows. The loop
   * ends only by `break` or an exception.
   */
  followPage<S = unknown>(
    projection: string,
    options: FollowPageOptions = {},
  ): AsyncGenerator<RowsPage<S>, never, void> {
    return followPage<S>(this.#cluster, projection, options);
  }

  #store(checkpoint: string | CheckpointStore | undefined): CheckpointStore | undefined {
    return typeof checkpoint === "string" ? this.#platform.checkpoint(checkpoint) : checkpoint;
  }

  // Decisions, workers and workflows.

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

  /**
   * Returns the state of an aggregate, and the position at which it was read. The read is linearizable, or a session read.
   *
   * If deciding is slow or has side effects, as a call to a language model does, pass the result's `read` to `append` as
   * `decidedOn`.
   */
  load<E extends AnyEvent, S>(aggregate: Aggregate<E, S>, options: LoadOptions): Promise<Loaded<S>> {
    return load(this.#cluster, aggregate, options);
  }

  /**
   * Returns the selected events that were appended since a read, and a new read that includes them.
   *
   * If selected events were erased, deleted or upcast, or the log was restored, new events do not describe the change. It
   * then throws `ConditionFailed` or `LogChanged`, and you must load the state again.
   */
  missed<E extends AnyEvent = AnyEvent>(read: string, options: CallOptions = {}): Promise<Missed<E>> {
    return missed(this.#cluster, read, options);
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
    handle: Handler<E, TimerChange>,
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
    return define(this, this.#cluster, name, options);
  }

  /**
   * Runs a worker for a durable workflow (process), with one instance per tag such as `order:7`. Each step's result is
   * stored as an event. After a crash or a wait, the function is replayed from the start, and completed steps return
   * their stored results. Code outside steps must therefore not depend on the clock, random values or mutable
   * configuration.
   *
   * A {@link Failure} ends the process, and any other exception causes a retry. Like `work`, the call never returns.
   */
  process<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent, A extends AnyEvent = AnyEvent>(
    name: string,
    run: (p: Process<B, H, A>) => Promise<unknown>,
    options: ProcessOptions<B, H>,
  ): Promise<never> {
    return work(this, this.#cluster, name, run, options);
  }

  // Reads of single events, names and counts.

  /** Returns the event at a position of the log, or throws `NotFound`. */
  event<E extends AnyEvent = AnyEvent>(position: number, options?: LookupOptions): Promise<Recorded<E>> {
    return readEvent(this.#cluster, apiPath("events", position), options, position);
  }

  /** Returns the event with a version of a stream, or throws `NotFound`. */
  eventAt<E extends AnyEvent = AnyEvent>(
    stream: string,
    version: number,
    options?: LookupOptions,
  ): Promise<Recorded<E>> {
    return readEvent(this.#cluster, apiPath("streams", stream, "events", version), options);
  }

  /** Returns the event with an id in a stream, or throws `NotFound`. */
  eventById<E extends AnyEvent = AnyEvent>(stream: string, id: string, options?: LookupOptions): Promise<Recorded<E>> {
    return readEvent(this.#cluster, apiPath("streams", stream, "ids", id), options);
  }

  /** Returns all row changes that the event at a position caused. */
  eventChanges(position: number, options?: CallOptions): Promise<Omit<api.Effects, "next">> {
    return eventChanges(this.#cluster, position, options);
  }

  /** Returns the delivery status of the event at a position in each consumer group. */
  async eventGroups(position: number, options?: CallOptions): Promise<api.Handlings> {
    return send(
      this.#cluster,
      eventCall(apiPath("events", position, "groups"), position, signalOf("eventGroups", options)),
    );
  }

  /** Returns a signed proof that the event at a position is in the log. The client does not verify it; the CLI can. */
  async receipt(position: number, options?: CallOptions): Promise<string> {
    const call = eventCall(apiPath("receipts", position), position, signalOf("receipt", options));
    return (await this.#cluster.request(call)).text;
  }

  /** Returns the current version of a stream, or 0 if the stream does not exist. */
  head(stream: string, options?: CallOptions): Promise<number> {
    return streamVersion(this.#cluster, stream, options);
  }

  /** Lists streams and their versions, ordered by name. */
  streams(options: ListOptions = {}): Found<api.StreamPage["streams"][number]> {
    return listStreams(this.#cluster, options);
  }

  /** Lists the event types, tags or categories in use, with their event counts. */
  names(kind: "type" | "tag" | "category", options: ListOptions = {}): Found<api.Names["names"][number]> {
    return listNames(this.#cluster, kind, options);
  }

  /** Counts the events that match a filter, in total and per time bucket. */
  count(options: CountOptions = {}): Promise<api.Counts> {
    return countEvents(this.#cluster, options);
  }

  /** Returns the name and the permissions of the client's token. */
  async whoAmI(options?: CallOptions): Promise<api.Identity> {
    return send(this.#cluster, { path: "/v1/whoami", signal: signalOf("whoAmI", options) });
  }

  // Reads of projection rows and stream states.

  /**
   * Returns a row of a projection, or throws `NotFound`. If `failed` is set, the row stopped at an event that could not be
   * applied, and its state is out of date. `origins` adds the events that set each value.
   */
  row<S = unknown>(
    projection: string,
    key: string,
    options: StateOptions & { origins?: boolean } = {},
  ): Promise<Omit<api.RowState, "state"> & { state: S }> {
    return readRow(this.#cluster, projection, key, options);
  }

  /**
   * Iterates over the rows of a projection in key order, all as of the same position. With `index`, each page is current,
   * so a row whose indexed fields change meanwhile may be missed or repeated.
   */
  rows<S = unknown>(projection: string, options: RowsOptions = {}): FoundRows<RowOf<S>> {
    return listRows(this.#cluster, projection, options);
  }

  /** Returns one page of rows, for cursor-based pagination. */
  rowsPage<S = unknown>(projection: string, options: RowsPageOptions = {}): Promise<RowsPage<S>> {
    return rowsPage(this.#cluster, projection, options);
  }

  /** Iterates over the events of a row, oldest first, each with the state after it. */
  rowHistory(
    projection: string,
    key: string,
    options: Pick<StateOptions, "minPosition" | "local" | "signal"> & { after?: Place } = {},
  ): Found<api.RowHistory["history"][number]> {
    return rowHistory(this.#cluster, projection, key, options);
  }

  /** Returns the data of a stream's events, merged in order (RFC 7396). It needs no projection. */
  streamState<S = unknown>(
    stream: string,
    options: StateOptions & { origins?: boolean } = {},
  ): Promise<Omit<api.StreamState, "state"> & { state: S }> {
    return streamState(this.#cluster, stream, options);
  }

  // Definition and status of projections.

  /**
   * Creates or updates a projection, and waits until it is live. It is idempotent. An invalid one throws `BadDefinition`.
   *
   * The rules receive the schema versions that this client pins, unless the definition states others in `schemas`.
   *
   * If new rules need more of deleted events than was retained, and totals would lose their contribution, the node rejects
   * the change with the code `drops-deleted`, unless `dropDeleted` is set. Nodes before 0.8 do not ask.
   */
  async defineProjection(
    name: string,
    definition: api.Definition,
    options: DefineProjectionOptions = {},
  ): Promise<api.Defined> {
    checkOptions("defineProjection", options, ["wait", "force", "dropDeleted", "signal"]);
    const { wait = true, force, dropDeleted, signal } = options;
    const path = withQuery(apiPath("projections", name), {
      force: force || undefined,
      drop_deleted: dropDeleted || undefined,
    });
    const defined = await send<api.Defined>(this.#cluster, writeCall("PUT", path, definition, signal));
    if (!wait || defined.state === "live") return defined;
    await this.waitLive(name, defined.generation, { signal });
    return { ...defined, state: "live" };
  }

  /**
   * Waits until a generation (one build) of a projection serves reads and enforces its guards. It throws a `CairnError` with
   * the code `not-live` if another definition has replaced it, or if an event blocks it. A later build of the same
   * definition, such as the one that an erasure starts, counts as that generation. So does the live generation if it has
   * that definition and the build is dropped.
   */
  async waitLive(name: string, generation: number, options?: CallOptions): Promise<void> {
    const signal = signalOf("waitLive", options);
    const call = { path: apiPath("projections", name), headers: { "cairn-awaited": String(generation) }, signal };
    await poll(
      () => send<api.Projection>(this.#cluster, call),
      (status) => isLive(status, generation),
      signal,
    );
  }

  /** Applies a definition to stored events for a limited time and returns the first rows. It stores nothing. */
  tryProjection(definition: api.Definition, options: TryOptions = {}): Promise<api.Attempt> {
    return tryProjection(this.#cluster, definition, options);
  }

  /** Returns the definition and the status of a projection. */
  async projection(name: string, options?: CallOptions): Promise<api.Projection> {
    return send(this.#cluster, { path: apiPath("projections", name), signal: signalOf("projection", options) });
  }

  /** Returns all projections, ordered by name. */
  async projections(options?: CallOptions): Promise<api.Projection[]> {
    const call = { path: "/v1/projections", signal: signalOf("projections", options) };
    return (await send<api.Projections>(this.#cluster, call)).projections;
  }

  /** Deletes a projection with its rows and guards. `NotFound` can also mean that a retried attempt deleted it. */
  async deleteProjection(name: string, options?: CallOptions): Promise<void> {
    return send(
      this.#cluster,
      writeCall("DELETE", apiPath("projections", name), undefined, signalOf("deleteProjection", options)),
    );
  }

  // The schema registry.

  /**
   * Registers the next schema version of an event type permanently, and waits until it is active, which may require
   * rebuilding projections. It is idempotent.
   */
  async registerSchema(
    type: string,
    version: number,
    registration: api.Registration,
    options: RegisterSchemaOptions = {},
  ): Promise<api.Registered> {
    checkOptions("registerSchema", options, ["wait", "force", "dropDeleted", "signal"]);
    const { wait = true, force, dropDeleted, signal } = options;
    const path = withQuery(apiPath("types", type, "schemas", version), {
      stop_rows: force || undefined,
      drop_deleted: dropDeleted?.join(",") || undefined,
    });
    const registered = await send<api.Registered>(this.#cluster, writeCall("PUT", path, registration, signal));
    if (!wait || !registered.pending) return registered;
    if (registered.release) {
      const call = { path: apiPath("releases", registered.release), signal };
      await poll(() => send<api.ReleaseStatus>(this.#cluster, call), isReleased, signal);
    } else {
      await poll(
        () => this.types({ signal }),
        (types) => isActive(types, type, version),
        signal,
      );
    }
    return { ...registered, pending: false };
  }

  /** Reports how a schema would affect stored events, projections and writers. It registers nothing. */
  async trySchema(
    type: string,
    version: number,
    registration: api.Registration,
    options?: CallOptions,
  ): Promise<api.SchemaTrial> {
    const path = `${apiPath("types", type, "schemas", version)}?dry_run=true`;
    return send(this.#cluster, {
      ...writeCall("PUT", path, registration, signalOf("trySchema", options)),
      write: false,
    });
  }

  /** Returns a schema version as it was registered. */
  async schema(type: string, version: number, options?: CallOptions): Promise<api.Registration> {
    return send(this.#cluster, {
      path: apiPath("types", type, "schemas", version),
      signal: signalOf("schema", options),
    });
  }

  /** Returns the event types that have schemas, with their versions. */
  async types(options?: CallOptions): Promise<api.Types["types"]> {
    const call = { path: "/v1/types", signal: signalOf("types", options) };
    return (await send<api.Types>(this.#cluster, call)).types;
  }

  // Deletion and expiry of streams, and erasure of payloads.

  /** Permanently deletes a stream. Use `truncate` to delete only its oldest events. */
  delete(stream: string, options: DeleteOptions = {}): Promise<api.Deletion> {
    return deleteStream(this.#cluster, stream, options);
  }

  /** Permanently deletes every stream whose name begins with `prefix`. It works in batches, so repeat it after an error. */
  deleteStreams(prefix: string, options: DeleteStreamsOptions = {}): Promise<api.PrefixDeletion> {
    return deleteStreams(this.#cluster, prefix, options);
  }

  /** Permanently deletes the events of a stream whose versions are below `before`. */
  truncate(stream: string, options: TruncateOptions): Promise<api.Deletion> {
    return truncate(this.#cluster, stream, options);
  }

  /** Reports what `delete` or `truncate` would remove. It changes nothing. */
  async planDeletion(stream: string, options: DeleteOptions = {}): Promise<api.DeletionPlan> {
    return send(this.#cluster, deleteCall(stream, options, true));
  }

  /**
   * Deletes each stream of a category a duration after its last event, such as `"30d"`. `null` removes the rule. It requires
   * admin permission.
   */
  expire(category: string, after: string, options?: CallOptions): Promise<api.ExpiryRule>;
  expire(category: string, after: null, options?: CallOptions): Promise<undefined>;
  expire(category: string, after: string | null, options?: CallOptions): Promise<api.ExpiryRule | undefined> {
    const signal = signalOf("expire", options);
    const path = apiPath("expiry", category);
    return send(
      this.#cluster,
      after === null ? { method: "DELETE", path, write: true, signal } : slowWriteCall("PUT", path, { after }, signal),
    );
  }

  /** Reports how many streams an expiry rule would delete now. It changes nothing. */
  async planExpiry(category: string, after: string, options?: CallOptions): Promise<api.ExpiryRule> {
    const path = `${apiPath("expiry", category)}?dry_run=true`;
    return send(this.#cluster, {
      ...slowWriteCall("PUT", path, { after }, signalOf("planExpiry", options)),
      write: false,
    });
  }

  /** Returns all expiry rules. */
  async expiry(options?: CallOptions): Promise<api.Expiry> {
    return send(this.#cluster, { path: "/v1/expiry", signal: signalOf("expiry", options) });
  }

  /**
   * Permanently erases the data and metadata of the selected events. Stream names, types, ids, tags and `reason` remain in
   * the log, so they must not contain personal data.
   */
  async erase(request: api.ErasureRequest, options: EraseOptions = {}): Promise<api.Erasure> {
    checkOptions("erase", options, ["endProcesses", "wait", "key", "signal"]);
    const { wait, key = newId(), signal } = options;
    const body = erasureBody(request, options);
    const call = slowWriteCall("POST", "/v1/erasures", body, signal);
    const erasure = await send<api.Erasure>(this.#cluster, {
      ...call,
      headers: { "idempotency-key": key },
      place: highest(request.positions),
    }).catch(explainEndProcesses);
    return wait ? awaitErasure(this, body, erasure, signal) : erasure;
  }

  /** Reports what `erase` would erase, and the affected projections, groups and processes. It changes nothing. */
  planErasure(request: api.ErasureRequest, options: PlanErasureOptions = {}): Promise<api.ErasurePlan> {
    return planErasure(this.#cluster, request, options);
  }

  /** Returns an erasure with the progress of each node. */
  async erasure(id: string, options?: CallOptions): Promise<api.Erasure> {
    return send(this.#cluster, { path: apiPath("erasures", id), signal: signalOf("erasure", options) });
  }

  /** Returns all erasures, oldest first, without their progress. */
  async erasures(options?: CallOptions): Promise<api.Erasure[]> {
    const call = { path: "/v1/erasures", signal: signalOf("erasures", options) };
    return wholeList(this.#cluster, "erasures", call);
  }

  // Management of consumer groups and their parked (dead-lettered) events.

  /** Creates or updates a consumer group, such as `{ match: { category: "order" }, start: "beginning" }`. */
  async defineGroup(name: string, definition: api.GroupDefinition, options?: CallOptions): Promise<api.Group> {
    return send(this.#cluster, writeCall("PUT", apiPath("groups", name), definition, signalOf("defineGroup", options)));
  }

  /** Returns the definition and the backlog of a group. */
  async group(name: string, options?: CallOptions): Promise<api.Group> {
    return send(this.#cluster, { path: apiPath("groups", name), signal: signalOf("group", options) });
  }

  /** Lists all groups, ordered by name. */
  groups(options?: CallOptions): Found<api.Group> {
    return list(this.#cluster, "groups", { path: "/v1/groups", signal: signalOf("groups", options) });
  }

  /** Deletes a group and its progress. `NotFound` can also mean that a retried attempt deleted it. */
  async deleteGroup(name: string, options?: CallOptions): Promise<void> {
    return send(
      this.#cluster,
      writeCall("DELETE", apiPath("groups", name), undefined, signalOf("deleteGroup", options)),
    );
  }

  /** Stops deliveries. Workers can still acknowledge the events that they have. */
  async pauseGroup(name: string, options?: CallOptions): Promise<api.Group> {
    return send(
      this.#cluster,
      writeCall("POST", apiPath("groups", name, "pause"), {}, signalOf("pauseGroup", options)),
    );
  }

  /** Resumes the deliveries of a paused group. */
  async resumeGroup(name: string, options?: CallOptions): Promise<api.Group> {
    return send(
      this.#cluster,
      writeCall("POST", apiPath("groups", name, "resume"), {}, signalOf("resumeGroup", options)),
    );
  }

  /** Restarts a group after `{ position }` or from `{ time }`, once no event is in flight. It discards the parked events. */
  async seekGroup(name: string, to: api.GroupSeek, options?: CallOptions): Promise<api.Group> {
    const call = slowWriteCall("POST", apiPath("groups", name, "seek"), to, signalOf("seekGroup", options));
    return send(this.#cluster, { ...call, once: true, place: part(to.position) }); // a second seek would redeliver events again
  }

  /** Lists the parked events of a group with their reasons, in log order. */
  parked(group: string, options?: CallOptions): Found<api.ParkedEvent> {
    return list(this.#cluster, "parked", {
      path: apiPath("groups", group, "parked"),
      signal: signalOf("parked", options),
    });
  }

  /** Lists the events that are waiting for a retry, earliest first. */
  delayed(group: string, options?: CallOptions): Found<api.DelayedEvent> {
    return list(this.#cluster, "delayed", {
      path: apiPath("groups", group, "delayed"),
      signal: signalOf("delayed", options),
    });
  }

  /** Redelivers the parked events at these positions, or `"all"`. Returns their number. */
  async retryParked(group: string, positions: readonly number[] | "all", options?: CallOptions): Promise<number> {
    return resolveParked(
      this.#cluster,
      apiPath("groups", group, "parked", "retry"),
      positions,
      signalOf("retryParked", options),
    );
  }

  /** Acknowledges the parked events at these positions, or `"all"`, without handling them. Returns their number. */
  async dropParked(group: string, positions: readonly number[] | "all", options?: CallOptions): Promise<number> {
    return resolveParked(
      this.#cluster,
      apiPath("groups", group, "parked", "drop"),
      positions,
      signalOf("dropParked", options),
    );
  }

  // The cluster and the connection.

  /** Returns the position of the latest event, as `position@log`. Pass it as `after` to subscribe to new events only. */
  async position(): Promise<string> {
    const { position, log } = await this.#cluster.request({ path: "/v1/types" }); // this route requires no permission
    return `${position}@${log}`;
  }

  /** Whether the client was created with the option `sessionReads`. */
  get sessionReads(): boolean {
    return this.#cluster.settings.sessionReads;
  }

  /**
   * Returns a short text that covers everything that this client has written or read. Pass it to `resumeSession` in another
   * process, for example through a cookie. It grants no access.
   */
  sessionToken(): string {
    return this.#cluster.session.token();
  }

  /**
   * Makes all later session reads of this client reflect what a `sessionToken` covers. An empty token has no effect.
   *
   * The token may come from an untrusted source, because a forged one does not affect other calls. It throws `InvalidRequest`,
   * or `LogChanged` if a restore has lost its position or it is from another cluster. Discard the token then, and continue.
   */
  async resumeSession(token: string | null | undefined, options?: CallOptions): Promise<void> {
    const signal = signalOf("resumeSession", options);
    if (token) await this.#cluster.session.resume(token, signal);
  }

  /** Returns the status of the cluster, as one node sees it. */
  cluster(): Promise<api.Cluster> {
    return send(this.#cluster, { path: "/v1/cluster" });
  }

  /**
   * Sends any other request of the API, such as `request("GET", "/v1/projections")`, and returns the
   * response. A POST that may have succeeded is not repeated, unless it has an Idempotency-Key header. Neither
   * is a change to the cluster's size or members.
   */
  async request<T = unknown>(
    method: "GET" | "PUT" | "POST" | "DELETE",
    path: string,
    body?: unknown,
    options: RequestOptions = {},
  ): Promise<T> {
    return send(this.#cluster, rawCall(this.#cluster, method, path, body, options));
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
