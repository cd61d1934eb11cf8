package api

// DeletionPlan is what the deletion of a stream would do.
type DeletionPlan struct {
	Stream  string   `json:"stream" api:"StreamName"`
	Version uint64   `json:"version"`           // Version of the stream; 0 = all of it is deleted already.
	Events  uint64   `json:"events"`            // How many events it would delete.
	Bytes   int64    `json:"bytes" api:"min=0"` // Size of their data and meta.
	Keeping []string `json:"keeping,omitempty"` // Projections with rows that keep what they have counted of the events.
	Ending  []string `json:"ending,omitempty"`  // Projections in which the row of the stream ends.
	Groups  []string `json:"groups,omitempty"`  // Groups that still have one of the events to do. No worker gets it any more.

	Processes *NeedingProcesses `json:"processes,omitzero"` // Left out if no process needs the events.
}

// Deletion is what was deleted of a stream.
type Deletion struct {
	Stream string `json:"stream" api:"StreamName"`
	Events uint64 `json:"events"`         // How many events this request deleted; 0 = they were deleted already.
	First  uint64 `json:"first,omitzero"` // The version with which the stream begins now. It is not there if the stream has no event.
}

// NeedingProcesses are processes that have not ended, and need something that a deletion or an erasure would remove.
type NeedingProcesses struct {
	Count int              `json:"count" api:"min=1"`
	First []NeedingProcess `json:"first,omitempty"` // Up to 20 of them. Left out if the caller may not read the events.
}

// NeedingProcess is one such process.
type NeedingProcess struct {
	Name    string `json:"name"`    // Of its definition.
	Process string `json:"process"` // Its tag.
	// It loses events of its stream, the event with which it began, or events that it can hear. It is woken afterwards, and parked if
	// it can't go on without them. If all of its stream is deleted, it has ended.
	Events bool `json:"events,omitzero"`
	Timer  bool `json:"timer,omitzero"` // It loses the timer of its wait, whose time is then never up.
}
