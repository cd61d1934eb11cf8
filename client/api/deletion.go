package api

// DeletionPlan is the result of a dry run of a stream deletion.
type DeletionPlan struct {
	Stream  string   `json:"stream" api:"StreamName"`
	Version uint64   `json:"version"`           // Current stream version. 0 if the whole stream is already deleted.
	Events  uint64   `json:"events"`            // Number of events that would be deleted.
	Bytes   int64    `json:"bytes" api:"min=0"` // Total size of the events' data and metadata.
	Keeping []string `json:"keeping,omitempty"` // Projections whose rows keep the effects of the deleted events.
	Ending  []string `json:"ending,omitempty"`  // Projections in which the stream's row would be deleted.
	Groups  []string `json:"groups,omitempty"`  // Consumer groups that have yet to process some of the events, which would not be delivered.
	Timers  uint64   `json:"timers,omitzero"`   // Number of timers that have finished without firing, and would lose their events. A truncation does not count them.

	Processes *NeedingProcesses `json:"processes,omitzero"` // Workflows that depend on the events. Omitted if there are none.
	Retained  []RetainedFields  `json:"retained,omitempty"` // The fields of the events that would stay on disk.
}

// RetainedFields lists the fields of deleted events that stay on disk, so that a projection's rows can be rebuilt. An erasure
// removes them.
type RetainedFields struct {
	Projection string `json:"projection"`
	// Top-level fields such as `data.customer` or `meta.user`. Each is retained whole, with all its nested values.
	Fields      []string `json:"fields,omitempty"`
	WholeEvents bool     `json:"whole_events,omitzero"` // The projection retains all data and metadata of some events.
}

// Deletion is the result of deleting or truncating a stream.
type Deletion struct {
	Stream string `json:"stream" api:"StreamName"`
	Events uint64 `json:"events"`         // Number of events that this request deleted. 0 if they were already deleted.
	First  uint64 `json:"first,omitzero"` // Oldest remaining version of the stream. Omitted if no events remain.
}

// PrefixDeletion is the result of deleting the streams with a prefix, or of a dry run. Only a dry run reports more than
// the numbers of streams and events.
type PrefixDeletion struct {
	Prefix  string   `json:"prefix"`
	Streams uint64   `json:"streams"`                    // Number of streams that this request deleted, or would delete.
	Events  uint64   `json:"events"`                     // Number of their events.
	Bytes   int64    `json:"bytes,omitzero" api:"min=0"` // Total size of the events' data and metadata.
	Keeping []string `json:"keeping,omitempty"`          // Projections whose rows keep the effects of the deleted events.
	Ending  []string `json:"ending,omitempty"`           // Projections in which the streams' rows would be deleted.
	Groups  []string `json:"groups,omitempty"`           // Consumer groups that have yet to process some of the events, which would not be delivered.
	Timers  uint64   `json:"timers,omitzero"`            // Number of timers that have finished without firing, and would lose their events.

	Processes *NeedingProcesses `json:"processes,omitzero"` // Workflows that depend on the events. Omitted if there are none.
	Retained  []RetainedFields  `json:"retained,omitempty"` // The fields of the events that would stay on disk.
}

// NeedingProcesses is a summary of the unfinished workflow instances (processes) that depend on data that a deletion or
// erasure would remove.
type NeedingProcesses struct {
	Count int              `json:"count" api:"min=1"`
	First []NeedingProcess `json:"first,omitempty"` // Up to 20 of the instances. Omitted if the caller may not read the events.
}

// NeedingProcess is a workflow instance that depends on data that a deletion or erasure would remove.
type NeedingProcess struct {
	Name    string `json:"name"`    // Name of the workflow definition.
	Process string `json:"process"` // Tag that identifies the instance.
	// The instance would lose events of its own stream, its starting event, or events that it subscribes to. It is then
	// woken, and parked if it cannot continue without them. Deleting its whole stream ends it.
	Events bool `json:"events,omitzero"`
	Timer  bool `json:"timer,omitzero"` // The instance would lose the timer of its current wait, which would then never time out.
}
