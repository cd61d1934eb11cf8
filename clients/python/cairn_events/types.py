"""Types of requests and responses. make_types.py writes them from the OpenAPI document of a node."""

from typing import Any, Literal, TypeAlias, TypedDict


class _TimerSet(TypedDict):
    timer: str
    """ID of the timer."""
    at: str
    """When the append is due."""


class TimerSet(_TimerSet, total=False):
    """The response to scheduling an append."""
    erased: bool
    """Set if the request repeats one whose timer was erased. Nothing was stored, and the timer will append
    nothing."""
    deleted: bool
    """Set if the request repeats one whose timer has fired, and whose events were deleted since. Nothing was
    stored."""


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
    timers: list[TimerSet]
    """The timers that the append has set, in request order."""
    cancelled_timers: list[str]
    """The IDs of the timers that the append has cancelled."""


class RowFailure(TypedDict):
    """A projection row that is no longer updated because an event could not be applied to it."""
    key: str
    """The key of the row, empty if the event has none."""
    position: int
    reason: str
    """Why the event at `position` could not be applied."""


class AttemptRefusals(TypedDict):
    """An existing event that a guard would reject if it were appended again."""
    stream: str
    position: int
    reason: str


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


class _Attempt(TypedDict):
    more: bool
    """The dry run produced more rows than were returned."""
    tried: int
    """Number of matching events that were tested."""
    failed: int
    """Number of tested events that could not be applied or checked by guards."""
    through: int
    """Position that the dry run reached, and as of which the rows are valid."""
    complete: bool
    """The dry run reached the end of the log."""
    rows: list[Row]


class Attempt(_Attempt, total=False):
    """The result of a dry run of a projection definition against existing events."""
    failures: list[RowFailure]
    """The first failures, at most one per row."""
    examples: list[str]
    """Schema examples that cannot be applied, so events like them would fail too."""
    deleted: int
    """Upper bound on the number of deleted events that the rows would not reflect."""
    drops_deleted: bool
    """The current rows may include deleted events, whose effects the new rows would lose permanently."""
    refusal: str
    """Why the definition would be rejected without `force`."""
    refusals: list[AttemptRefusals]
    """The newest events that its guards would reject."""
    warnings: list[str]
    """Likely mistakes in the definition."""


class ClusterAncestors(TypedDict):
    log: str
    """ID of an earlier log that this log continues."""
    position: int
    """Both logs have the same events up to this position."""


class _MemberDisk(TypedDict):
    free: int
    """Bytes that the node can still write."""
    reserve: int
    """Bytes that appends must leave free for essential operations."""
    state: Literal["ok", "low", "full"]
    """`low`: less than the reserve is free. `full`: less than half of the reserve is free, and the node
    declines writes that the other nodes can commit without it."""


class MemberDisk(_MemberDisk, total=False):
    """Free space on the node's data disk. Omitted if the node cannot determine it."""
    cause: str
    """Why writes fail although the file system reports free bytes, such as a lack of inodes."""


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
    """Number of events by which the node lags behind the leader or, without one, the most advanced node."""
    version: str
    """Cairn release that the node runs."""


class Member(_Member, total=False):
    """One node of a cluster."""
    server: str
    """Server ID of the node. It is tied to the node's data directory, and changes if that is lost."""
    zone: str
    """The node's `-zone`. Omitted if it has none."""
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
    repair: str
    """What is damaged and what to do next, if the node runs but waits for a repair of its data. Such a node
    is not `alive`. Omitted otherwise."""
    archive_error: str
    """Why the node cannot upload to the archive. Omitted if uploads work or no archive is configured."""
    certificate_expires: str
    """Earliest expiry among the certificates that the node presents to clients and peers, including their
    chains and CAs. Omitted if it has none or does not report it."""


class ClusterProblem(TypedDict):
    """A fault of a node or of the network between nodes."""
    kind: str
    """`unreachable`: several nodes cannot call this one. `link`: calls between nodes fail. `large-packets`:
    only small calls succeed. `gossip`: a gossip port is blocked, or a node has another log. `slow-disk`: a
    disk hangs, or is much slower than another. `behind`: a node lacks entries that another applied seconds
    ago, and is not ready until it has caught up. `stalled`: a voter is behind and applies no entries. `no-
    leader`: no leader is known. `leader-critical`: the cluster would not survive losing its leader. `disk-
    error`: a node cannot write a file. `new-connections`: only established connections between nodes work.
    `slow-node`: a voter responds, or stores and applies entries, much more slowly than the others.
    `unsupported-version`: a node does not support the cluster version, usually because its release is too
    old. Later releases may add kinds."""
    nodes: list[str]
    """ID of the suspected node, or of the nodes at the ends of the suspected links."""
    detail: str
    """Description for operators."""


class _ClusterZones(TypedDict):
    survives_loss: bool
    """The cluster would still accept writes after losing any one zone. Faults count as in `survives`, and a
    voter without a zone is assumed to fail together with any zone."""


class ClusterZones(_ClusterZones, total=False):
    """The spread of the voters over zones. Omitted if no node runs with `-zone` or `-leader-zone`."""
    critical: list[str]
    """Zones whose loss would stop writes."""
    unassigned: list[str]
    """IDs of the voters whose zone is unknown."""
    leader_zone: str
    """The leader's `-leader-zone`. Omitted if it has none."""
    notice: str
    """Why the leader is outside that zone, or which nodes disagree about it. Omitted if neither applies."""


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


class _FailingTask(TypedDict):
    node: str
    """Node ID."""
    task: str
    """Name of the task, such as `erasure` or `timers`."""
    since: str
    """When the failure began."""


class FailingTask(_FailingTask, total=False):
    """A background task that has kept failing on a node for at least five seconds."""
    error: str
    """The latest error. Omitted unless the caller may read all streams."""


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
    is down or has a full or slow disk counts as already failed, and so does a broken link between voters."""
    members: list[Member]
    cluster_version: int
    """The active cluster version, which determines data formats and features. Every node must support it. 0
    until the log has been created."""


class Cluster(_Cluster, total=False):
    """The status of a cluster as seen by one node."""
    time: str
    """The cluster's current time, close to the median of the voters' clocks. Relative delays are measured
    from it."""
    problems: list[ClusterProblem]
    """Faults that the health probes of the nodes have found. Omitted if there are none."""
    zones: ClusterZones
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
    upgrade_held: bool
    """The cluster version stays as it is until `POST /v1/cluster/upgrade` is sent without `hold`. Unlike
    `upgrade.held`, this is also set before any node supports a higher version. Omitted by releases before
    0.9."""
    secret: ClusterSecret
    failing_tasks: list[FailingTask]
    """Background tasks that keep failing. Omitted if there are none."""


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
    """Selects events that match any of `items`, restricted to `category`, `stream_prefix` and `streams` if
    those are set. None of them is a pattern. An empty query matches every event. System events (`$` streams)
    never match. The token needs read permission for `category`, for `stream_prefix` or for each of `streams`,
    and otherwise for `*`. In append conditions, `category` and `streams` require cluster version 5, and
    `stream_prefix` version 10."""
    items: list[QueryItem]
    category: str
    """The part of a stream name before the first `-`."""
    streams: list[str]
    stream_prefix: str
    """The beginning of the stream names, such as `acme.` for a tenant."""


class _ConditionQuery(TypedDict):
    query: Query


class ConditionQuery(_ConditionQuery, total=False):
    """Dynamic consistency boundary (DCB): no event after the given position may match the query."""
    after: int
    """Defaults to 0. Like `version`, it can specify the log that it was read from: `"123@<log id>"`."""


class _ConditionStreamBasis(TypedDict):
    stream: str
    basis: str


class ConditionStreamBasis(_ConditionStreamBasis, total=False):
    """No event of the stream may have been appended, erased, deleted or upcast since the read that returned
    `basis`. Once this condition has failed, it never holds again."""
    projection: str
    """Set this if you have read the stream's row in a projection, which then must not have been redefined
    either."""


class ConditionQueryBasis(TypedDict):
    """No event that matches the query may have been appended, erased, deleted or upcast since the read that
    returned `basis`. Once this condition has failed, it never holds again."""
    query: Query
    basis: str


class ConditionStreamNo_Later_Events(TypedDict):
    """Only in a timer: the stream must not have been appended to or deleted since the timer was set. The
    events of the append that sets the timer do not count."""
    stream: str
    no_later_events: bool
    """Must be `true`."""


class ConditionQueryNo_Later_Events(TypedDict):
    """Only in a timer: no event that was appended since the timer was set may match the query."""
    query: Query
    no_later_events: bool
    """Must be `true`."""


Condition: TypeAlias = ConditionVersion | ConditionExists | ConditionQuery | ConditionStreamBasis | ConditionQueryBasis | ConditionStreamNo_Later_Events | ConditionQueryNo_Later_Events


class CountsParts(TypedDict):
    time: str
    """Start of the interval."""
    after: int
    """The interval's events come after this position."""
    events: int
    """Number of matching events in the interval."""


class _Counts(TypedDict):
    parts: list[CountsParts]
    events: int
    """Total number of matching events."""


class Counts(_Counts, total=False):
    """A histogram of event counts over time. `parts` is empty if the log has no events in the time range."""
    until: str
    """End of the last interval. Omitted if `parts` is empty."""


class _Trial(TypedDict):
    tried: int
    """Number of matching events that were tested."""
    failed: int
    """Number of tested events that could not be applied or checked by guards."""


class Trial(_Trial, total=False):
    """The result of testing a new projection definition against existing events."""
    failures: list[RowFailure]
    """The first failures, at most one per row."""
    examples: list[str]
    """Schema examples that cannot be applied, so events like them would fail too."""
    deleted: int
    """Upper bound on the number of deleted events that the rows would not reflect."""
    drops_deleted: bool
    """The current rows may include deleted events, whose effects the new rows would lose permanently."""


class _Defined(TypedDict):
    generation: int
    state: Literal["building", "live"]
    name: str


class Defined(_Defined, total=False):
    trial: Trial
    warnings: list[str]
    """Warnings about the definition, as in the projection's status."""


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


class _Deletion(TypedDict):
    stream: str
    events: int
    """Number of events that this request deleted. 0 if they were already deleted."""


class Deletion(_Deletion, total=False):
    """The result of deleting or truncating a stream."""
    first: int
    """Oldest remaining version of the stream. Omitted if no events remain."""


class _NeedingProcess(TypedDict):
    name: str
    """Name of the workflow definition."""
    process: str
    """Tag that identifies the instance."""


class NeedingProcess(_NeedingProcess, total=False):
    """A workflow instance that depends on data that a deletion or erasure would remove."""
    events: bool
    """The instance would lose events of its own stream, its starting event, or events that it subscribes to.
    It is then woken, and parked if it cannot continue without them. Deleting its whole stream ends it."""
    timer: bool
    """The instance would lose the timer of its current wait, which would then never time out."""


class _NeedingProcesses(TypedDict):
    count: int


class NeedingProcesses(_NeedingProcesses, total=False):
    """A summary of the unfinished workflow instances (processes) that depend on data that a deletion or
    erasure would remove."""
    first: list[NeedingProcess]
    """Up to 20 of the instances. Omitted if the caller may not read the events."""


class _RetainedFields(TypedDict):
    projection: str


class RetainedFields(_RetainedFields, total=False):
    fields: list[str]
    """Top-level fields such as `data.customer` or `meta.user`. Each is retained whole, with all its nested
    values."""
    whole_events: bool
    """The projection retains all data and metadata of some events."""


class _DeletionPlan(TypedDict):
    stream: str
    version: int
    """Current stream version. 0 if the whole stream is already deleted."""
    events: int
    """Number of events that would be deleted."""
    bytes: int
    """Total size of the events' data and metadata."""


class DeletionPlan(_DeletionPlan, total=False):
    """The result of a dry run of a stream deletion."""
    keeping: list[str]
    """Projections whose rows keep the effects of the deleted events."""
    ending: list[str]
    """Projections in which the stream's row would be deleted."""
    groups: list[str]
    """Consumer groups that have yet to process some of the events, which would not be delivered."""
    timers: int
    """Number of timers that have finished without firing, and would lose their events. A truncation does not
    count them."""
    processes: NeedingProcesses
    """Workflows that depend on the events. Omitted if there are none."""
    retained: list[RetainedFields]
    """The fields of the events that would stay on disk."""


class _Effect(TypedDict):
    projection: str


class Effect(_Effect, total=False):
    """The change that an event made to a read model row."""
    key: str
    """Omitted if the event failed before its row key was known."""
    before: Any
    """The row's state before the event. Omitted if the row did not exist."""
    after: Any
    """The row's state after the event. Omitted if the row does not exist afterwards."""
    failed: str
    """Why the event could not be applied, which stopped updates to the row."""


class _Effects(TypedDict):
    changes: list[Effect]
    """The changes, ordered by projection name."""


class Effects(_Effects, total=False):
    building: list[str]
    """Projections whose changes are unavailable because they are still being built."""
    next: int
    """The `after` value for the next page. Omitted on the last page."""


class _ErasureNodeArchiveEarlier(TypedDict):
    place: str
    """Location of the archive."""
    gone: bool
    """No archived file, including older object versions, contains the payloads."""
    common: int
    last: int


class ErasureNodeArchiveEarlier(_ErasureNodeArchiveEarlier, total=False):
    """The progress of an erasure in the archive of a log that predates a restore or recovery."""
    kept_until: str
    """A retention lock protects older object versions until this time."""
    reason: str
    """Why the payloads have not been removed yet."""


class _ErasureNodeArchive(TypedDict):
    place: str
    """Location of the archive."""
    gone: bool
    """No archived file, including older object versions, contains the payloads."""


class ErasureNodeArchive(_ErasureNodeArchive, total=False):
    """Progress in the log archive, to which this node may have uploaded the payloads. Omitted if there is no
    archive."""
    kept_until: str
    """A retention lock protects older object versions until this time."""
    reason: str
    """Why the payloads have not been removed yet."""
    earlier: list[ErasureNodeArchiveEarlier]
    """Progress in the archives of ancestor logs and of copies at the same location, which also contain the
    events from before the restore. `common` is the last position shared with this log, and `last` is the last
    position in that archive. This log never contained the events in between, so the erasure does not cover
    them."""


class _ErasureNode(TypedDict):
    node: str
    """Node ID."""
    hidden: bool
    """Reads no longer return the payloads."""
    projections: bool
    """All projections that used the payloads have been rebuilt."""
    released: bool
    """No node needs the payloads any more, so they may be overwritten."""
    segments: bool
    """The payloads have been overwritten in the log's segment files."""
    gone: bool
    """The payloads are also gone from state files, the Raft log and snapshots, and the node has no old data
    directory, such as `data.diverged`."""


class ErasureNode(_ErasureNode, total=False):
    """One node's progress with an erasure. The stages complete in the order listed."""
    snapshot: int
    error: str
    """Why the node could not be queried."""
    failure: str
    """Why the node keeps failing to remove the payloads, such as a corrupt segment."""
    phase: str
    """The node's current phase: `hide`, `projections`, `release`, `savepoint`, `segments`, `rows`, `raft-
    log`, `snapshot`, `old-files`, `repair`, `archive`, `moved-aside` or `complete`. Omitted by nodes up to
    release 0.6."""
    waiting: str
    """What the phase waits for, such as the deletion of a directory that was moved aside."""
    checked: str
    """The files that `gone` refers to."""
    archive: ErasureNodeArchive
    """Progress in the log archive, to which this node may have uploaded the payloads. Omitted if there is no
    archive."""


class StartedProcess(TypedDict):
    """A workflow instance that an event of an erasure started."""
    name: str
    """Name of the workflow definition."""
    process: str
    """Tag that identifies the instance."""


class _StartedProcesses(TypedDict):
    count: int


class StartedProcesses(_StartedProcesses, total=False):
    """A summary of the workflow instances (processes) that the events of an erasure started."""
    first: list[StartedProcess]
    """Up to 20 of the instances."""


class _Erasure(TypedDict):
    id: str
    """A UUID."""
    position: int
    time: str
    events: int
    """Number of events whose payloads it erases."""
    reason: str
    """Reason given in the request."""
    nodes: list[ErasureNode]


class Erasure(_Erasure, total=False):
    """An erasure of event payloads and its progress."""
    by: str
    """Requester, as stated in the request."""
    caller: str
    """Name of the caller's token, if authentication was enabled."""
    stream: str
    """Stream selected in the request, if any."""
    tag: str
    """Tag selected in the request, if any."""
    streams: list[str]
    """Additional streams selected in the request."""
    tags: list[str]
    """Additional tags selected in the request."""
    stream_prefix: str
    """Stream prefix selected in the request, if any."""
    gone: bool
    """The payloads have been removed from the files of every node and from the archive. Not determined when
    listing erasures."""
    statement: str
    """The erasure's status as a C2SP signed note, signed by the responding node."""
    identifying: list[str]
    """For a new erasure, remaining stream names, tags and IDs that appear to identify a person."""
    mixed: list[str]
    """Affected streams with data that was not erased. Only in the response that creates the erasure."""
    related: list[str]
    """Other streams that share a correlation ID with an erased event. Only on creation."""
    tagged: list[str]
    """Tags of the erased events that also occur on other events. Only on creation."""
    shared: list[str]
    """The streams in `mixed` and `related` with timers that may belong to other people. Only on creation."""
    more_left: bool
    """`mixed`, `related` and `tagged` may be incomplete. Only on creation."""
    whole: list[str]
    """Up to 1,000 streams that were erased completely. Only on creation and its retries."""
    ended: StartedProcesses
    """Workflows that `end_processes` ended. Only on creation."""
    started: StartedProcesses
    """Unfinished workflows that the events started, if any. Only on creation and its retries."""
    processes: NeedingProcesses
    """Workflows that depend on the events and were not ended. Only on creation."""


class StoppedRow(TypedDict):
    """A read model row that can no longer be computed because of an erasure."""
    projection: str
    guarding: bool
    """The projection has guards, so appends that affect the row would be rejected."""
    position: int
    reason: str
    """Why the event at `position` could not be applied."""
    key: str


class RemovedRow(TypedDict):
    """A projection row that an erasure would remove."""
    projection: str
    key: str


class ErasurePlanChanged(TypedDict):
    """An example of a row that would change, with its state before and after. Rows are rebuilt as if the
    erased events had never existed."""
    projection: str
    key: str
    before: Any
    after: Any


class UnprefixedWorkflow(TypedDict):
    """A tenant's workflow instance whose tag lacks the tenant's prefix."""
    name: str
    """Name of the workflow definition."""
    process: str
    """Tag that identifies the instance."""
    stream: str
    """Stream with its history."""
    version: int
    """Current version of that stream, or 0 if no worker has reached the instance."""
    start: int
    """Position at which the instance started. Earlier events with its tag belong to a previous instance."""


class LostTimer(TypedDict):
    """A pending timer that an erasure would erase although it also has unselected events."""
    id: str
    """ID of the timer."""
    at: str
    """When the append is due."""
    events: int
    """Number of its unselected events."""
    streams: list[str]
    """Up to 20 streams of those events."""


class _LostTimers(TypedDict):
    count: int


class LostTimers(_LostTimers, total=False):
    """A summary of the pending timers whose unselected events an erasure would keep from being appended."""
    first: list[LostTimer]
    """Up to 20 of the timers, in the order in which they were set."""


class _ErasurePlan(TypedDict):
    events: int
    """Number of events whose payloads would be erased."""
    erased: int
    """Number of selected events that are already erased."""
    bytes: int
    """Total size of the data and metadata that would be erased."""
    streams: int
    """Number of affected streams, capped at 1,000."""


class ErasurePlan(_ErasurePlan, total=False):
    """The result of a dry run of an erasure."""
    first: int
    last: int
    projections: list[str]
    """Projections that would be rebuilt without the events."""
    groups: list[str]
    """Consumer groups in which some of the events are still waiting, leased or parked. After the erasure,
    their workers receive those events without data."""
    leasing_groups: list[str]
    """Consumer groups in which a worker may still have the selected data, because its lease is open and began
    before that data was erased. This includes leases on deleted events, and on any event of a workflow whose
    history is selected. Omitted if there are none, and by nodes up to release 0.8."""
    stops: list[StoppedRow]
    """Projection rows that would fail, because a remaining event cannot be applied without the erased ones.
    Lists up to 10 of the rows that could be checked in one second."""
    removed: list[RemovedRow]
    """Rows of projections with guards that would cease to exist, so that guards may reject later events for
    them. Lists up to 20 of the rows that could be checked in that time."""
    more_removed: bool
    """`removed` may be incomplete, because it reached its limit or the search timed out."""
    row_positions: list[int]
    """Positions of the events of `row`, unless there are more than 100,000. An erased row no longer leads to
    its events, so add these to `positions` to make the request repeatable."""
    repeats: list[str]
    """If `row` is set and nothing is left to erase, the IDs of up to 20 erasures with the same reason,
    streams and tags that affected the projection, newest first. To resume one, send its ID as the
    `Idempotency-Key`."""
    shared: list[str]
    """The streams in `mixed` and `related` that have timers which may belong to other people. Do not erase
    them whole."""
    changed: ErasurePlanChanged
    """An example of a row that would change, with its state before and after. Rows are rebuilt as if the
    erased events had never existed."""
    whole: list[str]
    """Up to 1,000 streams from which `whole_streams` adds events, and the workflow streams that
    `end_processes` adds."""
    mixed: list[str]
    """Up to 20 affected streams that also have events or timers that would not be erased."""
    related: list[str]
    """Up to 20 unaffected streams that share a correlation ID with a selected event. They may contain derived
    data, such as an agent's replies, which would not be erased."""
    tagged: list[str]
    """Up to 20 tags of the selected events that also occur on events that would not be erased."""
    more_left: bool
    """`mixed`, `related` and `tagged` may be incomplete, because a list reached its limit or the search timed
    out."""
    identifying: list[str]
    """Up to 20 stream names, tags and IDs that appear to identify a person. An erasure does not remove
    them."""
    log: str
    """ID of the log that `first` and `last` refer to."""
    processes: NeedingProcesses
    """Workflows that depend on the events and would not be ended. Omitted if there are none."""
    started: StartedProcesses
    """Unfinished workflows that a selected event started, which `end_processes` ends. Omitted only by nodes
    up to release 0.5."""
    workflows: list[str]
    """With `tenant`, the names of the workflow definitions for which the tenant has tags. Its streams of the
    definition `fulfil` begin with `fulfil-` and the tenant's prefix."""
    unprefixed: list[UnprefixedWorkflow]
    """With `tenant`, the workflow instances that the tenant's events started although their tags lack its
    prefix, including finished ones. An instance precedes those that its steps started."""
    lost_timers: LostTimers
    """Pending timers that have both selected and unselected events. A timer is one atomic append, so it is
    erased as a whole, and its unselected events are never appended either. Omitted if there are none, and by
    nodes up to release 0.8."""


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
    retained: list[RetainedFields]
    """In a dry run, the fields of expired events that would stay on disk."""


class _ExpirySpace(TypedDict):
    projection: str
    deletions: int
    """Number of deletions whose data is retained for the projection."""


class ExpirySpace(_ExpirySpace, total=False):
    """A projection for which the data of deleted events is retained, because its rows include those events
    and may have to be rebuilt."""
    reason: str
    """Why the projection holds the oldest of them, as the rest of a sentence that begins with its name.
    Omitted by nodes up to release 0.10."""


class _Expiry(TypedDict):
    rules: list[ExpiryRule]
    held: bool
    """Expiry is suspended after a restore or recovery, until `POST /v1/cluster/resume`."""
    space: list[ExpirySpace]
    """Projections that keep the disk space of deleted events from being reclaimed."""


class Expiry(_Expiry, total=False):
    """The list of all stream expiry (retention) rules."""
    next: str
    """Path of the next page."""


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
    history: bool
    """Also delivers events that are marked as history, for example to fill a database. If it is omitted, a
    new group skips them, and an existing group keeps its setting. Requires cluster version 12."""
    paused: bool
    """The group delivers no events until it is resumed."""
    held: bool
    """All groups are suspended after a restore or recovery, until `POST /v1/cluster/resume`."""
    begins: str
    """The event type that starts the group's workflows. Stored from cluster version 9."""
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
    history: bool
    """Also delivers events that are marked as history, for example to fill a database. If it is omitted, a
    new group skips them, and an existing group keeps its setting. Requires cluster version 12."""
    replaces: int
    """Makes the update conditional. Set it to the `defined` value that you read from the group, or to 0 if
    the group did not exist. Omitted settings then keep their values. If the group has since been redefined or
    deleted, the response is 409 `condition-failed`."""
    name: str


class _Handling(TypedDict):
    group: str
    state: Literal["waiting", "under-way", "delayed", "parked", "done", "dropped"]
    """`under-way`: leased to a worker. `delayed`: waiting for a delayed retry. `parked`: dead-lettered.
    `dropped`: acknowledged by an operator without being handled."""


class Handling(_Handling, total=False):
    """The processing status of an event in one consumer group."""
    worker: str
    """Name of the current or most recent worker, if it gave one."""
    time: str
    """When the event entered this state. Omitted if the log does not record it."""
    until: str
    """For `delayed`: when the event is redelivered."""
    attempts: int
    reason: str
    """For `parked` and `delayed`: the reason given by the worker."""
    answer: int
    """Position of the event whose append acknowledged this one."""
    before: "Handling"
    """Status of the event before the group was rewound."""


class _Handlings(TypedDict):
    groups: list[Handling]
    """Sorted by group name."""


class Handlings(_Handlings, total=False):
    """The processing status of one event in each consumer group."""
    more: bool
    """The list is incomplete, because the search timed out."""


class _Identity(TypedDict):
    required: bool
    """The cluster requires authentication. If false, every caller has full access."""


class Identity(_Identity, total=False):
    """The caller's identity. If the request has no token, only `required` is set."""
    number: int
    read: list[str]
    """Streams that the token may read. A trailing `*` matches any suffix, and `order-*` also matches the
    stream `order`. `*` excludes system streams, which must be listed explicitly."""
    append: list[str]
    """Streams that the token may append to and use in expected-version conditions. `order-*:OrderPlaced`
    allows only that event type, and requires cluster version 5."""
    projections: list[str]
    """Projections whose rows the token may read, or `*` for all. A token that may read all streams (`*`) may
    also read all projections. `tasks:acme.*` allows only the rows whose keys begin with `acme.`, and requires
    cluster version 10."""
    condition: bool
    """The token may use queries as append conditions. Unless it may read all streams (`*`), it learns only
    that a condition failed, not which event matched."""
    work: list[str]
    """Consumer groups whose events the token may lease and settle, or `*` for all. Appending results also
    requires the `append` permission. Requires cluster version 4."""
    delete: list[str]
    """Streams that the token may delete. Only `admin` implies this permission. Requires cluster version 5."""
    backup: bool
    """The token may copy the whole log, including system streams. Requires cluster version 4."""
    admin: bool
    """The token has all permissions."""
    define: list[str]
    """Name patterns, such as `billing*`, under which the token may define projections, consumer groups,
    workflows and schemas. Requires cluster version 7."""
    metrics: bool
    """The token may read metrics. Requires cluster version 7."""
    tenants: list[str]
    """Tenant prefixes, such as `acme.`. The token may read and append to the streams with such a prefix and,
    unless `projections` is set, read the rows with it. The values of the tags that it writes or uses in
    conditions must have the prefix, its timer keys get the prefix, and it cannot use `erased`, `history` or
    `before_schemas`. Requires cluster version 11."""
    rate: int
    """Maximum requests per second on each node; 0 means no limit. An append counts as one request per event.
    Requires cluster version 7."""
    paused: bool
    """All requests are rejected until the token is resumed. Requires cluster version 7."""
    provider: str
    """Makes the token a role, without a secret, for users of this provider. Requires cluster version 7."""
    claims: list[str]
    """Claims that a user's JWT must all satisfy, such as `groups=billing`. Use dots for nested claims. An
    array claim must contain the value."""
    user: bool
    """The entry is a user or service that signed in through OpenID Connect. It has the permissions of the
    roles that its JWT matches."""
    roles: list[str]
    """Names of the user's roles. Returned only to that user."""
    made_by: str
    """Name of the token that created this one, or `operator`."""
    created: str
    expires: str
    warnings: list[str]
    """One warning for each permission with a name that can never match. Only tokens created by earlier
    releases can have such permissions."""
    name: str


class NamesNames(TypedDict):
    name: str
    events: int
    """Number of events with this type, tag or category."""
    position: int
    """Position of the latest such event."""


class _Names(TypedDict):
    names: list[NamesNames]


class Names(_Names, total=False):
    """A page of names, in byte order unless `order` specifies otherwise. Only categories that the caller may
    read are listed. A page may have `next` even if it is empty or shorter than `limit`."""
    next: str
    """URL of the next page, which reflects the same log position."""


class _ParkedEvent(TypedDict):
    position: int
    """Position of the event."""
    stream: str
    type: str
    """Event type."""
    attempts: int
    """Number of delivery attempts."""
    time: str
    """When the event was parked."""


class ParkedEvent(_ParkedEvent, total=False):
    """An event that was parked (dead-lettered) because no worker could handle it."""
    key: str
    """Ordering key. Omitted if the event is unordered."""
    holds: bool
    """The event blocks later events with the same ordering key."""
    reason: str
    """The worker's reason, or a note that the worker did not respond. Omitted if the worker gave no reason,
    or if the event in `$group-<name>` that stores the reason was erased."""
    erasure: str
    """ID of the erasure that removed the event's payload, and any reason given before it."""


class _PrefixDeletion(TypedDict):
    prefix: str
    streams: int
    """Number of streams that this request deleted, or would delete."""
    events: int
    """Number of their events."""


class PrefixDeletion(_PrefixDeletion, total=False):
    """The result of deleting the streams with a prefix, or of a dry run. Only a dry run reports more than the
    numbers of streams and events."""
    bytes: int
    """Total size of the events' data and metadata."""
    keeping: list[str]
    """Projections whose rows keep the effects of the deleted events."""
    ending: list[str]
    """Projections in which the streams' rows would be deleted."""
    groups: list[str]
    """Consumer groups that have yet to process some of the events, which would not be delivered."""
    timers: int
    """Number of timers that have finished without firing, and would lose their events."""
    processes: NeedingProcesses
    """Workflows that depend on the events. Omitted if there are none."""
    retained: list[RetainedFields]
    """The fields of the events that would stay on disk."""


class _ProcessAnswer(TypedDict):
    process: str
    """Tag that identifies the instance."""
    state: Literal["not-begun", "running", "retrying", "sleeping", "needs-person", "undoing", "ended"]
    """State of the instance when the command arrived."""
    done: str
    """Human-readable description of the command's effect, worded to follow the tag in a sentence."""


class ProcessAnswer(_ProcessAnswer, total=False):
    """The response to a workflow command."""
    unrecorded: list[str]
    """For `check_names`: the names in `undoes` and `repeat` that the failed run has not recorded."""


class ProcessCancellation(TypedDict):
    """The cancellation of a workflow instance that has not finished yet."""
    process: str
    """Tag that identifies the instance."""
    state: Literal["not-begun", "running", "retrying", "sleeping", "needs-person", "undoing"]
    """Current state of the instance."""
    reason: str
    time: str
    """When the instance was cancelled."""


class _ProjectionRows(TypedDict):
    failed: int
    """Number of failed rows plus events that could not be assigned to a row. Capped at 1,000."""


class ProjectionRows(_ProjectionRows, total=False):
    unkeyed: int
    """The part of `failed` that counts events whose row key or `parts` could not be computed."""


class DefinitionMatch(TypedDict, total=False):
    """Selects the events that satisfy all given filters. `{}` matches every event. System events (`$`
    streams) never match."""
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


class _DefinitionGuards(TypedDict):
    rule: str


class DefinitionGuards(_DefinitionGuards, total=False):
    message: str


class Definition(TypedDict, total=False):
    """Defines how a projection builds read model rows from events. Up to 64 KiB. Expressions are written in
    CEL and can use `event` and `state`."""
    name: str
    match: DefinitionMatch
    """Selects the events that satisfy all given filters. `{}` matches every event. System events (`$`
    streams) never match."""
    parts: dict[str, str]
    """Maps an event type, or `*` for all others, to an expression that splits the event into a list of up to
    1,000 parts. `key`, `when`, `ends` and `guards` are evaluated for each part in order, and can read it as
    `part`. For types without an entry, `part` is `event.data`. Requires cluster version 4."""
    key: str
    """An expression that returns the row key, or null to skip the event. Defaults to `event.stream`."""
    init: dict[str, Any]
    """The initial state of a row, before its first event."""
    when: dict[str, str]
    """Maps an event type, or `*` for all others, to an expression that returns a JSON Merge Patch (RFC 7396)
    for the state. Defaults to `{"*":"event.data"}`."""
    ends: dict[str, str | bool]
    """Maps an event type, or `*` for all others, to a condition under which the event removes the row.
    `state` is the row after `when`. A removed row is no longer listed, and the next event for its key starts
    a new row. Requires cluster version 4."""
    guards: dict[str, list[DefinitionGuards]]
    """Invariants enforced at append time, by event type or `*` for all types. The append is rejected unless
    every rule is true for the state before the event."""
    indexes: dict[str, list[str]]
    """Up to 8 secondary indexes by name, each with up to 6 fields of the state, such as `total`,
    `address.city`, `number(price)`, `time(placed)` or `nocase(name)`. Requires cluster version 9."""
    schemas: dict[str, int]
    """The schema version that the rules are written for, by event type. They receive all events of that type
    in this version. Defaults to the client's pins; other types follow their latest version. Requires cluster
    version 11."""
    edition: int
    """The edition of the definition's folder, which `cairn apply` fills in: 2027. Nodes then add nothing to
    `schemas`, and `event.type` has the name of the stated version. Requires cluster version 12."""
    readers: dict[str, list[int]]
    """Further schema versions whose clients may decide on the rows, by event type, although an upcast changes
    the values that the rules read. Requires cluster version 11."""


class ProjectionBlocked(TypedDict):
    """The event that prevents this generation from going live. Its key cannot be computed, so it could belong
    to any row and the guards would have to reject every append. Change the definition so that the event's key
    is valid or null."""
    position: int
    reason: str


class ProjectionWithdrawn(TypedDict):
    """A newer definition that was withdrawn, because it was blocked and an erasure or schema change could not
    wait for it. Correct and reapply it, or reapply the active definition to clear this field."""
    generation: int
    blocked_by: int


class ProjectionAbandoned(TypedDict):
    """The latest newer definition that nodes discarded before it went live."""
    generation: int
    reason: str
    """The cause and the remedy."""


class _BuildProgress(TypedDict):
    node: str
    progress: float
    """Estimated share of the work that is done, from 0 to 1."""


class BuildProgress(_BuildProgress, total=False):
    """One node's progress in building a projection."""
    rate: int
    """Log positions per second. Omitted if unknown."""
    seconds_left: int
    """Estimated time until the node finishes. Omitted if unknown."""
    paused: bool
    """The node has paused the build, because its disk is nearly full."""


class _Projection(TypedDict):
    name: str
    generation: int
    state: Literal["building", "live"]
    """`live`: rows can be read and guards are enforced."""
    guarding: bool
    """The projection has guards (invariants enforced at append time)."""
    position: int
    """Position up to which this node has stored the rows. A build advances it in large steps."""
    head: int
    """Position up to which this node has applied the log."""
    progress: float
    """Estimated build progress on this node, from 0 to 1. It includes work beyond `position`."""
    definition: Definition


class Projection(_Projection, total=False):
    """The status of one generation (build) of a projection on the responding node: the live generation, or
    the first one while it is still being built."""
    since: int
    """Position at which this generation went live. Omitted until then."""
    rows: ProjectionRows
    failures: list[RowFailure]
    """Some of the failed rows."""
    engine: int
    """Version of the expression engine: 1 calculates in doubles, 2 in decimals, and 3 also treats optional
    access to a field of null as a missing field. Reapplying an unchanged definition upgrades it to the latest
    engine."""
    schemas: dict[str, int]
    """The schema version in which the rules receive each event type. `definition` omits this member, so that
    programs which predate it can still read that. Omitted if the projection follows the latest versions."""
    edition: int
    """The edition of the definition, if it has one. `definition` omits this member too."""
    under_edition: bool
    """The projection was released under an edition, so every route needs consent to stop its rows or to
    change guarded or awaited values."""
    type_names: dict[str, str]
    """The value of `event.type` in the rules, for each name of a renamed type where the two differ. Without
    an edition, it depends on when the rules were written."""
    defined: int
    """The first generation with this definition, if a rebuild has replaced that generation. If another
    definition was abandoned before the rebuild, it is the position of that abandonment."""
    next: "Projection"
    awaited: bool
    """Whether this build stands for the generation in the request header `Cairn-Awaited`, because it has the
    same definition. If the member is omitted, a build stands for the generations from `defined` to
    `generation`."""
    blocked: ProjectionBlocked
    """The event that prevents this generation from going live. Its key cannot be computed, so it could belong
    to any row and the guards would have to reject every append. Change the definition so that the event's key
    is valid or null."""
    withdrawn: ProjectionWithdrawn
    """A newer definition that was withdrawn, because it was blocked and an erasure or schema change could not
    wait for it. Correct and reapply it, or reapply the active definition to clear this field."""
    abandoned: ProjectionAbandoned
    """The latest newer definition that nodes discarded before it went live."""
    warnings: list[str]
    """One warning for each name in the definition that can never match or that looks like a pattern. Omitted
    if there are none."""
    rate: int
    """Recent rate of the build on this node, in log positions per second. Omitted if unknown, and once the
    node has finished."""
    seconds_left: int
    """Estimated time until this node finishes the build. Omitted like `rate`, and if the log grows faster
    than the build advances."""
    paused: bool
    """This node has paused the build or the updates, because its disk is nearly full."""
    slowest_voter: BuildProgress
    unreachable_voters: list[str]
    """The voters that `slowest_voter` does not consider, because they are down or did not respond."""


class _Registered(TypedDict):
    type: str
    number: int
    created: bool
    """False if an identical schema was already registered."""


class Registered(_Registered, total=False):
    pending: bool
    """The schema is not active yet."""
    release: int
    """The release of a pending schema, whose status reports the outcome."""


class _ReleaseStatus(TypedDict):
    state: Literal["building", "live", "abandoned"]


class ReleaseStatus(_ReleaseStatus, total=False):
    """The state of a release."""
    id: int
    """Position at which the release was staged. Omitted if there was nothing to change."""
    position: int
    """Position at which the release took effect or was abandoned."""
    reason: str
    """Why the release was abandoned, and the remedy."""


class _RowChanges(TypedDict):
    checkpoint: str
    """The `after` value for the next request."""
    as_of: int
    generation: int


class RowChanges(_RowChanges, total=False):
    rows: list[Row]
    """The changed rows, each listed once. Omitted if `compare` is set."""
    ended: list[str]
    """Keys of removed rows, possibly including rows that the client never received. Omitted if `compare` is
    set."""
    compare: Literal["beginning", "definition", "erasure", "history", "absence"]
    """If set, the client must resynchronize all rows. The value gives the reason: `after` was omitted, the
    definition changed, payloads were erased, the checkpoint belongs to another log, or so much has changed
    that a full read is faster."""
    more: Literal[True]
    """More rows have changed. Request them immediately and apply the responses together, because the rows are
    consistent only after the last one."""


class _SettledBy(TypedDict):
    group: str
    """Name of the consumer group, or `$timers`."""
    position: int
    """Position of the delivered event or the timer."""


class SettledBy(_SettledBy, total=False):
    """A consumer group delivery that an append acknowledged, or the timer that triggered the append."""
    fence: int
    """Fencing token of the delivery."""
    due: str
    """When the timer was due."""


class _Event(TypedDict):
    position: int
    stream: str
    version: int
    time: str
    type: str
    """The event type, such as `OrderPlaced`."""
    id: str
    """The event ID, unique within its stream. A retry with the same ID and equivalent content is
    deduplicated. If the client supplies no ID, the server generates a UUIDv7."""


class Event(_Event, total=False):
    """A stored event, as returned by reads."""
    data: Any
    """Any JSON value, up to 1 MiB. It is stored as sent, except for insignificant whitespace. Defaults to
    `null`."""
    content_type: str
    """Media type of `data_base64`, for content that is not JSON."""
    data_base64: str
    """Content that is not JSON, up to 1 MiB, in base64."""
    tags: list[str]
    """Tags that queries and append conditions can match."""
    correlation_id: str
    """An ID shared by related events. Reads can filter by it."""
    causation_id: str
    """The ID of the event or command that caused this event. Reads can filter by it."""
    traceparent: str
    """W3C trace context of the request that appended the event. Defaults to the `traceparent` header. It is
    ignored when detecting duplicates."""
    tracestate: str
    """The `tracestate` part of the W3C trace context."""
    compensates: str
    """The ID of an event in the same stream that this event compensates."""
    meta: dict[str, Any]
    """Metadata: any JSON object, up to 64 KiB."""
    schema: int
    """The schema version of the data. It is 0 or omitted if the event has none."""
    erased: bool
    """If `true`, the payload has been erased: `data` is `null` or `data_base64` is empty, and `meta` is
    omitted."""
    history: bool
    """If `true`, the event was appended as history, so it should cause no side effects."""
    settles: list[SettledBy]
    """The consumer group deliveries that the append acknowledged, or the timer that triggered it. Set only on
    the first event of an append."""
    by: str
    """Name of the token that appended the event, or `operator`. Only the server can set it. Omitted if
    authentication was off or the cluster appended the event itself."""
    upcast_error: str
    """Why upcasting to the latest schema version failed. If this is set, the type, data and schema are
    returned as stored."""
    data_preview: str
    """With `preview`, the start of the truncated data, in place of `data`. It is not valid JSON."""
    data_size: int
    """With `preview`, the full size of truncated data in bytes."""
    meta_size: int
    """With `preview`, the size of omitted metadata in bytes."""


class _RowHistoryHistory(TypedDict):
    position: int
    version: int
    type: str
    stream: str
    time: str


class RowHistoryHistory(_RowHistoryHistory, total=False):
    by: str
    """Name of the token that appended the event, or `operator`. Only the server can set it. Omitted if
    authentication was off or the cluster appended the event itself."""
    before: Any
    """The row before this event. Omitted if it equals the previous entry's `state`."""
    state: Any
    """The row after this event. Omitted if the event removed the row."""
    ended: bool
    """The event removed the row."""
    event: Event


class _RowHistory(TypedDict):
    history: list[RowHistoryHistory]
    as_of: int
    generation: int


class RowHistory(_RowHistory, total=False):
    next: int
    """The `after` value for the next page. Omitted on the last page."""
    rules_id: str


class RowPageDeleted(TypedDict):
    """Streams that were deleted after the requested point in time, whose rows are therefore missing from the
    list. Reported on the first page only."""
    streams: int
    """Number of deleted streams, capped at 1,000."""
    stream: str
    """The first stream that was deleted."""


class RowPageFailed(TypedDict):
    """Rows omitted from this page because `where` could not be evaluated, for example due to a missing field.
    `key` and `reason` describe the first one."""
    rows: int
    """Number of rows for which evaluation failed."""
    key: str
    reason: str


class _RowPage(TypedDict):
    rows: list[Row]
    as_of: int
    generation: int


class RowPage(_RowPage, total=False):
    next: str
    """The `after` value for the next page. Without `index`, set `at_position` to `as_of` for a consistent
    listing. It can be an encrypted cursor instead of a key. Omitted only on the last page, whereas any page
    can be short or empty."""
    rules_id: str
    count: int
    """With `count=true`, the number of selected rows on all pages, regardless of `after` and `limit`."""
    count_capped: bool
    """There may be more rows than `count`, because counting stopped at 10,000 rows or at its time limit."""
    has_stopped_rows: bool
    """A row with the requested `prefix` has stopped, so rows may be outdated, or missing from the page and
    from `count`. Without a prefix, an event whose key could not be computed also sets it. The projection's
    status lists the causes."""
    deleted: RowPageDeleted
    """Streams that were deleted after the requested point in time, whose rows are therefore missing from the
    list. Reported on the first page only."""
    failed: RowPageFailed
    """Rows omitted from this page because `where` could not be evaluated, for example due to a missing field.
    `key` and `reason` describe the first one."""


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
    basis: str
    """Identifies the state that was read. Pass it in an append condition, or as the `basis` parameter of a
    read that continues from this state. Omitted with `stale`, and before cluster version 9."""
    stale: bool
    """Selected events were erased, deleted or upcast after the position of the read, or after its `basis`
    parameter. Discard any state that you have derived from them, and read again from the start."""
    origins: ValueOrigins


class SchemaTrialUnreadable(TypedDict):
    """An event that cannot be upcast to a new schema version."""
    stream: str
    position: int
    reason: str


class SchemaTrialExamples(TypedDict):
    """A projection that cannot apply one of a schema's examples, and so would fail for events like it."""
    projection: str
    reason: str


class SchemaTrialRefused(TypedDict):
    """An event that a guard accepts now, but would reject under a new schema version."""
    projection: str
    stream: str
    position: int
    reason: str


class SchemaTrialChanged(TypedDict):
    """A projection that would compute different values from existing events under a new schema version."""
    projection: str
    position: int
    reason: str
    """The row's state after that event, under the current and the new schema."""


class _SchemaTrialWriters(TypedDict):
    by: str
    """Name of the caller. Empty if authentication was disabled."""
    schema: int
    """Schema version of the events."""
    events: int
    """Number of tested events that this caller appended."""
    last: int
    refused: int
    """Number of events that would be rejected."""
    changed: int
    """Number of events that would be interpreted differently."""


class SchemaTrialWriters(_SchemaTrialWriters, total=False):
    """A caller that appended events of a type with one schema version. `refused` and `changed` describe what
    would happen if it resent those events without specifying a version."""
    reason: str
    """Explanation for the first affected event."""


class _SchemaTrialUnnamed(TypedDict):
    stream: str
    position: int
    type: str
    before: Any
    """The data that such clients read now."""


class SchemaTrialUnnamed(_SchemaTrialUnnamed, total=False):
    """An example of an event that would look different to clients that do not specify a schema version.
    Omitted if none was found."""
    after: Any
    """The data that such clients would read. Omitted if their reads would fail."""
    reason: str
    """Why their reads would fail."""
    schema: int
    """The schema version that such clients would read."""


class SchemaTrialReaders(TypedDict):
    """A caller that read events of a type."""
    by: str
    """Name of the caller. Empty if authentication was disabled."""
    schema: int
    """Schema version that the caller requested, or 0 if it specified none."""
    all_types: bool
    """The caller read events without filtering by type."""
    last: str


class _SchemaTrial(TypedDict):
    type: str
    number: int
    """Schema version."""
    tried: int
    """Number of events that were tested."""


class SchemaTrial(_SchemaTrial, total=False):
    """The result of a dry run of a schema registration. It tests up to 1,000 of the newest events of the
    type, for at most half a second. Each list has up to 20 findings."""
    refusal: str
    """Why the schema would be rejected without `stop_rows`. Omitted if it would be accepted."""
    unreadable: list[SchemaTrialUnreadable]
    """Events that could not be upcast to the new version."""
    stops: list[StoppedRow]
    """Rows that would fail, including those of projections without guards."""
    examples: list[SchemaTrialExamples]
    """Projections that cannot apply one of the schema's examples, and so would fail for events like it, or
    whose guards would reject the example but not the old data."""
    refused: list[SchemaTrialRefused]
    """Events that guards accept now, but would reject if they were appended again under the new schema."""
    changed: list[SchemaTrialChanged]
    """Projections that would compute different values from existing events, each with the first such
    event."""
    writers: list[SchemaTrialWriters]
    """Callers that appended the tested events, most recent first, and what would happen if they resent them
    without a schema version."""
    unnamed: SchemaTrialUnnamed
    """An example of an event that would look different to clients that do not specify a schema version.
    Omitted if none was found."""
    readers: list[SchemaTrialReaders]
    """Callers that have read events of this type from this node in the last day, or since it started. Reads
    with `raw=true` are not counted."""


class Settlement(TypedDict):
    """A consumer group delivery to acknowledge."""
    group: str
    position: int
    """Position of the delivered event."""
    fence: int
    """Fencing token of the delivery."""


class StreamPageStreams(TypedDict):
    stream: str
    version: int


class _StreamPage(TypedDict):
    streams: list[StreamPageStreams]


class StreamPage(_StreamPage, total=False):
    """A page of streams, ordered by name."""
    next: str
    """URL of the next page, which reflects the same log position."""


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
    unexpected: bool
    """Set if the append was rejected for a reason other than its own conditions, such as a guard or a reused
    event ID. It is also set if only the events of another timer of the same append made its condition
    fail."""
    events: list[dict[str, Any]]
    """The events to append. Omitted if any of them was erased or deleted."""


class _TypesTypes(TypedDict):
    type: str
    newest: int
    """The latest active schema version, or 0 while the first one is pending."""
    schemas: list[int]
    """All active schema versions."""


class TypesTypes(_TypesTypes, total=False):
    renamed: str
    """The new name of the type."""
    unnamed: int
    """The schema version for clients that specify none, if it is not the latest."""
    pending: int
    """A schema version that is registered but not yet active, because the projections that use the type are
    being rebuilt."""
    names: list[str]
    """All names of a renamed type, oldest first. Each selects the events of all. Omitted if the type has one
    name."""
    read_as: str
    """The name under which clients that specify no version read the type. Omitted if it was never renamed."""


class Types(TypedDict):
    types: list[TypesTypes]
