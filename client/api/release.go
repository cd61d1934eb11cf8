package api

import "encoding/json/jsontext"

// Release is a set of definitions that belong together.
type Release struct {
	Steps []ReleaseStep `json:"steps"`
	// For a dry run: treat all schemas and projections as taking effect together, before the other steps. Otherwise each
	// step is active before the next. This and the following fields need cluster version 10.
	Atomic bool `json:"atomic,omitzero"`
	// Projections whose rows may permanently lose the effects of deleted events.
	DropDeleted []string `json:"drop_deleted,omitempty"`
	// Accept definitions that stop rows, and schemas that change the verdicts of guards or cannot convert some events.
	StopRows bool `json:"stop_rows,omitzero"`
	// The edition whose rules apply: 2027. The leader then abandons the release if it would stop a row, or change a value that a
	// guard or a waiting workflow reads, even with `stop_rows`. Requires cluster version 12. From version 13, the same applies without
	// an edition to the projections that were released under one, unless `stop_rows` is set.
	Edition int `json:"edition,omitzero"`
	// Projections whose rows may change in these ways. Their rows may stop only if an event up to `planned` stops one.
	Accept []string `json:"accept,omitempty"`
	// The position up to which you have previewed the rows: `through` in the comparison. The default is the position at which
	// the release is staged. Requires cluster version 13.
	Planned uint64 `json:"planned,omitzero"`
}

// StateAbandoned is the state of a release that was discarded before it changed anything.
const StateAbandoned = "abandoned"

// ReleaseStatus is the state of a release.
type ReleaseStatus struct {
	ID       uint64 `json:"id,omitzero"` // Position at which the release was staged. Omitted if there was nothing to change.
	State    string `json:"state" api:"enum=building|live|abandoned"`
	Position uint64 `json:"position,omitzero"` // Position at which the release took effect or was abandoned.
	Reason   string `json:"reason,omitzero"`   // Why the release was abandoned, and the remedy.
}

// ReleaseStep is one definition of a release.
type ReleaseStep struct {
	Kind   string `json:"kind" api:"enum=schema|projection|process|group"`
	Name   string `json:"name"`            // Name of the definition, or the event type of a schema.
	Number uint32 `json:"number,omitzero"` // Version of a schema.
	// The body of the request that would store the definition. Settings that a consumer group omits keep their values.
	Definition jsontext.Value `json:"definition"`
}

// ReleaseTrial is the result of a dry run of a release.
type ReleaseTrial struct {
	// One result for each step, in order. The list ends early after a rejected step, or when the time limit is reached.
	Steps []StepTrial `json:"steps"`
	// The consumer groups and workflows whose workers would act on other existing events after the accepted steps.
	Groups []GroupComparison `json:"groups,omitempty"`
}

// GroupComparison counts how a release would change the work of a consumer group or a workflow. Each count stops at 10,000.
type GroupComparison struct {
	Group string `json:"group"`
	// Existing events that the group would newly deliver, or that would newly start a workflow.
	Added int `json:"added"`
	// Unacknowledged events that it would no longer deliver, or that would no longer start a workflow.
	Abandoned int `json:"abandoned"`
	// For a new group: the work that it would not take over from each group with the same `match`, or each workflow with the same
	// start type. That work is lost if the new group replaces the other one.
	Skipped []SkippedEvents `json:"skipped,omitempty"`
}

// SkippedEvents counts the unacknowledged events of an existing group that a new one would not deliver.
type SkippedEvents struct {
	Group  string `json:"group"`
	Events int    `json:"events"`
}

// StepTrial is the predicted result of one step of a release.
type StepTrial struct {
	Refusal     string         `json:"refusal,omitzero"`                // Why the step would be rejected. Omitted if it would be accepted.
	Trial       *Trial         `json:"trial,omitzero" api:"inline"`     // How a projection handles stored events.
	Refusals    []GuardRefusal `json:"refusals,omitempty" api:"inline"` // The newest events that its guards would reject.
	SchemaTrial *SchemaTrial   `json:"schema_trial,omitzero"`           // The effect of a schema.
	// The schema renames its type to a name that is already in use, so filters keep selecting by stored name.
	Merges bool `json:"merges,omitzero"`
	// Equals `abandoned` in the result's `groups`, for the first step of a consumer group or a workflow.
	Abandoned int `json:"abandoned,omitzero"`
	// Likely mistakes in a projection, such as an index that matches no row.
	Warnings []string `json:"warnings,omitempty"`
}
