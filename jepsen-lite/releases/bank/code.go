// Package bank describes the application of the release checker: its event types, its definitions, and random releases
// that change only their representation. It performs no requests.
//
// Every event carries one amount. Its kind is its business meaning, which no release changes, and its form is the type
// name, field and unit that represent it. Values are immutable once returned, so they are safe for concurrent use.
package bank

import (
	"math/rand/v2"
	"slices"
)

// Kind is the business meaning of an event.
type Kind string

// These are the kinds of events.
const (
	Deposited Kind = "Deposited" // counts in an account's balance, and in a total across streams
	Withdrawn Kind = "Withdrawn" // is guarded, and is delivered to a consumer group
	Frozen    Kind = "Frozen"
	Thawed    Kind = "Thawed"
	Refunded  Kind = "Refunded" // is appended by a decision
	Scanned   Kind = "Scanned"  // has a binary payload
	Booked    Kind = "Booked"   // is summed in whichever unit the projection receives
	FeeDue    Kind = "FeeDue"   // is appended by a timer
	Placed    Kind = "Placed"   // starts a workflow
	Charged   Kind = "Charged"  // is the result of a workflow step
	Paid      Kind = "Paid"     // is awaited by the workflow
)

// Kinds lists all kinds.
var Kinds = []Kind{Deposited, Withdrawn, Frozen, Thawed, Refunded, Scanned, Booked, FeeDue, Placed, Charged, Paid}

// Form is one representation of a kind.
type Form struct {
	Type  string   `json:"type"`
	Path  []string `json:"path"`  // location of the amount in the data
	Scale int      `json:"scale"` // stored units per euro
}

// Data returns the payload for an amount in euros.
//
// For example, 3 euros with the path ["sum2", "value"] and the scale 100 are stored as {"sum2": {"value": 300}, ...}.
func (f Form) Data(amount int, note string) map[string]any {
	var value any = amount * f.Scale
	for _, field := range slices.Backward(f.Path[1:]) {
		value = map[string]any{field: value}
	}
	return map[string]any{f.Path[0]: value, "currency": "EUR", "note": note}
}

func (f Form) sameData(other Form) bool {
	return f.Scale == other.Scale && slices.Equal(f.Path, other.Path)
}

// Code is what one version of the application's source code knows about the definitions.
type Code struct {
	Prefix string            `json:"prefix"`
	Forms  map[Kind]Form     `json:"forms"`
	Pins   map[string]uint32 `json:"pins"`  // schema versions that its client requests
	Hears  []string          `json:"hears"` // types that its workflow subscribes to
	Index  string            `json:"index"` // index of its list page
}

// PinsRename reports whether the code is written for a version that renames a kind, which it pins under the former name.
func (c Code) PinsRename(kind Kind) bool {
	form, ok := c.Forms[kind]
	return ok && form.Type != c.Prefix+string(kind) && c.Pins[form.Type] == 0
}

// Code returns application code that is written for the latest versions, and pins them.
func (d *Definitions) Code() Code {
	c := Code{
		Prefix: d.Prefix,
		Forms:  map[Kind]Form{},
		Pins:   map[string]uint32{},
		Hears:  []string{d.Form(Paid).Type},
		Index:  indexName(d.indexes),
	}
	for _, kind := range Kinds {
		c.Forms[kind] = d.Form(kind)
		if d.HasSchema(kind) {
			c.Pins[d.latest(kind).Type] = d.latest(kind).Number
		}
	}
	return c
}

// MismatchedCode returns code whose names disagree with its pins, and the kinds for which they do. Its decision and its
// workflow use a new name without the pin, or its workflow has the pin but still awaits the old name. Only kinds whose
// data has never changed are affected, so the code is correct apart from the names.
func (d *Definitions) MismatchedCode(random *rand.Rand) (c Code, kinds []Kind) {
	c = d.Code()
	c.Hears = d.names(Paid)
	for _, kind := range []Kind{Refunded, Paid} {
		if len(d.names(kind)) == 1 || d.Converts(kind) {
			continue
		}
		kinds = append(kinds, kind)
		if kind == Paid && random.IntN(3) == 0 {
			c.Forms[kind] = d.original(kind)
		} else {
			delete(c.Pins, d.latest(kind).Type)
		}
	}
	return c, kinds
}

// Pick returns a random element.
func Pick[T any](random *rand.Rand, among ...T) T { return among[random.IntN(len(among))] }
