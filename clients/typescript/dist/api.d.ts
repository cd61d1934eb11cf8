/** The result of an append. `version` is present if the append was to a single stream. */
export type Appended = {
    first_position: Position;
    last_position: Position;
    version?: Version;
    /** The version of each stream after the append. */
    versions: Record<string, Version>;
    time: Time;
    /** The append had already been accepted. The other fields repeat the original result. */
    duplicate: boolean;
    /** Set with `duplicate` if at least one of the events has been erased, so its data could not be compared. */
    erased?: boolean;
    /**
     * Set with `duplicate` if at least one of the events has since been deleted. It cannot be read, and was
     * not written again.
     */
    deleted?: boolean;
    /**
     * With `receipt=true`, each event's receipt as returned by `/v1/receipts/{position}`. Omitted if the
     * receipts cannot be created in time.
     */
    receipts?: string[];
    /** The timers that the append has set, in request order. */
    timers?: TimerSet[];
    /** The IDs of the timers that the append has cancelled. */
    cancelled_timers?: string[];
};
/** The result of a dry run of a projection definition against existing events. */
export type Attempt = {
    /** The dry run produced more rows than were returned. */
    more: boolean;
    /** Number of matching events that were tested. */
    tried: number;
    /** Number of tested events that could not be applied or checked by guards. */
    failed: number;
    /** The first failures, at most one per row. */
    failures?: RowFailure[];
    /** Schema examples that cannot be applied, so events like them would fail too. */
    examples?: string[];
    /** Upper bound on the number of deleted events that the rows would not reflect. */
    deleted?: number;
    /** The current rows may include deleted events, whose effects the new rows would lose permanently. */
    drops_deleted?: boolean;
    /** Why the definition would be rejected without `force`. */
    refusal?: string;
    /** The newest events that its guards would reject. */
    refusals?: Array<{
        stream: StreamName;
        position: Position;
        reason: string;
    }>;
    /** Position that the dry run reached, and as of which the rows are valid. */
    through: number;
    /** The dry run reached the end of the log. */
    complete: boolean;
    /** Likely mistakes in the definition. */
    warnings?: string[];
    rows: Row[];
};
/** The status of a cluster as seen by one node. */
export type Cluster = {
    /** ID of the log. Empty until the log has been created. */
    log: string;
    /**
     * The cluster's current time, close to the median of the voters' clocks. Relative delays are measured from
     * it.
     */
    time?: string;
    /** The logs that this log descends from through restores or recoveries, oldest first. */
    ancestors: Array<{
        /** ID of an earlier log that this log continues. */
        log: string;
        /** Both logs have the same events up to this position. */
        position: number;
    }>;
    /** Node ID of the leader. Empty if no leader is known. */
    leader: string;
    /** Raft term. */
    term: number;
    /** Target number of voters, set with `PUT /v1/cluster/size`. 0 until the cluster has formed. */
    size: number;
    /**
     * Number of additional voter failures that the cluster can tolerate and still accept writes. A voter that
     * is down or has a full or slow disk counts as already failed, and so does a broken link between voters.
     */
    survives: number;
    members: Member[];
    /** Faults that the health probes of the nodes have found. Omitted if there are none. */
    problems?: ClusterProblem[];
    zones?: ClusterZones;
    /**
     * Why the cluster has not formed, why it lacks a quorum (if starting the missing voters is not enough), or
     * why it accepts no appends after a restore or recovery. Omitted otherwise, and while nodes are still
     * discovering each other.
     */
    reason?: string;
    /** Appends are rejected with `disk-full`, because too few voters have free disk space. Omitted if false. */
    disk_full?: boolean;
    /**
     * Consumer groups and timers are suspended after a restore or recovery, until `POST /v1/cluster/resume`.
     * Omitted if false.
     */
    held?: boolean;
    /**
     * Position of the latest system event about erasures or deletions. When it increases, some events or
     * payloads have been removed, so clients that display events should reload them. Omitted if there is none.
     */
    removed?: number;
    /** Status of the log archive (`-archive`). Omitted if no live node has an archive configured. */
    archive?: {
        /** The archive contains every event acknowledged before this time. Omitted if unknown. */
        restorable?: string;
        /** Position of the last archived event as of `restorable`. */
        position: number;
        /** ID of the node that made the upload. */
        node: string;
        /**
         * A warning that does not prevent archiving, for example that another cluster is writing different
         * events of the same log to this archive. Omitted if there is none.
         */
        notice?: string;
    };
    /** When `cairn backup` last completed. Omitted if no backup is known. */
    backup?: string;
    /**
     * Number of seconds by which the newest event's timestamp is ahead of the nodes' clocks, because an
     * earlier leader's clock was wrong. Until the clocks catch up, timestamps indicate only the order of
     * events. Omitted if less than one.
     */
    time_ahead?: number;
    /**
     * The active cluster version, which determines data formats and features. Every node must support it. 0
     * until the log has been created.
     */
    cluster_version: number;
    upgrade?: ClusterUpgrade;
    /**
     * The cluster version stays as it is until `POST /v1/cluster/upgrade` is sent without `hold`. Unlike
     * `upgrade.held`, this is also set before any node supports a higher version. Omitted by releases before
     * 0.9.
     */
    upgrade_held?: boolean;
    secret?: ClusterSecret;
    /** Background tasks that keep failing. Omitted if there are none. */
    failing_tasks?: FailingTask[];
};
/** An append condition. The append is accepted only if the condition is true at its place in the log. */
export type Condition = {
    stream: StreamName;
    version: number;
} | {
    stream: StreamName;
    exists: boolean;
} | {
    query: Query;
    /** Defaults to 0. Like `version`, it can specify the log that it was read from: `"123@<log id>"`. */
    after?: number;
} | {
    stream: StreamName;
    basis: string;
    /**
     * Set this if you have read the stream's row in a projection, which then must not have been redefined
     * either.
     */
    projection?: ProjectionName;
} | {
    query: Query;
    basis: string;
    after?: never;
} | {
    stream: StreamName;
    /** Must be `true`. */
    no_later_events: boolean;
} | {
    query: Query;
    /** Must be `true`. */
    no_later_events: boolean;
    after?: never;
};
/** A histogram of event counts over time. `parts` is empty if the log has no events in the time range. */
export type Counts = {
    parts: Array<{
        /** Start of the interval. */
        time: Time;
        /** The interval's events come after this position. */
        after: number;
        /** Number of matching events in the interval. */
        events: number;
    }>;
    /** End of the last interval. Omitted if `parts` is empty. */
    until?: Time;
    /** Total number of matching events. */
    events: number;
};
export type Defined = {
    generation: Generation;
    state: "building" | "live";
    name: ProjectionName;
    trial?: Trial;
    /** Warnings about the definition, as in the projection's status. */
    warnings?: string[];
};
/**
 * Defines how a projection builds read model rows from events. Up to 64 KiB. Expressions are written in CEL
 * and can use `event` and `state`.
 */
export type Definition = {
    name?: ProjectionName;
    /**
     * Selects the events that satisfy all given filters. `{}` matches every event. System events (`$` streams)
     * never match.
     */
    match?: {
        /** Matches events in any of these streams. */
        streams?: StreamName[];
        stream_prefix?: string;
        /** The part of a stream name before the first `-`. */
        category?: string;
        /** Matches events of any of these types. */
        types?: string[];
        /** Matches events that have all of these tags. */
        tags?: string[];
        /**
         * Matches streams by any of these names or patterns, such as `order-*`, with the syntax of token
         * permissions. Requires cluster version 7.
         */
        within?: string[];
    };
    /**
     * Maps an event type, or `*` for all others, to an expression that splits the event into a list of up to
     * 1,000 parts. `key`, `when`, `ends` and `guards` are evaluated for each part in order, and can read it as
     * `part`. For types without an entry, `part` is `event.data`. Requires cluster version 4.
     */
    parts?: Record<string, string>;
    /** An expression that returns the row key, or null to skip the event. Defaults to `event.stream`. */
    key?: string;
    /** The initial state of a row, before its first event. */
    init?: Record<string, unknown>;
    /**
     * Maps an event type, or `*` for all others, to an expression that returns a JSON Merge Patch (RFC 7396)
     * for the state. Defaults to `{"*":"event.data"}`.
     */
    when?: Record<string, string>;
    /**
     * Maps an event type, or `*` for all others, to a condition under which the event removes the row. `state`
     * is the row after `when`. A removed row is no longer listed, and the next event for its key starts a new
     * row. Requires cluster version 4.
     */
    ends?: Record<string, string | boolean>;
    /**
     * Invariants enforced at append time, by event type or `*` for all types. The append is rejected unless
     * every rule is true for the state before the event.
     */
    guards?: Record<string, Array<{
        rule: string;
        message?: string;
    }>>;
    /**
     * Up to 8 secondary indexes by name, each with up to 6 fields of the state, such as `total`,
     * `address.city`, `number(price)`, `time(placed)` or `nocase(name)`. Requires cluster version 9.
     */
    indexes?: Record<string, string[]>;
    /**
     * The schema version that the rules are written for, by event type. They receive all events of that type
     * in this version. Defaults to the client's pins; other types follow their latest version. Requires
     * cluster version 11.
     */
    schemas?: Record<string, number>;
    /**
     * The edition of the definition's folder, which `cairn apply` fills in: 2027. Nodes then add nothing to
     * `schemas`, and `event.type` has the name of the stated version. Requires cluster version 12.
     */
    edition?: number;
    /**
     * Further schema versions whose clients may decide on the rows, by event type, although an upcast changes
     * the values that the rules read. Requires cluster version 11.
     */
    readers?: Record<string, number[]>;
};
/** An event that a worker has returned for redelivery at a later time. */
export type DelayedEvent = {
    /** Position of the event. */
    position: number;
    stream: StreamName;
    /** Event type. */
    type: string;
    /** Ordering key. Omitted if the event is unordered. */
    key?: string;
    /** Number of attempts that count toward the group's limit. */
    attempts: number;
    /** When the event is redelivered. `POST /v1/groups/{name}/parked/retry` skips the delay. */
    until: string;
    /** Most recent reason given by a worker. Omitted if there is none or it was erased. */
    reason?: string;
};
/** The result of deleting or truncating a stream. */
export type Deletion = {
    stream: StreamName;
    /** Number of events that this request deleted. 0 if they were already deleted. */
    events: number;
    /** Oldest remaining version of the stream. Omitted if no events remain. */
    first?: number;
};
/** The result of a dry run of a stream deletion. */
export type DeletionPlan = {
    stream: StreamName;
    /** Current stream version. 0 if the whole stream is already deleted. */
    version: number;
    /** Number of events that would be deleted. */
    events: number;
    /** Total size of the events' data and metadata. */
    bytes: number;
    /** Projections whose rows keep the effects of the deleted events. */
    keeping?: string[];
    /** Projections in which the stream's row would be deleted. */
    ending?: string[];
    /** Consumer groups that have yet to process some of the events, which would not be delivered. */
    groups?: string[];
    /**
     * Number of timers that have finished without firing, and would lose their events. A truncation does not
     * count them.
     */
    timers?: number;
    /** Workflows that depend on the events. Omitted if there are none. */
    processes?: NeedingProcesses;
    /** The fields of the events that would stay on disk. */
    retained?: RetainedFields[];
};
export type Effects = {
    /** The changes, ordered by projection name. */
    changes: Effect[];
    /** Projections whose changes are unavailable because they are still being built. */
    building?: ProjectionName[];
    /** The `after` value for the next page. Omitted on the last page. */
    next?: number;
};
/** An erasure of event payloads and its progress. */
export type Erasure = {
    /** A UUID. */
    id: string;
    position: Position;
    time: Time;
    /** Number of events whose payloads it erases. */
    events: number;
    /** Reason given in the request. */
    reason: string;
    /** Requester, as stated in the request. */
    by?: string;
    /** Name of the caller's token, if authentication was enabled. */
    caller?: string;
    /** Stream selected in the request, if any. */
    stream?: string;
    /** Tag selected in the request, if any. */
    tag?: string;
    /** Additional streams selected in the request. */
    streams?: string[];
    /** Additional tags selected in the request. */
    tags?: string[];
    /** Stream prefix selected in the request, if any. */
    stream_prefix?: string;
    /**
     * The payloads have been removed from the files of every node and from the archive. Not determined when
     * listing erasures.
     */
    gone?: boolean;
    nodes: ErasureNode[];
    /** The erasure's status as a C2SP signed note, signed by the responding node. */
    statement?: string;
    /** For a new erasure, remaining stream names, tags and IDs that appear to identify a person. */
    identifying?: string[];
    /** Affected streams with data that was not erased. Only in the response that creates the erasure. */
    mixed?: string[];
    /** Other streams that share a correlation ID with an erased event. Only on creation. */
    related?: string[];
    /** Tags of the erased events that also occur on other events. Only on creation. */
    tagged?: string[];
    /** The streams in `mixed` and `related` with timers that may belong to other people. Only on creation. */
    shared?: string[];
    /** `mixed`, `related` and `tagged` may be incomplete. Only on creation. */
    more_left?: boolean;
    /** Up to 1,000 streams that were erased completely. Only on creation and its retries. */
    whole?: string[];
    /** Workflows that `end_processes` ended. Only on creation. */
    ended?: StartedProcesses;
    /** Unfinished workflows that the events started, if any. Only on creation and its retries. */
    started?: StartedProcesses;
    /** Workflows that depend on the events and were not ended. Only on creation. */
    processes?: NeedingProcesses;
};
/** The result of a dry run of an erasure. */
export type ErasurePlan = {
    /** Number of events whose payloads would be erased. */
    events: number;
    /** Number of selected events that are already erased. */
    erased: number;
    first?: Position;
    last?: Position;
    /** Total size of the data and metadata that would be erased. */
    bytes: number;
    /** Number of affected streams, capped at 1,000. */
    streams: number;
    /** Projections that would be rebuilt without the events. */
    projections?: string[];
    /**
     * Consumer groups in which some of the events are still waiting, leased or parked. After the erasure,
     * their workers receive those events without data.
     */
    groups?: string[];
    /**
     * Consumer groups in which a worker may still have the selected data, because its lease is open and began
     * before that data was erased. This includes leases on deleted events, and on any event of a workflow
     * whose history is selected. Omitted if there are none, and by nodes up to release 0.8.
     */
    leasing_groups?: string[];
    /**
     * Projection rows that would fail, because a remaining event cannot be applied without the erased ones.
     * Lists up to 10 of the rows that could be checked in one second.
     */
    stops?: StoppedRow[];
    /**
     * Rows of projections with guards that would cease to exist, so that guards may reject later events for
     * them. Lists up to 20 of the rows that could be checked in that time.
     */
    removed?: RemovedRow[];
    /** `removed` may be incomplete, because it reached its limit or the search timed out. */
    more_removed?: boolean;
    /**
     * Positions of the events of `row`, unless there are more than 100,000. An erased row no longer leads to
     * its events, so add these to `positions` to make the request repeatable.
     */
    row_positions?: number[];
    /**
     * If `row` is set and nothing is left to erase, the IDs of up to 20 erasures with the same reason, streams
     * and tags that affected the projection, newest first. To resume one, send its ID as the
     * `Idempotency-Key`.
     */
    repeats?: string[];
    /**
     * The streams in `mixed` and `related` that have timers which may belong to other people. Do not erase
     * them whole.
     */
    shared?: string[];
    /**
     * An example of a row that would change, with its state before and after. Rows are rebuilt as if the
     * erased events had never existed.
     */
    changed?: {
        projection: string;
        key: string;
        before: unknown;
        after: unknown;
    };
    /**
     * Up to 1,000 streams from which `whole_streams` adds events, and the workflow streams that
     * `end_processes` adds.
     */
    whole?: string[];
    /** Up to 20 affected streams that also have events or timers that would not be erased. */
    mixed?: string[];
    /**
     * Up to 20 unaffected streams that share a correlation ID with a selected event. They may contain derived
     * data, such as an agent's replies, which would not be erased.
     */
    related?: string[];
    /** Up to 20 tags of the selected events that also occur on events that would not be erased. */
    tagged?: string[];
    /**
     * `mixed`, `related` and `tagged` may be incomplete, because a list reached its limit or the search timed
     * out.
     */
    more_left?: boolean;
    /** Up to 20 stream names, tags and IDs that appear to identify a person. An erasure does not remove them. */
    identifying?: string[];
    /** ID of the log that `first` and `last` refer to. */
    log?: string;
    /** Workflows that depend on the events and would not be ended. Omitted if there are none. */
    processes?: NeedingProcesses;
    /**
     * Unfinished workflows that a selected event started, which `end_processes` ends. Omitted only by nodes up
     * to release 0.5.
     */
    started?: StartedProcesses;
    /**
     * With `tenant`, the names of the workflow definitions for which the tenant has tags. Its streams of the
     * definition `fulfil` begin with `fulfil-` and the tenant's prefix.
     */
    workflows?: string[];
    /**
     * With `tenant`, the workflow instances that the tenant's events started although their tags lack its
     * prefix, including finished ones. An instance precedes those that its steps started.
     */
    unprefixed?: UnprefixedWorkflow[];
    /**
     * Pending timers that have both selected and unselected events. A timer is one atomic append, so it is
     * erased as a whole, and its unselected events are never appended either. Omitted if there are none, and
     * by nodes up to release 0.8.
     */
    lost_timers?: LostTimers;
};
/**
 * A request to erase event payloads. It selects the union of the events at `positions`, the events in
 * `stream`, `streams` and the streams with `stream_prefix`, the events in any stream that have `tag` or one
 * of `tags`, and the events of a projection `row`. At least one selector is required.
 */
export type ErasureRequest = {
    /**
     * Positions of the events. Use `"123@<log id>"` to specify the log that a position was read from. If a
     * position may refer to a different event in the current log, nothing is erased and the response is 409
     * `log-changed`.
     */
    positions?: Position[];
    /** Selects all events currently in this stream. */
    stream?: string;
    /** Selects all existing events with this tag. */
    tag?: string;
    /** Selects all events currently in any of these streams. */
    streams?: string[];
    /** Selects all existing events with any of these tags. */
    tags?: string[];
    /**
     * Together with `row`, selects all events that were applied to one row of this projection, which must not
     * be keyed by stream. Use it to find events by a value in their data; that value is not recorded in the
     * log.
     */
    projection?: string;
    /** Key of the row. */
    row?: string;
    /**
     * Also erases all other events and the timers of the streams that contain the selected events, so that all
     * data about a person found by one value is removed. Shared streams are excluded and listed in `mixed`. A
     * stream is shared if it has events of another row of the projection, or with another tag of the same
     * kind, such as `customer:8` when erasing `customer:7`.
     */
    whole_streams?: boolean;
    /**
     * First ends every unfinished workflow that a selected event started, without compensation. Also erases
     * the streams, timers and cancellation reasons of those workflows, and of finished ones that a selected
     * event started. Nodes up to release 0.5 reject this field.
     */
    end_processes?: boolean;
    /**
     * Reason for the erasure. It is stored permanently in the log, so do not include personal data. Required
     * except in a dry run.
     */
    reason?: string;
    /** Identifies the requester. */
    by?: string;
    /**
     * Selects all events currently in the streams whose names have this prefix, such as a tenant's. Requires
     * cluster version 10.
     */
    stream_prefix?: string;
    /**
     * `stream_prefix` is a tenant's, so the erasure also covers the workflows whose tags have that prefix,
     * such as `order:acme.7`, even if their streams or definitions are deleted. It selects their streams,
     * operator commands and timeouts. Other events and timers with their tags stay, and `tagged` lists those
     * tags. Requires `end_processes`. Nodes up to release 0.8 reject this field.
     */
    tenant?: boolean;
};
/** A stored event, as returned by reads. */
export type Event = {
    position: Position;
    stream: StreamName;
    version: Version;
    time: Time;
    /** The event type, such as `OrderPlaced`. */
    type: string;
    /**
     * Any JSON value, up to 1 MiB. It is stored as sent, except for insignificant whitespace. Defaults to
     * `null`.
     */
    data?: unknown;
    /** Media type of `data_base64`, for content that is not JSON. */
    content_type?: string;
    /** Content that is not JSON, up to 1 MiB, in base64. */
    data_base64?: string;
    /**
     * The event ID, unique within its stream. A retry with the same ID and equivalent content is deduplicated.
     * If the client supplies no ID, the server generates a UUIDv7.
     */
    id: string;
    /** Tags that queries and append conditions can match. */
    tags?: string[];
    /** An ID shared by related events. Reads can filter by it. */
    correlation_id?: string;
    /** The ID of the event or command that caused this event. Reads can filter by it. */
    causation_id?: string;
    /**
     * W3C trace context of the request that appended the event. Defaults to the `traceparent` header. It is
     * ignored when detecting duplicates.
     */
    traceparent?: string;
    /** The `tracestate` part of the W3C trace context. */
    tracestate?: string;
    /** The ID of an event in the same stream that this event compensates. */
    compensates?: string;
    /** Metadata: any JSON object, up to 64 KiB. */
    meta?: Record<string, unknown>;
    /** The schema version of the data. It is 0 or omitted if the event has none. */
    schema?: number;
    /**
     * If `true`, the payload has been erased: `data` is `null` or `data_base64` is empty, and `meta` is
     * omitted.
     */
    erased?: boolean;
    /** If `true`, the event was appended as history, so it should cause no side effects. */
    history?: boolean;
    /**
     * The consumer group deliveries that the append acknowledged, or the timer that triggered it. Set only on
     * the first event of an append.
     */
    settles?: SettledBy[];
    /**
     * Name of the token that appended the event, or `operator`. Only the server can set it. Omitted if
     * authentication was off or the cluster appended the event itself.
     */
    by?: string;
    /**
     * Why upcasting to the latest schema version failed. If this is set, the type, data and schema are
     * returned as stored.
     */
    upcast_error?: string;
    /** With `preview`, the start of the truncated data, in place of `data`. It is not valid JSON. */
    data_preview?: string;
    /** With `preview`, the full size of truncated data in bytes. */
    data_size?: number;
    /** With `preview`, the size of omitted metadata in bytes. */
    meta_size?: number;
};
/** The list of all stream expiry (retention) rules. */
export type Expiry = {
    rules: ExpiryRule[];
    /** Expiry is suspended after a restore or recovery, until `POST /v1/cluster/resume`. */
    held: boolean;
    /** Projections that keep the disk space of deleted events from being reclaimed. */
    space: ExpirySpace[];
    /** Path of the next page. */
    next?: string;
};
/** A retention rule that deletes each stream of a category a fixed time after its last event. */
export type ExpiryRule = {
    category: string;
    /** How long after its last event a stream is deleted, such as `12h` or `30d`. */
    after: string;
    /** When the rule was set. Omitted in a dry run. */
    set?: string;
    /** The caller that set the rule. */
    by?: string;
    /** Number of streams that are due for deletion, including those in `waiting`. */
    streams: number;
    /** `streams` is a lower bound, because counting timed out. */
    more?: boolean;
    /** Why streams that are due are not deleted yet. */
    waiting?: ExpiryWaiting[];
    /** In a dry run, the fields of expired events that would stay on disk. */
    retained?: RetainedFields[];
};
/** A consumer group and its status. */
export type Group = {
    name: ProjectionName;
    /**
     * Selects the events to deliver. All given criteria must match, and `{}` matches every event. Events of
     * system (`$`) streams never match.
     */
    match: {
        /** Matches events in any of these streams. */
        streams?: StreamName[];
        stream_prefix?: string;
        /** The part of a stream name before the first `-`. */
        category?: string;
        /** Matches events of any of these types. */
        types?: string[];
        /** Matches events that have all of these tags. */
        tags?: string[];
        /**
         * Matches streams by any of these names or patterns, such as `order-*`, with the syntax of token
         * permissions. Requires cluster version 7.
         */
        within?: string[];
    };
    /**
     * Ordering key: events with the same key are delivered in order. Use `stream`, `correlation_id`, or for
     * example `tag:customer` to order by the tag that starts with `customer:`. Events without a key are
     * unordered. Defaults to `stream`.
     */
    key: string;
    /** How long a worker has to settle or extend a delivery, from 1s to 24h. Defaults to 30s. */
    lease: string;
    /** Number of delivery attempts before an event is parked (dead-lettered). Defaults to 20. */
    attempts: number;
    /**
     * Whether a parked event blocks later events with the same key (`hold`) or lets them proceed (`skip`).
     * Defaults to `hold`.
     */
    on_failure: "hold" | "skip";
    /**
     * Also delivers events that are marked as history, for example to fill a database. If it is omitted, a new
     * group skips them, and an existing group keeps its setting. Requires cluster version 12.
     */
    history?: boolean;
    /** Position of the group's current definition, for use as `replaces`. */
    defined: number;
    /** Position after which the group started. */
    after: number;
    /** Events after this position have not been delivered yet. */
    cursor: number;
    /** The group delivers no events until it is resumed. */
    paused?: boolean;
    /** All groups are suspended after a restore or recovery, until `POST /v1/cluster/resume`. */
    held?: boolean;
    /** The event type that starts the group's workflows. Stored from cluster version 9. */
    begins?: string;
    /** Number of events currently leased to workers. */
    under_way: number;
    /** Number of events awaiting delivery, including those blocked by a parked event. Capped at 10,000. */
    waiting: number;
    /** Number of parked (dead-lettered) events. Capped at 10,000. */
    parked: number;
    /**
     * Number of events waiting for a delayed retry. They block later events with the same ordering key.
     * Omitted if zero.
     */
    delayed?: number;
    /** Time of the oldest event that is leased or deliverable. Omitted if there is none. */
    oldest?: string;
    /** Position of the first unacknowledged event, including parked events. Omitted if there is none. */
    first?: number;
    /** Events are deliverable, but no worker has leased any for a minute. */
    unattended?: boolean;
    /** The worker that last leased or settled an event. Omitted if there is none or it gave no name. */
    last_worker?: {
        name: string;
        time: string;
    };
    /** The first 100 delayed events, earliest due time first. Omitted when listing groups. */
    delays?: DelayedEvent[];
    /**
     * One warning for each name in the definition that can never match or that looks like a pattern. Omitted
     * if there are none.
     */
    warnings?: string[];
};
/**
 * Defines which events a consumer group delivers to workers, and how. `key` cannot be changed. Changing
 * `match` requires cluster version 5.
 */
export type GroupDefinition = {
    /**
     * Selects the events to deliver. All given criteria must match, and `{}` matches every event. Events of
     * system (`$`) streams never match.
     */
    match?: {
        /** Matches events in any of these streams. */
        streams?: StreamName[];
        stream_prefix?: string;
        /** The part of a stream name before the first `-`. */
        category?: string;
        /** Matches events of any of these types. */
        types?: string[];
        /** Matches events that have all of these tags. */
        tags?: string[];
        /**
         * Matches streams by any of these names or patterns, such as `order-*`, with the syntax of token
         * permissions. Requires cluster version 7.
         */
        within?: string[];
    };
    /**
     * Ordering key: events with the same key are delivered in order. Use `stream`, `correlation_id`, or for
     * example `tag:customer` to order by the tag that starts with `customer:`. Events without a key are
     * unordered. Defaults to `stream`.
     */
    key?: string;
    /**
     * Where a new group starts: `beginning`, `now`, or the position after which to start. Ignored for an
     * existing group. Defaults to `now`.
     */
    start?: string | number;
    /** How long a worker has to settle or extend a delivery, from 1s to 24h. Defaults to 30s. */
    lease?: string;
    /** Number of delivery attempts before an event is parked (dead-lettered). Defaults to 20. */
    attempts?: number;
    /**
     * Whether a parked event blocks later events with the same key (`hold`) or lets them proceed (`skip`).
     * Defaults to `hold`.
     */
    on_failure?: "hold" | "skip";
    /**
     * Also delivers events that are marked as history, for example to fill a database. If it is omitted, a new
     * group skips them, and an existing group keeps its setting. Requires cluster version 12.
     */
    history?: boolean;
    /**
     * Makes the update conditional. Set it to the `defined` value that you read from the group, or to 0 if the
     * group did not exist. Omitted settings then keep their values. If the group has since been redefined or
     * deleted, the response is 409 `condition-failed`.
     */
    replaces?: number;
    name?: ProjectionName;
};
/** A request to reposition a consumer group. Set either `position` or `time`. */
export type GroupSeek = {
    /**
     * Deliver the events after this position; 0 starts from the first event. To specify the log, use a string
     * such as `7@<log id>`.
     */
    position?: number | string;
    /** Deliver the events appended at or after this time. */
    time?: string;
};
/** The processing status of one event in each consumer group. */
export type Handlings = {
    /** Sorted by group name. */
    groups: Handling[];
    /** The list is incomplete, because the search timed out. */
    more?: boolean;
};
/** The caller's identity. If the request has no token, only `required` is set. */
export type Identity = {
    /** The cluster requires authentication. If false, every caller has full access. */
    required: boolean;
    number?: Position;
    /**
     * Streams that the token may read. A trailing `*` matches any suffix, and `order-*` also matches the
     * stream `order`. `*` excludes system streams, which must be listed explicitly.
     */
    read?: string[];
    /**
     * Streams that the token may append to and use in expected-version conditions. `order-*:OrderPlaced`
     * allows only that event type, and requires cluster version 5.
     */
    append?: string[];
    /**
     * Projections whose rows the token may read, or `*` for all. A token that may read all streams (`*`) may
     * also read all projections. `tasks:acme.*` allows only the rows whose keys begin with `acme.`, and
     * requires cluster version 10.
     */
    projections?: string[];
    /**
     * The token may use queries as append conditions. Unless it may read all streams (`*`), it learns only
     * that a condition failed, not which event matched.
     */
    condition?: boolean;
    /**
     * Consumer groups whose events the token may lease and settle, or `*` for all. Appending results also
     * requires the `append` permission. Requires cluster version 4.
     */
    work?: string[];
    /** Streams that the token may delete. Only `admin` implies this permission. Requires cluster version 5. */
    delete?: string[];
    /** The token may copy the whole log, including system streams. Requires cluster version 4. */
    backup?: boolean;
    /** The token has all permissions. */
    admin?: boolean;
    /**
     * Name patterns, such as `billing*`, under which the token may define projections, consumer groups,
     * workflows and schemas. Requires cluster version 7.
     */
    define?: string[];
    /** The token may read metrics. Requires cluster version 7. */
    metrics?: boolean;
    /**
     * Tenant prefixes, such as `acme.`. The token may read and append to the streams with such a prefix and,
     * unless `projections` is set, read the rows with it. The values of the tags that it writes or uses in
     * conditions must have the prefix, its timer keys get the prefix, and it cannot use `erased`, `history` or
     * `before_schemas`. Requires cluster version 11.
     */
    tenants?: string[];
    /**
     * Maximum requests per second on each node; 0 means no limit. An append counts as one request per event.
     * Requires cluster version 7.
     */
    rate?: number;
    /** All requests are rejected until the token is resumed. Requires cluster version 7. */
    paused?: boolean;
    /** Makes the token a role, without a secret, for users of this provider. Requires cluster version 7. */
    provider?: string;
    /**
     * Claims that a user's JWT must all satisfy, such as `groups=billing`. Use dots for nested claims. An
     * array claim must contain the value.
     */
    claims?: string[];
    /**
     * The entry is a user or service that signed in through OpenID Connect. It has the permissions of the
     * roles that its JWT matches.
     */
    user?: boolean;
    /** Names of the user's roles. Returned only to that user. */
    roles?: string[];
    /** Name of the token that created this one, or `operator`. */
    made_by?: string;
    created?: string;
    expires?: string;
    /**
     * One warning for each permission with a name that can never match. Only tokens created by earlier
     * releases can have such permissions.
     */
    warnings?: string[];
    name?: string;
};
/** A worker's request to lease events from a consumer group. */
export type LeaseRequest = {
    /** Human-readable worker name. */
    worker?: string;
    /** Maximum number of events. Defaults to 1. */
    max?: number;
    /** Maximum number of events per ordering key, to be settled in order. Defaults to 1. */
    run?: number;
    /** How long to wait if no event is available, up to 60s. Defaults to no wait. */
    wait?: string;
};
/** The set of events that a consumer group has leased to a worker. */
export type Leased = {
    /** Events with the same ordering key are in log order. Empty if the wait timed out. */
    deliveries: Delivery[];
};
/** One node of a cluster. */
export type Member = {
    /** Node ID. */
    id: string;
    /** Server ID of the node. It is tied to the node's data directory, and changes if that is lost. */
    server?: string;
    /** Address for clients. Empty for a standby, or if another server has taken over the address. */
    http: string;
    role: "leader" | "voter" | "non-voter";
    alive: boolean;
    /** Position up to which the node has applied the log. */
    applied: number;
    /** Number of events by which the node lags behind the leader or, without one, the most advanced node. */
    lag: number;
    /** Cairn release that the node runs. */
    version: string;
    /** The node's `-zone`. Omitted if it has none. */
    zone?: string;
    /**
     * The node was started with `-standby` and never becomes a voter. Its `applied` and `lag` may be one
     * second old. Omitted if false.
     */
    standby?: boolean;
    /**
     * Address of a standby. It is kept out of `http` so that clients use a standby only if they are configured
     * with its address.
     */
    standby_http?: string;
    /** Free space on the node's data disk. Omitted if the node cannot determine it. */
    disk?: {
        /** Bytes that the node can still write. */
        free: number;
        /** Bytes that appends must leave free for essential operations. */
        reserve: number;
        /**
         * `low`: less than the reserve is free. `full`: less than half of the reserve is free, and the node
         * declines writes that the other nodes can commit without it.
         */
        state: "ok" | "low" | "full";
        /** Why writes fail although the file system reports free bytes, such as a lack of inodes. */
        cause?: string;
    };
    /**
     * Clock offset in seconds relative to the majority of nodes: positive if ahead, negative if behind.
     * Omitted if less than one second.
     */
    clock_off?: number;
    /** Why the responding node cannot reach this member. Omitted if it can, or if the reason is unknown. */
    error?: string;
    /**
     * What is damaged and what to do next, if the node runs but waits for a repair of its data. Such a node is
     * not `alive`. Omitted otherwise.
     */
    repair?: string;
    /** Why the node cannot upload to the archive. Omitted if uploads work or no archive is configured. */
    archive_error?: string;
    /**
     * Earliest expiry among the certificates that the node presents to clients and peers, including their
     * chains and CAs. Omitted if it has none or does not report it.
     */
    certificate_expires?: string;
};
/**
 * A page of names, in byte order unless `order` specifies otherwise. Only categories that the caller may
 * read are listed. A page may have `next` even if it is empty or shorter than `limit`.
 */
export type Names = {
    names: Array<{
        name: string;
        /** Number of events with this type, tag or category. */
        events: number;
        /** Position of the latest such event. */
        position: Position;
    }>;
    /** URL of the next page, which reflects the same log position. */
    next?: string;
};
/** An event to append, with the name of its stream. */
export type NewStreamEvent = {
    stream: StreamName;
    /** The event type, such as `OrderPlaced`. */
    type: string;
    /**
     * Any JSON value, up to 1 MiB. It is stored as sent, except for insignificant whitespace. Defaults to
     * `null`.
     */
    data?: unknown;
    /** Media type of `data_base64`, for content that is not JSON. */
    content_type?: string;
    /** Content that is not JSON, up to 1 MiB, in base64. */
    data_base64?: string;
    /**
     * The event ID, unique within its stream. A retry with the same ID and equivalent content is deduplicated.
     * If the client supplies no ID, the server generates a UUIDv7.
     */
    id?: string;
    /** Tags that queries and append conditions can match. */
    tags?: string[];
    /** An ID shared by related events. Reads can filter by it. */
    correlation_id?: string;
    /** The ID of the event or command that caused this event. Reads can filter by it. */
    causation_id?: string;
    /**
     * W3C trace context of the request that appended the event. Defaults to the `traceparent` header. It is
     * ignored when detecting duplicates.
     */
    traceparent?: string;
    /** The `tracestate` part of the W3C trace context. */
    tracestate?: string;
    /**
     * The event's location in an exported log, as `<position>@<log id>`. It is not stored; `cairn import` uses
     * it to skip events that already exist.
     */
    origin?: string;
    /** The ID of an event in the same stream that this event compensates. */
    compensates?: string;
    /** Metadata: any JSON object, up to 64 KiB. */
    meta?: Record<string, unknown>;
    /**
     * The schema version of the data. If it is 0 or omitted, the `schema` query parameter applies. Without
     * that, the server uses the latest schema's `unnamed` version, or the latest version, or else the latest
     * version that accepts the data.
     */
    schema?: number;
    /**
     * Marks an event that predates the first schema of its type, as written by `cairn export`. It is stored
     * without a schema version or validation, and is upcast from that state when read. Cannot be combined with
     * `schema`.
     */
    before_schemas?: boolean;
    /**
     * Marks a copy of an erased event, without data or metadata. It is stored as erased, and projections skip
     * it. Below cluster version 4 it is stored as an ordinary event.
     */
    erased?: boolean;
    /**
     * Marks an event that records the past. Workflows never receive it, and consumer groups only if they set
     * `history`. It is ignored when detecting duplicates. Requires cluster version 12.
     */
    history?: boolean;
};
/** A timer that is set atomically with an append. It requires either `at` or `in`. */
export type NewTimer = {
    events: NewStreamEvent[];
    /** Checked when the timer fires. */
    conditions?: Condition[];
    /** When the timer is due. */
    at?: string;
    /** Like `at`, as a duration from now. */
    in?: string;
    /**
     * Determines the timer's ID, like the `Idempotency-Key` of a scheduled append. If another timer has this
     * key, the append fails with 409 `id-reused`.
     */
    key?: string;
};
/** The response to retrying or dropping parked events. */
export type ParkedDecided = {
    /** Number of parked or delayed events affected. */
    events: number;
};
/** An event that was parked (dead-lettered) because no worker could handle it. */
export type ParkedEvent = {
    /** Position of the event. */
    position: number;
    stream: StreamName;
    /** Event type. */
    type: string;
    /** Ordering key. Omitted if the event is unordered. */
    key?: string;
    /** The event blocks later events with the same ordering key. */
    holds?: boolean;
    /** Number of delivery attempts. */
    attempts: number;
    /** When the event was parked. */
    time: string;
    /**
     * The worker's reason, or a note that the worker did not respond. Omitted if the worker gave no reason, or
     * if the event in `$group-<name>` that stores the reason was erased.
     */
    reason?: string;
    /** ID of the erasure that removed the event's payload, and any reason given before it. */
    erasure?: string;
};
/**
 * The result of deleting the streams with a prefix, or of a dry run. Only a dry run reports more than the
 * numbers of streams and events.
 */
export type PrefixDeletion = {
    prefix: string;
    /** Number of streams that this request deleted, or would delete. */
    streams: number;
    /** Number of their events. */
    events: number;
    /** Total size of the events' data and metadata. */
    bytes?: number;
    /** Projections whose rows keep the effects of the deleted events. */
    keeping?: string[];
    /** Projections in which the streams' rows would be deleted. */
    ending?: string[];
    /** Consumer groups that have yet to process some of the events, which would not be delivered. */
    groups?: string[];
    /** Number of timers that have finished without firing, and would lose their events. */
    timers?: number;
    /** Workflows that depend on the events. Omitted if there are none. */
    processes?: NeedingProcesses;
    /** The fields of the events that would stay on disk. */
    retained?: RetainedFields[];
};
/**
 * An error response (RFC 9457). A 4xx, 503 or 507 status guarantees that nothing was written. After
 * `outcome-unknown`, the append may or may not have committed; retrying is safe if the client supplied event
 * IDs. Other changes are safe to retry unless `detail` advises otherwise.
 */
export type Problem = {
    type: "urn:cairn:error:invalid-request" | "urn:cairn:error:invalid-event" | "urn:cairn:error:unauthenticated" | "urn:cairn:error:forbidden" | "urn:cairn:error:not-found" | "urn:cairn:error:deleted" | "urn:cairn:error:method-not-allowed" | "urn:cairn:error:condition-failed" | "urn:cairn:error:id-reused" | "urn:cairn:error:guard-failed" | "urn:cairn:error:lease-lost" | "urn:cairn:error:already-settled" | "urn:cairn:error:schema-conflict" | "urn:cairn:error:drops-deleted" | "urn:cairn:error:release-pending" | "urn:cairn:error:cluster-conflict" | "urn:cairn:error:log-changed" | "urn:cairn:error:beyond-end" | "urn:cairn:error:too-large" | "urn:cairn:error:unsupported-media-type" | "urn:cairn:error:schema-unknown" | "urn:cairn:error:schema-violation" | "urn:cairn:error:fold-failed" | "urn:cairn:error:bad-definition" | "urn:cairn:error:overloaded" | "urn:cairn:error:rate-limited" | "urn:cairn:error:disk-full" | "urn:cairn:error:no-leader" | "urn:cairn:error:timeout" | "urn:cairn:error:projection-building" | "urn:cairn:error:not-attempted" | "urn:cairn:error:outcome-unknown" | "urn:cairn:error:corrupt" | "urn:cairn:error:internal";
    /** A human-readable summary of the problem type. */
    title: string;
    status: number;
    /** A human-readable explanation, which names the invalid field if there is one. */
    detail?: string;
    /** For `forbidden`: the permission that the token lacks, such as `append invoice-7`. */
    right?: string;
    /** For `rate-limited`: seconds to wait before retrying, as in the `Retry-After` header. */
    retry_after?: number;
    /** For `condition-failed`: zero-based index of the failed condition. If-Match comes before If-None-Match. */
    condition?: number;
    /** For `condition-failed` and `deleted`: the affected stream. */
    stream?: string;
    /** For `deleted`: the stream's first remaining version, or 0 if it is empty. */
    first_version?: number;
    /**
     * For `condition-failed`: the expected version, where 0 means no stream. Omitted if any version would
     * match.
     */
    expected?: number;
    /** For `condition-failed`: the stream's current version. */
    actual?: number;
    /** For `too-large`: the limit. `actual` is the value that exceeded it. */
    limit?: number;
    /** For a failed query condition: position of the first conflicting event. */
    conflicting_position?: number;
    /**
     * For a failed query condition: type of the conflicting event. Omitted if this node has not applied it
     * yet.
     */
    conflicting_type?: string;
    /** For a failed condition with a basis: what has happened to its selection since the read. */
    changed?: "appended" | "erased" | "deleted" | "upcast" | "redefined" | "restored";
    /**
     * Identifies the state that was read. Pass it in an append condition, or as the `basis` parameter of a
     * read that continues from this state. Omitted with `stale`, and before cluster version 9.
     */
    basis?: string;
    /**
     * Selected events were erased, deleted or upcast after the position of the read, or after its `basis`
     * parameter. Discard any state that you have derived from them, and read again from the start.
     */
    stale?: boolean;
    /** For `not-found`, if a read by ID has found a deleted event: its position. */
    deleted_position?: number;
    /** With `deleted_position`: the ID of the erasure that has removed the event's data from this log, if any. */
    erasure?: string;
    /** For `id-reused`: the IDs that already exist. For `outcome-unknown`: the client-supplied IDs. */
    ids?: Array<{
        id: string;
        stream: string;
        position?: Position;
    }>;
    /** For `log-changed`: ID of the current log. */
    log?: string;
    /**
     * For `log-changed`: the last position shared by the client's log and the current log. Omitted if the logs
     * are unrelated.
     */
    common_position?: number;
    /** For `beyond-end`: position of the last event in the log. */
    last_position?: number;
    /** For `corrupt`: the corrupt log file. Omitted if the corruption is in derived state. */
    file?: string;
    /** For `corrupt`: byte offset of the corruption in the file. */
    offset?: number;
    /** For `guard-failed` and `fold-failed`: the projection that rejected the append. */
    projection?: string;
    /** For `guard-failed`, `fold-failed` and `schema-violation`: zero-based index of the event in the append. */
    event?: number;
    /** For `guard-failed` and `fold-failed`: key of the read model row. */
    key?: string;
    /** For `guard-failed`: the violated rule. */
    guard?: string;
    /** For `guard-failed`, `fold-failed` and `bad-definition`: a human-readable reason. */
    message?: string;
    /**
     * For `guard-failed`: position of the last event in the state that the guard evaluated, or 0 if there was
     * none.
     */
    state_position?: number;
    /** For `schema-violation` and `schema-unknown`: the event type. */
    event_type?: string;
    /** For `schema-violation` and `schema-unknown`: the schema version. */
    schema?: number;
    /** For `schema-violation`: the validation errors, with JSON pointers into the data. */
    errors?: Array<{
        path: string;
        message: string;
    }>;
    /** For `bad-definition`: location of the error in the definition, such as `when.FundsDeposited`. */
    path?: string;
    /** For `bad-definition`: line within the expression at `path`. */
    line?: number;
    /** For `bad-definition`: column within `line`. */
    column?: number;
    /** For `projection-building`: build progress, from 0 to 1. */
    progress?: number;
    /** For `schema-conflict`: the type's latest schema version, or 0 if it has none. */
    newest?: number;
    /**
     * For `schema-unknown`: position of the event that the client cannot read; omitted if the requested
     * version does not exist. For an NDJSON line with a `request` ID: the position that the response reflects,
     * like `Cairn-Position`.
     */
    position?: number;
    request?: LineRequest;
    /**
     * The leader's URL, if it has changed since it was last reported. Only in responses to lines that have a
     * `request` ID.
     */
    leader?: string;
    /** Replaces the `Cairn-Warning` header in the response to an NDJSON append. */
    warning?: string;
    /** For `already-settled` and `lease-lost`: the consumer group. `position` identifies the event. */
    group?: string;
};
/** The response to a workflow command. */
export type ProcessAnswer = {
    /** Tag that identifies the instance. */
    process: string;
    /** State of the instance when the command arrived. */
    state: "not-begun" | "running" | "retrying" | "sleeping" | "needs-person" | "undoing" | "ended";
    /** Human-readable description of the command's effect, worded to follow the tag in a sentence. */
    done: string;
    /** For `check_names`: the names in `undoes` and `repeat` that the failed run has not recorded. */
    unrecorded?: string[];
};
/** The list of cancellations that workers have not completed yet. */
export type ProcessCancellations = {
    /** Ordered by tag. */
    cancellations: ProcessCancellation[];
    /** Path of the next page. */
    next?: string;
};
/** An operator's command to a workflow instance. */
export type ProcessCommand = {
    /** Tag that identifies the instance, such as `order:71`. */
    process: string;
    /** Idempotency key. A command that is resent with the same ID takes effect once. */
    id?: string;
    /** Reason for `cancel` (required) or `end` (optional). */
    reason?: string;
    /** For `retry`: declares that the step with an unknown outcome succeeded, with this result. */
    result?: unknown;
    /** For `retry`: declares that the step with an unknown outcome did not happen. */
    not_done?: boolean;
    /** For `retry`: recorded steps, waits, version markers and compensations that the code may skip. */
    removed?: string[];
    /** For `retry`: new steps and waits that may run before the recorded history is replayed. */
    inserted?: string[];
    /**
     * For `rerun`: the steps that each compensation undoes, by event type. They run again with new idempotency
     * keys. Every compensation that has run needs an entry, which may be empty. The type of an event that a
     * wait returned makes it wait for another.
     */
    undoes?: Record<string, string[]>;
    /**
     * For `rerun`: further steps and awaited events that happen again in the same way, although no
     * compensation has undone them.
     */
    repeat?: string[];
    /**
     * For `rerun`: accepts that `undoes` lists a step that the workflow has not recorded, for a compensation
     * that has run. By default that is rejected, because a misspelled name would keep the result of a step
     * that was undone.
     */
    allow_unrecorded?: boolean;
    /** For `rerun`: starts nothing, and only returns `unrecorded`. */
    check_names?: boolean;
};
/** The definition of a durable workflow (process): which events start and wake its instances. */
export type ProcessDefinition = {
    /** Tag prefix that correlates events with instances: `order` for `order:71`. */
    key: string;
    /** Event type that starts an instance. */
    begins: string;
    /** Event types that an instance subscribes to and can wait for. */
    hears?: string[];
};
/** The result of a workflow step or wait. A wait has one of `event`, `row` and `timed_out`. */
export type ProcessOutcome = {
    /** Position of the event that stores the outcome. Omitted if none is needed. */
    at?: number;
    time: string;
    /** A deploy inserted this step or wait, so `time` may be earlier than its end. */
    late?: boolean;
    /** For a step, its event type. */
    step?: string;
    n?: number;
    data?: unknown;
    failure?: string;
    /** Event types of the wait. Without `step`, `for` and `limit`, only the node can match the outcome. */
    for?: string[];
    /** Timeout of the wait. */
    limit?: string;
    /** Name of the wait. */
    name?: string;
    event?: Event;
    /** State of the projection row that satisfied the wait. */
    row?: unknown;
    /**
     * The wait reached its deadline. Nodes before release 0.8 indicate that only by omitting `event` and
     * `row`.
     */
    timed_out?: boolean;
};
/** The node's response to a report, which tells the worker how to continue the workflow. */
export type ProcessReply = {
    /** Value to send as `last` in the next report. */
    last: number;
    /** The worker may skip the `starts` report for the next step, unless it is at-most-once. */
    ahead?: boolean;
    begun?: Event;
    /** Stored outcomes of earlier steps and waits, in log order. */
    past?: ProcessOutcome[];
    /** For each named code change, the first check (`n`) to which it applies. */
    changes?: Record<string, number>;
    outcome?: ProcessOutcome;
    leave?: ProcessLeave;
    /** A condition of the step failed. The worker reads and decides again. */
    conflict?: boolean;
    /** A log position that includes everything that the workflow has appended or received. */
    position?: number;
    /**
     * Active cluster version, which determines the fields that all nodes accept and send. Nodes before release
     * 0.8 omit it.
     */
    cluster_version?: number;
    /**
     * In the reply to `opens`: for each step type that was renamed or that a rerun repeats, the name from
     * which its idempotency keys derive.
     */
    key_names?: Record<string, string>;
    /**
     * In the reply to `opens`: how often the workflow has been rerun. The function may take another path in
     * each run.
     */
    rerun?: number;
};
/**
 * A worker's report of the point that a workflow function has reached. It has exactly one of `opens`,
 * `starts`, `did`, `waits`, `reaches`, `restarts`, `fails` and `ends`.
 */
export type ProcessReport = {
    /** Starting event type, from the worker's definition. */
    begins: string;
    /** Subscribed event types, from the worker's definition. */
    hears?: string[];
    /** Random ID that is constant for the lifetime of the worker. */
    worker: string;
    /** Position of the delivered event. */
    position: number;
    /** Fencing token of the delivery. */
    fence: number;
    /** Attempt number of the delivery. */
    attempt: number;
    /** Value of `last` in the node's previous reply. */
    last?: number;
    /** Positions (`at`) of the stored outcomes that the replay has not reached yet. */
    left?: number[];
    /** Position (`at`) of the last stored outcome that the function received. */
    at?: number;
    /** Time of the last outcome that the function received, or of the starting event. */
    now?: string;
    /**
     * For a wait until a date: the position (`at`) of the `late` outcome from whose time the function computed
     * that date. Without it, the date is absolute and the node never moves it.
     */
    now_at?: number;
    /** The function must replay its whole history before it does anything new. Requires cluster version 11. */
    strict?: boolean;
    /** Steps, waits, version markers and compensations that the function may skip. Requires cluster version 11. */
    removed?: string[];
    /**
     * Distinct types of the compensations registered so far. If omitted, they are unknown. Requires cluster
     * version 11.
     */
    compensations?: string[];
    /** Number of version checks so far, by name. If omitted, they are unknown. Requires cluster version 11. */
    markers?: Record<string, number>;
    /** The worker is about to run the workflow function and requests its history. */
    opens?: boolean;
    starts?: ProcessStep;
    did?: ProcessStep;
    waits?: ProcessWait;
    reaches?: ProcessChange;
    restarts?: ProcessRestart;
    fails?: ProcessFailure;
    ends?: ProcessEnd;
};
/** A workflow step that is about to run, or its outcome. */
export type ProcessStep = {
    type: string;
    /** Number of earlier steps of this type in the workflow. */
    n: number;
    /** The step must run at most once. */
    once?: boolean;
    /** The step is a compensation, run because the workflow has failed. */
    undoes?: boolean;
    /**
     * The step has no effect other than its events in `also`, so it can run again after a conflict. Requires
     * cluster version 10.
     */
    decides?: boolean;
    /** Idempotency key of the step, if the worker derived it from `key_names`. */
    key?: string;
    /**
     * Append conditions of a step with `decides`. If one fails, nothing is stored and the reply has
     * `conflict`.
     */
    conditions?: Condition[];
    /** Result of the step. */
    data?: unknown;
    /** Events to append to other streams atomically with the result. */
    also?: unknown[];
    /** Message of a non-retryable failure. */
    failure?: string;
    /** Why the result cannot be stored, for example because it has no JSON encoding. */
    unstorable?: string;
    /** Message of any other error from an at-most-once step. */
    error?: string;
    /** The error guarantees that the step had no effect, so it may be retried. */
    again?: boolean;
};
/** A workflow's wait for an event, for a projection row, or for a time. */
export type ProcessWait = {
    /** Event types to wait for. */
    for?: string[];
    /** Timeout, as a duration (which may be negative) or a date. Omit to wait indefinitely. */
    limit?: string;
    row?: ProcessRow;
    /** Identifies the wait across deployments. Without it, nodes match by order, types and timeout. */
    name?: string;
};
/**
 * The status of one generation (build) of a projection on the responding node: the live generation, or the
 * first one while it is still being built.
 */
export type Projection = {
    name: ProjectionName;
    generation: Generation;
    /** `live`: rows can be read and guards are enforced. */
    state: "building" | "live";
    /** The projection has guards (invariants enforced at append time). */
    guarding: boolean;
    /** Position at which this generation went live. Omitted until then. */
    since?: number;
    /** Position up to which this node has stored the rows. A build advances it in large steps. */
    position: number;
    /** Position up to which this node has applied the log. */
    head: number;
    /** Estimated build progress on this node, from 0 to 1. It includes work beyond `position`. */
    progress: number;
    rows?: {
        /** Number of failed rows plus events that could not be assigned to a row. Capped at 1,000. */
        failed: number;
        /** The part of `failed` that counts events whose row key or `parts` could not be computed. */
        unkeyed?: number;
    };
    /** Some of the failed rows. */
    failures?: RowFailure[];
    /**
     * Version of the expression engine: 1 calculates in doubles, 2 in decimals, and 3 also treats optional
     * access to a field of null as a missing field. Reapplying an unchanged definition upgrades it to the
     * latest engine.
     */
    engine?: number;
    definition: Definition;
    /**
     * The schema version in which the rules receive each event type. `definition` omits this member, so that
     * programs which predate it can still read that. Omitted if the projection follows the latest versions.
     */
    schemas?: Record<string, number>;
    /** The edition of the definition, if it has one. `definition` omits this member too. */
    edition?: number;
    /**
     * The projection was released under an edition, so every route needs consent to stop its rows or to change
     * guarded or awaited values.
     */
    under_edition?: boolean;
    /**
     * The value of `event.type` in the rules, for each name of a renamed type where the two differ. Without an
     * edition, it depends on when the rules were written.
     */
    type_names?: Record<string, string>;
    /**
     * The first generation with this definition, if a rebuild has replaced that generation. If another
     * definition was abandoned before the rebuild, it is the position of that abandonment.
     */
    defined?: number;
    next?: Projection;
    /**
     * Whether this build stands for the generation in the request header `Cairn-Awaited`, because it has the
     * same definition. If the member is omitted, a build stands for the generations from `defined` to
     * `generation`.
     */
    awaited?: boolean;
    /**
     * The event that prevents this generation from going live. Its key cannot be computed, so it could belong
     * to any row and the guards would have to reject every append. Change the definition so that the event's
     * key is valid or null.
     */
    blocked?: {
        position: Position;
        reason: string;
    };
    /**
     * A newer definition that was withdrawn, because it was blocked and an erasure or schema change could not
     * wait for it. Correct and reapply it, or reapply the active definition to clear this field.
     */
    withdrawn?: {
        generation: Position;
        blocked_by: Position;
    };
    /** The latest newer definition that nodes discarded before it went live. */
    abandoned?: {
        generation: Position;
        /** The cause and the remedy. */
        reason: string;
    };
    /**
     * One warning for each name in the definition that can never match or that looks like a pattern. Omitted
     * if there are none.
     */
    warnings?: string[];
    /**
     * Recent rate of the build on this node, in log positions per second. Omitted if unknown, and once the
     * node has finished.
     */
    rate?: number;
    /**
     * Estimated time until this node finishes the build. Omitted like `rate`, and if the log grows faster than
     * the build advances.
     */
    seconds_left?: number;
    /** This node has paused the build or the updates, because its disk is nearly full. */
    paused?: boolean;
    slowest_voter?: BuildProgress;
    /** The voters that `slowest_voter` does not consider, because they are down or did not respond. */
    unreachable_voters?: string[];
};
export type Projections = {
    projections: Projection[];
    as_of: AsOf;
};
/**
 * Selects events that match any of `items`, restricted to `category`, `stream_prefix` and `streams` if those
 * are set. None of them is a pattern. An empty query matches every event. System events (`$` streams) never
 * match. The token needs read permission for `category`, for `stream_prefix` or for each of `streams`, and
 * otherwise for `*`. In append conditions, `category` and `streams` require cluster version 5, and
 * `stream_prefix` version 10.
 */
export type Query = {
    items?: QueryItem[];
    /** The part of a stream name before the first `-`. */
    category?: string;
    streams?: StreamName[];
    /** The beginning of the stream names, such as `acme.` for a tenant. */
    stream_prefix?: string;
};
/**
 * Matches events that have one of `types` (any type if empty) and all of `tags`. A query may contain up to
 * 256 items, types and tags in total.
 */
export type QueryItem = {
    types?: string[];
    tags?: string[];
};
export type Registered = {
    type: TypeName;
    number: SchemaNumber;
    /** False if an identical schema was already registered. */
    created: boolean;
    /** The schema is not active yet. */
    pending?: boolean;
    /** The release of a pending schema, whose status reports the outcome. */
    release?: number;
};
/** A schema version of an event type, with the upcast from the previous version. */
export type Registration = {
    /**
     * The JSON Schema (2020-12) for the event data, up to 32 KiB. External references are not allowed.
     * Patterns use ECMA-262 syntax without lookaround or backreferences.
     */
    schema: Record<string, unknown>;
    /** Validate the schema's `format` keywords. Otherwise they are only annotations. */
    assert_format?: boolean;
    /**
     * A CEL expression that converts `data` from the previous version to this one. It can also read the stored
     * `event`. Required except for version 1, where it converts events that predate all schemas.
     */
    upcast?: string;
    /**
     * The new name of the event type. The upcast then converts to the current latest schema of the new type,
     * and later upcasts continue from there.
     */
    renamed?: string;
    /** Test cases for the upcast, all of which must pass. At least one is required if there is an upcast. */
    examples?: Array<{
        /** The upcast's input, which must be valid under the previous schema. */
        old: unknown;
        /** The upcast's expected output, which must be valid under this schema. */
        new: unknown;
        /** The schema version of `old`, if the example tests an upcast in `from`. */
        schema?: number;
    }>;
    /**
     * A CEL expression that converts `data` from this version to the previous one (or to the oldest in
     * `from`), for clients that support only an older version.
     */
    downcast?: string;
    /**
     * The schema version for clients that specify none, until a later registration changes it. If no
     * registration sets it, such clients use the latest version.
     */
    unnamed?: number;
    /**
     * Direct upcasts that skip intermediate versions: CEL expressions keyed by the source version. Version 0
     * means events that predate all schemas.
     */
    from?: Record<string, string>;
};
/** The state of a release. */
export type ReleaseStatus = {
    /** Position at which the release was staged. Omitted if there was nothing to change. */
    id?: number;
    state: "building" | "live" | "abandoned";
    /** Position at which the release took effect or was abandoned. */
    position?: number;
    /** Why the release was abandoned, and the remedy. */
    reason?: string;
};
export type Row = {
    key: RowKey;
    /** The row's state, as a JSON object in canonical form. */
    state: unknown;
    /** Number of events applied to the row. */
    events: number;
    /** Position of the last event applied to the row. */
    position: number;
    failed?: Failure;
};
export type RowChanges = {
    /** The changed rows, each listed once. Omitted if `compare` is set. */
    rows?: Row[];
    /**
     * Keys of removed rows, possibly including rows that the client never received. Omitted if `compare` is
     * set.
     */
    ended?: RowKey[];
    /**
     * If set, the client must resynchronize all rows. The value gives the reason: `after` was omitted, the
     * definition changed, payloads were erased, the checkpoint belongs to another log, or so much has changed
     * that a full read is faster.
     */
    compare?: "beginning" | "definition" | "erasure" | "history" | "absence";
    /**
     * More rows have changed. Request them immediately and apply the responses together, because the rows are
     * consistent only after the last one.
     */
    more?: true;
    /** The `after` value for the next request. */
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
         * Name of the token that appended the event, or `operator`. Only the server can set it. Omitted if
         * authentication was off or the cluster appended the event itself.
         */
        by?: string;
        /** The row before this event. Omitted if it equals the previous entry's `state`. */
        before?: unknown;
        /** The row after this event. Omitted if the event removed the row. */
        state?: unknown;
        /** The event removed the row. */
        ended?: boolean;
        event?: Event;
    }>;
    /** The `after` value for the next page. Omitted on the last page. */
    next?: number;
    as_of: AsOf;
    generation: Generation;
    rules_id?: RulesID;
};
export type RowPage = {
    rows: Row[];
    /**
     * The `after` value for the next page. Without `index`, set `at_position` to `as_of` for a consistent
     * listing. It can be an encrypted cursor instead of a key. Omitted only on the last page, whereas any page
     * can be short or empty.
     */
    next?: string;
    as_of: AsOf;
    generation: Generation;
    rules_id?: RulesID;
    /** With `count=true`, the number of selected rows on all pages, regardless of `after` and `limit`. */
    count?: number;
    /** There may be more rows than `count`, because counting stopped at 10,000 rows or at its time limit. */
    count_capped?: boolean;
    /**
     * A row with the requested `prefix` has stopped, so rows may be outdated, or missing from the page and
     * from `count`. Without a prefix, an event whose key could not be computed also sets it. The projection's
     * status lists the causes.
     */
    has_stopped_rows?: boolean;
    /**
     * Streams that were deleted after the requested point in time, whose rows are therefore missing from the
     * list. Reported on the first page only.
     */
    deleted?: {
        /** Number of deleted streams, capped at 1,000. */
        streams: number;
        /** The first stream that was deleted. */
        stream: StreamName;
    };
    /**
     * Rows omitted from this page because `where` could not be evaluated, for example due to a missing field.
     * `key` and `reason` describe the first one.
     */
    failed?: {
        /** Number of rows for which evaluation failed. */
        rows: number;
        key: RowKey;
        reason: string;
    };
};
export type RowState = {
    key: RowKey;
    /** The row's state, as a JSON object in canonical form. */
    state: unknown;
    /** Number of events applied to the row. */
    events: number;
    /** Position of the last event applied to the row. */
    position: number;
    failed?: Failure;
    /** Number of events replayed to compute this response. */
    replayed: number;
    /** No future event can change the state at the requested point in time. */
    final: boolean;
    as_of: AsOf;
    generation: Generation;
    /**
     * Identifies the state that was read. Pass it in an append condition, or as the `basis` parameter of a
     * read that continues from this state. Omitted with `stale`, and before cluster version 9.
     */
    basis?: string;
    /**
     * Selected events were erased, deleted or upcast after the position of the read, or after its `basis`
     * parameter. Discard any state that you have derived from them, and read again from the start.
     */
    stale?: boolean;
    origins?: ValueOrigins;
};
/**
 * The result of a dry run of a schema registration. It tests up to 1,000 of the newest events of the type,
 * for at most half a second. Each list has up to 20 findings.
 */
export type SchemaTrial = {
    type: string;
    /** Schema version. */
    number: number;
    /** Number of events that were tested. */
    tried: number;
    /** Why the schema would be rejected without `stop_rows`. Omitted if it would be accepted. */
    refusal?: string;
    /** Events that could not be upcast to the new version. */
    unreadable?: Array<{
        stream: string;
        position: Position;
        reason: string;
    }>;
    /** Rows that would fail, including those of projections without guards. */
    stops?: StoppedRow[];
    /**
     * Projections that cannot apply one of the schema's examples, and so would fail for events like it, or
     * whose guards would reject the example but not the old data.
     */
    examples?: Array<{
        projection: string;
        reason: string;
    }>;
    /** Events that guards accept now, but would reject if they were appended again under the new schema. */
    refused?: Array<{
        projection: string;
        stream: string;
        position: Position;
        reason: string;
    }>;
    /** Projections that would compute different values from existing events, each with the first such event. */
    changed?: Array<{
        projection: string;
        position: Position;
        /** The row's state after that event, under the current and the new schema. */
        reason: string;
    }>;
    /**
     * Callers that appended the tested events, most recent first, and what would happen if they resent them
     * without a schema version.
     */
    writers?: Array<{
        /** Name of the caller. Empty if authentication was disabled. */
        by: string;
        /** Schema version of the events. */
        schema: number;
        /** Number of tested events that this caller appended. */
        events: number;
        last: Position;
        /** Number of events that would be rejected. */
        refused: number;
        /** Number of events that would be interpreted differently. */
        changed: number;
        /** Explanation for the first affected event. */
        reason?: string;
    }>;
    /**
     * An example of an event that would look different to clients that do not specify a schema version.
     * Omitted if none was found.
     */
    unnamed?: {
        stream: string;
        position: Position;
        type: TypeName;
        /** The data that such clients read now. */
        before: unknown;
        /** The data that such clients would read. Omitted if their reads would fail. */
        after?: unknown;
        /** Why their reads would fail. */
        reason?: string;
        /** The schema version that such clients would read. */
        schema?: number;
    };
    /**
     * Callers that have read events of this type from this node in the last day, or since it started. Reads
     * with `raw=true` are not counted.
     */
    readers?: Array<{
        /** Name of the caller. Empty if authentication was disabled. */
        by: string;
        /** Schema version that the caller requested, or 0 if it specified none. */
        schema: number;
        /** The caller read events without filtering by type. */
        all_types: boolean;
        last: string;
    }>;
};
/** A worker's report of the outcomes of leased events. */
export type SettleRequest = {
    /** Human-readable worker name. */
    worker?: string;
    results: Array<{
        /** Position of the event. */
        position: number;
        /** Fencing token of the delivery. */
        fence: number;
        /**
         * `done` acknowledges the event, `retry` requests a redelivery, `park` dead-letters it, and `extend`
         * renews the lease on all events with its ordering key. Events with the same key must be settled in
         * order.
         */
        result: "done" | "retry" | "park" | "extend";
        /**
         * For `retry`: the delay before redelivery, up to 24h. The attempt then does not count toward the limit.
         * Without it, the delay grows with each failure, from one second to ten minutes. For `extend` (cluster
         * version 5 or later): the minimum new lease duration, which defaults to the original duration.
         */
        in?: string;
        /** Reason for `retry` or `park`. The first 4,000 bytes are stored, and can be erased. */
        reason?: string;
        /**
         * For `retry`: set to false if no handler has started on the event, for example because the worker is
         * shutting down. The attempt then does not count, and there is no delay unless `in` specifies one.
         * Defaults to true. Later events with the same key are released too, and count as not started.
         */
        begun?: boolean;
    }>;
};
/** The response to a settle request. */
export type Settled = {
    /**
     * One status per result, in request order. After a retry, `already-settled` may mean that the first
     * request succeeded.
     */
    results: Array<{
        /** Position of the event. */
        position: number;
        /** 409 if the result was rejected. */
        status: 200 | 409;
        /** Why the result was rejected. */
        type?: "urn:cairn:error:already-settled" | "urn:cairn:error:lease-lost";
    }>;
};
/** A consumer group delivery to acknowledge. */
export type Settlement = {
    group: ProjectionName;
    /** Position of the delivered event. */
    position: number;
    /** Fencing token of the delivery. */
    fence: number;
};
/** A page of streams, ordered by name. */
export type StreamPage = {
    streams: Array<{
        stream: StreamName;
        version: Version;
    }>;
    /** URL of the next page, which reflects the same log position. */
    next?: string;
};
export type StreamState = {
    stream: StreamName;
    /** The data of the stream's events, merged (RFC 7396). */
    state: unknown;
    /** The stream's version at the requested point in time. */
    version: number;
    events: number;
    position: number;
    /** Number of events replayed to compute this response. */
    replayed: number;
    /** No future event can change the state at the requested point in time. */
    final: boolean;
    as_of: AsOf;
    origins?: ValueOrigins;
};
/** A scheduled append, either pending or finished. */
export type Timer = {
    /** ID of the timer. */
    id: string;
    /** When the append is or was due. */
    at: string;
    /** When the timer was set. */
    set: string;
    /** State of the timer. `erased` means that its events were erased before it was due. */
    state: "waiting" | "fired" | "refused" | "cancelled" | "erased";
    /** Position of the first event of its append, if it has fired. */
    position?: number;
    /** Why the scheduled append was rejected. */
    reason?: string;
    /** Name of the token that set the timer. */
    by?: string;
    /**
     * Set if the append was rejected for a reason other than its own conditions, such as a guard or a reused
     * event ID. It is also set if only the events of another timer of the same append made its condition fail.
     */
    unexpected?: boolean;
    /** The events to append. Omitted if any of them was erased or deleted. */
    events?: Array<Record<string, unknown>>;
};
/** The response to scheduling an append. */
export type TimerSet = {
    /** ID of the timer. */
    timer: string;
    /** When the append is due. */
    at: string;
    /**
     * Set if the request repeats one whose timer was erased. Nothing was stored, and the timer will append
     * nothing.
     */
    erased?: boolean;
    /**
     * Set if the request repeats one whose timer has fired, and whose events were deleted since. Nothing was
     * stored.
     */
    deleted?: boolean;
};
export type Types = {
    types: Array<{
        type: TypeName;
        /** The latest active schema version, or 0 while the first one is pending. */
        newest: number;
        /** All active schema versions. */
        schemas: SchemaNumber[];
        /** The new name of the type. */
        renamed?: string;
        /** The schema version for clients that specify none, if it is not the latest. */
        unnamed?: number;
        /**
         * A schema version that is registered but not yet active, because the projections that use the type are
         * being rebuilt.
         */
        pending?: number;
        /**
         * All names of a renamed type, oldest first. Each selects the events of all. Omitted if the type has one
         * name.
         */
        names?: TypeName[];
        /** The name under which clients that specify no version read the type. Omitted if it was never renamed. */
        read_as?: string;
    }>;
};
/** An event's global position in the log. Positions start at 1, have no gaps and are the same on every node. */
export type Position = number;
/**
 * An event's sequence number in its stream. Versions start at 1 and have no gaps, so a stream at version n
 * has had n events.
 */
export type Version = number;
/**
 * An RFC 3339 time in UTC with nanosecond precision. Event times never decrease from one position to the
 * next.
 */
export type Time = string;
/** A projection row that is no longer updated because an event could not be applied to it. */
export type RowFailure = {
    /** The key of the row, empty if the event has none. */
    key: string;
    position: Position;
    /** Why the event at `position` could not be applied. */
    reason: string;
};
/**
 * Up to 512 bytes of UTF-8 without control characters, other than `.` and `..`. Names that begin with `$`
 * are system streams, which are read-only.
 */
export type StreamName = string;
/** A fault of a node or of the network between nodes. */
export type ClusterProblem = {
    /**
     * `unreachable`: several nodes cannot call this one. `link`: calls between nodes fail. `large-packets`:
     * only small calls succeed. `gossip`: a gossip port is blocked, or a node has another log. `slow-disk`: a
     * disk hangs, or is much slower than another. `behind`: a node lacks entries that another applied seconds
     * ago, and is not ready until it has caught up. `stalled`: a voter is behind and applies no entries.
     * `no-leader`: no leader is known. `leader-critical`: the cluster would not survive losing its leader.
     * `disk-error`: a node cannot write a file. `new-connections`: only established connections between nodes
     * work. `slow-node`: a voter responds, or stores and applies entries, much more slowly than the others.
     * `unsupported-version`: a node does not support the cluster version, usually because its release is too
     * old. Later releases may add kinds.
     */
    kind: string;
    /** ID of the suspected node, or of the nodes at the ends of the suspected links. */
    nodes: string[];
    /** Description for operators. */
    detail: string;
};
/** The spread of the voters over zones. Omitted if no node runs with `-zone` or `-leader-zone`. */
export type ClusterZones = {
    /**
     * The cluster would still accept writes after losing any one zone. Faults count as in `survives`, and a
     * voter without a zone is assumed to fail together with any zone.
     */
    survives_loss: boolean;
    /** Zones whose loss would stop writes. */
    critical?: string[];
    /** IDs of the voters whose zone is unknown. */
    unassigned?: string[];
    /** The leader's `-leader-zone`. Omitted if it has none. */
    leader_zone?: string;
    /** Why the leader is outside that zone, or which nodes disagree about it. Omitted if neither applies. */
    notice?: string;
};
/** The pending upgrade to a higher cluster version that at least one node supports. Omitted if there is none. */
export type ClusterUpgrade = {
    version: number;
    /** When the version will be activated automatically. Omitted while the upgrade is blocked. */
    at?: string;
    /** The upgrade is on hold until `POST /v1/cluster/upgrade` is sent without `hold`. */
    held?: boolean;
    /** IDs of the nodes that are unreachable or do not support the version. */
    waits_for?: string[];
};
/**
 * The progress of a rotation of the cluster secret. Omitted if the cluster has no secret. Secrets are
 * identified by one-way fingerprints.
 */
export type ClusterSecret = {
    /** Fingerprint of the secret that the responding node uses. */
    in_use: string;
    /** Fingerprint of the new secret, which becomes active once all nodes have it. */
    next?: string;
    /** Nodes that have yet to receive the new secret or to switch to the active one. */
    waits_for?: string[];
    /** A previous secret is still accepted. */
    former?: boolean;
    /** Nodes that run an older release, to which traffic is not encrypted. */
    plain?: string[];
};
/** A background task that has kept failing on a node for at least five seconds. */
export type FailingTask = {
    /** Node ID. */
    node: string;
    /** Name of the task, such as `erasure` or `timers`. */
    task: string;
    /** When the failure began. */
    since: string;
    /** The latest error. Omitted unless the caller may read all streams. */
    error?: string;
};
export type ProjectionName = string;
/** Identifies one build of a projection by the position of the event that defined it. */
export type Generation = number;
/** The result of testing a new projection definition against existing events. */
export type Trial = {
    /** Number of matching events that were tested. */
    tried: number;
    /** Number of tested events that could not be applied or checked by guards. */
    failed: number;
    /** The first failures, at most one per row. */
    failures?: RowFailure[];
    /** Schema examples that cannot be applied, so events like them would fail too. */
    examples?: string[];
    /** Upper bound on the number of deleted events that the rows would not reflect. */
    deleted?: number;
    /** The current rows may include deleted events, whose effects the new rows would lose permanently. */
    drops_deleted?: boolean;
};
/**
 * A summary of the unfinished workflow instances (processes) that depend on data that a deletion or erasure
 * would remove.
 */
export type NeedingProcesses = {
    count: number;
    /** Up to 20 of the instances. Omitted if the caller may not read the events. */
    first?: NeedingProcess[];
};
export type RetainedFields = {
    projection: string;
    /**
     * Top-level fields such as `data.customer` or `meta.user`. Each is retained whole, with all its nested
     * values.
     */
    fields?: string[];
    /** The projection retains all data and metadata of some events. */
    whole_events?: boolean;
};
/** The change that an event made to a read model row. */
export type Effect = {
    projection: ProjectionName;
    /** Omitted if the event failed before its row key was known. */
    key?: RowKey;
    /** The row's state before the event. Omitted if the row did not exist. */
    before?: unknown;
    /** The row's state after the event. Omitted if the row does not exist afterwards. */
    after?: unknown;
    /** Why the event could not be applied, which stopped updates to the row. */
    failed?: string;
};
/** One node's progress with an erasure. The stages complete in the order listed. */
export type ErasureNode = {
    /** Node ID. */
    node: string;
    /** Reads no longer return the payloads. */
    hidden: boolean;
    /** All projections that used the payloads have been rebuilt. */
    projections: boolean;
    /** No node needs the payloads any more, so they may be overwritten. */
    released: boolean;
    /** The payloads have been overwritten in the log's segment files. */
    segments: boolean;
    /**
     * The payloads are also gone from state files, the Raft log and snapshots, and the node has no old data
     * directory, such as `data.diverged`.
     */
    gone: boolean;
    snapshot?: Position;
    /** Why the node could not be queried. */
    error?: string;
    /** Why the node keeps failing to remove the payloads, such as a corrupt segment. */
    failure?: string;
    /**
     * The node's current phase: `hide`, `projections`, `release`, `savepoint`, `segments`, `rows`, `raft-log`,
     * `snapshot`, `old-files`, `repair`, `archive`, `moved-aside` or `complete`. Omitted by nodes up to
     * release 0.6.
     */
    phase?: string;
    /** What the phase waits for, such as the deletion of a directory that was moved aside. */
    waiting?: string;
    /** The files that `gone` refers to. */
    checked?: string;
    /**
     * Progress in the log archive, to which this node may have uploaded the payloads. Omitted if there is no
     * archive.
     */
    archive?: {
        /** Location of the archive. */
        place: string;
        /** No archived file, including older object versions, contains the payloads. */
        gone: boolean;
        /** A retention lock protects older object versions until this time. */
        kept_until?: string;
        /** Why the payloads have not been removed yet. */
        reason?: string;
        /**
         * Progress in the archives of ancestor logs and of copies at the same location, which also contain the
         * events from before the restore. `common` is the last position shared with this log, and `last` is the
         * last position in that archive. This log never contained the events in between, so the erasure does not
         * cover them.
         */
        earlier?: Array<{
            /** Location of the archive. */
            place: string;
            /** No archived file, including older object versions, contains the payloads. */
            gone: boolean;
            /** A retention lock protects older object versions until this time. */
            kept_until?: string;
            /** Why the payloads have not been removed yet. */
            reason?: string;
            common: Position;
            last: Position;
        }>;
    };
};
/** A summary of the workflow instances (processes) that the events of an erasure started. */
export type StartedProcesses = {
    count: number;
    /** Up to 20 of the instances. */
    first?: StartedProcess[];
};
/** A read model row that can no longer be computed because of an erasure. */
export type StoppedRow = {
    projection: string;
    /** The projection has guards, so appends that affect the row would be rejected. */
    guarding: boolean;
    position: Position;
    /** Why the event at `position` could not be applied. */
    reason: string;
    key: string;
};
/** A projection row that an erasure would remove. */
export type RemovedRow = {
    projection: string;
    key: string;
};
/** A tenant's workflow instance whose tag lacks the tenant's prefix. */
export type UnprefixedWorkflow = {
    /** Name of the workflow definition. */
    name: string;
    /** Tag that identifies the instance. */
    process: string;
    /** Stream with its history. */
    stream: StreamName;
    /** Current version of that stream, or 0 if no worker has reached the instance. */
    version: number;
    /** Position at which the instance started. Earlier events with its tag belong to a previous instance. */
    start: Position;
};
/** A summary of the pending timers whose unselected events an erasure would keep from being appended. */
export type LostTimers = {
    count: number;
    /** Up to 20 of the timers, in the order in which they were set. */
    first?: LostTimer[];
};
/** A consumer group delivery that an append acknowledged, or the timer that triggered the append. */
export type SettledBy = {
    /** Name of the consumer group, or `$timers`. */
    group: string;
    /** Position of the delivered event or the timer. */
    position: number;
    /** Fencing token of the delivery. */
    fence?: number;
    /** When the timer was due. */
    due?: string;
};
/**
 * A projection for which the data of deleted events is retained, because its rows include those events and
 * may have to be rebuilt.
 */
export type ExpirySpace = {
    projection: string;
    /** Number of deletions whose data is retained for the projection. */
    deletions: number;
    /**
     * Why the projection holds the oldest of them, as the rest of a sentence that begins with its name.
     * Omitted by nodes up to release 0.10.
     */
    reason?: string;
};
/** A reason why expired streams have not been deleted yet. */
export type ExpiryWaiting = {
    /** Consumer group that has yet to process their events. Omitted if pending timers are the reason. */
    group?: string;
    /** Number of streams that are waiting for this reason. */
    streams: number;
};
/** The processing status of an event in one consumer group. */
export type Handling = {
    group: ProjectionName;
    /**
     * `under-way`: leased to a worker. `delayed`: waiting for a delayed retry. `parked`: dead-lettered.
     * `dropped`: acknowledged by an operator without being handled.
     */
    state: "waiting" | "under-way" | "delayed" | "parked" | "done" | "dropped";
    /** Name of the current or most recent worker, if it gave one. */
    worker?: string;
    /** When the event entered this state. Omitted if the log does not record it. */
    time?: string;
    /** For `delayed`: when the event is redelivered. */
    until?: string;
    attempts?: number;
    /** For `parked` and `delayed`: the reason given by the worker. */
    reason?: string;
    /** Position of the event whose append acknowledged this one. */
    answer?: Position;
    /** Status of the event before the group was rewound. */
    before?: Handling;
};
/**
 * An event that is leased to a worker until the worker settles it (acknowledges, retries or parks it) or the
 * lease expires.
 */
export type Delivery = {
    event: Event;
    /** Ordering key. Omitted if the event is unordered. */
    key?: string;
    /**
     * Number of this delivery attempt. Failures and expired leases increment it. An attempt does not count if
     * the worker specified the retry delay (`in`) or released the event without starting on it.
     */
    attempt: number;
    /**
     * Fencing token that identifies the delivery. It increases with each delivery of an event, so external
     * systems can use it to reject stale workers.
     */
    fence: number;
    /** Remaining duration of the lease. */
    expires_in: string;
    /**
     * True if an earlier attempt may have started handling the event, so that external side effects, such as
     * charging a card, may already have happened. Omitted only if the cluster knows that no handler has
     * started on the event.
     */
    redelivered?: boolean;
};
/**
 * A client-supplied ID for an NDJSON line, up to 64 bytes of JSON, which the response echoes. In a
 * full-duplex request (HTTP/2 or `duplex=true`) with `on_error=continue` and without `ordered`, such a line
 * waits for no other line, even in the same stream, and gets its response as soon as it completes. Nodes
 * whose `GET /v1/limits` lacks `request` reject this field.
 */
export type LineRequest = number | string;
/** The cancellation of a workflow instance that has not finished yet. */
export type ProcessCancellation = {
    /** Tag that identifies the instance. */
    process: string;
    /** Current state of the instance. */
    state: "not-begun" | "running" | "retrying" | "sleeping" | "needs-person" | "undoing";
    reason: string;
    /** When the instance was cancelled. */
    time: string;
};
/** An instruction to the worker to stop executing the workflow function. */
export type ProcessLeave = {
    /**
     * `settled`: the node has already acknowledged the delivery. `undo`: fail the workflow with `reason` and
     * run its compensations. For the other values, settle the delivery with that result.
     */
    how: "done" | "settled" | "retry" | "park" | "undo";
    /** For `retry`: the delay before redelivery. */
    in?: string;
    reason?: string;
};
/**
 * A version check, with which a workflow asks whether a named code change applies at this point in its
 * history.
 */
export type ProcessChange = {
    name: string;
    /** Number of earlier checks with this name in the workflow. */
    n: number;
};
/** A request to restart a workflow with an empty step history (continue-as-new). */
export type ProcessRestart = {
    /** State to carry over, which becomes the data of `begun`. */
    state?: unknown;
};
/** A report that a workflow has failed, sent before its compensations run. */
export type ProcessFailure = {
    /** Event types of the compensation steps. */
    undo?: string[];
};
/** A report that a workflow instance has finished. */
export type ProcessEnd = {
    failure?: string;
};
/** A projection row and the condition that a workflow waits for it to satisfy. */
export type ProcessRow = {
    projection: string;
    key: string;
    /** An expression over `key` and `state`, such as `state.left > 0`. */
    where: string;
};
/** One node's progress in building a projection. */
export type BuildProgress = {
    node: string;
    /** Estimated share of the work that is done, from 0 to 1. */
    progress: number;
    /** Log positions per second. Omitted if unknown. */
    rate?: number;
    /** Estimated time until the node finishes. Omitted if unknown. */
    seconds_left?: number;
    /** The node has paused the build, because its disk is nearly full. */
    paused?: boolean;
};
/** The log position that the response reflects. */
export type AsOf = number;
/** The name of an event type. */
export type TypeName = string;
/** The schema version of an event type. Versions are consecutive and start at 1. */
export type SchemaNumber = number;
/** The key of a read model row, as computed by the projection's `key` expression. */
export type RowKey = string;
/** The event that could not be applied to the row. The row is not updated past it. */
export type Failure = {
    position: Position;
    reason: string;
};
/**
 * An opaque identifier of the rules and schema versions that computed the rows. If it differs between two
 * pages, restart the read. Unlike `generation`, it stays the same after an erasure or a change of indexes.
 * Omitted with `index`.
 */
export type RulesID = string;
export type ValueOrigins = {
    /** The events that set the state's values, newest first. */
    events: Array<{
        position: Position;
        version: Version;
        type: string;
        stream: StreamName;
        time: Time;
        /** Name of the token that appended the event. */
        by?: string;
        /**
         * JSON pointers (RFC 6901) to the values that this event was the last to set. An array counts as one
         * value.
         */
        set: string[];
    }>;
    /** Number of events examined. */
    looked_at: number;
    /**
     * If `true`, values not attributed to an event come from the definition's `init`. If `false`, they may
     * come from deleted or earlier events.
     */
    complete: boolean;
};
/** A workflow instance that depends on data that a deletion or erasure would remove. */
export type NeedingProcess = {
    /** Name of the workflow definition. */
    name: string;
    /** Tag that identifies the instance. */
    process: string;
    /**
     * The instance would lose events of its own stream, its starting event, or events that it subscribes to.
     * It is then woken, and parked if it cannot continue without them. Deleting its whole stream ends it.
     */
    events?: boolean;
    /** The instance would lose the timer of its current wait, which would then never time out. */
    timer?: boolean;
};
/** A workflow instance that an event of an erasure started. */
export type StartedProcess = {
    /** Name of the workflow definition. */
    name: string;
    /** Tag that identifies the instance. */
    process: string;
};
/** A pending timer that an erasure would erase although it also has unselected events. */
export type LostTimer = {
    /** ID of the timer. */
    id: string;
    /** When the append is due. */
    at: string;
    /** Number of its unselected events. */
    events: number;
    /** Up to 20 streams of those events. */
    streams: string[];
};
