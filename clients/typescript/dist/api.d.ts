/** The outcome of an append. `version` is there when it was to one stream. */
export type Appended = {
    first_position: Position;
    last_position: Position;
    version?: Version;
    /** Version of each stream that was appended to, after the append. */
    versions: Record<string, Version>;
    time: Time;
    /** This append was accepted before; the rest is the answer it got then. */
    duplicate: boolean;
    /** `true` with `duplicate`: at least one of the events is erased, so that its data could not be compared. */
    erased?: boolean;
    /**
     * `true` with `duplicate`: at least one of the events was deleted since. Nobody can read it, and nothing
     * was written.
     */
    deleted?: boolean;
    /**
     * With `receipt=true`: that of each event, as `/v1/receipts/{position}` gives it. Left out if they can't
     * be made in time.
     */
    receipts?: string[];
};
/** What a definition makes of events that are there. */
export type Attempt = {
    /** There are more rows. */
    more: boolean;
    /** Events that it has rules for and was tried with. */
    tried: number;
    /** Of them, those that it can't fold, or not ask its guards about. */
    failed: number;
    /** The first that fail, one of each row. */
    failures?: RowFailure[];
    /** Examples of schemas that it can't fold, so it could fold no such event. */
    examples?: string[];
    /** How many deleted events its rows lack, at most. */
    deleted?: number;
    /** Why it would be refused if it were defined now, without `force`. */
    refusal?: string;
    /** The newest events that its guards would refuse. */
    refusals?: Array<{
        stream: StreamName;
        position: Position;
        reason: string;
    }>;
    /** Position up to which it was tried. The rows are as of there. */
    through: number;
    /** That was the end of the log. */
    complete: boolean;
    rows: Row[];
};
/** The state of a cluster, as one node sees it. */
export type Cluster = {
    /** Id of the log, empty before its birth. */
    log: string;
    /** The cluster's time, near the median of its voters' clocks. Durations begin at it. */
    time?: string;
    /** The logs from which this one goes on, oldest first: it was restored from a backup, or recovered. */
    ancestors: Array<{
        /** Id of that log. */
        log: string;
        /** Up to here both have the same events. */
        position: number;
    }>;
    /** Node id of the leader, empty if none is known. */
    leader: string;
    /** Raft term. */
    term: number;
    /** How many voters the cluster wants: `PUT /v1/cluster/size`. 0 = there is no cluster yet. */
    size: number;
    /**
     * How many voters may fail now until nothing can be written. One that is dead, or whose disk is full, has
     * failed already.
     */
    survives: number;
    members: Member[];
    /**
     * Why there is no cluster yet, or why most voters are missing, if it isn't enough to start them. Or why a
     * log takes no appends after a restore or a recovery. Left out otherwise, and while nodes are still
     * finding each other.
     */
    reason?: string;
    /** Appends are refused with `disk-full`, because too few voters have room. Left out when they are not. */
    disk_full?: boolean;
    /**
     * After a restore or a recovery: groups hand no events out, and no timer fires, until `POST
     * /v1/cluster/resume`. Left out when they do.
     */
    held?: boolean;
    /**
     * Position of the newest event about erasures or deletions. When it rises, nobody gets some of the events
     * or their data any more: who shows events reads them again. Left out if there is none.
     */
    removed?: number;
    /** The copy of the log that the nodes keep in a store (`-archive`). Left out when no live node has one. */
    archive?: {
        /** It has everything that was acknowledged before. Left out while no node knows. */
        restorable?: string;
        /** Position of its last event at that time. */
        position: number;
        /** Id of the node that stored it. */
        node: string;
        /**
         * Something to look at, although the log is stored: another cluster stores other events of the same log
         * there, for example. Left out if there is nothing.
         */
        notice?: string;
    };
    /** When the newest backup of `cairn backup` was complete. Left out if none is known. */
    backup?: string;
    /**
     * Seconds by which the time of the newest event is ahead of the nodes' clocks, because that of an earlier
     * leader was wrong. Until they are there, times only tell which event came first. Left out when it is less
     * than one.
     */
    time_ahead?: number;
    /** Version of the forms in force, which all programs of the cluster must know. 0 = there is no log yet. */
    cluster_version: number;
    upgrade?: ClusterUpgrade;
    secret?: ClusterSecret;
};
/** What must hold for an append to be accepted, decided in the order of the log. */
export type Condition = {
    stream: StreamName;
    version: number;
} | {
    stream: StreamName;
    exists: boolean;
} | {
    query: Query;
    /** 0 if left out. `"123@<log id>"` says which log it was read in, as with `version`. */
    after?: number;
};
/** There are no parts if the log has no events in that time. */
export type Counts = {
    parts: Array<{
        /** When the part begins. */
        time: Time;
        /** Its events come after this position. */
        after: number;
        /** That match. */
        events: number;
    }>;
    /** When the last part ends. Left out if there are no parts. */
    until?: Time;
    /** In all parts. */
    events: number;
};
export type Defined = {
    generation: Generation;
    state: "building" | "live";
    name: ProjectionName;
    trial?: Trial;
    /** As in the projection. */
    warnings?: string[];
};
/**
 * Which events are folded into which rows, and how. Up to 64 KiB. Expressions are CEL, over `event` and
 * `state`.
 */
export type Definition = {
    name?: ProjectionName;
    /** All that is given must hold; `{}` is every event. Events of '$' streams never match. */
    match?: {
        /** Any of them. */
        streams?: StreamName[];
        stream_prefix?: string;
        /** What stands before the first '-' of the stream's name. */
        category?: string;
        /** Any of them. */
        types?: string[];
        /** All of them. */
        tags?: string[];
        /**
         * Streams by name or pattern, as in the rights of tokens: `order-*`. Any of them. From cluster version 7
         * on.
         */
        within?: string[];
    };
    /**
     * By type, or `*` for all others: yields a list of up to 1,000 parts of the event. `key`, `when`, `ends`
     * and `guards` are evaluated for each, in order, and read it as `part`. For types without an entry `part`
     * is `event.data`. From cluster version 4 on.
     */
    parts?: Record<string, string>;
    /** Yields the key of the row, or null: the event is for none. `event.stream` by default. */
    key?: string;
    /** The state before the first event. */
    init?: Record<string, unknown>;
    /**
     * By type, or `*` for all others: yields a JSON Merge Patch (RFC 7396) to the state. `{"*":"event.data"}`
     * by default.
     */
    when?: Record<string, string>;
    /**
     * By type, or `*` for all others: true if the event ends the row. `state` is the row after `when`. An
     * ended row is not listed any more, and the next event for its key begins another one. From cluster
     * version 4 on.
     */
    ends?: Record<string, string | boolean>;
    /** By type, or `*` for all: rules that must be true before the event, else its append is refused. */
    guards?: Record<string, Array<{
        rule: string;
        message?: string;
    }>>;
};
/** An event that a worker has given back, and that waits until a time. */
export type DelayedEvent = {
    /** Of the event. */
    position: number;
    stream: StreamName;
    /** Of the event. */
    type: string;
    /** Whose events come in order; left out if the event waits for no other. */
    key?: string;
    /** Those that count, as in a delivery. */
    attempts: number;
    /** Then it is handed out again. `POST /v1/groups/{name}/parked/retry` does that at once. */
    until: string;
    /** That a worker gave last. Left out if there is none, or if it was erased. */
    reason?: string;
};
/** What was deleted of a stream. */
export type Deletion = {
    stream: StreamName;
    /** How many events this request deleted; 0 = they were deleted already. */
    events: number;
    /** The version with which the stream begins now. It is not there if the stream has no event. */
    first?: number;
};
/** What the deletion of a stream would do. */
export type DeletionPlan = {
    stream: StreamName;
    /** Version of the stream; 0 = all of it is deleted already. */
    version: number;
    /** How many events it would delete. */
    events: number;
    /** Size of their data and meta. */
    bytes: number;
    /** Projections with rows that keep what they have counted of the events. */
    keeping?: string[];
    /** Projections in which the row of the stream ends. */
    ending?: string[];
    /** Groups that still have one of the events to do. No worker gets it any more. */
    groups?: string[];
    /** Left out if no process needs the events. */
    processes?: NeedingProcesses;
};
/** An erasure. */
export type Erasure = {
    /** A UUID. */
    id: string;
    position: Position;
    time: Time;
    /** Whose payloads it takes. */
    events: number;
    /** Why. */
    reason: string;
    /** Who wanted it, as the caller said. */
    by?: string;
    /** The name of his token, if the cluster asked for one. */
    caller?: string;
    /** What was asked for, if it was a stream. */
    stream?: string;
    /** Likewise. */
    tag?: string;
    /** More streams that were asked for. */
    streams?: string[];
    /** More tags. */
    tags?: string[];
    /**
     * `true`: no node has any of the payloads in its files any more, nor the archive. A list does not ask the
     * nodes for it.
     */
    gone?: boolean;
    nodes: ErasureNode[];
    /** The same, as a C2SP signed note of the node that was asked. */
    statement?: string;
    /** As in a plan, of a new erasure. */
    identifying?: string[];
    /** What it leaves, as in a plan. Only in the response to the request that erases. */
    mixed?: string[];
    /** Likewise. */
    related?: string[];
    /** Likewise. */
    tagged?: string[];
    /** Likewise. */
    more_left?: boolean;
};
/** What an erasure would hit. */
export type ErasurePlan = {
    /** Events whose payloads would go. */
    events: number;
    /** Events that are meant and erased already. */
    erased: number;
    first?: Position;
    last?: Position;
    /** Of data and meta. */
    bytes: number;
    /** Streams of these events; counting ends at 1,000. */
    streams: number;
    /** Those that are built anew without the events. */
    projections?: string[];
    /**
     * Groups that still have one of the events to do: a worker has it, or it waits or is parked. From the
     * erasure on their workers get it without its data.
     */
    groups?: string[];
    /**
     * Rows that stop, since an event which stays can't be folded without those that go. Up to 10, of those
     * that could be tried in a second.
     */
    stops?: StoppedRow[];
    /**
     * An example of a row that stays, with its state before and after: it will be as if the events had never
     * been.
     */
    changed?: {
        projection: string;
        key: string;
        before: unknown;
        after: unknown;
    };
    /** Streams from which `whole_streams` adds events. Up to 1,000. */
    whole?: string[];
    /** Streams of the events that also have other events or timers, which stay. Up to 20. */
    mixed?: string[];
    /**
     * Streams with none of the events, but with the correlation id of one: what followed from it, such as an
     * agent's answers, may be there, and stays. Up to 20.
     */
    related?: string[];
    /** Tags of the events that others have, too, which stay. Up to 20. */
    tagged?: string[];
    /**
     * More may stay than `mixed`, `related` and `tagged` say: a list is full, or the time for the search was
     * over.
     */
    more_left?: boolean;
    /** Stream names, tags and ids that look as if they said who somebody is, 20 at most. They stay. */
    identifying?: string[];
    /** The log that `first` and `last` are positions of. */
    log?: string;
    /** Left out if no process needs the events. */
    processes?: NeedingProcesses;
};
/**
 * Which payloads to erase: those at `positions`, all of `stream` and `streams`, and all with `tag` or one of
 * `tags`, whatever their stream. At least one of them is there, and each adds events.
 */
export type ErasureRequest = {
    /**
     * Of the events; `"123@<log id>"` says which log one was read in. If one may be another event in this log
     * than in the log that it is from, nothing is erased: 409 `log-changed`.
     */
    positions?: Position[];
    /** All events that the stream has now. */
    stream?: string;
    /** All events with the tag that there are now. */
    tag?: string;
    /** All events of more streams. */
    streams?: string[];
    /** All events with one of more tags. */
    tags?: string[];
    /**
     * With `row`: all events that were folded into this row of the projection, whose rows are not streams. It
     * finds events by a value of their data, which the log does not note.
     */
    projection?: string;
    /** Key of the row. */
    row?: string;
    /**
     * Also all other events of the streams in which these events are, and their timers. So a person who was
     * found by a value goes as a whole. A shared stream is left out, and is among `mixed`: one with events of
     * another row of the projection, or with another tag of the same kind, such as `customer:8` beside
     * `customer:7`.
     */
    whole_streams?: boolean;
    /** Why. It stands in the log for good, so it should name nobody. Only a dry run can do without. */
    reason?: string;
    /** Who wants it. */
    by?: string;
};
/** An event as it is read. */
export type Event = {
    position: Position;
    stream: StreamName;
    version: Version;
    time: Time;
    /** What happened. */
    type: string;
    /**
     * Any JSON value, up to 1 MiB; kept as it was sent but for insignificant white space. `null` if it is left
     * out.
     */
    data?: unknown;
    /** Media type of `data_base64`, for content that is not JSON. */
    content_type?: string;
    /** Content that is not JSON, up to 1 MiB, in base64. */
    data_base64?: string;
    /**
     * Unique in its stream. A retry with the same id and content, however that is spelt, finds the event
     * instead of adding it again. If it is left out the event gets a UUIDv7, by which it is known as well.
     */
    id: string;
    /** What queries find the event by, besides its type. */
    tags?: string[];
    /** An id the event can be found by. */
    correlation_id?: string;
    /** An id the event can be found by. */
    causation_id?: string;
    /**
     * W3C trace context of the request that appended the event. An append takes it from the header
     * `traceparent` if the event has none. It is not part of the content.
     */
    traceparent?: string;
    /** The rest of the trace context. */
    tracestate?: string;
    /** Id of an event of the same stream. */
    compensates?: string;
    /** Any JSON object, up to 64 KiB. */
    meta?: Record<string, unknown>;
    /** Number of the type's schema that the data is valid under; 0 or left out = none. */
    schema?: number;
    /** `true`: the payload is erased. `data` is `null`, or `data_base64` empty, and there is no `meta`. */
    erased?: boolean;
    /** What the append settled: events of groups, or the timer that it was; on its first event. */
    settles?: SettledBy[];
    /**
     * Name of the token with which the event was appended, or `operator`. The server says so, never the
     * client. Left out where the cluster did not ask, and of what it appended itself.
     */
    by?: string;
    /**
     * Why the event could not be brought to the newest schema of its type: type, data and schema are what is
     * stored.
     */
    upcast_error?: string;
    /** Instead of `data`, with `preview`: its beginning, which is no JSON by itself. */
    data_preview?: string;
    /** With `preview`: how many bytes all of the data has, if it was shortened. */
    data_size?: number;
    /** With `preview`: how many bytes the meta has that was left out. */
    meta_size?: number;
};
/** All rules that end streams. */
export type Expiry = {
    rules: ExpiryRule[];
    /** The rules rest after a restore or a recovery, until `POST /v1/cluster/resume`. */
    held: boolean;
    /** Projections that hold the data of deleted events. */
    space: ExpirySpace[];
};
/** A rule that ends the streams of a category some time after their last event. */
export type ExpiryRule = {
    category: string;
    /** How long after its last event a stream ends, such as `12h` or `30d`. */
    after: string;
    /** When the rule was set. It is not there in a dry run. */
    set?: string;
    /** The caller that has set it. */
    by?: string;
    /** How many streams are due now, with those that wait. */
    streams: number;
    /** There are others: counting them would have taken too long. */
    more?: boolean;
    /** Why streams that are due are not deleted yet. */
    waiting?: ExpiryWaiting[];
};
/** A group and its state. */
export type Group = {
    name: ProjectionName;
    /** All that is given must hold; `{}` is every event. Events of '$' streams never match. */
    match: {
        /** Any of them. */
        streams?: StreamName[];
        stream_prefix?: string;
        /** What stands before the first '-' of the stream's name. */
        category?: string;
        /** Any of them. */
        types?: string[];
        /** All of them. */
        tags?: string[];
        /**
         * Streams by name or pattern, as in the rights of tokens: `order-*`. Any of them. From cluster version 7
         * on.
         */
        within?: string[];
    };
    /**
     * Whose events are handed out in order: `stream`, `correlation_id`, or `tag:customer` for events with the
     * same tag that begins with `customer:`. An event without one waits for no other. Left out: `stream`.
     */
    key: string;
    /** How long a worker has for its events, from 1s to 24h. Left out: 30s. */
    lease: string;
    /** How often an event is handed out before it is parked. Left out: 20. */
    attempts: number;
    /** Whether later events of its key then wait for a person (`hold`) or go on (`skip`). Left out: `hold`. */
    on_failure: "hold" | "skip";
    /** The position of its definition. See `replaces` there. */
    defined: number;
    /** The position after which it began. */
    after: number;
    /** Later events were not handed out yet. */
    cursor: number;
    /** It hands nothing out until it is resumed. */
    paused?: boolean;
    /** After a restore or a recovery no group hands anything out until `POST /v1/cluster/resume`. */
    held?: boolean;
    /** Events that workers have. */
    under_way: number;
    /** Events that are to be handed out, also those behind a parked one. Counted up to 10,000. */
    waiting: number;
    /** Events that wait for a person. Counted up to 10,000. */
    parked: number;
    /**
     * Events that were given back, and wait until a time. Later ones of their keys wait for them. Left out if
     * there are none.
     */
    delayed?: number;
    /** Time of the oldest event that a worker has or can get; left out if there is none. */
    oldest?: string;
    /** Position of the first event that is not done; parked ones count. Left out if there is none. */
    first?: number;
    /** Events could be handed out, and no worker has taken any for a minute. */
    unattended?: boolean;
    /** The last worker that got or settled an event. Left out if there is none, or if it gave no name. */
    last_worker?: {
        name: string;
        time: string;
    };
    /** The first 100 delayed events, the earliest time first. Lists of groups leave it out. */
    delays?: DelayedEvent[];
    /**
     * A sentence for each name in the definition that can never match, or that looks like a pattern. Left out
     * if there is none.
     */
    warnings?: string[];
};
/**
 * Which events a group hands out to workers, and how. The `key` of a group never changes, nor does `match`
 * before cluster version 5.
 */
export type GroupDefinition = {
    /** All that is given must hold; `{}` is every event. Events of '$' streams never match. */
    match?: {
        /** Any of them. */
        streams?: StreamName[];
        stream_prefix?: string;
        /** What stands before the first '-' of the stream's name. */
        category?: string;
        /** Any of them. */
        types?: string[];
        /** All of them. */
        tags?: string[];
        /**
         * Streams by name or pattern, as in the rights of tokens: `order-*`. Any of them. From cluster version 7
         * on.
         */
        within?: string[];
    };
    /**
     * Whose events are handed out in order: `stream`, `correlation_id`, or `tag:customer` for events with the
     * same tag that begins with `customer:`. An event without one waits for no other. Left out: `stream`.
     */
    key?: string;
    /**
     * Where a new group begins: `beginning`, `now`, or the position after which it does. Has no effect on a
     * group that is there. Left out: `now`.
     */
    start?: string | number;
    /** How long a worker has for its events, from 1s to 24h. Left out: 30s. */
    lease?: string;
    /** How often an event is handed out before it is parked. Left out: 20. */
    attempts?: number;
    /** Whether later events of its key then wait for a person (`hold`) or go on (`skip`). Left out: `hold`. */
    on_failure?: "hold" | "skip";
    /**
     * `defined` of the group that was read before, 0 = there was none. What the definition leaves out then
     * stays as it is. If the group was defined or deleted since, nothing changes: 409 `condition-failed`.
     */
    replaces?: number;
    name?: ProjectionName;
};
/** One of both. */
export type GroupSeek = {
    /**
     * The group goes on with the events after this position; 0: with the first one. A text has the id of its
     * log, too: `7@<log id>`.
     */
    position?: number | string;
    /** The group goes on with the events from this time on. */
    time?: string;
};
/** Without a token there is only `required`. */
export type Identity = {
    /** The cluster asks who calls. Else everybody may do everything. */
    required: boolean;
    number?: Position;
    /**
     * Streams that may be read. A `*` at the end stands for any text, and `order-*` is the stream `order` too.
     * `*` leaves out the store's own streams, which are named in full.
     */
    read?: string[];
    /**
     * Streams that may be appended to, with conditions on their versions. `order-*:OrderPlaced` allows only
     * events of this type, which needs cluster version 5.
     */
    append?: string[];
    /** Projections that may be read, whole; `*` is all. Who may read `*` may read all. */
    projections?: string[];
    /** Appends may have queries as conditions. Whoever may not read `*` learns only that one failed. */
    condition?: boolean;
    /**
     * Groups whose events may be taken and settled, by name; `*` is all. Answers need the right to append,
     * too. Needs cluster version 4.
     */
    work?: string[];
    /** Streams that may be deleted. No other right but `admin` includes it. Needs cluster version 5. */
    delete?: string[];
    /** The whole log may be copied, with the store's own streams. Needs cluster version 4. */
    backup?: boolean;
    /** Everything may be done. */
    admin?: boolean;
    /**
     * Names under which projections, groups, processes and schemas may be defined, such as `billing-*`. Needs
     * cluster version 7.
     */
    define?: string[];
    /** The metrics may be read. Needs cluster version 7. */
    metrics?: boolean;
    /**
     * Requests per second that each node takes; 0 is no limit. Each further event of an append counts as a
     * request. Needs cluster version 7.
     */
    rate?: number;
    /** No request is taken until the token is resumed. Needs cluster version 7. */
    paused?: boolean;
    /** The token has no secret, and is for users of this provider. Needs cluster version 7. */
    provider?: string;
    /**
     * What a user's JWT must have, all of it, such as `groups=billing`. Dots lead into objects. A list must
     * contain the value.
     */
    claims?: string[];
    /**
     * This is a person or program that has signed in with a provider. Its rights are those of the roles that
     * its JWT picks.
     */
    user?: boolean;
    /** Names of these roles. Only in the answer to the user. */
    roles?: string[];
    /** Name of the token that made it, or `operator`. */
    made_by?: string;
    created?: string;
    expires?: string;
    /**
     * A sentence for each right with a name that can never match. Only tokens of earlier releases have such
     * rights.
     */
    warnings?: string[];
    name?: string;
};
/** A worker's request for events of a group. */
export type LeaseRequest = {
    /** A name for the worker, for people. */
    worker?: string;
    /** Most events. Left out: 1. */
    max?: number;
    /** Most events of one key. The worker settles them in order. Left out: 1. */
    run?: number;
    /** How long to wait if there are none, up to 60s. Left out: not at all. */
    wait?: string;
};
/** What a group hands out to a worker. */
export type Leased = {
    /** Those of one key are in order. Empty when nothing came in time. */
    deliveries: Delivery[];
};
/** One node of a cluster. */
export type Member = {
    /** Node id. */
    id: string;
    /** Id of the server that the node is: it belongs to the node's disk, and is another one when that was lost. */
    server?: string;
    /** Where clients reach it; empty when another server is there now, and for a standby. */
    http: string;
    role: "leader" | "voter" | "non-voter";
    alive: boolean;
    /** Position up to which it has applied the log. */
    applied: number;
    /** Positions it is behind the leader. */
    lag: number;
    /** Version of its program. */
    version: string;
    /**
     * It was started with `-standby`, and never becomes a voter. Its `applied` and `lag` may be a second old.
     * Left out otherwise.
     */
    standby?: boolean;
    /**
     * Where a standby is reached. It isn't in `http`, so that only those clients use a standby that were given
     * its address.
     */
    standby_http?: string;
    /** The disk of its data. Left out when the node can't say how full it is. */
    disk?: {
        /** Bytes that the node can still write. */
        free: number;
        /** Of them, those that appends leave free for what must go on. */
        reserve: number;
        /**
         * `low`: less than the reserve is free. `full`: less than half of it; the node takes nothing that others
         * can take without it.
         */
        state: "ok" | "low" | "full";
    };
    /**
     * Seconds by which its clock is ahead of most nodes', or behind them if it is below 0. Left out when it is
     * less than one.
     */
    clock_off?: number;
    /** Why it does not respond to the node that was asked. Left out if it does, or if nobody knows. */
    error?: string;
    /** Why it can't store the log in the archive. Left out when it can, or has none. */
    archive_error?: string;
    /**
     * When the first of the certificates expires that it shows to clients and other nodes. Left out if it has
     * none, or doesn't say.
     */
    certificate_expires?: string;
};
/**
 * In the order of their bytes, or as `order` says. Of categories only those that the caller may read. A page
 * may have fewer than `limit`, or none, and `next`.
 */
export type Names = {
    names: Array<{
        name: string;
        /** That have it. */
        events: number;
        /** Of the newest of them. */
        position: Position;
    }>;
    /** Where the next page is, as of the same position. */
    next?: string;
};
/** An event as it is appended to a stream that it names. */
export type NewStreamEvent = {
    stream: StreamName;
    /** What happened. */
    type: string;
    /**
     * Any JSON value, up to 1 MiB; kept as it was sent but for insignificant white space. `null` if it is left
     * out.
     */
    data?: unknown;
    /** Media type of `data_base64`, for content that is not JSON. */
    content_type?: string;
    /** Content that is not JSON, up to 1 MiB, in base64. */
    data_base64?: string;
    /**
     * Unique in its stream. A retry with the same id and content, however that is spelt, finds the event
     * instead of adding it again. If it is left out the event gets a UUIDv7, by which it is known as well.
     */
    id?: string;
    /** What queries find the event by, besides its type. */
    tags?: string[];
    /** An id the event can be found by. */
    correlation_id?: string;
    /** An id the event can be found by. */
    causation_id?: string;
    /**
     * W3C trace context of the request that appended the event. An append takes it from the header
     * `traceparent` if the event has none. It is not part of the content.
     */
    traceparent?: string;
    /** The rest of the trace context. */
    tracestate?: string;
    /**
     * Where an export found the event, as `<position>@<log id>`. Not stored: `cairn import` knows by it what
     * is there already.
     */
    origin?: string;
    /** Id of an event of the same stream. */
    compensates?: string;
    /** Any JSON object, up to 64 KiB. */
    meta?: Record<string, unknown>;
    /**
     * Number of the schema that the data is of. 0 or left out = that of the parameter `schema`; without it the
     * one that the newest schema names as `unnamed`, or the newest, or else the newest that the data is valid
     * under.
     */
    schema?: number;
    /**
     * It is from before the first schema of its type, as `cairn export` writes it: it is stored without one,
     * its data is not checked, and it is read through the upcasts from there on. Not with `schema`.
     */
    before_schemas?: boolean;
    /**
     * `true`: the copy of an erased event, without data and meta. It is stored as one, and no projection gets
     * it. Below cluster version 4 it is stored as an ordinary event.
     */
    erased?: boolean;
};
/** The response to a decision about parked events. */
export type ParkedDecided = {
    /** How many were parked or delayed, and are not any more. */
    events: number;
};
/** An event that no worker could handle. */
export type ParkedEvent = {
    /** Of the event. */
    position: number;
    stream: StreamName;
    /** Of the event. */
    type: string;
    /** Whose events come in order; left out if the event waits for no other. */
    key?: string;
    /** Later events of its key wait for it. */
    holds?: boolean;
    /** How often it was handed out. */
    attempts: number;
    /** When it was parked. */
    time: string;
    /**
     * That the worker gave, or that it did not answer. Left out if it answered without one, or if the reason
     * was erased: that is an event of `$group-<name>`.
     */
    reason?: string;
};
/**
 * What went wrong (RFC 9457). After every 4xx, 503 and 507 nothing was written. `outcome-unknown`: the
 * append may or may not have happened, and a retry with ids that the client chose is safe; so is one of any
 * other change.
 */
export type Problem = {
    type: "urn:cairn:error:invalid-request" | "urn:cairn:error:invalid-event" | "urn:cairn:error:unauthenticated" | "urn:cairn:error:forbidden" | "urn:cairn:error:not-found" | "urn:cairn:error:deleted" | "urn:cairn:error:method-not-allowed" | "urn:cairn:error:condition-failed" | "urn:cairn:error:id-reused" | "urn:cairn:error:guard-failed" | "urn:cairn:error:lease-lost" | "urn:cairn:error:already-settled" | "urn:cairn:error:schema-conflict" | "urn:cairn:error:cluster-conflict" | "urn:cairn:error:log-changed" | "urn:cairn:error:beyond-end" | "urn:cairn:error:too-large" | "urn:cairn:error:unsupported-media-type" | "urn:cairn:error:schema-unknown" | "urn:cairn:error:schema-violation" | "urn:cairn:error:fold-failed" | "urn:cairn:error:bad-definition" | "urn:cairn:error:overloaded" | "urn:cairn:error:rate-limited" | "urn:cairn:error:disk-full" | "urn:cairn:error:no-leader" | "urn:cairn:error:timeout" | "urn:cairn:error:projection-building" | "urn:cairn:error:not-attempted" | "urn:cairn:error:outcome-unknown" | "urn:cairn:error:corrupt" | "urn:cairn:error:internal";
    /** The kind of problem, for people. */
    title: string;
    status: number;
    /** This problem, for people. Names the field that is at fault. */
    detail?: string;
    /** forbidden: the right that the caller's token lacks, such as `append invoice-7`. */
    right?: string;
    /** rate-limited: seconds to wait before the next attempt, as in the header `Retry-After`. */
    retry_after?: number;
    /**
     * condition-failed: place of the condition among those of the append, from 0; If-Match comes before
     * If-None-Match.
     */
    condition?: number;
    /** condition-failed, deleted: the stream the condition or the read is about. */
    stream?: string;
    /** deleted: the version with which the stream begins now, 0 = it has no event. */
    first_version?: number;
    /** condition-failed: the version it asks for, 0 = none; left out where any will do. */
    expected?: number;
    /** condition-failed: the version the stream has. */
    actual?: number;
    /** Of `too-large`: the most there may be; `actual` is what there is. */
    limit?: number;
    /** condition-failed, for a query: the first event in the way. */
    conflicting_position?: number;
    /** condition-failed, for a query: the type of that event; left out if this node has not got it yet. */
    conflicting_type?: string;
    /** id-reused: ids that were appended before. outcome-unknown: ids that the client chose. */
    ids?: Array<{
        id: string;
        stream: string;
        position?: Position;
    }>;
    /** log-changed: the id of the log there is. */
    log?: string;
    /**
     * log-changed: up to here the log that the client names and this one are the same. It is not there when
     * this one does not go on from that one.
     */
    common_position?: number;
    /** beyond-end: position of the last event there is. */
    last_position?: number;
    /**
     * corrupt: the damaged file of the log. It is not there when the damage is in what is derived from the
     * log.
     */
    file?: string;
    /** corrupt: the byte of the file where the damage is. */
    offset?: number;
    /** guard-failed, fold-failed: name of the projection that refuses the append. */
    projection?: string;
    /** guard-failed, fold-failed, schema-violation: place of the event in the append, from 0. */
    event?: number;
    /** guard-failed, fold-failed: key of the row. */
    key?: string;
    /** guard-failed: the rule that is not true. */
    guard?: string;
    /** guard-failed, fold-failed, bad-definition: why, for people. */
    message?: string;
    /** guard-failed: position of the last event in the state that the guard saw; 0 = there was none. */
    state_position?: number;
    /** schema-violation, schema-unknown: type of the event. */
    event_type?: string;
    /** schema-violation, schema-unknown: number of the schema. */
    schema?: number;
    /** schema-violation: the places in the data, as JSON pointers. */
    errors?: Array<{
        path: string;
        message: string;
    }>;
    /** bad-definition: the place in the definition, such as `when.FundsDeposited`. */
    path?: string;
    /** bad-definition: line in the expression at that place. */
    line?: number;
    /** bad-definition: column in that line. */
    column?: number;
    /** projection-building: how much is built, 0 to 1. */
    progress?: number;
    /** Of schema-conflict: number of the type's newest schema, 0 = it has none. */
    newest?: number;
    /**
     * schema-unknown: position of the event that the program can't read; none if it names a schema that does
     * not exist. In the answer to a line with a `request`: what it is as of, as `Cairn-Position` says it
     * elsewhere.
     */
    position?: number;
    request?: LineRequest;
    /**
     * In the answer to a line with a `request`: the URL of the leader, when another node leads than the client
     * was told.
     */
    leader?: string;
    /** already-settled, lease-lost: the group; `position` is that of the event. */
    group?: string;
};
export type ProcessAnswer = {
    /** Its tag. */
    process: string;
    /** In which the command found it. */
    state: "not-begun" | "running" | "retrying" | "sleeping" | "needs-person" | "undoing" | "ended";
    /** What was done and what will happen, for people. The text follows the tag. */
    done: string;
};
/** That of a process which has not ended yet. */
export type ProcessCancellation = {
    /** Its tag. */
    process: string;
    /** In which it is now. */
    state: "not-begun" | "running" | "retrying" | "sleeping" | "needs-person" | "undoing";
    reason: string;
    /** When it was cancelled. */
    time: string;
};
export type ProcessCancellations = {
    /** Ordered by tag. */
    cancellations: ProcessCancellation[];
};
/** What a person tells a process. */
export type ProcessCommand = {
    /** Its tag, such as `order:71`. */
    process: string;
    /** A random text. A command that is sent again with it counts once. */
    id?: string;
    /** Why it is cancelled or ended. A cancellation needs one. */
    reason?: string;
    /** Of `retry`: the step that nobody knows about has happened, with this result. */
    result?: unknown;
    /** Of `retry`: that step has not happened. */
    not_done?: boolean;
};
export type ProcessDefinition = {
    /** What their tags begin with: `order` for `order:71`. */
    key: string;
    /** The type of the event that begins a process. */
    begins: string;
    /** The types of the events that a process can wait for. */
    hears?: string[];
};
/** What a step or a wait returns. The time of a wait was up if it has neither `event` nor `row`. */
export type ProcessOutcome = {
    /** The position of its event. Left out if it needs none. */
    at?: number;
    time: string;
    /** The type of a step. */
    step?: string;
    n?: number;
    data?: unknown;
    failure?: string;
    /** As the wait had it. Without `step`, `for` and `limit`, only the node knows what the outcome fits. */
    for?: string[];
    /** As the wait had it. */
    limit?: string;
    /** As the wait had it. */
    name?: string;
    event?: Event;
    /** The state of the row. */
    row?: unknown;
};
export type ProcessReply = {
    /** For the next report. */
    last: number;
    /** The next step needs no report `starts`, unless it must not be done twice. */
    ahead?: boolean;
    begun?: Event;
    /** In the order of the log. */
    past?: ProcessOutcome[];
    /** From which call on each change of the program is in force. */
    changes?: Record<string, number>;
    outcome?: ProcessOutcome;
    leave?: ProcessLeave;
};
/** What the function of a process came to. It has one of the members from `opens` on. */
export type ProcessReport = {
    /** As in the definition. */
    begins: string;
    /** As in the definition. */
    hears?: string[];
    /** A random text, which stays the same until the worker ends. */
    worker: string;
    /** Of the delivered event. */
    position: number;
    /** Of the delivery. */
    fence: number;
    /** Of the delivery. */
    attempt: number;
    /** As in the last reply. */
    last?: number;
    /** `at` of each outcome in `past` to which the function has not come. */
    left?: number[];
    /** Of the last outcome that the function got and that has one. */
    at?: number;
    /** `time` of the last outcome that the function got, or that of `begun`. */
    now?: string;
    /** The function is about to run. */
    opens?: boolean;
    starts?: ProcessStep;
    did?: ProcessStep;
    waits?: ProcessWait;
    reaches?: ProcessChange;
    restarts?: ProcessRestart;
    fails?: ProcessFailure;
    ends?: ProcessEnd;
};
/** A step that is about to be done, or what came of it. */
export type ProcessStep = {
    type: string;
    /** How many steps of this type the function came to before. */
    n: number;
    /** It must not be done twice. */
    once?: boolean;
    /** It is done because the function has failed. */
    undoes?: boolean;
    /** What it returned. */
    data?: unknown;
    /** Events for other streams, as in an append. */
    also?: unknown[];
    /** Why it has failed for good. */
    failure?: string;
    /** Why what it returned has no JSON form. */
    unstorable?: string;
    /** Another error of a step that must not be done twice. */
    error?: string;
    /** That error says that the step has not happened. */
    again?: boolean;
};
/** A wait for events, for a row, or only for time. */
export type ProcessWait = {
    /** Types of events. */
    for?: string[];
    /** A duration, which may be negative, or a date. Left out: there is none. */
    limit?: string;
    row?: ProcessRow;
    /**
     * By which the nodes know the wait after a deploy. Left out: they go by its place, its types and its
     * limit.
     */
    name?: string;
};
/**
 * A generation of a projection, as the answering node has it: the live one, or the first one while it is
 * built.
 */
export type Projection = {
    name: ProjectionName;
    generation: Generation;
    /** `live`: rows can be read, and guards hold. */
    state: "building" | "live";
    /** It has guards. */
    guarding: boolean;
    /** The position from which it is live; left out while it is not. */
    since?: number;
    /** This node has folded all up to here. */
    position: number;
    /** This node has applied all up to here. */
    head: number;
    /** From 0 to 1. */
    progress: number;
    rows?: {
        /** Rows that stopped, and events that belong to no known row. Counted up to 1,000. */
        failed: number;
        /** Of them, events that belong to no known row: their key or parts can't be calculated. */
        unkeyed?: number;
    };
    /** Some of the failed rows. */
    failures?: RowFailure[];
    /**
     * That of its expressions: 1 calculates in doubles, 2 in decimals, and 3 treats members of null like
     * missing ones where access is optional. A definition that is applied again without a change goes over to
     * the newest.
     */
    engine?: number;
    definition: Definition;
    next?: Projection;
    /**
     * The event that keeps this generation from going live: it may belong to any row, so the guards would
     * refuse every append. Change the definition so that the event has a key, or null.
     */
    blocked?: {
        position: Position;
        reason: string;
    };
    /**
     * A later definition that is not in force: it was blocked, and an erasure or a schema could not wait for
     * it. Correct it and define it again, or define the present one again to remove this.
     */
    withdrawn?: {
        generation: Position;
        blocked_by: Position;
    };
    /**
     * A sentence for each name in the definition that can never match, or that looks like a pattern. Left out
     * if there is none.
     */
    warnings?: string[];
};
export type Projections = {
    projections: Projection[];
    as_of: AsOf;
};
/**
 * Matches an event that one of its items matches, if it is of `category` and one of `streams`, where these
 * are given. Without any member it matches every event. Events of `$` streams never match. A token needs the
 * right to read `category`, or each of `streams`; else `*`. In conditions, both need cluster version 5.
 */
export type Query = {
    items?: QueryItem[];
    /** The part before the first `-` of the streams' names. */
    category?: string;
    streams?: StreamName[];
};
/**
 * Matches an event whose type is one of `types`, if there are any, and whose tags include all of `tags`. A
 * query may have up to 256 items, types and tags together.
 */
export type QueryItem = {
    types?: string[];
    tags?: string[];
};
export type Registered = {
    type: TypeName;
    number: SchemaNumber;
    /** False: it was registered before, the same. */
    created: boolean;
    /** It is not in force yet. */
    pending?: boolean;
};
/** A schema of a type, with the way to it from the one before. */
export type Registration = {
    /**
     * JSON Schema 2020-12 that the data of events must be valid under, up to 32 KiB. It refers to nothing
     * outside of itself. Patterns are those of ECMA-262 without lookaround and references to groups.
     */
    schema: Record<string, unknown>;
    /** Data must be of the `format` that the schema gives to its parts, which only describes it otherwise. */
    assert_format?: boolean;
    /**
     * CEL expression that makes data of this schema of `data` of the one before. Also `event` can be used, the
     * stored event. Required but for the first schema, where it is the way from events that are older than it.
     */
    upcast?: string;
    /**
     * What the type is called from here on. The upcast then leads to the newest schema that this type has, and
     * on from there.
     */
    renamed?: string;
    /** What the upcast does; at least one where there is an upcast. Each must come out as it says. */
    examples?: Array<{
        /** Data before the upcast, valid under the schema before. */
        old: unknown;
        /** Data after it, valid under this schema. */
        new: unknown;
        /** Schema of the old data, if it is one in `from`. */
        schema?: number;
    }>;
    /**
     * CEL expression that makes data of the schema before (or of the oldest in `from`) of `data` of this one,
     * for programs that know only an older schema.
     */
    downcast?: string;
    /**
     * Schema that programs write and read which name none, until a later schema says otherwise. Where no
     * schema says it, that is the newest.
     */
    unnamed?: number;
    /**
     * CEL expressions that make data of this schema of `data` of older ones, by their numbers, past those
     * between. 0 is from before the first schema.
     */
    from?: Record<string, string>;
};
export type Row = {
    key: RowKey;
    /** A JSON object, in canonical form. */
    state: unknown;
    /** Events that are folded into it. */
    events: number;
    /** Of the last of them. */
    position: number;
    failed?: Failure;
};
export type RowChanges = {
    /** Rows that changed, each once. Left out with `compare`. */
    rows?: Row[];
    /** Keys of rows that no longer exist. You may never have had them. Left out with `compare`. */
    ended?: RowKey[];
    /**
     * Compare all rows: `after` was left out, the projection has another definition, payloads were erased, the
     * checkpoint is of another log, or so much has happened that comparing takes less time.
     */
    compare?: "beginning" | "definition" | "erasure" | "history" | "absence";
    /**
     * More rows have changed. Ask again at once, and use the responses together: only with the last one are
     * the rows as of one position.
     */
    more?: true;
    /** The `after` of the next request. */
    checkpoint: string;
    as_of: AsOf;
    generation: Generation;
};
export type RowHistory = {
    history: Array<{
        position: Position;
        version: Version;
        type: string;
        stream: StreamName;
        time: Time;
        /**
         * Name of the token with which the event was appended, or `operator`. The server says so, never the
         * client. Left out where the cluster did not ask, and of what it appended itself.
         */
        by?: string;
        /** The row before this event. Left out if that is the `state` of the previous entry. */
        before?: unknown;
        /** The row after this event. Left out if the event ended it. */
        state?: unknown;
        /** The event ended the row. */
        ended?: boolean;
        event?: Event;
    }>;
    /** The `after` of the next page. Left out on the last. */
    next?: number;
    as_of: AsOf;
    generation: Generation;
};
export type RowPage = {
    rows: Row[];
    /** The `after` of the next page, which is best read with `at_position` = `as_of`. Left out on the last. */
    next?: string;
    as_of: AsOf;
    generation: Generation;
    /**
     * Streams that were deleted after that moment: the first page says it. Nobody gets their rows any more, so
     * the list lacks these.
     */
    deleted?: {
        /** How many, counted up to 1,000. */
        streams: number;
        /** The first that was deleted. */
        stream: StreamName;
    };
    /**
     * Rows of this page for which `where` failed, for example because a member is missing, with the first of
     * them. They are not listed.
     */
    failed?: {
        /** How many. */
        rows: number;
        key: RowKey;
        reason: string;
    };
};
export type RowState = {
    key: RowKey;
    /** A JSON object, in canonical form. */
    state: unknown;
    /** Events that are folded into it. */
    events: number;
    /** Of the last of them. */
    position: number;
    failed?: Failure;
    /** Events that were folded for this answer. */
    replayed: number;
    /** No later event can belong to that moment. */
    final: boolean;
    as_of: AsOf;
    generation: Generation;
    origins?: ValueOrigins;
};
/**
 * What a schema would change. The newest 1,000 events of the type are tried for half a second, and each list
 * has up to 20 findings of a kind.
 */
export type SchemaTrial = {
    type: string;
    /** Of the schema. */
    number: number;
    /** Newest events of the type that were tried. */
    tried: number;
    /** Why the schema would be refused without `stop_rows`; missing if it would be registered. */
    refusal?: string;
    /** Events that could not be read in the new form. */
    unreadable?: Array<{
        stream: string;
        position: Position;
        reason: string;
    }>;
    /** Rows that would stop, also of projections without guards. */
    stops?: StoppedRow[];
    /**
     * Projections that can't fold an example of the schema, so they could fold no such event, or whose guards
     * would refuse it and not the old data.
     */
    examples?: Array<{
        projection: string;
        reason: string;
    }>;
    /** Events that guards accept now, and would refuse if they were sent again. */
    refused?: Array<{
        projection: string;
        stream: string;
        position: Position;
        reason: string;
    }>;
    /** Projections that would fold other values of existing events, with the first such event. */
    changed?: Array<{
        projection: string;
        position: Position;
        /** The row after that event, now and then. */
        reason: string;
    }>;
    /**
     * Who appended these events, the newest first, and what would happen if they sent them again without a
     * schema number.
     */
    writers?: Array<{
        /** Name of the caller; empty if the cluster asked for no token. */
        by: string;
        /** Schema of the events. */
        schema: number;
        /** How many. */
        events: number;
        last: Position;
        /** So many would be refused. */
        refused: number;
        /** So many would mean something else. */
        changed: number;
        /** Of the first of them. */
        reason?: string;
    }>;
    /** An event that programs which name no schema would read in another form; missing if none was found. */
    unnamed?: {
        stream: string;
        position: Position;
        type: TypeName;
        /** Its data as they read it now. */
        before: unknown;
        /** Its data as they would read it; missing if they could not go on. */
        after?: unknown;
        /** Why they could not go on. */
        reason?: string;
    };
    /**
     * Who read events of the type from this node in the last day, since its start. Reads with `raw=true` don't
     * count.
     */
    readers?: Array<{
        /** Name of the caller; empty if the cluster asked for no token. */
        by: string;
        /** For which the program was written; 0 if it named none. */
        schema: number;
        /** It asked for events of all types. */
        all_types: boolean;
        last: string;
    }>;
};
export type SettleRequest = {
    /** A name for the worker, for people. */
    worker?: string;
    results: Array<{
        /** Of the event. */
        position: number;
        /** Of its delivery. */
        fence: number;
        /**
         * `done`; `retry`: hand it out again; `park`: leave it to a person; `extend`: the worker needs more time
         * for all events of the key. Those of one key are settled in order.
         */
        result: "done" | "retry" | "park" | "extend";
        /**
         * For `retry`: how long it waits, up to 24h. The attempt does not count then. Otherwise the pause grows
         * with each failure, from a second to ten minutes. For `extend`, from cluster version 5 on: how long the
         * worker needs the events at least. Left out: as long as at first.
         */
        in?: string;
        /** For `retry` and `park`. The first 4,000 bytes are kept, until they are erased. */
        reason?: string;
        /**
         * For `retry`: false if no handler has begun the event, for example because the worker stops. The
         * attempt does not count then, and there is no pause unless `in` names one. Left out: a handler has
         * begun it. The later events of its key go back too, and count as not begun.
         */
        begun?: boolean;
    }>;
};
export type Settled = {
    /**
     * In the order of the request. After a request that was repeated, `already-settled` may be the work of the
     * first one.
     */
    results: Array<{
        /** Of the event. */
        position: number;
        /** 409: the result did not count. */
        status: 200 | 409;
        /** Why it did not count. */
        type?: "urn:cairn:error:already-settled" | "urn:cairn:error:lease-lost";
    }>;
};
/** An event that a group handed out. */
export type Settlement = {
    group: ProjectionName;
    /** Of the event. */
    position: number;
    /** Of its delivery. */
    fence: number;
};
/** Streams, in the order of their names. */
export type StreamPage = {
    streams: Array<{
        stream: StreamName;
        version: Version;
    }>;
    /** Where the next page is, as of the same position. */
    next?: string;
};
export type StreamState = {
    stream: StreamName;
    /** The data of the stream's events, merged (RFC 7396). */
    state: unknown;
    /** Of the stream at that moment. */
    version: number;
    events: number;
    position: number;
    /** Events that were folded for this answer. */
    replayed: number;
    /** No later event can belong to that moment. */
    final: boolean;
    as_of: AsOf;
    origins?: ValueOrigins;
};
/** An append that waits for its time, or did. */
export type Timer = {
    /** The timer's id. */
    id: string;
    /** When the append is decided, or was due. */
    at: string;
    /** When the timer was set. */
    set: string;
    /** How it ended. `erased` means that its events were erased before it was due. */
    state: "waiting" | "fired" | "refused" | "cancelled" | "erased";
    /** Position of the first event of its append, if it has fired. */
    position?: number;
    /** Why its append was refused. */
    reason?: string;
    /** Name of the token that set it. */
    by?: string;
    /** The events of its append. They are missing if they were erased. */
    events?: Array<Record<string, unknown>>;
};
/** The response to an append that waits for its time. */
export type TimerSet = {
    /** The timer's id. */
    timer: string;
    /** When the append is decided. */
    at: string;
};
export type Types = {
    types: Array<{
        type: TypeName;
        /** The newest schema in force; 0 while the first one is pending. */
        newest: number;
        /** The numbers of its schemas that are in force. */
        schemas: SchemaNumber[];
        /** What events of the type are read as. */
        renamed?: string;
        /** The schema of programs that name none, if that is not the newest. */
        unnamed?: number;
        /**
         * A schema that is registered and not yet in force: the projections that fold the type are being built
         * for it.
         */
        pending?: number;
    }>;
};
/** Place of an event in the whole log: 1, 2, 3, … without gaps, the same on every node. */
export type Position = number;
/** Place of an event in its stream: 1, 2, 3, … without gaps. A stream at version n has had n events. */
export type Version = number;
/** RFC 3339, UTC, nanoseconds. Never runs backwards from one position to the next. */
export type Time = string;
/** A row that stopped at an event that could not be folded into it. */
export type RowFailure = {
    /** The key of the row, empty if the event has none. */
    key: string;
    position: Position;
    /** Why the event there can't be folded. */
    reason: string;
};
/**
 * Up to 512 bytes of UTF-8 without control characters, not `.` or `..`. Names that begin with `$` are the
 * store's own: they can be read, not appended to.
 */
export type StreamName = string;
/** The next cluster version that a program of the cluster knows; left out when there is none. */
export type ClusterUpgrade = {
    version: number;
    /** When it comes into force by itself; left out when something else comes first. */
    at?: string;
    /** It does not rise until `POST /v1/cluster/upgrade` is sent without `hold`. */
    held?: boolean;
    /** Ids of nodes that are away, or run programs that do not know it. */
    waits_for?: string[];
};
/**
 * How far a change of the cluster's secret is; left out where there is none. Secrets go by names that can't
 * be turned back into them.
 */
export type ClusterSecret = {
    /** The one that the node uses which was asked. */
    in_use: string;
    /** Given to some nodes, and used once all have it. */
    next?: string;
    /** Nodes that have to have the next one, or to use the one in use. */
    waits_for?: string[];
    /** An earlier one is still valid. */
    former?: boolean;
    /** Nodes with older programs: what is sent to them can be read on the way. */
    plain?: string[];
};
/** Position of the event that defined it: a name for this definition of the projection. */
export type Generation = number;
export type ProjectionName = string;
/** How a new definition did with events that are there. */
export type Trial = {
    /** Events that it has rules for and was tried with. */
    tried: number;
    /** Of them, those that it can't fold, or not ask its guards about. */
    failed: number;
    /** The first that fail, one of each row. */
    failures?: RowFailure[];
    /** Examples of schemas that it can't fold, so it could fold no such event. */
    examples?: string[];
    /** How many deleted events its rows lack, at most. */
    deleted?: number;
};
export type NeedingProcesses = {
    count: number;
    /** Up to 20 of them. Left out if the caller may not read the events. */
    first?: NeedingProcess[];
};
/** How far a node is with an erasure. Each step follows the one before it. */
export type ErasureNode = {
    /** Id of the node. */
    node: string;
    /** No reader gets the payloads. */
    hidden: boolean;
    /** All projections that had folded them were built anew. */
    projections: boolean;
    /** No node needs them any more. */
    released: boolean;
    /** They are overwritten in the log. */
    segments: boolean;
    /** They are in no other file either: state, Raft's log, snapshots. */
    gone: boolean;
    snapshot?: Position;
    /** Why the node can't be asked. */
    error?: string;
    /**
     * The same for the archive of the log, where this node may have stored the payloads. Left out without an
     * archive.
     */
    archive?: {
        /** Where it is. */
        place: string;
        /** No file there has the payloads, and no older version of one. */
        gone: boolean;
        /** A lock keeps older versions until then. */
        kept_until?: string;
        /** Why they are not gone. */
        reason?: string;
        /**
         * The same for the archives of logs that this log continues, at the same place. They have the events
         * from before it was restored, too. `common` is the last position that both logs have in common, and
         * `last` the last one there: this log never had the events between them, so an erasure does not reach
         * them. The archives of copies are listed here, too.
         */
        earlier?: Array<{
            /** Where it is. */
            place: string;
            /** No file there has the payloads, and no older version of one. */
            gone: boolean;
            /** A lock keeps older versions until then. */
            kept_until?: string;
            /** Why they are not gone. */
            reason?: string;
            common: Position;
            last: Position;
        }>;
    };
};
/** A row that an erasure stops. */
export type StoppedRow = {
    projection: string;
    /** The projection has guards: no event is accepted for the row any more. */
    guarding: boolean;
    position: Position;
    /** Why the event there can't be folded. */
    reason: string;
    key: string;
};
/** An event of a group, or a timer, that an append has settled. */
export type SettledBy = {
    /** Name of the group, or `$timers`. */
    group: string;
    /** Of the event, or of the timer. */
    position: number;
    /** Of the delivery. */
    fence?: number;
    /** When the timer was due. */
    due?: string;
};
/**
 * A projection that holds the data of deleted events, because it has counted them and may have to be built
 * again.
 */
export type ExpirySpace = {
    projection: string;
    /** How many deletions it holds the data of. */
    deletions: number;
};
/** What streams that are due wait for. */
export type ExpiryWaiting = {
    /** This group has yet to settle their events. It is not there if timers will append to them. */
    group?: string;
    /** How many streams wait for it. */
    streams: number;
};
/** An event that a worker has until it settles it, or its time is up. */
export type Delivery = {
    event: Event;
    /** Whose events come in order; left out if the event waits for no other. */
    key?: string;
    /**
     * The number of this attempt. It counts those in which a worker failed or did not answer. An attempt does
     * not count if the worker named the pause after it (`in`), or gave the event back before it began.
     */
    attempt: number;
    /**
     * Identifies the delivery. It is higher each time an event is handed out, so other systems can refuse
     * workers that are late by it.
     */
    fence: number;
    /** How long the worker has for it. */
    expires_in: string;
    /**
     * True if an earlier attempt may have begun the event. So its effects outside the log may have happened
     * already: a card was charged, or a model was asked. It is left out only if the cluster knows that no
     * handler has begun the event.
     */
    redelivered?: boolean;
};
/**
 * What the client calls a line, up to 64 bytes of JSON; its answer has it too. Over HTTP/2, or with
 * `duplex=true`, with `on_error=continue`, not `ordered`, such a line waits for no other, of its own stream
 * neither, and is answered as soon as it is decided. Nodes whose `GET /v1/limits` lacks `request` refuse it.
 */
export type LineRequest = number | string;
export type ProcessLeave = {
    /**
     * `settled`: the node has settled the delivery. `undo`: the function has failed with `reason`. The others
     * are results for the delivery.
     */
    how: "done" | "settled" | "retry" | "park" | "undo";
    /** Of `retry`: a duration. */
    in?: string;
    reason?: string;
};
/** A place where the function asks whether a change of the program is in force. */
export type ProcessChange = {
    name: string;
    /** How often the function has asked for this name before. */
    n: number;
};
export type ProcessRestart = {
    /** The data of `begun` from then on. */
    state?: unknown;
};
export type ProcessFailure = {
    /** The types of the steps that undo others. */
    undo?: string[];
};
/** The end of a process. */
export type ProcessEnd = {
    failure?: string;
};
/** A row that has to fulfil a condition. */
export type ProcessRow = {
    projection: string;
    key: string;
    /** An expression over `key` and `state`, such as `state.left > 0`. */
    where: string;
};
/** Position that the answer is as of. */
export type AsOf = number;
/** Type of events. */
export type TypeName = string;
/** Number of a type's schema. The first is 1, and each the next. */
export type SchemaNumber = number;
/** What the projection's key expression yields. */
export type RowKey = string;
/** The row stopped at this event. */
export type Failure = {
    position: Position;
    reason: string;
};
export type ValueOrigins = {
    /** The newest first. */
    events: Array<{
        position: Position;
        version: Version;
        type: string;
        stream: StreamName;
        time: Time;
        /** Name of the token that appended it. */
        by?: string;
        /** JSON pointers (RFC 6901) of values that no later event has set. An array is one value. */
        set: string[];
    }>;
    /** How many events were looked at. */
    looked_at: number;
    /**
     * `true`: values that no event has set are from the definition's `init`. `false`: they may be from deleted
     * events, or from earlier ones.
     */
    complete: boolean;
};
/** One such process. */
export type NeedingProcess = {
    /** Of its definition. */
    name: string;
    /** Its tag. */
    process: string;
    /**
     * It loses events of its stream, the event with which it began, or events that it can hear. It is woken
     * afterwards, and parked if it can't go on without them. If all of its stream is deleted, it has ended.
     */
    events?: boolean;
    /** It loses the timer of its wait, whose time is then never up. */
    timer?: boolean;
};
