"""Types of requests and responses. make_types.py writes them from the OpenAPI document of a node."""

from typing import Any, Literal, TypeAlias, TypedDict


class _Appended(TypedDict):
    first_position: int
    last_position: int
    versions: dict[str, int]
    """Version of each stream that was appended to, after the append."""
    time: str
    duplicate: bool
    """This append was accepted before; the rest is the answer it got then."""


class Appended(_Appended, total=False):
    """The outcome of an append. `version` is there when it was to one stream."""
    version: int
    erased: bool
    """`true` with `duplicate`: at least one of the events is erased, so that its data could not be
    compared."""
    deleted: bool
    """`true` with `duplicate`: at least one of the events was deleted since. Nobody can read it, and nothing
    was written."""
    receipts: list[str]
    """With `receipt=true`: that of each event, as `/v1/receipts/{position}` gives it. Left out if they can't
    be made in time."""


class RowFailure(TypedDict):
    """A row that stopped at an event that could not be folded into it."""
    key: str
    """The key of the row, empty if the event has none."""
    position: int
    reason: str
    """Why the event there can't be folded."""


class AttemptRefusals(TypedDict):
    """An event that a guard would refuse if it were appended again."""
    stream: str
    position: int
    reason: str


class Failure(TypedDict):
    """The row stopped at this event."""
    position: int
    reason: str


class _Row(TypedDict):
    key: str
    state: Any
    """A JSON object, in canonical form."""
    events: int
    """Events that are folded into it."""
    position: int
    """Of the last of them."""


class Row(_Row, total=False):
    failed: Failure


class _Attempt(TypedDict):
    more: bool
    """There are more rows."""
    tried: int
    """Events that it has rules for and was tried with."""
    failed: int
    """Of them, those that it can't fold, or not ask its guards about."""
    through: int
    """Position up to which it was tried. The rows are as of there."""
    complete: bool
    """That was the end of the log."""
    rows: list[Row]


class Attempt(_Attempt, total=False):
    """What a definition makes of events that are there."""
    failures: list[RowFailure]
    """The first that fail, one of each row."""
    examples: list[str]
    """Examples of schemas that it can't fold, so it could fold no such event."""
    deleted: int
    """How many deleted events its rows lack, at most."""
    refusal: str
    """Why it would be refused if it were defined now, without `force`."""
    refusals: list[AttemptRefusals]
    """The newest events that its guards would refuse."""


class ClusterAncestors(TypedDict):
    log: str
    """Id of that log."""
    position: int
    """Up to here both have the same events."""


class MemberDisk(TypedDict):
    """The disk of its data. Left out when the node can't say how full it is."""
    free: int
    """Bytes that the node can still write."""
    reserve: int
    """Of them, those that appends leave free for what must go on."""
    state: Literal["ok", "low", "full"]
    """`low`: less than the reserve is free. `full`: less than half of it; the node takes nothing that others
    can take without it."""


class _Member(TypedDict):
    id: str
    """Node id."""
    http: str
    """Where clients reach it; empty when another server is there now, and for a standby."""
    role: Literal["leader", "voter", "non-voter"]
    alive: bool
    applied: int
    """Position up to which it has applied the log."""
    lag: int
    """Positions it is behind the leader."""
    version: str
    """Version of its program."""


class Member(_Member, total=False):
    """One node of a cluster."""
    server: str
    """Id of the server that the node is: it belongs to the node's disk, and is another one when that was
    lost."""
    standby: bool
    """It was started with `-standby`, and never becomes a voter. Its `applied` and `lag` may be a second old.
    Left out otherwise."""
    standby_http: str
    """Where a standby is reached. It isn't in `http`, so that only those clients use a standby that were
    given its address."""
    disk: MemberDisk
    """The disk of its data. Left out when the node can't say how full it is."""
    clock_off: float
    """Seconds by which its clock is ahead of most nodes', or behind them if it is below 0. Left out when it
    is less than one."""
    error: str
    """Why it does not respond to the node that was asked. Left out if it does, or if nobody knows."""
    archive_error: str
    """Why it can't store the log in the archive. Left out when it can, or has none."""
    certificate_expires: str
    """When the first of the certificates expires that it shows to clients and other nodes. Left out if it has
    none, or doesn't say."""


class _ClusterArchive(TypedDict):
    position: int
    """Position of its last event at that time."""
    node: str
    """Id of the node that stored it."""


class ClusterArchive(_ClusterArchive, total=False):
    """The copy of the log that the nodes keep in a store (`-archive`). Left out when no live node has one."""
    restorable: str
    """It has everything that was acknowledged before. Left out while no node knows."""
    notice: str
    """Something to look at, although the log is stored: another cluster stores other events of the same log
    there, for example. Left out if there is nothing."""


class _ClusterUpgrade(TypedDict):
    version: int


class ClusterUpgrade(_ClusterUpgrade, total=False):
    """The next cluster version that a program of the cluster knows; left out when there is none."""
    at: str
    """When it comes into force by itself; left out when something else comes first."""
    held: bool
    """It does not rise until `POST /v1/cluster/upgrade` is sent without `hold`."""
    waits_for: list[str]
    """Ids of nodes that are away, or run programs that do not know it."""


class _ClusterSecret(TypedDict):
    in_use: str
    """The one that the node uses which was asked."""


class ClusterSecret(_ClusterSecret, total=False):
    """How far a change of the cluster's secret is; left out where there is none. Secrets go by names that
    can't be turned back into them."""
    next: str
    """Given to some nodes, and used once all have it."""
    waits_for: list[str]
    """Nodes that have to have the next one, or to use the one in use."""
    former: bool
    """An earlier one is still valid."""
    plain: list[str]
    """Nodes with older programs: what is sent to them can be read on the way."""


class _Cluster(TypedDict):
    log: str
    """Id of the log, empty before its birth."""
    ancestors: list[ClusterAncestors]
    """The logs from which this one goes on, oldest first: it was restored from a backup, or recovered."""
    leader: str
    """Node id of the leader, empty if none is known."""
    term: int
    """Raft term."""
    size: int
    """How many voters the cluster wants: `PUT /v1/cluster/size`. 0 = there is no cluster yet."""
    survives: int
    """How many voters may fail now until nothing can be written. One that is dead, or whose disk is full, has
    failed already."""
    members: list[Member]
    cluster_version: int
    """Version of the forms in force, which all programs of the cluster must know. 0 = there is no log yet."""


class Cluster(_Cluster, total=False):
    """The state of a cluster, as one node sees it."""
    time: str
    """The cluster's time, near the median of its voters' clocks. Durations begin at it."""
    reason: str
    """Why there is no cluster yet, or why most voters are missing, if it isn't enough to start them. Or why a
    log takes no appends after a restore or a recovery. Left out otherwise, and while nodes are still finding
    each other."""
    disk_full: bool
    """Appends are refused with `disk-full`, because too few voters have room. Left out when they are not."""
    held: bool
    """After a restore or a recovery: groups hand no events out, and no timer fires, until `POST
    /v1/cluster/resume`. Left out when they do."""
    removed: int
    """Position of the newest event about erasures or deletions. When it rises, nobody gets some of the events
    or their data any more: who shows events reads them again. Left out if there is none."""
    archive: ClusterArchive
    """The copy of the log that the nodes keep in a store (`-archive`). Left out when no live node has one."""
    backup: str
    """When the newest backup of `cairn backup` was complete. Left out if none is known."""
    time_ahead: float
    """Seconds by which the time of the newest event is ahead of the nodes' clocks, because that of an earlier
    leader was wrong. Until they are there, times only tell which event came first. Left out when it is less
    than one."""
    upgrade: ClusterUpgrade
    secret: ClusterSecret


class ConditionVersion(TypedDict):
    """The stream has exactly so many events; 0 = it does not exist."""
    stream: str
    version: int


class ConditionExists(TypedDict):
    """The stream exists, or does not."""
    stream: str
    exists: bool


class QueryItem(TypedDict, total=False):
    """Matches an event whose type is one of `types`, if there are any, and whose tags include all of `tags`.
    A query may have up to 256 items, types and tags together."""
    types: list[str]
    tags: list[str]


class Query(TypedDict, total=False):
    """Matches an event that one of its items matches, if it is of `category` and one of `streams`, where
    these are given. Without any member it matches every event. Events of `$` streams never match. A token
    needs the right to read `category`, or each of `streams`; else `*`. In conditions, both need cluster
    version 5."""
    items: list[QueryItem]
    category: str
    """The part before the first `-` of the streams' names."""
    streams: list[str]


class _ConditionQuery(TypedDict):
    query: Query


class ConditionQuery(_ConditionQuery, total=False):
    """No event that the query matches stands behind the position."""
    after: int
    """0 if left out. `"123@<log id>"` says which log it was read in, as with `version`."""


Condition: TypeAlias = ConditionVersion | ConditionExists | ConditionQuery


class CountsParts(TypedDict):
    time: str
    """When the part begins."""
    after: int
    """Its events come after this position."""
    events: int
    """That match."""


class _Counts(TypedDict):
    parts: list[CountsParts]
    events: int
    """In all parts."""


class Counts(_Counts, total=False):
    """There are no parts if the log has no events in that time."""
    until: str
    """When the last part ends. Left out if there are no parts."""


class _Trial(TypedDict):
    tried: int
    """Events that it has rules for and was tried with."""
    failed: int
    """Of them, those that it can't fold, or not ask its guards about."""


class Trial(_Trial, total=False):
    """How a new definition did with events that are there."""
    failures: list[RowFailure]
    """The first that fail, one of each row."""
    examples: list[str]
    """Examples of schemas that it can't fold, so it could fold no such event."""
    deleted: int
    """How many deleted events its rows lack, at most."""


class _Defined(TypedDict):
    generation: int
    state: Literal["building", "live"]
    name: str


class Defined(_Defined, total=False):
    trial: Trial
    warnings: list[str]
    """As in the projection."""


class _DelayedEvent(TypedDict):
    position: int
    """Of the event."""
    stream: str
    type: str
    """Of the event."""
    attempts: int
    """Those that count, as in a delivery."""
    until: str
    """Then it is handed out again. `POST /v1/groups/{name}/parked/retry` does that at once."""


class DelayedEvent(_DelayedEvent, total=False):
    """An event that a worker has given back, and that waits until a time."""
    key: str
    """Whose events come in order; left out if the event waits for no other."""
    reason: str
    """That a worker gave last. Left out if there is none, or if it was erased."""


class _Deletion(TypedDict):
    stream: str
    events: int
    """How many events this request deleted; 0 = they were deleted already."""


class Deletion(_Deletion, total=False):
    """What was deleted of a stream."""
    first: int
    """The version with which the stream begins now. It is not there if the stream has no event."""


class _NeedingProcess(TypedDict):
    name: str
    """Of its definition."""
    process: str
    """Its tag."""


class NeedingProcess(_NeedingProcess, total=False):
    """One such process."""
    events: bool
    """It loses events of its stream, the event with which it began, or events that it can hear. It is woken
    afterwards, and parked if it can't go on without them. If all of its stream is deleted, it has ended."""
    timer: bool
    """It loses the timer of its wait, whose time is then never up."""


class _NeedingProcesses(TypedDict):
    count: int


class NeedingProcesses(_NeedingProcesses, total=False):
    first: list[NeedingProcess]
    """Up to 20 of them. Left out if the caller may not read the events."""


class _DeletionPlan(TypedDict):
    stream: str
    version: int
    """Version of the stream; 0 = all of it is deleted already."""
    events: int
    """How many events it would delete."""
    bytes: int
    """Size of their data and meta."""


class DeletionPlan(_DeletionPlan, total=False):
    """What the deletion of a stream would do."""
    keeping: list[str]
    """Projections with rows that keep what they have counted of the events."""
    ending: list[str]
    """Projections in which the row of the stream ends."""
    groups: list[str]
    """Groups that still have one of the events to do. No worker gets it any more."""
    processes: NeedingProcesses
    """Left out if no process needs the events."""


class _ErasureNodeArchiveEarlier(TypedDict):
    place: str
    """Where it is."""
    gone: bool
    """No file there has the payloads, and no older version of one."""
    common: int
    last: int


class ErasureNodeArchiveEarlier(_ErasureNodeArchiveEarlier, total=False):
    """The progress of an erasure in the archive of an earlier log."""
    kept_until: str
    """A lock keeps older versions until then."""
    reason: str
    """Why they are not gone."""


class _ErasureNodeArchive(TypedDict):
    place: str
    """Where it is."""
    gone: bool
    """No file there has the payloads, and no older version of one."""


class ErasureNodeArchive(_ErasureNodeArchive, total=False):
    """The same for the archive of the log, where this node may have stored the payloads. Left out without an
    archive."""
    kept_until: str
    """A lock keeps older versions until then."""
    reason: str
    """Why they are not gone."""
    earlier: list[ErasureNodeArchiveEarlier]
    """The same for the archives of logs that this log continues, at the same place. They have the events from
    before it was restored, too. `common` is the last position that both logs have in common, and `last` the
    last one there: this log never had the events between them, so an erasure does not reach them. The
    archives of copies are listed here, too."""


class _ErasureNode(TypedDict):
    node: str
    """Id of the node."""
    hidden: bool
    """No reader gets the payloads."""
    projections: bool
    """All projections that had folded them were built anew."""
    released: bool
    """No node needs them any more."""
    segments: bool
    """They are overwritten in the log."""
    gone: bool
    """They are in no other file either: state, Raft's log, snapshots."""


class ErasureNode(_ErasureNode, total=False):
    """How far a node is with an erasure. Each step follows the one before it."""
    snapshot: int
    error: str
    """Why the node can't be asked."""
    archive: ErasureNodeArchive
    """The same for the archive of the log, where this node may have stored the payloads. Left out without an
    archive."""


class _Erasure(TypedDict):
    id: str
    """A UUID."""
    position: int
    time: str
    events: int
    """Whose payloads it takes."""
    reason: str
    """Why."""
    nodes: list[ErasureNode]


class Erasure(_Erasure, total=False):
    """An erasure."""
    by: str
    """Who wanted it, as the caller said."""
    caller: str
    """The name of his token, if the cluster asked for one."""
    stream: str
    """What was asked for, if it was a stream."""
    tag: str
    """Likewise."""
    streams: list[str]
    """More streams that were asked for."""
    tags: list[str]
    """More tags."""
    gone: bool
    """`true`: no node has any of the payloads in its files any more, nor the archive. A list does not ask the
    nodes for it."""
    statement: str
    """The same, as a C2SP signed note of the node that was asked."""
    identifying: list[str]
    """As in a plan, of a new erasure."""
    mixed: list[str]
    """What it leaves, as in a plan. Only in the response to the request that erases."""
    related: list[str]
    """Likewise."""
    tagged: list[str]
    """Likewise."""
    more_left: bool
    """Likewise."""


class StoppedRow(TypedDict):
    """A row that an erasure stops."""
    projection: str
    guarding: bool
    """The projection has guards: no event is accepted for the row any more."""
    position: int
    reason: str
    """Why the event there can't be folded."""
    key: str


class ErasurePlanChanged(TypedDict):
    """An example of a row that stays, with its state before and after: it will be as if the events had never
    been."""
    projection: str
    key: str
    before: Any
    after: Any


class _ErasurePlan(TypedDict):
    events: int
    """Events whose payloads would go."""
    erased: int
    """Events that are meant and erased already."""
    bytes: int
    """Of data and meta."""
    streams: int
    """Streams of these events; counting ends at 1,000."""


class ErasurePlan(_ErasurePlan, total=False):
    """What an erasure would hit."""
    first: int
    last: int
    projections: list[str]
    """Those that are built anew without the events."""
    groups: list[str]
    """Groups that still have one of the events to do: a worker has it, or it waits or is parked. From the
    erasure on their workers get it without its data."""
    stops: list[StoppedRow]
    """Rows that stop, since an event which stays can't be folded without those that go. Up to 10, of those
    that could be tried in a second."""
    changed: ErasurePlanChanged
    """An example of a row that stays, with its state before and after: it will be as if the events had never
    been."""
    whole: list[str]
    """Streams from which `whole_streams` adds events. Up to 1,000."""
    mixed: list[str]
    """Streams of the events that also have other events or timers, which stay. Up to 20."""
    related: list[str]
    """Streams with none of the events, but with the correlation id of one: what followed from it, such as an
    agent's answers, may be there, and stays. Up to 20."""
    tagged: list[str]
    """Tags of the events that others have, too, which stay. Up to 20."""
    more_left: bool
    """More may stay than `mixed`, `related` and `tagged` say: a list is full, or the time for the search was
    over."""
    identifying: list[str]
    """Stream names, tags and ids that look as if they said who somebody is, 20 at most. They stay."""
    log: str
    """The log that `first` and `last` are positions of."""
    processes: NeedingProcesses
    """Left out if no process needs the events."""


class _ExpiryWaiting(TypedDict):
    streams: int
    """How many streams wait for it."""


class ExpiryWaiting(_ExpiryWaiting, total=False):
    """What streams that are due wait for."""
    group: str
    """This group has yet to settle their events. It is not there if timers will append to them."""


class _ExpiryRule(TypedDict):
    category: str
    after: str
    """How long after its last event a stream ends, such as `12h` or `30d`."""
    streams: int
    """How many streams are due now, with those that wait."""


class ExpiryRule(_ExpiryRule, total=False):
    """A rule that ends the streams of a category some time after their last event."""
    set: str
    """When the rule was set. It is not there in a dry run."""
    by: str
    """The caller that has set it."""
    more: bool
    """There are others: counting them would have taken too long."""
    waiting: list[ExpiryWaiting]
    """Why streams that are due are not deleted yet."""


class ExpirySpace(TypedDict):
    """A projection that holds the data of deleted events, because it has counted them and may have to be
    built again."""
    projection: str
    deletions: int
    """How many deletions it holds the data of."""


class Expiry(TypedDict):
    """All rules that end streams."""
    rules: list[ExpiryRule]
    held: bool
    """The rules rest after a restore or a recovery, until `POST /v1/cluster/resume`."""
    space: list[ExpirySpace]
    """Projections that hold the data of deleted events."""


class GroupMatch(TypedDict, total=False):
    """All that is given must hold; `{}` is every event. Events of '$' streams never match."""
    streams: list[str]
    """Any of them."""
    stream_prefix: str
    category: str
    """What stands before the first '-' of the stream's name."""
    types: list[str]
    """Any of them."""
    tags: list[str]
    """All of them."""
    within: list[str]
    """Streams by name or pattern, as in the rights of tokens: `order-*`. Any of them. From cluster version 7
    on."""


class GroupLastWorker(TypedDict):
    """The last worker that got or settled an event. Left out if there is none, or if it gave no name."""
    name: str
    time: str


class _Group(TypedDict):
    name: str
    match: GroupMatch
    """All that is given must hold; `{}` is every event. Events of '$' streams never match."""
    key: str
    """Whose events are handed out in order: `stream`, `correlation_id`, or `tag:customer` for events with the
    same tag that begins with `customer:`. An event without one waits for no other. Left out: `stream`."""
    lease: str
    """How long a worker has for its events, from 1s to 24h. Left out: 30s."""
    attempts: int
    """How often an event is handed out before it is parked. Left out: 20."""
    on_failure: Literal["hold", "skip"]
    """Whether later events of its key then wait for a person (`hold`) or go on (`skip`). Left out: `hold`."""
    defined: int
    """The position of its definition. See `replaces` there."""
    after: int
    """The position after which it began."""
    cursor: int
    """Later events were not handed out yet."""
    under_way: int
    """Events that workers have."""
    waiting: int
    """Events that are to be handed out, also those behind a parked one. Counted up to 10,000."""
    parked: int
    """Events that wait for a person. Counted up to 10,000."""


class Group(_Group, total=False):
    """A group and its state."""
    paused: bool
    """It hands nothing out until it is resumed."""
    held: bool
    """After a restore or a recovery no group hands anything out until `POST /v1/cluster/resume`."""
    delayed: int
    """Events that were given back, and wait until a time. Later ones of their keys wait for them. Left out if
    there are none."""
    oldest: str
    """Time of the oldest event that a worker has or can get; left out if there is none."""
    first: int
    """Position of the first event that is not done; parked ones count. Left out if there is none."""
    unattended: bool
    """Events could be handed out, and no worker has taken any for a minute."""
    last_worker: GroupLastWorker
    """The last worker that got or settled an event. Left out if there is none, or if it gave no name."""
    delays: list[DelayedEvent]
    """The first 100 delayed events, the earliest time first. Lists of groups leave it out."""
    warnings: list[str]
    """A sentence for each name in the definition that can never match, or that looks like a pattern. Left out
    if there is none."""


class GroupDefinitionMatch(TypedDict, total=False):
    """All that is given must hold; `{}` is every event. Events of '$' streams never match."""
    streams: list[str]
    """Any of them."""
    stream_prefix: str
    category: str
    """What stands before the first '-' of the stream's name."""
    types: list[str]
    """Any of them."""
    tags: list[str]
    """All of them."""
    within: list[str]
    """Streams by name or pattern, as in the rights of tokens: `order-*`. Any of them. From cluster version 7
    on."""


class GroupDefinition(TypedDict, total=False):
    """Which events a group hands out to workers, and how. The `key` of a group never changes, nor does
    `match` before cluster version 5."""
    match: GroupDefinitionMatch
    """All that is given must hold; `{}` is every event. Events of '$' streams never match."""
    key: str
    """Whose events are handed out in order: `stream`, `correlation_id`, or `tag:customer` for events with the
    same tag that begins with `customer:`. An event without one waits for no other. Left out: `stream`."""
    start: str | int
    """Where a new group begins: `beginning`, `now`, or the position after which it does. Has no effect on a
    group that is there. Left out: `now`."""
    lease: str
    """How long a worker has for its events, from 1s to 24h. Left out: 30s."""
    attempts: int
    """How often an event is handed out before it is parked. Left out: 20."""
    on_failure: Literal["hold", "skip"]
    """Whether later events of its key then wait for a person (`hold`) or go on (`skip`). Left out: `hold`."""
    replaces: int
    """`defined` of the group that was read before, 0 = there was none. What the definition leaves out then
    stays as it is. If the group was defined or deleted since, nothing changes: 409 `condition-failed`."""
    name: str


class _Identity(TypedDict):
    required: bool
    """The cluster asks who calls. Else everybody may do everything."""


class Identity(_Identity, total=False):
    """Without a token there is only `required`."""
    number: int
    read: list[str]
    """Streams that may be read. A `*` at the end stands for any text, and `order-*` is the stream `order`
    too. `*` leaves out the store's own streams, which are named in full."""
    append: list[str]
    """Streams that may be appended to, with conditions on their versions. `order-*:OrderPlaced` allows only
    events of this type, which needs cluster version 5."""
    projections: list[str]
    """Projections that may be read, whole; `*` is all. Who may read `*` may read all."""
    condition: bool
    """Appends may have queries as conditions. Whoever may not read `*` learns only that one failed."""
    work: list[str]
    """Groups whose events may be taken and settled, by name; `*` is all. Answers need the right to append,
    too. Needs cluster version 4."""
    delete: list[str]
    """Streams that may be deleted. No other right but `admin` includes it. Needs cluster version 5."""
    backup: bool
    """The whole log may be copied, with the store's own streams. Needs cluster version 4."""
    admin: bool
    """Everything may be done."""
    define: list[str]
    """Names under which projections, groups, processes and schemas may be defined, such as `billing-*`. Needs
    cluster version 7."""
    metrics: bool
    """The metrics may be read. Needs cluster version 7."""
    rate: int
    """Requests per second that each node takes; 0 is no limit. Each further event of an append counts as a
    request. Needs cluster version 7."""
    paused: bool
    """No request is taken until the token is resumed. Needs cluster version 7."""
    provider: str
    """The token has no secret, and is for users of this provider. Needs cluster version 7."""
    claims: list[str]
    """What a user's JWT must have, all of it, such as `groups=billing`. Dots lead into objects. A list must
    contain the value."""
    user: bool
    """This is a person or program that has signed in with a provider. Its rights are those of the roles that
    its JWT picks."""
    roles: list[str]
    """Names of these roles. Only in the answer to the user."""
    made_by: str
    """Name of the token that made it, or `operator`."""
    created: str
    expires: str
    warnings: list[str]
    """A sentence for each right with a name that can never match. Only tokens of earlier releases have such
    rights."""
    name: str


class NamesNames(TypedDict):
    name: str
    events: int
    """That have it."""
    position: int
    """Of the newest of them."""


class _Names(TypedDict):
    names: list[NamesNames]


class Names(_Names, total=False):
    """In the order of their bytes, or as `order` says. Of categories only those that the caller may read. A
    page may have fewer than `limit`, or none, and `next`."""
    next: str
    """Where the next page is, as of the same position."""


class _ParkedEvent(TypedDict):
    position: int
    """Of the event."""
    stream: str
    type: str
    """Of the event."""
    attempts: int
    """How often it was handed out."""
    time: str
    """When it was parked."""


class ParkedEvent(_ParkedEvent, total=False):
    """An event that no worker could handle."""
    key: str
    """Whose events come in order; left out if the event waits for no other."""
    holds: bool
    """Later events of its key wait for it."""
    reason: str
    """That the worker gave, or that it did not answer. Left out if it answered without one, or if the reason
    was erased: that is an event of `$group-<name>`."""


class ProcessAnswer(TypedDict):
    process: str
    """Its tag."""
    state: Literal["not-begun", "running", "retrying", "sleeping", "needs-person", "undoing", "ended"]
    """In which the command found it."""
    done: str
    """What was done and what will happen, for people. The text follows the tag."""


class ProcessCancellation(TypedDict):
    """That of a process which has not ended yet."""
    process: str
    """Its tag."""
    state: Literal["not-begun", "running", "retrying", "sleeping", "needs-person", "undoing"]
    """In which it is now."""
    reason: str
    time: str
    """When it was cancelled."""


class _ProjectionRows(TypedDict):
    failed: int
    """Rows that stopped, and events that belong to no known row. Counted up to 1,000."""


class ProjectionRows(_ProjectionRows, total=False):
    unkeyed: int
    """Of them, events that belong to no known row: their key or parts can't be calculated."""


class DefinitionMatch(TypedDict, total=False):
    """All that is given must hold; `{}` is every event. Events of '$' streams never match."""
    streams: list[str]
    """Any of them."""
    stream_prefix: str
    category: str
    """What stands before the first '-' of the stream's name."""
    types: list[str]
    """Any of them."""
    tags: list[str]
    """All of them."""
    within: list[str]
    """Streams by name or pattern, as in the rights of tokens: `order-*`. Any of them. From cluster version 7
    on."""


class _DefinitionGuards(TypedDict):
    rule: str


class DefinitionGuards(_DefinitionGuards, total=False):
    message: str


class Definition(TypedDict, total=False):
    """Which events are folded into which rows, and how. Up to 64 KiB. Expressions are CEL, over `event` and
    `state`."""
    name: str
    match: DefinitionMatch
    """All that is given must hold; `{}` is every event. Events of '$' streams never match."""
    parts: dict[str, str]
    """By type, or `*` for all others: yields a list of up to 1,000 parts of the event. `key`, `when`, `ends`
    and `guards` are evaluated for each, in order, and read it as `part`. For types without an entry `part` is
    `event.data`. From cluster version 4 on."""
    key: str
    """Yields the key of the row, or null: the event is for none. `event.stream` by default."""
    init: dict[str, Any]
    """The state before the first event."""
    when: dict[str, str]
    """By type, or `*` for all others: yields a JSON Merge Patch (RFC 7396) to the state. `{"*":"event.data"}`
    by default."""
    ends: dict[str, str | bool]
    """By type, or `*` for all others: true if the event ends the row. `state` is the row after `when`. An
    ended row is not listed any more, and the next event for its key begins another one. From cluster version
    4 on."""
    guards: dict[str, list[DefinitionGuards]]
    """By type, or `*` for all: rules that must be true before the event, else its append is refused."""


class ProjectionBlocked(TypedDict):
    """The event that keeps this generation from going live: it may belong to any row, so the guards would
    refuse every append. Change the definition so that the event has a key, or null."""
    position: int
    reason: str


class ProjectionWithdrawn(TypedDict):
    """A later definition that is not in force: it was blocked, and an erasure or a schema could not wait for
    it. Correct it and define it again, or define the present one again to remove this."""
    generation: int
    blocked_by: int


class _Projection(TypedDict):
    name: str
    generation: int
    state: Literal["building", "live"]
    """`live`: rows can be read, and guards hold."""
    guarding: bool
    """It has guards."""
    position: int
    """This node has folded all up to here."""
    head: int
    """This node has applied all up to here."""
    progress: float
    """From 0 to 1."""
    definition: Definition


class Projection(_Projection, total=False):
    """A generation of a projection, as the answering node has it: the live one, or the first one while it is
    built."""
    since: int
    """The position from which it is live; left out while it is not."""
    rows: ProjectionRows
    failures: list[RowFailure]
    """Some of the failed rows."""
    engine: int
    """That of its expressions: 1 calculates in doubles, 2 in decimals, and 3 treats members of null like
    missing ones where access is optional. A definition that is applied again without a change goes over to
    the newest."""
    next: "Projection"
    blocked: ProjectionBlocked
    """The event that keeps this generation from going live: it may belong to any row, so the guards would
    refuse every append. Change the definition so that the event has a key, or null."""
    withdrawn: ProjectionWithdrawn
    """A later definition that is not in force: it was blocked, and an erasure or a schema could not wait for
    it. Correct it and define it again, or define the present one again to remove this."""
    warnings: list[str]
    """A sentence for each name in the definition that can never match, or that looks like a pattern. Left out
    if there is none."""


class _Registered(TypedDict):
    type: str
    number: int
    created: bool
    """False: it was registered before, the same."""


class Registered(_Registered, total=False):
    pending: bool
    """It is not in force yet."""


class _RowChanges(TypedDict):
    checkpoint: str
    """The `after` of the next request."""
    as_of: int
    generation: int


class RowChanges(_RowChanges, total=False):
    rows: list[Row]
    """Rows that changed, each once. Left out with `compare`."""
    ended: list[str]
    """Keys of rows that no longer exist. You may never have had them. Left out with `compare`."""
    compare: Literal["beginning", "definition", "erasure", "history", "absence"]
    """Compare all rows: `after` was left out, the projection has another definition, payloads were erased,
    the checkpoint is of another log, or so much has happened that comparing takes less time."""
    more: Literal[True]
    """More rows have changed. Ask again at once, and use the responses together: only with the last one are
    the rows as of one position."""


class _SettledBy(TypedDict):
    group: str
    """Name of the group, or `$timers`."""
    position: int
    """Of the event, or of the timer."""


class SettledBy(_SettledBy, total=False):
    """An event of a group, or a timer, that an append has settled."""
    fence: int
    """Of the delivery."""
    due: str
    """When the timer was due."""


class _Event(TypedDict):
    position: int
    stream: str
    version: int
    time: str
    type: str
    """What happened."""
    id: str
    """Unique in its stream. A retry with the same id and content, however that is spelt, finds the event
    instead of adding it again. If it is left out the event gets a UUIDv7, by which it is known as well."""


class Event(_Event, total=False):
    """An event as it is read."""
    data: Any
    """Any JSON value, up to 1 MiB; kept as it was sent but for insignificant white space. `null` if it is
    left out."""
    content_type: str
    """Media type of `data_base64`, for content that is not JSON."""
    data_base64: str
    """Content that is not JSON, up to 1 MiB, in base64."""
    tags: list[str]
    """What queries find the event by, besides its type."""
    correlation_id: str
    """An id the event can be found by."""
    causation_id: str
    """An id the event can be found by."""
    traceparent: str
    """W3C trace context of the request that appended the event. An append takes it from the header
    `traceparent` if the event has none. It is not part of the content."""
    tracestate: str
    """The rest of the trace context."""
    compensates: str
    """Id of an event of the same stream."""
    meta: dict[str, Any]
    """Any JSON object, up to 64 KiB."""
    schema: int
    """Number of the type's schema that the data is valid under; 0 or left out = none."""
    erased: bool
    """`true`: the payload is erased. `data` is `null`, or `data_base64` empty, and there is no `meta`."""
    settles: list[SettledBy]
    """What the append settled: events of groups, or the timer that it was; on its first event."""
    by: str
    """Name of the token with which the event was appended, or `operator`. The server says so, never the
    client. Left out where the cluster did not ask, and of what it appended itself."""
    upcast_error: str
    """Why the event could not be brought to the newest schema of its type: type, data and schema are what is
    stored."""
    data_preview: str
    """Instead of `data`, with `preview`: its beginning, which is no JSON by itself."""
    data_size: int
    """With `preview`: how many bytes all of the data has, if it was shortened."""
    meta_size: int
    """With `preview`: how many bytes the meta has that was left out."""


class _RowHistoryHistory(TypedDict):
    position: int
    version: int
    type: str
    stream: str
    time: str


class RowHistoryHistory(_RowHistoryHistory, total=False):
    by: str
    """Name of the token with which the event was appended, or `operator`. The server says so, never the
    client. Left out where the cluster did not ask, and of what it appended itself."""
    before: Any
    """The row before this event. Left out if that is the `state` of the previous entry."""
    state: Any
    """The row after this event. Left out if the event ended it."""
    ended: bool
    """The event ended the row."""
    event: Event


class _RowHistory(TypedDict):
    history: list[RowHistoryHistory]
    as_of: int
    generation: int


class RowHistory(_RowHistory, total=False):
    next: int
    """The `after` of the next page. Left out on the last."""


class RowPageDeleted(TypedDict):
    """Streams that were deleted after that moment: the first page says it. Nobody gets their rows any more,
    so the list lacks these."""
    streams: int
    """How many, counted up to 1,000."""
    stream: str
    """The first that was deleted."""


class RowPageFailed(TypedDict):
    """Rows of this page for which `where` failed, for example because a member is missing, with the first of
    them. They are not listed."""
    rows: int
    """How many."""
    key: str
    reason: str


class _RowPage(TypedDict):
    rows: list[Row]
    as_of: int
    generation: int


class RowPage(_RowPage, total=False):
    next: str
    """The `after` of the next page, which is best read with `at_position` = `as_of`. Left out on the last."""
    deleted: RowPageDeleted
    """Streams that were deleted after that moment: the first page says it. Nobody gets their rows any more,
    so the list lacks these."""
    failed: RowPageFailed
    """Rows of this page for which `where` failed, for example because a member is missing, with the first of
    them. They are not listed."""


class _ValueOriginsEvents(TypedDict):
    position: int
    version: int
    type: str
    stream: str
    time: str
    set: list[str]
    """JSON pointers (RFC 6901) of values that no later event has set. An array is one value."""


class ValueOriginsEvents(_ValueOriginsEvents, total=False):
    by: str
    """Name of the token that appended it."""


class ValueOrigins(TypedDict):
    events: list[ValueOriginsEvents]
    """The newest first."""
    looked_at: int
    """How many events were looked at."""
    complete: bool
    """`true`: values that no event has set are from the definition's `init`. `false`: they may be from
    deleted events, or from earlier ones."""


class _RowState(TypedDict):
    key: str
    state: Any
    """A JSON object, in canonical form."""
    events: int
    """Events that are folded into it."""
    position: int
    """Of the last of them."""
    replayed: int
    """Events that were folded for this answer."""
    final: bool
    """No later event can belong to that moment."""
    as_of: int
    generation: int


class RowState(_RowState, total=False):
    failed: Failure
    origins: ValueOrigins


class SchemaTrialUnreadable(TypedDict):
    """An event that can't be read in the form of a schema."""
    stream: str
    position: int
    reason: str


class SchemaTrialExamples(TypedDict):
    """A projection that can't fold an example of a schema. So it could fold no such event."""
    projection: str
    reason: str


class SchemaTrialRefused(TypedDict):
    """An event that a guard accepts now, and would refuse in the form of a schema."""
    projection: str
    stream: str
    position: int
    reason: str


class SchemaTrialChanged(TypedDict):
    """A projection that would fold other values of existing events."""
    projection: str
    position: int
    reason: str
    """The row after that event, now and then."""


class _SchemaTrialWriters(TypedDict):
    by: str
    """Name of the caller; empty if the cluster asked for no token."""
    schema: int
    """Schema of the events."""
    events: int
    """How many."""
    last: int
    refused: int
    """So many would be refused."""
    changed: int
    """So many would mean something else."""


class SchemaTrialWriters(_SchemaTrialWriters, total=False):
    """A caller that appended events of a type with one schema. Refused and Changed say what would happen to
    these events if they were sent again without a schema number."""
    reason: str
    """Of the first of them."""


class _SchemaTrialUnnamed(TypedDict):
    stream: str
    position: int
    type: str
    before: Any
    """Its data as they read it now."""


class SchemaTrialUnnamed(_SchemaTrialUnnamed, total=False):
    """An event that programs which name no schema would read in another form; missing if none was found."""
    after: Any
    """Its data as they would read it; missing if they could not go on."""
    reason: str
    """Why they could not go on."""


class SchemaTrialReaders(TypedDict):
    """A caller that read events of a type."""
    by: str
    """Name of the caller; empty if the cluster asked for no token."""
    schema: int
    """For which the program was written; 0 if it named none."""
    all_types: bool
    """It asked for events of all types."""
    last: str


class _SchemaTrial(TypedDict):
    type: str
    number: int
    """Of the schema."""
    tried: int
    """Newest events of the type that were tried."""


class SchemaTrial(_SchemaTrial, total=False):
    """What a schema would change. The newest 1,000 events of the type are tried for half a second, and each
    list has up to 20 findings of a kind."""
    refusal: str
    """Why the schema would be refused without `stop_rows`; missing if it would be registered."""
    unreadable: list[SchemaTrialUnreadable]
    """Events that could not be read in the new form."""
    stops: list[StoppedRow]
    """Rows that would stop, also of projections without guards."""
    examples: list[SchemaTrialExamples]
    """Projections that can't fold an example of the schema, so they could fold no such event, or whose guards
    would refuse it and not the old data."""
    refused: list[SchemaTrialRefused]
    """Events that guards accept now, and would refuse if they were sent again."""
    changed: list[SchemaTrialChanged]
    """Projections that would fold other values of existing events, with the first such event."""
    writers: list[SchemaTrialWriters]
    """Who appended these events, the newest first, and what would happen if they sent them again without a
    schema number."""
    unnamed: SchemaTrialUnnamed
    """An event that programs which name no schema would read in another form; missing if none was found."""
    readers: list[SchemaTrialReaders]
    """Who read events of the type from this node in the last day, since its start. Reads with `raw=true`
    don't count."""


class Settlement(TypedDict):
    """An event that a group handed out."""
    group: str
    position: int
    """Of the event."""
    fence: int
    """Of its delivery."""


class StreamPageStreams(TypedDict):
    stream: str
    version: int


class _StreamPage(TypedDict):
    streams: list[StreamPageStreams]


class StreamPage(_StreamPage, total=False):
    """Streams, in the order of their names."""
    next: str
    """Where the next page is, as of the same position."""


class _StreamState(TypedDict):
    stream: str
    state: Any
    """The data of the stream's events, merged (RFC 7396)."""
    version: int
    """Of the stream at that moment."""
    events: int
    position: int
    replayed: int
    """Events that were folded for this answer."""
    final: bool
    """No later event can belong to that moment."""
    as_of: int


class StreamState(_StreamState, total=False):
    origins: ValueOrigins


class _Timer(TypedDict):
    id: str
    """The timer's id."""
    at: str
    """When the append is decided, or was due."""
    set: str
    """When the timer was set."""
    state: Literal["waiting", "fired", "refused", "cancelled", "erased"]
    """How it ended. `erased` means that its events were erased before it was due."""


class Timer(_Timer, total=False):
    """An append that waits for its time, or did."""
    position: int
    """Position of the first event of its append, if it has fired."""
    reason: str
    """Why its append was refused."""
    by: str
    """Name of the token that set it."""
    events: list[dict[str, Any]]
    """The events of its append. They are missing if they were erased."""


class TimerSet(TypedDict):
    """The response to an append that waits for its time."""
    timer: str
    """The timer's id."""
    at: str
    """When the append is decided."""


class _TypesTypes(TypedDict):
    type: str
    newest: int
    """The newest schema in force; 0 while the first one is pending."""
    schemas: list[int]
    """The numbers of its schemas that are in force."""


class TypesTypes(_TypesTypes, total=False):
    renamed: str
    """What events of the type are read as."""
    unnamed: int
    """The schema of programs that name none, if that is not the newest."""
    pending: int
    """A schema that is registered and not yet in force: the projections that fold the type are being built
    for it."""


class Types(TypedDict):
    types: list[TypesTypes]
