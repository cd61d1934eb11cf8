"""Types of requests and responses. make_types.py writes them from the OpenAPI document of a node."""

from typing import Any, Literal, TypeAlias, TypedDict


class _Appended(TypedDict):
    first_position: int
    last_position: int
    versions: dict[str, int]
    """The version of each stream after the append."""
    time: str
    duplicate: bool
    """The append had already been accepted. The other fields repeat the original result."""


class Appended(_Appended, total=False):
    """The result of an append. `version` is present if the append was to a single stream."""
    version: int
    erased: bool
    """Set with `duplicate` if at least one of the events has been erased, so its data could not be
    compared."""
    deleted: bool
    """Set with `duplicate` if at least one of the events has since been deleted. It cannot be read, and was
    not written again."""
    receipts: list[str]
    """With `receipt=true`, each event's receipt as returned by `/v1/receipts/{position}`. Omitted if the
    receipts cannot be created in time."""


class ClusterAncestors(TypedDict):
    log: str
    """ID of an earlier log that this log continues."""
    position: int
    """Both logs have the same events up to this position."""


class MemberDisk(TypedDict):
    """Free space on the node's data disk. Omitted if the node cannot determine it."""
    free: int
    """Bytes that the node can still write."""
    reserve: int
    """Bytes that appends must leave free for essential operations."""
    state: Literal["ok", "low", "full"]
    """`low`: less than the reserve is free. `full`: less than half of the reserve is free, and the node
    declines writes that the other nodes can commit without it."""


class _Member(TypedDict):
    id: str
    """Node ID."""
    http: str
    """Address for clients. Empty for a standby, or if another server has taken over the address."""
    role: Literal["leader", "voter", "non-voter"]
    alive: bool
    applied: int
    """Position up to which the node has applied the log."""
    lag: int
    """Number of events by which the node lags behind the leader."""
    version: str
    """Cairn release that the node runs."""


class Member(_Member, total=False):
    """One node of a cluster."""
    server: str
    """Server ID of the node. It is tied to the node's data directory, and changes if that is lost."""
    standby: bool
    """The node was started with `-standby` and never becomes a voter. Its `applied` and `lag` may be one
    second old. Omitted if false."""
    standby_http: str
    """Address of a standby. It is kept out of `http` so that clients use a standby only if they are
    configured with its address."""
    disk: MemberDisk
    """Free space on the node's data disk. Omitted if the node cannot determine it."""
    clock_off: float
    """Clock offset in seconds relative to the majority of nodes: positive if ahead, negative if behind.
    Omitted if less than one second."""
    error: str
    """Why the responding node cannot reach this member. Omitted if it can, or if the reason is unknown."""
    archive_error: str
    """Why the node cannot upload to the archive. Omitted if uploads work or no archive is configured."""
    certificate_expires: str
    """Earliest expiry among the certificates that the node presents to clients and peers. Omitted if it has
    none or does not report it."""


class _ClusterArchive(TypedDict):
    position: int
    """Position of the last archived event as of `restorable`."""
    node: str
    """ID of the node that made the upload."""


class ClusterArchive(_ClusterArchive, total=False):
    """Status of the log archive (`-archive`). Omitted if no live node has an archive configured."""
    restorable: str
    """The archive contains every event acknowledged before this time. Omitted if unknown."""
    notice: str
    """A warning that does not prevent archiving, for example that another cluster is writing different events
    of the same log to this archive. Omitted if there is none."""


class _ClusterUpgrade(TypedDict):
    version: int


class ClusterUpgrade(_ClusterUpgrade, total=False):
    """The pending upgrade to a higher cluster version that at least one node supports. Omitted if there is
    none."""
    at: str
    """When the version will be activated automatically. Omitted while the upgrade is blocked."""
    held: bool
    """The upgrade is on hold until `POST /v1/cluster/upgrade` is sent without `hold`."""
    waits_for: list[str]
    """IDs of the nodes that are unreachable or do not support the version."""


class _ClusterSecret(TypedDict):
    in_use: str
    """Fingerprint of the secret that the responding node uses."""


class ClusterSecret(_ClusterSecret, total=False):
    """The progress of a rotation of the cluster secret. Omitted if the cluster has no secret. Secrets are
    identified by one-way fingerprints."""
    next: str
    """Fingerprint of the new secret, which becomes active once all nodes have it."""
    waits_for: list[str]
    """Nodes that have yet to receive the new secret or to switch to the active one."""
    former: bool
    """A previous secret is still accepted."""
    plain: list[str]
    """Nodes that run an older release, to which traffic is not encrypted."""


class _Cluster(TypedDict):
    log: str
    """ID of the log. Empty until the log has been created."""
    ancestors: list[ClusterAncestors]
    """The logs that this log descends from through restores or recoveries, oldest first."""
    leader: str
    """Node ID of the leader. Empty if no leader is known."""
    term: int
    """Raft term."""
    size: int
    """Target number of voters, set with `PUT /v1/cluster/size`. 0 until the cluster has formed."""
    survives: int
    """Number of additional voter failures that the cluster can tolerate and still accept writes. A voter that
    is down or has a full disk counts as already failed."""
    members: list[Member]
    cluster_version: int
    """The active cluster version, which determines data formats and features. Every node must support it. 0
    until the log has been created."""


class Cluster(_Cluster, total=False):
    """The status of a cluster as seen by one node."""
    time: str
    """The cluster's current time, close to the median of the voters' clocks. Relative delays are measured
    from it."""
    reason: str
    """Why the cluster has not formed, why it lacks a quorum (if starting the missing voters is not enough),
    or why it accepts no appends after a restore or recovery. Omitted otherwise, and while nodes are still
    discovering each other."""
    disk_full: bool
    """Appends are rejected with `disk-full`, because too few voters have free disk space. Omitted if
    false."""
    held: bool
    """Consumer groups and timers are suspended after a restore or recovery, until `POST /v1/cluster/resume`.
    Omitted if false."""
    removed: int
    """Position of the latest system event about erasures or deletions. When it increases, some events or
    payloads have been removed, so clients that display events should reload them. Omitted if there is
    none."""
    archive: ClusterArchive
    """Status of the log archive (`-archive`). Omitted if no live node has an archive configured."""
    backup: str
    """When `cairn backup` last completed. Omitted if no backup is known."""
    time_ahead: float
    """Number of seconds by which the newest event's timestamp is ahead of the nodes' clocks, because an
    earlier leader's clock was wrong. Until the clocks catch up, timestamps indicate only the order of events.
    Omitted if less than one."""
    upgrade: ClusterUpgrade
    secret: ClusterSecret


class ConditionVersion(TypedDict):
    """Expected version (optimistic concurrency): the stream must be at exactly this version. 0 means that it
    must not exist."""
    stream: str
    version: int


class ConditionExists(TypedDict):
    """The stream must exist, or must not exist."""
    stream: str
    exists: bool


class QueryItem(TypedDict, total=False):
    """Matches events that have one of `types` (any type if empty) and all of `tags`. A query may contain up
    to 256 items, types and tags in total."""
    types: list[str]
    tags: list[str]


class Query(TypedDict, total=False):
    """Selects events that match any of `items`, restricted to `category` and `streams` if those are set. An
    empty query matches every event. System events (`$` streams) never match. The token needs read permission
    for `category` or for each of `streams`, and otherwise for `*`. In append conditions, `category` and
    `streams` require cluster version 5."""
    items: list[QueryItem]
    category: str
    """The part of a stream name before the first `-`."""
    streams: list[str]


class _ConditionQuery(TypedDict):
    query: Query


class ConditionQuery(_ConditionQuery, total=False):
    """Dynamic consistency boundary (DCB): no event after the given position may match the query."""
    after: int
    """Defaults to 0. Like `version`, it can specify the log that it was read from: `"123@<log id>"`."""


Condition: TypeAlias = ConditionVersion | ConditionExists | ConditionQuery


class _Deletion(TypedDict):
    stream: str
    events: int
    """Number of events that this request deleted. 0 if they were already deleted."""


class Deletion(_Deletion, total=False):
    """The result of deleting or truncating a stream."""
    first: int
    """Oldest remaining version of the stream. Omitted if no events remain."""


class _ExpiryWaiting(TypedDict):
    streams: int
    """Number of streams that are waiting for this reason."""


class ExpiryWaiting(_ExpiryWaiting, total=False):
    """A reason why expired streams have not been deleted yet."""
    group: str
    """Consumer group that has yet to process their events. Omitted if pending timers are the reason."""


class _ExpiryRule(TypedDict):
    category: str
    after: str
    """How long after its last event a stream is deleted, such as `12h` or `30d`."""
    streams: int
    """Number of streams that are due for deletion, including those in `waiting`."""


class ExpiryRule(_ExpiryRule, total=False):
    """A retention rule that deletes each stream of a category a fixed time after its last event."""
    set: str
    """When the rule was set. Omitted in a dry run."""
    by: str
    """The caller that set the rule."""
    more: bool
    """`streams` is a lower bound, because counting timed out."""
    waiting: list[ExpiryWaiting]
    """Why streams that are due are not deleted yet."""


class GroupMatch(TypedDict, total=False):
    """Selects the events to deliver. All given criteria must match, and `{}` matches every event. Events of
    system (`$`) streams never match."""
    streams: list[str]
    """Matches events in any of these streams."""
    stream_prefix: str
    category: str
    """The part of a stream name before the first `-`."""
    types: list[str]
    """Matches events of any of these types."""
    tags: list[str]
    """Matches events that have all of these tags."""
    within: list[str]
    """Matches streams by any of these names or patterns, such as `order-*`, with the syntax of token
    permissions. Requires cluster version 7."""


class GroupLastWorker(TypedDict):
    """The worker that last leased or settled an event. Omitted if there is none or it gave no name."""
    name: str
    time: str


class _DelayedEvent(TypedDict):
    position: int
    """Position of the event."""
    stream: str
    type: str
    """Event type."""
    attempts: int
    """Number of attempts that count toward the group's limit."""
    until: str
    """When the event is redelivered. `POST /v1/groups/{name}/parked/retry` skips the delay."""


class DelayedEvent(_DelayedEvent, total=False):
    """An event that a worker has returned for redelivery at a later time."""
    key: str
    """Ordering key. Omitted if the event is unordered."""
    reason: str
    """Most recent reason given by a worker. Omitted if there is none or it was erased."""


class _Group(TypedDict):
    name: str
    match: GroupMatch
    """Selects the events to deliver. All given criteria must match, and `{}` matches every event. Events of
    system (`$`) streams never match."""
    key: str
    """Ordering key: events with the same key are delivered in order. Use `stream`, `correlation_id`, or for
    example `tag:customer` to order by the tag that starts with `customer:`. Events without a key are
    unordered. Defaults to `stream`."""
    lease: str
    """How long a worker has to settle or extend a delivery, from 1s to 24h. Defaults to 30s."""
    attempts: int
    """Number of delivery attempts before an event is parked (dead-lettered). Defaults to 20."""
    on_failure: Literal["hold", "skip"]
    """Whether a parked event blocks later events with the same key (`hold`) or lets them proceed (`skip`).
    Defaults to `hold`."""
    defined: int
    """Position of the group's current definition, for use as `replaces`."""
    after: int
    """Position after which the group started."""
    cursor: int
    """Events after this position have not been delivered yet."""
    under_way: int
    """Number of events currently leased to workers."""
    waiting: int
    """Number of events awaiting delivery, including those blocked by a parked event. Capped at 10,000."""
    parked: int
    """Number of parked (dead-lettered) events. Capped at 10,000."""


class Group(_Group, total=False):
    """A consumer group and its status."""
    paused: bool
    """The group delivers no events until it is resumed."""
    held: bool
    """All groups are suspended after a restore or recovery, until `POST /v1/cluster/resume`."""
    delayed: int
    """Number of events waiting for a delayed retry. They block later events with the same ordering key.
    Omitted if zero."""
    oldest: str
    """Time of the oldest event that is leased or deliverable. Omitted if there is none."""
    first: int
    """Position of the first unacknowledged event, including parked events. Omitted if there is none."""
    unattended: bool
    """Events are deliverable, but no worker has leased any for a minute."""
    last_worker: GroupLastWorker
    """The worker that last leased or settled an event. Omitted if there is none or it gave no name."""
    delays: list[DelayedEvent]
    """The first 100 delayed events, earliest due time first. Omitted when listing groups."""
    warnings: list[str]
    """One warning for each name in the definition that can never match or that looks like a pattern. Omitted
    if there are none."""


class GroupDefinitionMatch(TypedDict, total=False):
    """Selects the events to deliver. All given criteria must match, and `{}` matches every event. Events of
    system (`$`) streams never match."""
    streams: list[str]
    """Matches events in any of these streams."""
    stream_prefix: str
    category: str
    """The part of a stream name before the first `-`."""
    types: list[str]
    """Matches events of any of these types."""
    tags: list[str]
    """Matches events that have all of these tags."""
    within: list[str]
    """Matches streams by any of these names or patterns, such as `order-*`, with the syntax of token
    permissions. Requires cluster version 7."""


class GroupDefinition(TypedDict, total=False):
    """Defines which events a consumer group delivers to workers, and how. `key` cannot be changed. Changing
    `match` requires cluster version 5."""
    match: GroupDefinitionMatch
    """Selects the events to deliver. All given criteria must match, and `{}` matches every event. Events of
    system (`$`) streams never match."""
    key: str
    """Ordering key: events with the same key are delivered in order. Use `stream`, `correlation_id`, or for
    example `tag:customer` to order by the tag that starts with `customer:`. Events without a key are
    unordered. Defaults to `stream`."""
    start: str | int
    """Where a new group starts: `beginning`, `now`, or the position after which to start. Ignored for an
    existing group. Defaults to `now`."""
    lease: str
    """How long a worker has to settle or extend a delivery, from 1s to 24h. Defaults to 30s."""
    attempts: int
    """Number of delivery attempts before an event is parked (dead-lettered). Defaults to 20."""
    on_failure: Literal["hold", "skip"]
    """Whether a parked event blocks later events with the same key (`hold`) or lets them proceed (`skip`).
    Defaults to `hold`."""
    replaces: int
    """Makes the update conditional. Set it to the `defined` value that you read from the group, or to 0 if
    the group did not exist. Omitted settings then keep their values. If the group has since been redefined or
    deleted, the response is 409 `condition-failed`."""
    name: str


class ProcessAnswer(TypedDict):
    """The response to a workflow command."""
    process: str
    """Tag that identifies the instance."""
    state: Literal["not-begun", "running", "retrying", "sleeping", "needs-person", "undoing", "ended"]
    """State of the instance when the command arrived."""
    done: str
    """Human-readable description of the command's effect, worded to follow the tag in a sentence."""


class Failure(TypedDict):
    """The event that could not be applied to the row. The row is not updated past it."""
    position: int
    reason: str


class _Row(TypedDict):
    key: str
    state: Any
    """The row's state, as a JSON object in canonical form."""
    events: int
    """Number of events applied to the row."""
    position: int
    """Position of the last event applied to the row."""


class Row(_Row, total=False):
    failed: Failure


class _ValueOriginsEvents(TypedDict):
    position: int
    version: int
    type: str
    stream: str
    time: str
    set: list[str]
    """JSON pointers (RFC 6901) to the values that this event was the last to set. An array counts as one
    value."""


class ValueOriginsEvents(_ValueOriginsEvents, total=False):
    by: str
    """Name of the token that appended the event."""


class ValueOrigins(TypedDict):
    events: list[ValueOriginsEvents]
    """The events that set the state's values, newest first."""
    looked_at: int
    """Number of events examined."""
    complete: bool
    """If `true`, values not attributed to an event come from the definition's `init`. If `false`, they may
    come from deleted or earlier events."""


class _RowState(TypedDict):
    key: str
    state: Any
    """The row's state, as a JSON object in canonical form."""
    events: int
    """Number of events applied to the row."""
    position: int
    """Position of the last event applied to the row."""
    replayed: int
    """Number of events replayed to compute this response."""
    final: bool
    """No future event can change the state at the requested point in time."""
    as_of: int
    generation: int


class RowState(_RowState, total=False):
    failed: Failure
    origins: ValueOrigins


class Settlement(TypedDict):
    """A consumer group delivery to acknowledge."""
    group: str
    position: int
    """Position of the delivered event."""
    fence: int
    """Fencing token of the delivery."""


class _StreamState(TypedDict):
    stream: str
    state: Any
    """The data of the stream's events, merged (RFC 7396)."""
    version: int
    """The stream's version at the requested point in time."""
    events: int
    position: int
    replayed: int
    """Number of events replayed to compute this response."""
    final: bool
    """No future event can change the state at the requested point in time."""
    as_of: int


class StreamState(_StreamState, total=False):
    origins: ValueOrigins


class _Timer(TypedDict):
    id: str
    """ID of the timer."""
    at: str
    """When the append is or was due."""
    set: str
    """When the timer was set."""
    state: Literal["waiting", "fired", "refused", "cancelled", "erased"]
    """State of the timer. `erased` means that its events were erased before it was due."""


class Timer(_Timer, total=False):
    """A scheduled append, either pending or finished."""
    position: int
    """Position of the first event of its append, if it has fired."""
    reason: str
    """Why the scheduled append was rejected."""
    by: str
    """Name of the token that set the timer."""
    events: list[dict[str, Any]]
    """The events to append. Omitted if they were erased."""


class TimerSet(TypedDict):
    """The response to scheduling an append."""
    timer: str
    """ID of the timer."""
    at: str
    """When the append is due."""
