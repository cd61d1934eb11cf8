package event

import (
	"crypto/rand"
	"encoding/json"
	"fmt"

	"github.com/google/uuid"
)

// These are system streams and their event types. Every administrative change is recorded as a system event, so it has
// a log position and all nodes apply it in the same order.
const (
	StreamLog          = "$log"
	TypeLogCreated     = "log-created"
	TypeClusterVersion = "cluster-version"
	TypeLogRestored    = "log-restored"

	StreamMembers     = "$members"
	TypeMemberRemoved = "member-removed"
	TypeClusterSize   = "cluster-size"

	StreamProjections     = "$projections"
	TypeProjectionDefined = "projection-defined"
	TypeProjectionLive    = "projection-live"
	TypeProjectionDeleted = "projection-deleted"

	StreamTypes          = "$types"
	TypeSchemaRegistered = "schema-registered"
	TypeSchemaLive       = "schema-live"
)

// Cluster versions gate features during rolling upgrades. The active version determines the encoding of commands,
// records, frames and footers, and which system events every node must understand.
const (
	ClusterVersionFirst = 1
	// ClusterVersionProjections adds the $projections and $types system streams, and an index in which the per-term
	// heads (newest postings) can be merged.
	ClusterVersionProjections = 2

	// ClusterVersionRecovery allows the segment files of a recovered log to carry different log IDs.
	ClusterVersionRecovery = 3
	// ClusterVersionSize adds the system event that sets the target number of voters.
	ClusterVersionSize = 3
	// ClusterVersionDecimals adds decimal arithmetic to the expressions of projections and schemas.
	ClusterVersionDecimals = 3
	// ClusterVersionRenamed rejects projection definitions and schemas under which events of a renamed type would
	// bypass the projection rules written for them.
	ClusterVersionRenamed = 3
	// ClusterVersionStranded makes a projection row fail if one of its events cannot be upcast.
	ClusterVersionStranded = 3
	// ClusterVersionImports allows appending events that predate the first schema of their type (BeforeSchemas).
	ClusterVersionImports = 3
	// ClusterVersionRepeats deduplicates a retried append if its content is semantically equal, even if the JSON is
	// formatted differently.
	ClusterVersionRepeats = 3
	// ClusterVersionChained adds to each Raft log entry a chained checksum of the preceding entries.
	ClusterVersionChained = 3
	// ClusterVersionPlaceIDs allows proposing events without IDs, which the state machine then assigns.
	ClusterVersionPlaceIDs = 3
	// ClusterVersionDependent adds appends that depend on the previous command in their Raft entry.
	ClusterVersionDependent = 3
	// ClusterVersionBirths adds projections that record which event created a row.
	ClusterVersionBirths = 3
	// ClusterVersionKeeps activates schemas without rebuilding projections that contain no events of the affected type.
	ClusterVersionKeeps = 3
	// ClusterVersionAccess adds the $access system stream, and records the caller in appends and events.
	ClusterVersionAccess = 3
	// ClusterVersionEncrypted makes nodes accept only encrypted connections, if the cluster has a
	// secret.
	ClusterVersionEncrypted = 3
	// ClusterVersionErasure adds the $erasures system stream, and records whose payloads have been overwritten.
	ClusterVersionErasure = 3

	// ClusterVersionForms adds the schema options "downcast", "unnamed" and "from", which keep older clients working.
	// For each event type, the new handling of events without a schema version starts with its next registered schema.
	ClusterVersionForms = 4
	// ClusterVersionKeys adds idempotency keys to appends. An append that reuses an event ID and also fails a condition
	// is rejected for the condition, unless it is a retry. A retry of erased events must match all of their remaining
	// fields.
	ClusterVersionKeys = 4

	// ClusterVersionNamedErasures binds erasures to a log ID, so that a different log rejects them.
	ClusterVersionNamedErasures = 4

	// ClusterVersionOwnDefinitions lets nodes redefine a projection without a caller identity, even if authentication
	// is enabled.
	ClusterVersionOwnDefinitions = 4

	// ClusterVersionBackup adds the backup permission, which allows copying the log without admin access. Older nodes
	// would not recognize it.
	ClusterVersionBackup = 4

	// ClusterVersionBlocked prevents a new build of a projection from going live if its guards would reject every
	// append.
	ClusterVersionBlocked = 4

	// ClusterVersionReplaces lets a node that rebuilds a projection specify the generation that it replaces, so that it
	// never overwrites a concurrent redefinition.
	ClusterVersionReplaces = 4

	// ClusterVersionNulls makes expressions in new projections and schemas treat optional access to a field of null as
	// a missing field.
	ClusterVersionNulls = 4
	// ClusterVersionErasedCopies allows importing events that were already erased in the source log.
	ClusterVersionErasedCopies = 4

	// ClusterVersionQuotedKeys strips the quotes from an Idempotency-Key header before deriving event IDs from it.
	// Retries are recognized with or without the quotes.
	ClusterVersionQuotedKeys = 4

	// ClusterVersionGroups adds consumer groups, and appends that acknowledge their deliveries.
	ClusterVersionGroups = 4

	// ClusterVersionTraces stores the trace context of an append in its events.
	ClusterVersionTraces = 4

	// ClusterVersionLater activates schemas without waiting for projections whose first build is blocked from going
	// live.
	ClusterVersionLater = 4

	// ClusterVersionEnds lets projections delete rows.
	ClusterVersionEnds = 4

	// ClusterVersionParts lets projections apply one event to several rows.
	ClusterVersionParts = 4

	// ClusterVersionRedelivered lets workers report whether they started on an event, which the consumer group passes
	// on to the next worker.
	ClusterVersionRedelivered = 5

	// ClusterVersionTypeRights adds append permissions that are restricted to event types. Older nodes would treat the
	// type as part of the stream name.
	ClusterVersionTypeRights = 5

	// ClusterVersionNamedStreams adds query conditions that are restricted to streams or to a category.
	ClusterVersionNamedStreams = 5

	// ClusterVersionPacked lets nodes compress segments, which older releases cannot read.
	ClusterVersionPacked = 5

	// ClusterVersionDeletions adds the $deletions system stream. Reads skip the events of deleted streams.
	ClusterVersionDeletions = 5

	// ClusterVersionMatches allows changing the event filter of an existing consumer group.
	ClusterVersionMatches = 5

	// ClusterVersionRestoredDeletions supports a point-in-time restore that retains only early events of a stream, all
	// of which were deleted later. Older releases would treat such a stream as still existing.
	ClusterVersionRestoredDeletions = 6

	// ClusterVersionArchivedState lets nodes upload their state to the archive. Older releases would not remove erased
	// data from it.
	ClusterVersionArchivedState = 6

	// ClusterVersionWithin lets projections and consumer groups select streams by pattern, with match.within.
	ClusterVersionWithin = 7
	// ClusterVersionSmallBlocks lets nodes compress segments in small blocks with a dictionary, which older releases
	// cannot read.
	ClusterVersionSmallBlocks = 7
	// ClusterVersionCancellations guarantees that all nodes stop a cancelled workflow before its next step, rather than
	// only at its next wait.
	ClusterVersionCancellations = 7
	// ClusterVersionTeams adds the define and metrics permissions, and rate limits for tokens.
	ClusterVersionTeams = 7
	// ClusterVersionSignIn adds OpenID Connect providers, users and roles.
	ClusterVersionSignIn = 7

	// ClusterVersionRefolds lets an erasure recompute only the affected rows of a projection.
	ClusterVersionRefolds = 8

	// ClusterVersionAliases makes projections follow the renames registered from then on, and validates events with the
	// new name against the renaming schema.
	ClusterVersionAliases = 9

	// ClusterVersionBasis adds the append condition UnchangedSince, which also fails after an erasure, a deletion or a
	// schema change that affects the events that a client has read.
	ClusterVersionBasis = 9

	// ClusterVersionLZ4 lets nodes compress small blocks of segments with LZ4, which older releases cannot read.
	ClusterVersionLZ4 = 9

	// ClusterVersionSummedVotes adds checksums to the Raft term and vote that each node stores.
	ClusterVersionSummedVotes = 9

	// ClusterVersionIndexes adds secondary indexes to projection definitions.
	ClusterVersionIndexes = 9

	// ClusterVersionBans keeps a revoked user from signing in after their name is erased.
	ClusterVersionBans = 9

	// ClusterVersionStartTypes stores the event type that starts a workflow with its consumer group.
	ClusterVersionStartTypes = 9

	// ClusterVersionAtomicTimers lets one command append events and set timers, or replace a timer.
	ClusterVersionAtomicTimers = 9

	// ClusterVersionReleases activates all schemas and projections of a release at one position, and gives the rules of
	// a projection only the schema versions that they were written for.
	ClusterVersionReleases = 10
	// ClusterVersionConcurrentReads means that leaders handle a connection's read index requests concurrently.
	ClusterVersionConcurrentReads = 10

	// ClusterVersionSteps lets workflow steps have append conditions, keeps a step's idempotency key when its type is renamed, and marks the
	// timeout of a wait explicitly.
	ClusterVersionSteps = 10

	// ClusterVersionTimeouts adds the condition NoLaterEvents and appends that cancel timers. It also rejects a timer that
	// its own append defeats, and a new decision that reuses the ID of a removed event. A deletion then includes the copies of
	// its events in fired timers. A shared key, a restore or a new schema no longer defeats a timer.
	ClusterVersionTimeouts = 10

	// ClusterVersionTenants adds stream prefixes to conditions and erasures, and key prefixes to permissions for rows.
	ClusterVersionTenants = 10

	// ClusterVersionSnapshotDeletions adds the checkpoint of deletions to the state files of a snapshot.
	ClusterVersionSnapshotDeletions = 10

	// ClusterVersionWatermarkCopy lets a node keep a copy of the watermark of its Raft log, which earlier releases do not update.
	ClusterVersionWatermarkCopy = 10

	// ClusterVersionSecretCursors guarantees that all nodes know the secret cursor key, and accept cursors without an index.
	ClusterVersionSecretCursors = 10

	// ClusterVersionRecordedRetries is the first cluster version in which a retry may differ in MetaDecidedOn.
	ClusterVersionRecordedRetries = 10

	// ClusterVersionPlainRenames is the first cluster version in which a rename that keeps the data also covers events that no
	// schema describes: those with binary data, and those that predate the first schema and violate it.
	ClusterVersionPlainRenames = 10

	// ClusterVersionRenamedRetries is the first cluster version in which a retry may use another name of an event's type.
	// During a deployment, new code may repeat a command that old code has completed.
	ClusterVersionRenamedRetries = 10

	// ClusterVersionValidUpcasts rejects a new event of an older schema version whose upcast violates the latest version.
	ClusterVersionValidUpcasts = 10

	// ClusterVersionPinnedProjections lets a projection record the schema versions that it was written for.
	ClusterVersionPinnedProjections = 11

	// ClusterVersionRetainedFields lets a redefined projection keep the effects of deleted events.
	ClusterVersionRetainedFields = 11

	// ClusterVersionSingleReleases stages a single schema or redefinition as a release, which can be abandoned.
	ClusterVersionSingleReleases = 11

	// ClusterVersionSkippedUpcasts lets a projection skip the schema versions that cannot change what its rules read.
	ClusterVersionSkippedUpcasts = 11
	// ClusterVersionPreparedRefolds guarantees that all nodes recompute long rows with guards outside of Apply.
	ClusterVersionPreparedRefolds = 11
	// ClusterVersionGuardChanges lets a projection keep its rows if a new definition changes only its guards.
	ClusterVersionGuardChanges = 11

	// ClusterVersionRemovedRetries changes the outcome of a retry whose original was deleted or erased.
	ClusterVersionRemovedRetries = 11
	// ClusterVersionConvertedRetries recognizes a retry that has another schema version than its original.
	ClusterVersionConvertedRetries = 11

	// ClusterVersionSharedExpiry adds expiry rules that cover all tenants, and one checkpoint for all rules with the same
	// retention period.
	ClusterVersionSharedExpiry = 11

	// ClusterVersionEndedTimers lets a deletion remove the payloads of timers that have ended (StreamsDeleted.Timers).
	ClusterVersionEndedTimers = 11

	// ClusterVersionStrictReplay guarantees that all nodes support workflows with strict replay.
	ClusterVersionStrictReplay = 11
	// ClusterVersionReruns guarantees that all nodes can replay a workflow that was run again after a failure.
	ClusterVersionReruns = 11

	// ClusterVersionSiblingTimers marks a timer's refusal as unexpected if only another timer of its append has caused it.
	ClusterVersionSiblingTimers = 11

	// ClusterVersionTenantTokens adds tokens and roles that are confined to tenants. Older nodes would ignore that limit.
	ClusterVersionTenantTokens = 11
	// ClusterVersionErasedTags applies guards that forbid tags to events that are imported already erased.
	ClusterVersionErasedTags = 11

	// ClusterVersionEditions adds projections and releases that follow the rules of an edition.
	ClusterVersionEditions = 12

	// ClusterVersionUpcastChanges lets a conversion change some fields and keep the others.
	ClusterVersionUpcastChanges = 12

	// ClusterVersionHistory adds events that are marked as history, for which consumer groups take no action.
	ClusterVersionHistory = 12

	// ClusterVersionAnswerKeys lets an append on a read store at most one answer per key.
	ClusterVersionAnswerKeys = 12

	// ClusterVersionRowWaitUnits wakes a workflow whose awaited row changes its unit. Older nodes would suspend it again.
	ClusterVersionRowWaitUnits = 12

	// ClusterVersionResumedRefolds guarantees that nodes recompute a row from its last snapshot before the erased events.
	ClusterVersionResumedRefolds = 12

	// ClusterVersionErasedDeletions guarantees that an erasure includes the selected events that a deletion already permits wiping.
	ClusterVersionErasedDeletions = 12

	// ClusterVersionReducedExtracts lets the leader remove the fields from extracts that only the rows of deleted streams needed.
	ClusterVersionReducedExtracts = 12

	// ClusterVersionGuardedNames keeps the values of event.type for a guard when only other parts of its projection are edited.
	ClusterVersionGuardedNames = 12

	// ClusterVersionCalls records the idempotency keys of administrative calls, so that each call takes effect at most once. It adds
	// the $calls system stream.
	ClusterVersionCalls = 13

	// ClusterVersionExtractSizes guarantees that nodes count a deleted event with its original size, even if its extract is longer.
	ClusterVersionExtractSizes = 13

	// ClusterVersionStreamFailures stops the row of a projection keyed by stream if its rule "parts" fails, so that the failure is
	// deleted with the stream. It applies to rules that are first defined under this version.
	ClusterVersionStreamFailures = 13

	// ClusterVersionUnreadFields lets the leader remove any field from extracts that no projection reads any more.
	ClusterVersionUnreadFields = 13

	// ClusterVersionConsent applies an edition's rule for rows to every route that changes a projection which was released under it.
	ClusterVersionConsent = 13

	// ClusterVersionCountedTrials guarantees that all nodes can limit the dry run of a projection to a number of events.
	ClusterVersionCountedTrials = 13

	// ClusterVersionNewest is the highest version that this release supports. A new log starts with it if all nodes
	// support it.
	ClusterVersionNewest = 13
)

// Edition2027 is the first edition. A definitions folder names an edition to opt in to stricter rules for releases.
const Edition2027 = 2027

// LogCreated is the first event of a log, at position 1. A second one has no effect. Its encoding
// never changes.
type LogCreated struct {
	LogID          string `json:"log_id"`       // a UUID
	SegmentSize    int64  `json:"segment_size"` // bytes
	ClusterVersion uint32 `json:"cluster_version"`
}

// LogRestored starts a log with a new ID. The preceding events were restored from a backup of another log, or recovered
// from a cluster that lost its quorum. Both logs are identical up to Position. Any events between Position and this one
// come from a recovered node that could not tell whether they were committed, so the old log may have different events
// there, or none.
type LogRestored struct {
	LogID     string `json:"log_id"`   // ID of the new log, a UUID
	From      string `json:"from"`     // ID of the old log
	Position  uint64 `json:"position"` // last position that both logs are known to share
	Recovered bool   `json:"recovered,omitempty"`
	// KeepsTokens is true if the old log's tokens remain valid, as they do after a recovery.
	KeepsTokens bool `json:"keeps_tokens,omitempty"`
}

// ClusterVersion raises the cluster version, from this event on. Its encoding never changes.
type ClusterVersion struct {
	Version uint32 `json:"version"`
}

// MemberRemoved removes a node from the cluster permanently.
type MemberRemoved struct {
	NodeID string `json:"node_id"`
}

// ClusterSize sets the target number of voters. It requires ClusterVersionSize.
type ClusterSize struct {
	Size int `json:"size"`
}

// ProjectionDefined starts a new generation (build) of a projection. The generation number is the position of this
// event.
type ProjectionDefined struct {
	Name       string          `json:"name"`
	Definition json.RawMessage `json:"definition"` // in canonical form, with defaults filled in
	Engine     int             `json:"engine"`     // version of the expression engine that evaluates the definition
	// Schemas maps each event type to its latest schema version as of this event. Events are upcast to these versions
	// before the projection applies them. Types without a schema are omitted.
	Schemas map[string]uint32 `json:"schemas,omitempty"`
	// Version is the cluster version whose semantics the projection uses to apply events. Zero means the semantics
	// before ClusterVersionStranded.
	Version uint32 `json:"version,omitempty"`
	// Replaces is set when a node triggers a rebuild with an unchanged definition. It is the newest generation that the
	// node knew, and the event is rejected if a newer one exists. It requires ClusterVersionReplaces.
	Replaces uint64 `json:"replaces,omitempty"`
	// BlockedBy is set if the replaced generation is withdrawn because it cannot go live and is holding up an erasure.
	// It is the position of the event that blocked that generation. Definition then repeats the active definition.
	BlockedBy uint64 `json:"blocked_by,omitempty"`
	// Refolds is set if the generation keeps the rows of the live one, and recomputes only those with erased events. It
	// is the position of the newest erasure that the proposing node knew. It requires ClusterVersionRefolds.
	Refolds uint64 `json:"refolds,omitempty"`

	// The remaining fields require ClusterVersionReleases.

	// Release is the position of the staged release to which the definition belongs.
	Release uint64 `json:"release,omitempty"`
	// DropsDeleted makes the generation skip all deleted events, even if its rules are unchanged.
	DropsDeleted bool `json:"drops_deleted,omitempty"`
	// DeletionsBefore, if set, makes nodes reject the event if a deletion at or after this position may affect the live
	// rows. The proposing node has checked that the rows lose nothing by skipping the events of earlier deletions.
	DeletionsBefore uint64 `json:"deletions_before,omitempty"`
	// Resumes is set if an abandoned release had taken over a build. It is the first generation of that definition.
	Resumes uint64 `json:"resumes,omitempty"`

	// KeepsDeleted makes the generation apply the deleted events that the live one applies, although its rules differ. The
	// leader activates it only if their retained fields suffice. It requires ClusterVersionRetainedFields.
	KeepsDeleted bool `json:"keeps_deleted,omitempty"`
}

// ProjectionLive activates a generation (build) of a projection. From this event on, reads use it and its guards check
// appends.
type ProjectionLive struct {
	Name       string `json:"name"`
	Generation uint64 `json:"generation"` // position of the generation's ProjectionDefined event
	// Built is a position up to which every reachable voter had built the generation. It bounds the catch-up work that
	// Apply must do synchronously.
	Built uint64 `json:"built"`
}

// ProjectionDeleted deletes a projection with all its generations.
type ProjectionDeleted struct {
	Name string `json:"name"`
}

// SchemaRegistered adds the next schema version of an event type. The version becomes active immediately, unless it has
// an upcast and projections use the type. Body is the registration in canonical form (see package schema).
type SchemaRegistered struct {
	Type   string          `json:"type"`
	Number uint32          `json:"number"`
	Engine int             `json:"engine"` // version of the engine that evaluates the schema and its upcast
	Body   json.RawMessage `json:"body"`
	// Version is the cluster version whose semantics apply to the type from this schema on. Zero means the semantics
	// before ClusterVersionForms.
	Version uint32 `json:"version,omitempty"`
	// Continues is true if the schema renames the type to a name that had neither events nor schemas. Events with the
	// new name are then treated as later schema versions of this type.
	Continues bool `json:"continues,omitempty"`
}

// SchemaLive activates a schema version that was waiting for projections to be rebuilt. It also activates those rebuilt
// generations.
type SchemaLive struct {
	Type   string `json:"type"`
	Number uint32 `json:"number"`
	Built  uint64 `json:"built"` // position up to which every reachable voter had rebuilt the projections
}

// SchemaLiveKeeps is the stored payload of SchemaLive since ClusterVersionKeeps. It is a separate type because adding
// slices to SchemaLive would break code that compares its values.
type SchemaLiveKeeps struct {
	SchemaLive
	// Keeps lists the projections that need no rebuild, because they contain no event that the schema's upcast changes.
	Keeps []string `json:"keeps,omitempty"`
	// Later lists the projections that have never been live and are blocked from going live. The schema does not wait
	// for them, and their builds continue under the new schema. It requires ClusterVersionLater.
	Later []string `json:"later,omitempty"`
}

// IsDefinition reports whether an event defines or changes projections or schemas.
func IsDefinition(e *Event) bool {
	switch e.Stream {
	case StreamProjections:
		return e.Type == TypeProjectionDefined || e.Type == TypeProjectionLive || e.Type == TypeProjectionDeleted
	case StreamTypes:
		switch e.Type {
		case TypeSchemaRegistered, TypeSchemaLive, TypeReleaseStaged, TypeSchemaStaged, TypeReleaseLive, TypeReleaseAbandoned:
			return true
		}
	}
	return false
}

// SystemCommand returns the command that appends one event to a '$' stream.
func SystemCommand(stream, typ string, body any) (Command, error) {
	data, err := json.Marshal(body)
	if err != nil {
		return Command{}, fmt.Errorf("encode %s: %w", typ, err)
	}
	c := Command{Kind: KindSystem, Seed: NewSeed()}
	c.Append.Events = []Event{{Stream: stream, Type: typ, ID: NewID(), Data: data}}
	return c, nil
}

// NewID returns a new UUIDv7 (RFC 9562), which is unique.
func NewID() string { return uuid.Must(uuid.NewV7()).String() }

// NewSeed returns a random seed for the salts of a command.
func NewSeed() (seed [16]byte) {
	_, _ = rand.Read(seed[:]) // never returns an error: crypto/rand crashes the process instead
	return seed
}
