package event

// These events of StreamTypes record a release: schemas and projections that take effect at one position. They require
// ClusterVersionReleases. Each line below is one atomic append:
//
//	staging      release-staged, a schema-staged for each schema, a projection-defined for each projection
//	activation   a schema-registered for each schema, release-live
//	abandonment  release-abandoned, a projection-defined for each build that the release had taken over
//
// A schema-registered event is thus permanent, with one exception: a schema that was registered without a release, as before
// ClusterVersionSingleReleases, is abandoned if it can never become active. A release-abandoned event then has its position.
const (
	TypeReleaseStaged    = "release-staged"
	TypeSchemaStaged     = "schema-staged" // its payload is a SchemaRegistered
	TypeReleaseLive      = "release-live"
	TypeReleaseAbandoned = "release-abandoned"
)

// ReleaseStaged starts the build of a release. The position of this event identifies the release.
type ReleaseStaged struct {
	// Checked is the position of the last change of definitions that the proposing node knew when it checked the release.
	Checked uint64 `json:"checked"`
	// StopRows accepts that events cannot be converted, and that rows stop.
	StopRows bool `json:"stop_rows,omitempty"`
	// DropDeleted lists the projections whose rows may lose the effects of deleted events.
	DropDeleted []string `json:"drop_deleted,omitempty"`

	// The next three fields require ClusterVersionSingleReleases.

	// Single marks a schema that was registered alone. It may stop rows of projections without guards, and its upcast may
	// fail for readers, because both are visible. Checked is ignored.
	Single bool `json:"single,omitempty"`
	// AllowsNarrowing accepts existing events whose values a schema forbids from now on.
	AllowsNarrowing bool `json:"allows_narrowing,omitempty"`
	// Protected lists other teams' projections whose rows must not stop, despite StopRows and Single.
	Protected []string `json:"protected,omitempty"`

	// Edition makes the leader compare the built rows with the live ones. It and Accept require ClusterVersionEditions.
	Edition int `json:"edition,omitempty"`
	// Accept lists the projections whose values may change. Their rows may stop only if one had stopped by position Planned.
	Accept []string `json:"accept,omitempty"`
	// Planned is the position up to which the author has previewed the rows. Zero stands for the position of this event. It
	// requires ClusterVersionConsent.
	Planned uint64 `json:"planned,omitempty"`

	// Only the proposed command has the definitions. The log stores each as an event of its own.
	Schemas     []SchemaRegistered  `json:"schemas,omitempty"`
	Projections []ProjectionDefined `json:"projections,omitempty"`
}

// ReleaseLive activates a release. Its other fields have the meaning of those in SchemaLiveKeeps.
type ReleaseLive struct {
	Release uint64   `json:"release"`
	Built   uint64   `json:"built"`
	Keeps   []string `json:"keeps,omitempty"`
	Later   []string `json:"later,omitempty"`
	CheckedRows
}

// CheckedRows is part of the payloads of release-live and projection-live events from ClusterVersionSingleReleases on.
type CheckedRows struct {
	// CheckedThrough maps projections with guards to the position up to which the leader has compared their stopped rows.
	// Nodes reject the activation if a later event stops a row.
	CheckedThrough map[string]uint64 `json:"checked_through,omitempty"`
}

// CheckedDefinition is the payload of a client's projection-defined event from ClusterVersionSingleReleases on.
type CheckedDefinition struct {
	ProjectionDefined
	// Abandonable tells the leader to abandon a redefinition with guards if it stops a row that the live one does not. If the
	// projection is under an edition, it also makes the leader compare the rows.
	Abandonable bool `json:"abandonable,omitempty"`
	// MayDropDeleted tells the leader to rebuild without the deleted events if their retained fields turn out not to suffice.
	MayDropDeleted bool `json:"may_drop_deleted,omitempty"`
}

// ReleaseAbandoned discards a release that is not active yet. From ClusterVersionSingleReleases on, Release may also be
// the position of a pending schema's registration, or of a projection's redefinition that is being built.
type ReleaseAbandoned struct {
	Release uint64 `json:"release"`
	Reason  string `json:"reason"` // cannot be erased, so it quotes neither payloads nor row keys
}
