// Made from the OpenAPI document by scripts/types.mjs. Do not edit.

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
   * is down or has a full disk counts as already failed.
   */
  survives: number;
  members: Member[];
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
  secret?: ClusterSecret;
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
};

/** The result of deleting or truncating a stream. */
export type Deletion = {
  stream: StreamName;
  /** Number of events that this request deleted. 0 if they were already deleted. */
  events: number;
  /** Oldest remaining version of the stream. Omitted if no events remain. */
  first?: number;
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
  /** An ID shared by related events. Reads can filter by it. */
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
   * Makes the update conditional. Set it to the `defined` value that you read from the group, or to 0 if the
   * group did not exist. Omitted settings then keep their values. If the group has since been redefined or
   * deleted, the response is 409 `condition-failed`.
   */
  replaces?: number;
  name?: ProjectionName;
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
  /** Number of events by which the node lags behind the leader. */
  lag: number;
  /** Cairn release that the node runs. */
  version: string;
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
  };
  /**
   * Clock offset in seconds relative to the majority of nodes: positive if ahead, negative if behind.
   * Omitted if less than one second.
   */
  clock_off?: number;
  /** Why the responding node cannot reach this member. Omitted if it can, or if the reason is unknown. */
  error?: string;
  /** Why the node cannot upload to the archive. Omitted if uploads work or no archive is configured. */
  archive_error?: string;
  /**
   * Earliest expiry among the certificates that the node presents to clients and peers. Omitted if it has
   * none or does not report it.
   */
  certificate_expires?: string;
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
  /** An ID shared by related events. Reads can filter by it. */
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
};

/**
 * An error response (RFC 9457). A 4xx, 503 or 507 status guarantees that nothing was written. After
 * `outcome-unknown`, the append may or may not have committed; retrying is safe if the client supplied event
 * IDs. Other changes are safe to retry unless `detail` advises otherwise.
 */
export type Problem = {
  type: "urn:cairn:error:invalid-request" | "urn:cairn:error:invalid-event" | "urn:cairn:error:unauthenticated" | "urn:cairn:error:forbidden" | "urn:cairn:error:not-found" | "urn:cairn:error:deleted" | "urn:cairn:error:method-not-allowed" | "urn:cairn:error:condition-failed" | "urn:cairn:error:id-reused" | "urn:cairn:error:guard-failed" | "urn:cairn:error:lease-lost" | "urn:cairn:error:already-settled" | "urn:cairn:error:schema-conflict" | "urn:cairn:error:cluster-conflict" | "urn:cairn:error:log-changed" | "urn:cairn:error:beyond-end" | "urn:cairn:error:too-large" | "urn:cairn:error:unsupported-media-type" | "urn:cairn:error:schema-unknown" | "urn:cairn:error:schema-violation" | "urn:cairn:error:fold-failed" | "urn:cairn:error:bad-definition" | "urn:cairn:error:overloaded" | "urn:cairn:error:rate-limited" | "urn:cairn:error:disk-full" | "urn:cairn:error:no-leader" | "urn:cairn:error:timeout" | "urn:cairn:error:projection-building" | "urn:cairn:error:not-attempted" | "urn:cairn:error:outcome-unknown" | "urn:cairn:error:corrupt" | "urn:cairn:error:internal";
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

/** The result of a workflow step or wait. A wait with neither `event` nor `row` has timed out. */
export type ProcessOutcome = {
  /** Position of the event that stores the outcome. Omitted if none is needed. */
  at?: number;
  time: string;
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
 * Selects events that match any of `items`, restricted to `category` and `streams` if those are set. An
 * empty query matches every event. System events (`$` streams) never match. The token needs read permission
 * for `category` or for each of `streams`, and otherwise for `*`. In append conditions, `category` and
 * `streams` require cluster version 5.
 */
export type Query = {
  items?: QueryItem[];
  /** The part of a stream name before the first `-`. */
  category?: string;
  streams?: StreamName[];
};

/**
 * Matches events that have one of `types` (any type if empty) and all of `tags`. A query may contain up to
 * 256 items, types and tags in total.
 */
export type QueryItem = {
  types?: string[];
  tags?: string[];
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
  origins?: ValueOrigins;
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
  /** The events to append. Omitted if they were erased. */
  events?: Array<Record<string, unknown>>;
};

/** The response to scheduling an append. */
export type TimerSet = {
  /** ID of the timer. */
  timer: string;
  /** When the append is due. */
  at: string;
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

/**
 * Up to 512 bytes of UTF-8 without control characters, other than `.` and `..`. Names that begin with `$`
 * are system streams, which are read-only.
 */
export type StreamName = string;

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

/** A reason why expired streams have not been deleted yet. */
export type ExpiryWaiting = {
  /** Consumer group that has yet to process their events. Omitted if pending timers are the reason. */
  group?: string;
  /** Number of streams that are waiting for this reason. */
  streams: number;
};

export type ProjectionName = string;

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

/** The key of a read model row, as computed by the projection's `key` expression. */
export type RowKey = string;

/** The event that could not be applied to the row. The row is not updated past it. */
export type Failure = {
  position: Position;
  reason: string;
};

/** The log position that the response reflects. */
export type AsOf = number;

/** Identifies one build of a projection by the position of the event that defined it. */
export type Generation = number;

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
