import type { Aggregate } from "./aggregate.js";
import type * as api from "./api.js";
import type { CheckpointStore } from "./checkpoint.js";
import type { AnyDecider, Decision, LoadOptions } from "./decider.js";
import { type CallOptions } from "./endpoints.js";
import { type AnyEvent, type Filter, type NewEvent, type OfRow, type ReadOptions, type Recorded } from "./events.js";
import { type FollowOptions } from "./follow.js";
import { type FollowRowsOptions, type RowBatch } from "./followrows.js";
import { GroupEndpoints } from "./groups.js";
import { type Place } from "./history.js";
import { type ProcessOptions } from "./process.js";
import type { Process } from "./processapi.js";
import { type StepVerdict } from "./processcommands.js";
import { type ProcessStatus } from "./processstatus.js";
import { type RequestOptions } from "./rawcall.js";
import { Found, FoundInStream } from "./reading.js";
import { type Delivery } from "./settling.js";
import type { Transport } from "./transport.js";
import { type Handler, type WorkOptions } from "./work.js";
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
export declare abstract class Client extends GroupEndpoints {
    #private;
    protected constructor(platform: Platform, given?: string | Options);
    /**
     * Appends one event or several, all or none. It returns when they are on the disks of a majority.
     * It is safe to repeat: an event is in its stream once.
     */
    append<E extends AnyEvent>(stream: string, events: NewEvent<E> | readonly NewEvent<E>[], options?: AppendOptions): Promise<api.Appended>;
    /** Appends events that name their streams. */
    append<E extends AnyEvent>(events: NewEvent<E> | readonly NewEvent<E>[], options?: AppendOptions): Promise<api.Appended>;
    /**
     * Has an append wait until a time, or for a duration such as `15m` or `2d`. The cluster appends the
     * events then, once, if the conditions hold, even if the program has ended. With the same key
     * there is one timer, however often this is called. Reusing the key with a different date throws `IdReused`
     * (see `rescheduleTimer`), or `AlreadySettled` once the timer has finished. A retry that computes `now + delay` again is
     * an exception: if the new date is not earlier, and the delay is within one minute of the first call's, the result is
     * the existing timer with its original date.
     */
    appendAt<E extends AnyEvent>(when: Date | string, stream: string, events: NewEvent<E> | readonly NewEvent<E>[], options?: AppendOptions): Promise<api.TimerSet>;
    appendAt<E extends AnyEvent>(when: Date | string, events: NewEvent<E> | readonly NewEvent<E>[], options?: AppendOptions): Promise<api.TimerSet>;
    /**
     * Replaces the timer `id` with a new one, and returns it for the next change. The arguments are those of `appendAt`, except
     * that the key is derived from `id`, so a timer has at most one replacement, even with concurrent calls. It throws
     * `AlreadySettled` if the old timer has finished, was cancelled or erased, or has a different replacement.
     *
     * The new timer is set before the old one is cancelled, so a failure never leaves you without a timer. If the call is
     * interrupted, both may be pending: repeat it.
     */
    rescheduleTimer<E extends AnyEvent>(id: string, when: Date | string, stream: string, events: NewEvent<E> | readonly NewEvent<E>[], options?: Omit<AppendOptions, "key">): Promise<api.TimerSet>;
    rescheduleTimer<E extends AnyEvent>(id: string, when: Date | string, events: NewEvent<E> | readonly NewEvent<E>[], options?: Omit<AppendOptions, "key">): Promise<api.TimerSet>;
    /** The timers that wait, the earliest first. */
    timers(signal?: AbortSignal): Found<api.Timer>;
    /** A timer, also one that has ended. */
    timer(id: string): Promise<api.Timer>;
    /** Cancels a timer. It is {@link AlreadySettled} if the timer has ended. */
    cancelTimer(id: string): Promise<api.Timer>;
    /**
     * Has the process with a tag such as `order:71` fail: no new step starts, and those that were done are undone. The
     * answer says what will happen. It is {@link ConditionFailed} if this doesn't fit the state of the process.
     */
    cancelProcess(name: string, tag: string, reason: string): Promise<api.ProcessAnswer>;
    /** Ends a process for good, and undoes nothing. */
    endProcess(name: string, tag: string, reason?: string): Promise<api.ProcessAnswer>;
    /** Wakes a process that sleeps. If its wait has a limit, the time is up. */
    wakeProcess(name: string, tag: string): Promise<api.ProcessAnswer>;
    /** Has a process go on that needs a person, or waits after a failure. */
    retryProcess(name: string, tag: string, step?: StepVerdict): Promise<api.ProcessAnswer>;
    /**
     * Returns the status of the process with a tag such as `order:7`, scanning its group's parked and delayed events. It throws
     * `NotFound` if the process has ended or has not recorded anything yet.
     */
    processStatus(name: string, tag: string, options?: CallOptions): Promise<ProcessStatus>;
    /** Lists the processes that were cancelled and have not finished their compensations. */
    processCancellations(name: string, options?: CallOptions): Promise<api.ProcessCancellations["cancellations"]>;
    /**
     * Reads the events of a stream, from version `from` on. It is {@link NotFound} if there is no
     * such stream. `version` of the result is that of the stream.
     */
    read<E extends AnyEvent = AnyEvent>(stream: string, options?: ReadOptions & {
        from?: number;
    }): FoundInStream<Recorded<E>>;
    /** Reads the events of all streams. */
    read<E extends AnyEvent = AnyEvent>(): Found<Recorded<E>>;
    /** Reads the events of all streams that a filter chooses. */
    read<E extends AnyEvent = AnyEvent>(filter: Filter & OfRow & ReadOptions & {
        after?: Place;
    }): Found<Recorded<E>>;
    /**
     * Reads the events that one of the items matches. `{ items, streams }` and `{ items, category }` look
     * only there: then a token needs the right to read only that.
     */
    query<E extends AnyEvent = AnyEvent>(items: readonly api.QueryItem[] | api.Query, options?: ReadOptions & {
        after?: Place;
    }): Found<Recorded<E>>;
    /**
     * Follows events: first those that there are, then new ones as they are appended. The loop ends
     * only by `break` or an exception.
     */
    follow<E extends AnyEvent = AnyEvent>(options?: FollowOptions): AsyncGenerator<Recorded<E>, never, void>;
    /**
     * Subscribes to a projection: yields all rows first, then the rows that change. After an erasure, a new definition or a
     * restore, it starts over with a batch that has `reset` set. The loop ends only by `break` or an exception.
     */
    followRows<S = unknown>(projection: string, options?: FollowRowsOptions): AsyncGenerator<RowBatch<S>, never, void>;
    /**
     * Appends events that depend on others, only if no such event was added meanwhile. Otherwise it
     * reads the new ones and decides again. Decisions that compete for a stream, or for the same query,
     * take turns in the order in which they came. If one takes longer than a second, the others go on
     * without it.
     */
    decide<E extends AnyEvent, S>(decider: AnyDecider<E, S>): Promise<Decision<S>>;
    /** Returns the state of an aggregate, and the position at which it was read. The read is linearizable. */
    load<E extends AnyEvent, S>(aggregate: Aggregate<E, S>, options: LoadOptions): Promise<{
        state: S;
        position: number;
    }>;
    /**
     * Handles the events of a group, together with all its other workers. The events that the handler
     * returns are appended, exactly once, even if the same event is handled again after a crash. If
     * they can never be appended, the event is parked: a person reads why. After an exception it is
     * handed out again. `work` ends with an exception: the reason of the signal, or that the cluster
     * refuses.
     */
    work<E extends AnyEvent = AnyEvent>(group: string, handle: Handler<E>, options?: WorkOptions<E>): Promise<never>;
    /**
     * Defines processes, and returns. From then on each event of the type `begins` has its process, also if no worker
     * runs yet. `process` does that too, but it doesn't return, and earlier events begin nothing. So await this before
     * the program takes requests. It takes the options of `process`.
     */
    defineProcess<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent>(name: string, options: ProcessOptions<B, H>): Promise<void>;
    /**
     * Runs a function for each tag such as `order:7`, together with all other workers. It survives crashes: the
     * result of each step is an event, and when something happens that the process waits for, the function runs
     * from its beginning, while steps that have an event only return it. So outside of steps it must not depend on
     * the time, on chance or on settings that change. If it throws a {@link Failure}, the process has ended; after any
     * other exception it runs again. `process` ends as `work` does.
     */
    process<B extends AnyEvent = AnyEvent, H extends AnyEvent = AnyEvent>(name: string, run: (p: Process<B, H>) => Promise<unknown>, options: ProcessOptions<B, H>): Promise<never>;
    /**
     * The position of the newest event, with its log. To follow only what comes from now on, pass it
     * as `after`.
     */
    position(): Promise<string>;
    /** The state of the cluster, as one node sees it. */
    cluster(): Promise<api.Cluster>;
    /**
     * Sends any other request of the API, such as `request("GET", "/v1/projections")`, and returns the
     * response. A POST that may have succeeded is not repeated, unless it has an Idempotency-Key header.
     */
    request<T = unknown>(method: "GET" | "PUT" | "POST" | "DELETE", path: string, body?: unknown, options?: RequestOptions): Promise<T>;
    /** Closes idle connections. Calls that still run are not disturbed. */
    close(): void;
    [Symbol.dispose](): void;
}
