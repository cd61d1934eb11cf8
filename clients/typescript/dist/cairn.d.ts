import type { Aggregate } from "./aggregate.js";
import type * as api from "./api.js";
import type { CheckpointStore } from "./checkpoint.js";
import type { AnyDecider, Decision, Loaded, LoadOptions, Missed } from "./decider.js";
import { type CallOptions } from "./endpoints.js";
import { type AnyEvent, type Filter, type NewEvent, type OfRow, type ReadOptions, type Recorded } from "./events.js";
import { type FollowOptions } from "./follow.js";
import { type FollowPageOptions } from "./followpage.js";
import { type FollowRowsOptions, type RowBatch } from "./followrows.js";
import { type Place } from "./history.js";
import { type CountOptions, type ListOptions, type LookupOptions } from "./lookups.js";
import { type NewTimer, type TimerChange, type Unless } from "./newtimer.js";
import { type ProcessOptions } from "./process.js";
import type { Process } from "./processapi.js";
import { type RerunOptions, type StepVerdict } from "./processcommands.js";
import { type ProcessStatus } from "./processstatus.js";
import { type DefineProjectionOptions, type RegisterSchemaOptions, type TryOptions } from "./projections.js";
import { type RequestOptions } from "./rawcall.js";
import { Found, FoundInStream, type FoundRows } from "./reading.js";
import { type DeleteOptions, type DeleteStreamsOptions, type EraseOptions, type PlanErasureOptions, type TruncateOptions } from "./removals.js";
import { type RowOf, type RowsOptions, type RowsPage, type RowsPageOptions, type StateOptions } from "./rows.js";
import type { Delivery } from "./settling.js";
import type { Transport } from "./transport.js";
import { type Handler, type WorkOptions } from "./work.js";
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
export declare abstract class Client<Events extends AnyEvent = AnyEvent> {
    #private;
    protected constructor(platform: Platform, given?: string | Options);
    /**
     * Appends events atomically, and returns once a quorum has synced them to disk. The client's retries never duplicate
     * events. To make your own retries idempotent, pass event IDs or a `key`.
     *
     * Events that were read are copied to `stream`. A new event that names another stream is stored there, with a
     * warning.
     */
    append<E extends Events>(stream: string, events: NewEvent<E> | readonly NewEvent<E>[], options?: AppendOptions): Promise<api.Appended>;
    /** Appends events atomically, each to the stream that it names. */
    append<E extends Events>(events: NewEvent<E> | readonly NewEvent<E>[], options?: AppendOptions): Promise<api.Appended>;
    /**
     * Schedules an append (a timer) for a date, or after a duration such as `15m` or `2d`. The cluster appends the events
     * once, if the conditions hold at that time, even if the application has exited.
     *
     * Calls with the same key create one timer. Reusing the key with a different date throws `IdReused` (see
     * `rescheduleTimer`), or `AlreadySettled` once the timer has finished. A retry that computes `now + delay` again is
     * an exception: if the new date is not earlier, and the delay is within one minute of the first call's, the result is
     * the existing timer with its original date.
     */
    appendAt<E extends Events>(when: Date | string, stream: string, events: NewEvent<E> | readonly NewEvent<E>[], options?: TimerOptions): Promise<api.TimerSet>;
    appendAt<E extends Events>(when: Date | string, events: NewEvent<E> | readonly NewEvent<E>[], options?: TimerOptions): Promise<api.TimerSet>;
    /**
     * Replaces the timer `id` with a new one, and returns it for the next change. The arguments are those of `appendAt`, except
     * that the key is derived from `id`, so a timer has at most one replacement, even with concurrent calls. It throws
     * `AlreadySettled` if the old timer has finished, was cancelled or erased, or has a different replacement.
     *
     * The replacement is atomic, and the call is safe to repeat. Below cluster version 9 it takes several requests, so
     * both timers may be pending until an interrupted call is repeated.
     */
    rescheduleTimer<E extends Events>(id: string, when: Date | string, stream: string, events: NewEvent<E> | readonly NewEvent<E>[], options?: Omit<TimerOptions, "key">): Promise<api.TimerSet>;
    rescheduleTimer<E extends Events>(id: string, when: Date | string, events: NewEvent<E> | readonly NewEvent<E>[], options?: Omit<TimerOptions, "key">): Promise<api.TimerSet>;
    /** Lists the pending timers, earliest first. */
    timers(signal?: AbortSignal): Found<api.Timer>;
    /** Lists the timers whose append was rejected, newest first. `unexpected` omits those whose own condition failed. */
    refusedTimers(options?: CallOptions & {
        unexpected?: boolean | undefined;
    }): Found<api.Timer>;
    /** Returns a pending or finished timer. */
    timer(id: string): Promise<api.Timer>;
    /** Cancels a timer. It throws {@link AlreadySettled} if the timer has finished. */
    cancelTimer(id: string): Promise<api.Timer>;
    /**
     * Cancels the process with a tag such as `order:71`: no new step starts, and its compensations run. The response
     * describes what will happen. It throws {@link ConditionFailed} if the process cannot be cancelled in its current
     * state.
     */
    cancelProcess(name: string, tag: string, reason: string): Promise<api.ProcessAnswer>;
    /** Terminates a process permanently, without running its compensations. */
    endProcess(name: string, tag: string, reason?: string): Promise<api.ProcessAnswer>;
    /** Wakes a sleeping process. A wait with a time limit times out. */
    wakeProcess(name: string, tag: string): Promise<api.ProcessAnswer>;
    /** Resumes a process that is parked or waiting for a retry. `step` resolves a `doOnce` step with an unknown outcome. */
    retryProcess(name: string, tag: string, step?: StepVerdict): Promise<api.ProcessAnswer>;
    /**
     * Runs a failed process again, with the same tag and start event. Completed steps keep their results, except for those
     * that `options` names, which run again with new idempotency keys. It requires cluster version 11.
     */
    rerunProcess(name: string, tag: string, options?: RerunOptions): Promise<api.ProcessAnswer>;
    /**
     * Returns the status of the process with a tag such as `order:7`, scanning its group's parked and delayed events. It throws
     * `NotFound` if the process has ended or has not recorded anything yet.
     */
    processStatus(name: string, tag: string, options?: CallOptions): Promise<ProcessStatus>;
    /** Lists the processes that were cancelled and have not finished their compensations. */
    processCancellations(name: string, options?: CallOptions): Promise<api.ProcessCancellations["cancellations"]>;
    /**
     * Reads the events of a stream, starting at version `from`. Iteration throws {@link NotFound} if the stream does not
     * exist. The result's `version` is the version of the stream.
     */
    read<E extends AnyEvent = AnyEvent>(stream: string, options?: ReadOptions & {
        from?: number;
    }): FoundInStream<Recorded<E>>;
    /** Reads the events of all streams. */
    read<E extends AnyEvent = AnyEvent>(): Found<Recorded<E>>;
    /** Reads the events of all streams that match a filter. */
    read<E extends AnyEvent = AnyEvent>(filter: Filter & OfRow & ReadOptions & {
        after?: Place;
    }): Found<Recorded<E>>;
    /**
     * Reads the events that match any item. `streams`, `category` and `stream_prefix` restrict the search, so that
     * the token needs read permission only for those streams.
     */
    query<E extends AnyEvent = AnyEvent>(items: readonly api.QueryItem[] | api.Query, options?: ReadOptions & {
        after?: Place;
    }): Found<Recorded<E>>;
    /**
     * Subscribes to events: yields the stored ones, then new ones as they are appended. The loop ends only by `break` or
     * an exception.
     */
    follow<E extends AnyEvent = AnyEvent>(options?: FollowOptions): AsyncGenerator<Recorded<E>, never, void>;
    /**
     * Subscribes to a projection: yields all rows first, then the rows that change. After an erasure, a new definition or a
     * restore, it starts over with a batch that has `reset` set. The loop ends only by `break` or an exception.
     */
    followRows<S = unknown>(projection: string, options?: FollowRowsOptions): AsyncGenerator<RowBatch<S>, never, void>;
    /**
     * Yields the result of `rowsPage` now, and again whenever it has changed, without downloading the other rows. The loop
     * ends only by `break` or an exception.
     */
    followPage<S = unknown>(projection: string, options?: FollowPageOptions): AsyncGenerator<RowsPage<S>, never, void>;
    /**
     * Handles a command: folds the selected events into a state, calls `decide`, and appends its events if the selection
     * is unchanged. After a conflict, it reads and decides again.
     *
     * This client's decisions that compete for a stream or a query run in arrival order. If one takes longer than a
     * second, the others stop waiting for it.
     */
    decide<E extends AnyEvent, S>(decider: AnyDecider<E, S>): Promise<Decision<S>>;
    /**
     * Returns the state of an aggregate, and the position at which it was read. The read is linearizable, or a session read.
     *
     * If deciding is slow or has side effects, as a call to a language model does, pass the result's `read` to `append` as
     * `decidedOn`.
     */
    load<E extends AnyEvent, S>(aggregate: Aggregate<E, S>, options: LoadOptions): Promise<Loaded<S>>;
    /**
     * Returns the selected events that were appended since a read, and a new read that includes them.
     *
     * If selected events were erased, deleted or upcast, or the log was restored, new events do not describe the change. It
     * then throws `ConditionFailed` or `LogChanged`, and you must load the state again.
     */
    missed<E extends AnyEvent = AnyEvent>(read: string, options?: CallOptions): Promise<Missed<E>>;
    /**
     * Runs a worker of a consumer group. The events that the handler returns are appended exactly once, even if a crash
     * causes a redelivery. If they are rejected permanently, the delivered event is parked (dead-lettered). If the
     * handler throws, the event is redelivered.
     *
     * The call never returns. It throws the signal's reason, or a permanent error from the cluster.
     */
    work<E extends AnyEvent = AnyEvent>(group: string, handle: Handler<E, TimerChange>, options?: WorkOptions<E>): Promise<never>;
    /**
     * Defines a durable workflow (process) without running a worker. Only events that are appended after the first
     * definition start a process, so await this before the application accepts requests. It takes the options of
     * `process`, which also creates the definition but does not return.
     */
    defineProcess<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent>(name: string, options: ProcessOptions<B, H>): Promise<void>;
    /**
     * Runs a worker for a durable workflow (process), with one instance per tag such as `order:7`. Each step's result is
     * stored as an event. After a crash or a wait, the function is replayed from the start, and completed steps return
     * their stored results. Code outside steps must therefore not depend on the clock, random values or mutable
     * configuration.
     *
     * A {@link Failure} ends the process, and any other exception causes a retry. Like `work`, the call never returns.
     */
    process<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent, A extends AnyEvent = AnyEvent>(name: string, run: (p: Process<B, H, A>) => Promise<unknown>, options: ProcessOptions<B, H>): Promise<never>;
    /** Returns the event at a position of the log, or throws `NotFound`. */
    event<E extends AnyEvent = AnyEvent>(position: number, options?: LookupOptions): Promise<Recorded<E>>;
    /** Returns the event with a version of a stream, or throws `NotFound`. */
    eventAt<E extends AnyEvent = AnyEvent>(stream: string, version: number, options?: LookupOptions): Promise<Recorded<E>>;
    /** Returns the event with an id in a stream, or throws `NotFound`. */
    eventById<E extends AnyEvent = AnyEvent>(stream: string, id: string, options?: LookupOptions): Promise<Recorded<E>>;
    /** Returns all row changes that the event at a position caused. */
    eventChanges(position: number, options?: CallOptions): Promise<Omit<api.Effects, "next">>;
    /** Returns the delivery status of the event at a position in each consumer group. */
    eventGroups(position: number, options?: CallOptions): Promise<api.Handlings>;
    /** Returns a signed proof that the event at a position is in the log. The client does not verify it; the CLI can. */
    receipt(position: number, options?: CallOptions): Promise<string>;
    /** Returns the current version of a stream, or 0 if the stream does not exist. */
    head(stream: string, options?: CallOptions): Promise<number>;
    /** Lists streams and their versions, ordered by name. */
    streams(options?: ListOptions): Found<api.StreamPage["streams"][number]>;
    /** Lists the event types, tags or categories in use, with their event counts. */
    names(kind: "type" | "tag" | "category", options?: ListOptions): Found<api.Names["names"][number]>;
    /** Counts the events that match a filter, in total and per time bucket. */
    count(options?: CountOptions): Promise<api.Counts>;
    /** Returns the name and the permissions of the client's token. */
    whoAmI(options?: CallOptions): Promise<api.Identity>;
    /**
     * Returns a row of a projection, or throws `NotFound`. If `failed` is set, the row stopped at an event that could not be
     * applied, and its state is out of date. `origins` adds the events that set each value.
     */
    row<S = unknown>(projection: string, key: string, options?: StateOptions & {
        origins?: boolean;
    }): Promise<Omit<api.RowState, "state"> & {
        state: S;
    }>;
    /**
     * Iterates over the rows of a projection in key order, all as of the same position. With `index`, each page is current,
     * so a row whose indexed fields change meanwhile may be missed or repeated.
     */
    rows<S = unknown>(projection: string, options?: RowsOptions): FoundRows<RowOf<S>>;
    /** Returns one page of rows, for cursor-based pagination. */
    rowsPage<S = unknown>(projection: string, options?: RowsPageOptions): Promise<RowsPage<S>>;
    /** Iterates over the events of a row, oldest first, each with the state after it. */
    rowHistory(projection: string, key: string, options?: Pick<StateOptions, "minPosition" | "local" | "signal"> & {
        after?: Place;
    }): Found<api.RowHistory["history"][number]>;
    /** Returns the data of a stream's events, merged in order (RFC 7396). It needs no projection. */
    streamState<S = unknown>(stream: string, options?: StateOptions & {
        origins?: boolean;
    }): Promise<Omit<api.StreamState, "state"> & {
        state: S;
    }>;
    /**
     * Creates or updates a projection, and waits until it is live. It is idempotent. An invalid one throws `BadDefinition`.
     *
     * The rules receive the schema versions that this client pins, unless the definition states others in `schemas`.
     *
     * If new rules need more of deleted events than was retained, and totals would lose their contribution, the node rejects
     * the change with the code `drops-deleted`, unless `dropDeleted` is set. Nodes before 0.8 do not ask.
     */
    defineProjection(name: string, definition: api.Definition, options?: DefineProjectionOptions): Promise<api.Defined>;
    /**
     * Waits until a generation (one build) of a projection serves reads and enforces its guards. It throws a `CairnError` with
     * the code `not-live` if another definition has replaced it, or if an event blocks it. A later build of the same
     * definition, such as the one that an erasure starts, counts as that generation. So does the live generation if it has
     * that definition and the build is dropped.
     */
    waitLive(name: string, generation: number, options?: CallOptions): Promise<void>;
    /** Applies a definition to stored events for a limited time and returns the first rows. It stores nothing. */
    tryProjection(definition: api.Definition, options?: TryOptions): Promise<api.Attempt>;
    /** Returns the definition and the status of a projection. */
    projection(name: string, options?: CallOptions): Promise<api.Projection>;
    /** Returns all projections, ordered by name. */
    projections(options?: CallOptions): Promise<api.Projection[]>;
    /** Deletes a projection with its rows and guards. `NotFound` can also mean that a retried attempt deleted it. */
    deleteProjection(name: string, options?: CallOptions): Promise<void>;
    /**
     * Registers the next schema version of an event type permanently, and waits until it is active, which may require
     * rebuilding projections. It is idempotent.
     */
    registerSchema(type: string, version: number, registration: api.Registration, options?: RegisterSchemaOptions): Promise<api.Registered>;
    /** Reports how a schema would affect stored events, projections and writers. It registers nothing. */
    trySchema(type: string, version: number, registration: api.Registration, options?: CallOptions): Promise<api.SchemaTrial>;
    /** Returns a schema version as it was registered. */
    schema(type: string, version: number, options?: CallOptions): Promise<api.Registration>;
    /** Returns the event types that have schemas, with their versions. */
    types(options?: CallOptions): Promise<api.Types["types"]>;
    /** Permanently deletes a stream. Use `truncate` to delete only its oldest events. */
    delete(stream: string, options?: DeleteOptions): Promise<api.Deletion>;
    /** Permanently deletes every stream whose name begins with `prefix`. It works in batches, so repeat it after an error. */
    deleteStreams(prefix: string, options?: DeleteStreamsOptions): Promise<api.PrefixDeletion>;
    /** Permanently deletes the events of a stream whose versions are below `before`. */
    truncate(stream: string, options: TruncateOptions): Promise<api.Deletion>;
    /** Reports what `delete` or `truncate` would remove. It changes nothing. */
    planDeletion(stream: string, options?: DeleteOptions): Promise<api.DeletionPlan>;
    /**
     * Deletes each stream of a category a duration after its last event, such as `"30d"`. `null` removes the rule. It requires
     * admin permission.
     */
    expire(category: string, after: string, options?: CallOptions): Promise<api.ExpiryRule>;
    expire(category: string, after: null, options?: CallOptions): Promise<undefined>;
    /** Reports how many streams an expiry rule would delete now. It changes nothing. */
    planExpiry(category: string, after: string, options?: CallOptions): Promise<api.ExpiryRule>;
    /** Returns all expiry rules. */
    expiry(options?: CallOptions): Promise<api.Expiry>;
    /**
     * Permanently erases the data and metadata of the selected events. Stream names, types, ids, tags and `reason` remain in
     * the log, so they must not contain personal data.
     */
    erase(request: api.ErasureRequest, options?: EraseOptions): Promise<api.Erasure>;
    /** Reports what `erase` would erase, and the affected projections, groups and processes. It changes nothing. */
    planErasure(request: api.ErasureRequest, options?: PlanErasureOptions): Promise<api.ErasurePlan>;
    /** Returns an erasure with the progress of each node. */
    erasure(id: string, options?: CallOptions): Promise<api.Erasure>;
    /** Returns all erasures, oldest first, without their progress. */
    erasures(options?: CallOptions): Promise<api.Erasure[]>;
    /** Creates or updates a consumer group, such as `{ match: { category: "order" }, start: "beginning" }`. */
    defineGroup(name: string, definition: api.GroupDefinition, options?: CallOptions): Promise<api.Group>;
    /** Returns the definition and the backlog of a group. */
    group(name: string, options?: CallOptions): Promise<api.Group>;
    /** Lists all groups, ordered by name. */
    groups(options?: CallOptions): Found<api.Group>;
    /** Deletes a group and its progress. `NotFound` can also mean that a retried attempt deleted it. */
    deleteGroup(name: string, options?: CallOptions): Promise<void>;
    /** Stops deliveries. Workers can still acknowledge the events that they have. */
    pauseGroup(name: string, options?: CallOptions): Promise<api.Group>;
    /** Resumes the deliveries of a paused group. */
    resumeGroup(name: string, options?: CallOptions): Promise<api.Group>;
    /** Restarts a group after `{ position }` or from `{ time }`, once no event is in flight. It discards the parked events. */
    seekGroup(name: string, to: api.GroupSeek, options?: CallOptions): Promise<api.Group>;
    /** Lists the parked events of a group with their reasons, in log order. */
    parked(group: string, options?: CallOptions): Found<api.ParkedEvent>;
    /** Lists the events that are waiting for a retry, earliest first. */
    delayed(group: string, options?: CallOptions): Found<api.DelayedEvent>;
    /** Redelivers the parked events at these positions, or `"all"`. Returns their number. */
    retryParked(group: string, positions: readonly number[] | "all", options?: CallOptions): Promise<number>;
    /** Acknowledges the parked events at these positions, or `"all"`, without handling them. Returns their number. */
    dropParked(group: string, positions: readonly number[] | "all", options?: CallOptions): Promise<number>;
    /** Returns the position of the latest event, as `position@log`. Pass it as `after` to subscribe to new events only. */
    position(): Promise<string>;
    /** Whether the client was created with the option `sessionReads`. */
    get sessionReads(): boolean;
    /**
     * Returns a short text that covers everything that this client has written or read. Pass it to `resumeSession` in another
     * process, for example through a cookie. It grants no access.
     */
    sessionToken(): string;
    /**
     * Makes all later session reads of this client reflect what a `sessionToken` covers. An empty token has no effect.
     *
     * The token may come from an untrusted source, because a forged one does not affect other calls. It throws `InvalidRequest`,
     * or `LogChanged` if a restore has lost its position or it is from another cluster. Discard the token then, and continue.
     */
    resumeSession(token: string | null | undefined, options?: CallOptions): Promise<void>;
    /** Returns the status of the cluster, as one node sees it. */
    cluster(): Promise<api.Cluster>;
    /**
     * Sends any other request of the API, such as `request("GET", "/v1/projections")`, and returns the
     * response. A POST that may have succeeded is not repeated, unless it has an Idempotency-Key header. Neither
     * is a change to the cluster's size or members.
     */
    request<T = unknown>(method: "GET" | "PUT" | "POST" | "DELETE", path: string, body?: unknown, options?: RequestOptions): Promise<T>;
    /** Closes idle connections. */
    close(): void;
    [Symbol.dispose](): void;
}
