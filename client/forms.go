package client

import "cairn/client/api"

type (
	// Cluster is the status of a cluster as seen by one node.
	Cluster = api.Cluster

	// Member is one node of a cluster.
	Member = api.Member

	// Archive is the status of the log archive, a copy of the log that the nodes upload to external storage.
	Archive = api.Archive

	// ErasureArchive is the progress of an erasure in the log archive.
	ErasureArchive = api.ErasureArchive

	// ErasureEarlier is the progress of an erasure in the archive of a log that predates a restore or recovery.
	ErasureEarlier = api.ErasureEarlier

	// Disk is the free space on a node's disk.
	Disk = api.Disk

	// Upgrade describes the pending upgrade to a higher cluster version.
	Upgrade = api.Upgrade

	// ClusterProblem is a fault of a node or of the network between nodes.
	ClusterProblem = api.ClusterProblem
	// SecretUse is the progress of a rotation of the cluster secret.
	SecretUse = api.SecretUse

	// Defined is the result of defining a projection.
	Defined = api.Defined

	// Trial is the result of testing a new projection definition against existing events.
	Trial = api.Trial

	// Attempt is the result of a dry run of a projection definition.
	Attempt = api.Attempt

	// GuardRefusal is an existing event that a guard would reject if it were appended again.
	GuardRefusal = api.GuardRefusal

	// Projection is the status of a projection.
	Projection = api.Projection
	// BuildProgress is one node's progress in building a projection.
	BuildProgress = api.BuildProgress

	// BlockingEvent is the event that prevents a new generation (build) of a projection from going live.
	BlockingEvent = api.BlockingEvent
	// WithdrawnDefinition is a projection definition that was withdrawn because it could not go live.
	WithdrawnDefinition = api.WithdrawnDefinition

	// Name is an event type, tag or category that occurs in the log.
	Name = api.Name

	// RowCounts holds the row counts of a projection.
	RowCounts = api.RowCounts

	// FailedRow is a projection row that is no longer updated because an event could not be applied to it.
	FailedRow = api.FailedRow

	// ErasureRequest selects the events whose payloads to erase.
	ErasureRequest = api.ErasureRequest

	// ErasurePlan describes the effects that an erasure would have.
	ErasurePlan = api.ErasurePlan

	// ChangedRow shows a projection row before and after an erasure.
	ChangedRow = api.ChangedRow

	// StartedProcesses lists the workflows (processes) that the events of an erasure started.
	StartedProcesses = api.StartedProcesses

	// StartedProcess is one workflow instance in [StartedProcesses].
	StartedProcess = api.StartedProcess

	// LostTimers lists the pending timers that an erasure would erase although they also have unselected events.
	LostTimers = api.LostTimers

	// LostTimer is one timer in [LostTimers].
	LostTimer = api.LostTimer

	// StoppedRow is a projection row that would fail when it is rebuilt without the erased events.
	StoppedRow = api.StoppedRow

	// TimerSet confirms a scheduled append (timer) and reports when it is due.
	TimerSet = api.TimerSet

	// Timer is a scheduled append, either pending or finished.
	Timer = api.Timer

	// Erasure is an erasure and its progress.
	Erasure = api.Erasure

	// ErasureNode is one node's progress with an erasure.
	ErasureNode = api.ErasureNode

	// TypeSchemas lists the schema versions of an event type.
	TypeSchemas = api.TypeSchemas

	// SchemaTrial describes the effects that registering a schema would have.
	SchemaTrial = api.SchemaTrial

	// GroupDefinition specifies which events a consumer group delivers to its workers, and how.
	GroupDefinition = api.GroupDefinition

	// Group is the status of a consumer group.
	Group = api.Group

	// LastWorker identifies the worker that last leased or settled an event, and the time.
	LastWorker = api.LastWorker

	// ParkedEvent is a parked (dead-lettered) event of a consumer group.
	ParkedEvent = api.ParkedEvent

	// DelayedEvent is an event that a worker has returned for redelivery at a later time.
	DelayedEvent = api.DelayedEvent

	// LogFiles lists the segment files of the log as of one position.
	LogFiles = api.LogFiles

	// SegmentFile describes one segment file of the log.
	SegmentFile = api.SegmentFile

	// Record is an event in its stored binary encoding.
	Record = api.Record

	// Inclusion is a Merkle proof that an event is in the log.
	Inclusion = api.Inclusion

	// Consistency is a Merkle proof that an earlier state of the log is a prefix of a later one.
	Consistency = api.Consistency

	// Keys are the public keys that verify signed tree heads.
	Keys = api.Keys

	// NodeKey is the public key of one server.
	NodeKey = api.NodeKey

	// Token describes an access token and its permissions.
	Token = api.Token

	// Identity is the authenticated name of a client and its permissions.
	Identity = api.Identity
)

// These are the values of [Problem].Code. Package cairn/client/api explains each of them.
const (
	CodeInvalidRequest   = api.CodeInvalidRequest
	CodeInvalidEvent     = api.CodeInvalidEvent
	CodeUnauthenticated  = api.CodeUnauthenticated
	CodeForbidden        = api.CodeForbidden
	CodeNotFound         = api.CodeNotFound
	CodeDeleted          = api.CodeDeleted
	CodeMethodNotAllowed = api.CodeMethodNotAllowed
	CodeConditionFailed  = api.CodeConditionFailed
	CodeIDReused         = api.CodeIDReused
	CodeGuardFailed      = api.CodeGuardFailed
	CodeLogChanged       = api.CodeLogChanged
	CodeBeyondEnd        = api.CodeBeyondEnd
	CodeDropsDeleted     = api.CodeDropsDeleted
	CodeReleasePending   = api.CodeReleasePending
	CodeSchemaConflict   = api.CodeSchemaConflict
	CodeClusterConflict  = api.CodeClusterConflict
	CodeTooLarge         = api.CodeTooLarge
	CodeMediaType        = api.CodeMediaType
	CodeSchemaUnknown    = api.CodeSchemaUnknown
	CodeSchemaViolation  = api.CodeSchemaViolation
	CodeFoldFailed       = api.CodeFoldFailed
	CodeBadDefinition    = api.CodeBadDefinition
	CodeBuilding         = api.CodeBuilding
	CodeOverloaded       = api.CodeOverloaded
	CodeRateLimited      = api.CodeRateLimited
	CodeDiskFull         = api.CodeDiskFull
	CodeNoLeader         = api.CodeNoLeader
	CodeTimeout          = api.CodeTimeout
	CodeNotAttempted     = api.CodeNotAttempted
	CodeOutcomeUnknown   = api.CodeOutcomeUnknown
	CodeAlreadySettled   = api.CodeAlreadySettled
	CodeLeaseLost        = api.CodeLeaseLost
	CodeCorrupt          = api.CodeCorrupt
	CodeInternal         = api.CodeInternal

	// CodePrefix precedes the error code in [Problem].Type.
	CodePrefix = api.CodePrefix
)

// These are the values of State in [Projection] and [Defined].
const (
	StateBuilding = api.StateBuilding
	StateLive     = api.StateLive
)
