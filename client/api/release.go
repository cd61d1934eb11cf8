package api

import "github.com/go-json-experiment/json/jsontext"

// Release is a sequence of definitions, each of which becomes active before the next is stored.
type Release struct {
	Steps []ReleaseStep `json:"steps"`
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
}

// StepTrial is the predicted result of one step of a release.
type StepTrial struct {
	Refusal     string         `json:"refusal,omitzero"`                // Why the step would be rejected. Omitted if it would be accepted.
	Trial       *Trial         `json:"trial,omitzero" api:"inline"`     // How a projection handles stored events.
	Refusals    []GuardRefusal `json:"refusals,omitempty" api:"inline"` // The newest events that its guards would reject.
	SchemaTrial *SchemaTrial   `json:"schema_trial,omitzero"`           // The effect of a schema.
	// The schema renames its type to a name that is already in use, so filters keep selecting by stored name.
	Merges bool `json:"merges,omitzero"`
}
