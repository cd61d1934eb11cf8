package event

// These events of StreamTypes record a release: schemas and projections that take effect at one position. They require
// ClusterVersionReleases. Each line below is one atomic append:
//
//	staging      release-staged, a schema-staged for each schema, a projection-defined for each projection
//	activation   a schema-registered for each schema, release-live
//	abandonment  release-abandoned, a projection-defined for each build that the release had taken over
//
// A schema-registered event is thus always permanent, and readers that only collect schemas can ignore releases.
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
}

// ReleaseAbandoned discards a release that is not active yet.
type ReleaseAbandoned struct {
	Release uint64 `json:"release"`
	Reason  string `json:"reason"` // cannot be erased, so it quotes neither payloads nor row keys
}
