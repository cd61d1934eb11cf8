package appends

import (
	"time"

	"cairn/httpapi/form"
)

// The forms that the routes here name. They only describe: see package form.

// The data of a CloudEvent in binary mode, whose Content-Type may be any other too.
//
//api:inline format=binary
type AppendToStreamOctetStream string

// An event, or several.
//
//api:oneOf
type NewEvents struct {
	Kind1 form.NewEvent
	Kind2 []form.NewEvent `api:"min=1 max=10000"`
}

// What must hold for an append to be accepted, decided in the order of the log.
//
//api:oneOf
type Condition struct {
	// The stream has exactly so many events; 0 = it does not exist.
	Kind1 struct {
		Stream  form.StreamName `json:"stream"`
		Version uint64          `json:"version"`
	}
	// The stream exists, or does not.
	Kind2 struct {
		Stream form.StreamName `json:"stream"`
		Exists bool            `json:"exists"`
	}
	// No event that the query matches stands behind the position.
	Kind3 struct {
		Query form.Query `json:"query"`
		After uint64     `json:"after,omitzero"` // 0 if left out. `"123@<log id>"` says which log it was read in, as with `version`.
	}
}

// Events of several streams, all of which are appended or none. Data, meta and texts of all events together have up to 2 MiB; ids
// made of an `Idempotency-Key` count too.
type AppendRequest struct {
	Events     []form.NewStreamEvent `json:"events" api:"min=1 max=10000"`
	Conditions []Condition           `json:"conditions,omitzero" api:"max=64"`
	// Events of groups that the append answers. It is accepted only if each is still with this worker, and settles them in the
	// same step; else it is 409 `already-settled` or `lease-lost`. A repeat of an append that is in the log settles too. Needs the
	// right `work`.
	Settles []Settlement `json:"settles,omitzero" api:"max=1000"`
	// Decide the append at this time: until then it is a timer. Conditions, guards and ids are checked then, with the rights and
	// schemas of now.
	At time.Time `json:"at,omitzero"`
	In string    `json:"in,omitzero"` // Like `at`, as a duration from now, such as `90s`, `15m` or `2d`.
}

// One line of many: an append, and what its client calls it.
type AppendLine struct {
	Request form.LineRequest `json:"request,omitzero"`
	// What the header Idempotency-Key is for a single append.
	IdempotencyKey string                `json:"idempotency_key,omitzero" api:"min=1 max=240"`
	Events         []form.NewStreamEvent `json:"events" api:"min=1 max=10000"`
	Conditions     []Condition           `json:"conditions,omitzero" api:"max=64"`
	// Events of groups that the append answers. It is accepted only if each is still with this worker, and settles them in the
	// same step; else it is 409 `already-settled` or `lease-lost`. A repeat of an append that is in the log settles too. Needs the
	// right `work`.
	Settles []Settlement `json:"settles,omitzero" api:"max=1000"`
}

// The outcome of an append. `version` is there when it was to one stream.
type Appended struct {
	FirstPosition form.Position           `json:"first_position"`
	LastPosition  form.Position           `json:"last_position"`
	Version       form.Version            `json:"version,omitzero"`
	Versions      map[string]form.Version `json:"versions"` // Version of each stream that was appended to, after the append.
	Time          form.Time               `json:"time"`
	Duplicate     bool                    `json:"duplicate"` // This append was accepted before; the rest is the answer it got then.
	// `true` with `duplicate`: at least one of the events is erased, so that its data could not be compared.
	Erased bool `json:"erased,omitzero"`
	// `true` with `duplicate`: at least one of the events was deleted since. Nobody can read it, and nothing was written.
	Deleted bool `json:"deleted,omitzero"`
	// With `receipt=true`: that of each event, as `/v1/receipts/{position}` gives it. Left out if they can't be made in time.
	Receipts []string `json:"receipts,omitzero"`
}

// The answer to one line: the outcome of its append and a status, or a problem document.
//
//api:oneOf
type LineAnswer struct {
	Kind1 struct {
		Request form.LineRequest `json:"request,omitzero"`
		// In the answer to a line with a `request`: the URL of the leader, when another node leads than the client was told.
		Leader        string                  `json:"leader,omitzero"`
		Status        uint                    `json:"status" api:"enum=200|201"`
		FirstPosition form.Position           `json:"first_position"`
		LastPosition  form.Position           `json:"last_position"`
		Version       form.Version            `json:"version,omitzero"`
		Versions      map[string]form.Version `json:"versions"` // Version of each stream that was appended to, after the append.
		Time          form.Time               `json:"time"`
		Duplicate     bool                    `json:"duplicate"` // This append was accepted before; the rest is the answer it got then.
		// `true` with `duplicate`: at least one of the events is erased, so that its data could not be compared.
		Erased bool `json:"erased,omitzero"`
		// `true` with `duplicate`: at least one of the events was deleted since. Nobody can read it, and nothing was written.
		Deleted bool `json:"deleted,omitzero"`
	}
	Kind2 form.Problem
}

// An event that a group handed out.
type Settlement struct {
	Group    form.ProjectionName `json:"group"`
	Position uint64              `json:"position" api:"min=1"` // Of the event.
	Fence    uint64              `json:"fence" api:"min=1"`    // Of its delivery.
}
