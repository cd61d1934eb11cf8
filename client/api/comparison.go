package api

import "encoding/json/jsontext"

// ReleaseComparison describes how a release would change the rows of projections.
type ReleaseComparison struct {
	// One entry for each projection that would be rebuilt or is new and has guards, and that the caller may read.
	Projections []RowComparison `json:"projections"`
}

// RowComparison counts the differences between a projection's live rows and those of a new definition. Numbers are compared by value.
type RowComparison struct {
	Projection string `json:"projection"`
	Through    uint64 `json:"through" api:"Position"` // The comparison covers all events up to this position.
	Unchanged  int    `json:"unchanged"`
	Changed    int    `json:"changed"` // Rows with other values, and stopped rows that would resume.
	Appeared   int    `json:"appeared"`
	Vanished   int    `json:"vanished"`
	// Rows that would newly stop, and events for which the key would newly fail. If the projection gets its first guards, those
	// that have already failed count too.
	Stopped int `json:"stopped"`
	// Rows that were not compared, because some of their events were erased meanwhile.
	Skipped int `json:"skipped,omitzero"`
	// Rows in which a field changes that a live or a new guard depends on.
	Guarded int `json:"guarded"`
	// A value in `init` changes that a live guard depends on, which affects every row that does not exist yet.
	GuardedInit bool `json:"guarded_init,omitzero"`
	// Rows in which a field changes that a waiting workflow depends on.
	Awaited int `json:"awaited"`
	// The projection was released under an edition, so even a release without one needs consent.
	UnderEdition bool `json:"under_edition,omitzero"`
	// Up to five differences. Those that need consent come first.
	Examples []RowDifference `json:"examples,omitempty"`
}

// Differences returns the number of rows that would not stay as they are.
func (c *RowComparison) Differences() int { return c.Changed + c.Appeared + c.Vanished + c.Stopped }

// NeedsConsent reports whether a release with an edition must list the projection in [Release.Accept].
func (c *RowComparison) NeedsConsent() bool {
	return c.Stopped+c.Guarded+c.Awaited > 0 || c.GuardedInit
}

// These are the values of [RowDifference.Kind].
const (
	RowChanged  = "changed"
	RowAppeared = "appeared"
	RowVanished = "vanished"
	RowStopped  = "stopped"
)

// RowDifference is one row that a new definition would change.
type RowDifference struct {
	Key    string            `json:"key"`
	Kind   string            `json:"kind" api:"enum=changed|appeared|vanished|stopped"`
	Reason string            `json:"reason,omitzero"`  // Why the row would stop.
	Fields []FieldDifference `json:"fields,omitempty"` // Up to ten changed values.
}

// FieldDifference is one value that differs between two states of a row.
type FieldDifference struct {
	Path string         `json:"path"`         // A JSON pointer.
	Old  jsontext.Value `json:"old,omitzero"` // Omitted if the field is new.
	New  jsontext.Value `json:"new,omitzero"` // Omitted if the field is removed.
}
