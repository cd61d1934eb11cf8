package api

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
)

// Defined is the result of defining a projection.
type Defined struct {
	Generation uint64 `json:"generation" api:"Generation"`
	State      string `json:"state" api:"enum=building|live"`
	Changed    bool   `json:"-"` // false if the projection already had this definition
}

// Trial is the result of testing a new projection definition against existing events.
type Trial struct {
	Tried    int         `json:"tried"`                           // Number of matching events that were tested.
	Failed   int         `json:"failed"`                          // Number of tested events that could not be applied or checked by guards.
	Failures []FailedRow `json:"failures,omitempty" api:"max=10"` // The first failures, at most one per row.
	Examples []string    `json:"examples,omitempty"`              // Schema examples that cannot be applied, so events like them would fail too.
	Deleted  uint64      `json:"deleted,omitzero" api:"min=1"`    // Upper bound on the number of deleted events that the rows would not reflect.

	DropsDeleted bool `json:"drops_deleted,omitzero"` // The current rows may include deleted events, whose effects the new rows would lose permanently.

	DefinitionWarnings []string `json:"-"` // the likely mistakes that a node has reported with a stored definition
}

// Attempt is the result of a dry run of a projection definition over existing events.
type Attempt struct {
	More bool `json:"more"` // The dry run produced more rows than were returned.
	Trial
	Refusal  string         `json:"refusal,omitzero"`                       // Why the definition would be rejected without `force`.
	Refusals []GuardRefusal `json:"refusals,omitempty" api:"inline max=10"` // The newest events that its guards would reject.
	Through  uint64         `json:"through"`                                // Position that the dry run reached, and as of which the rows are valid.
	Complete bool           `json:"complete"`                               // The dry run reached the end of the log.
	Warnings []string       `json:"warnings,omitempty"`                     // Likely mistakes in the definition.
}

// GuardRefusal is an existing event that a guard would reject if it were appended again.
type GuardRefusal struct {
	Stream   string `json:"stream" api:"StreamName"`
	Position uint64 `json:"position" api:"Position"`
	Reason   string `json:"reason"`
}

// Projection is the status of one generation (build) of a projection on the responding node: the live generation, or
// the first one while it is still being built.
type Projection struct {
	Name       string      `json:"name" api:"ProjectionName"`
	Generation uint64      `json:"generation" api:"Generation"`
	State      string      `json:"state" api:"enum=building|live"` // `live`: rows can be read and guards are enforced.
	Guarding   bool        `json:"guarding"`                       // The projection has guards (invariants enforced at append time).
	Since      uint64      `json:"since" api:"min=1 optional"`     // Position at which this generation went live. Omitted until then.
	Position   uint64      `json:"position"`                       // Position up to which this node has stored the rows. A build advances it in large steps.
	Head       uint64      `json:"head"`                           // Position up to which this node has applied the log.
	Progress   float64     `json:"progress"`                       // Estimated build progress on this node, from 0 to 1. It includes work beyond `position`.
	Rows       RowCounts   `json:"rows" api:"inline optional"`
	Failures   []FailedRow `json:"failures" api:"max=10 optional"` // Some of the failed rows.
	// Version of the expression engine: 1 calculates in doubles, 2 in decimals, and 3 also treats optional access to a
	// field of null as a missing field. Reapplying an unchanged definition upgrades it to the latest engine.
	Engine     int            `json:"engine,omitzero" api:"min=1"`
	Definition jsontext.Value `json:"definition" api:"Definition"`
	// The schema version in which the rules receive each event type. `definition` omits this member, so that programs which
	// predate it can still read that. Omitted if the projection follows the latest versions.
	Schemas map[string]uint32 `json:"schemas,omitempty"`
	// The edition of the definition, if it has one. `definition` omits this member too.
	Edition uint32 `json:"edition,omitzero"`
	// The projection was released under an edition, so every route needs consent to stop its rows or to change guarded or awaited values.
	UnderEdition bool `json:"under_edition,omitzero"`
	// The value of `event.type` in the rules, for each name of a renamed type where the two differ. Without an edition, it depends
	// on when the rules were written.
	TypeNames map[string]string `json:"type_names,omitempty"`
	// The first generation with this definition, if a rebuild has replaced that generation. If another definition was
	// abandoned before the rebuild, it is the position of that abandonment.
	Defined uint64      `json:"defined,omitzero"`
	Next    *Projection `json:"next,omitzero"`
	// Whether this build stands for the generation in the request header `Cairn-Awaited`, because it has the same definition. If the
	// member is omitted, a build stands for the generations from `defined` to `generation`.
	Awaited *bool `json:"awaited,omitzero"`
	// The event that prevents this generation from going live. Its key cannot be computed, so it could belong to any
	// row and the guards would have to reject every append. Change the definition so that the event's key is valid or
	// null.
	Blocked *BlockingEvent `json:"blocked,omitzero" api:"inline"`
	// A newer definition that was withdrawn, because it was blocked and an erasure or schema change could not wait for
	// it. Correct and reapply it, or reapply the active definition to clear this field.
	Withdrawn *WithdrawnDefinition `json:"withdrawn,omitzero" api:"inline"`
	// The latest newer definition that nodes discarded before it went live.
	Abandoned *AbandonedDefinition `json:"abandoned,omitzero" api:"inline"`
	// One warning for each name in the definition that can never match or that looks like a pattern. Omitted if there
	// are none.
	Warnings []string `json:"warnings,omitempty"`
	// Recent rate of the build on this node, in log positions per second. Omitted if unknown, and once the node has finished.
	Rate uint64 `json:"rate,omitzero"`
	// Estimated time until this node finishes the build. Omitted like `rate`, and if the log grows faster than the build advances.
	SecondsLeft  uint64         `json:"seconds_left,omitzero"`
	Paused       bool           `json:"paused,omitzero"` // This node has paused the build or the updates, because its disk is nearly full.
	SlowestVoter *BuildProgress `json:"slowest_voter,omitzero"`
	// The voters that `slowest_voter` does not consider, because they are down or did not respond.
	UnreachableVoters []string `json:"unreachable_voters,omitempty"`
}

// BuildProgress is one node's progress in building a projection.
type BuildProgress struct {
	Node        string  `json:"node"`
	Progress    float64 `json:"progress"`              // Estimated share of the work that is done, from 0 to 1.
	Rate        uint64  `json:"rate,omitzero"`         // Log positions per second. Omitted if unknown.
	SecondsLeft uint64  `json:"seconds_left,omitzero"` // Estimated time until the node finishes. Omitted if unknown.
	Paused      bool    `json:"paused,omitzero"`       // The node has paused the build, because its disk is nearly full.
}

// FullDefinition returns Definition together with Schemas and Edition, as a definition file states them.
func (p *Projection) FullDefinition() (jsontext.Value, error) {
	if len(p.Schemas) == 0 && p.Edition == 0 {
		return p.Definition.Clone(), nil
	}
	var members map[string]jsontext.Value
	if err := json.Unmarshal(p.Definition, &members); err != nil {
		return nil, fmt.Errorf("definition of projection %s: %w", p.Name, err)
	}
	schemas, err := json.Marshal(p.Schemas, json.Deterministic(true))
	if err != nil {
		return nil, err
	}
	if len(p.Schemas) > 0 {
		members["schemas"] = schemas
	}
	if p.Edition > 0 {
		members["edition"] = fmt.Append(nil, p.Edition)
	}
	return json.Marshal(members, json.Deterministic(true))
}

// AbandonedDefinition is a projection definition that was discarded, because it or its release failed a check of the log.
type AbandonedDefinition struct {
	Generation uint64 `json:"generation" api:"Position"`
	Reason     string `json:"reason"` // The cause and the remedy.
}

// WithdrawnDefinition is a projection definition that was withdrawn, because it could not go live and an erasure or
// schema change could not wait for it. Correct and reapply it, or reapply the active definition to clear the notice.
type WithdrawnDefinition struct {
	Generation uint64 `json:"generation" api:"Position"`
	BlockedBy  uint64 `json:"blocked_by" api:"Position"`
}

// BlockingEvent is the event that prevents a generation (build) of a projection from going live. Change the definition
// so that the event's key can be computed.
type BlockingEvent struct {
	Position uint64 `json:"position" api:"Position"`
	Reason   string `json:"reason"`
}

// These are the states of a generation (build) of a projection.
const (
	StateBuilding = "building"
	StateLive     = "live"
)

// RowCounts holds the failure counts of a projection.
type RowCounts struct {
	Failed uint64 `json:"failed"` // Number of failed rows plus events that could not be assigned to a row. Capped at 1,000.
	// The part of `failed` that counts events whose row key or `parts` could not be computed.
	Unkeyed uint64 `json:"unkeyed,omitzero" api:"min=1"`
}

// FailedRow is a projection row that is no longer updated because an event could not be applied to it.
//
//api:name=RowFailure
type FailedRow struct {
	Key      string `json:"key" api:"max=512"` // The key of the row, empty if the event has none.
	Position uint64 `json:"position" api:"Position"`
	Reason   string `json:"reason"` // Why the event at `position` could not be applied.
}
