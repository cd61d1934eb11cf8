// Package shop describes the application that the release checker deploys and rolls back: the versions of its definitions,
// the ordinary edits between them, and a model that predicts its results. It performs no requests.
//
// The projection "wallets" has a balance per stream and limits each withdrawal. The projection "customers" sums
// withdrawals across streams and limits that total.
package shop

import (
	"fmt"
	"slices"

	"cairn/jepsen-lite/releases/bank"
)

type object = map[string]any

// Edit is an ordinary change to the definitions. None loses data, so a cluster must accept each.
type Edit string

// These are the edits.
const (
	Tighten  Edit = "tighten"  // lowers the limits of both guards
	Loosen   Edit = "loosen"   // raises them
	Message  Edit = "message"  // corrects their messages
	Rule     Edit = "rule"     // adds a rule for a new type
	Count    Edit = "count"    // adds a field to the rows, which needs no further event data
	Index    Edit = "index"    // adds an index
	Optional Edit = "optional" // adds an optional field to the events
	Field    Edit = "field"    // renames the field of the amount
	Cents    Edit = "cents"    // moves events and rows to cents
	Stated   Edit = "stated"   // moves events to cents, while the projections state that they keep their version
	Enum     Edit = "enum"     // forbids cheques, which the history contains
	Positive Edit = "positive" // forbids an amount of zero, likewise
	Upcast   Edit = "upcast"   // moves to cents with a wrong factor; see [Version.Corrected]
)

// Edits lists all edits. The most dangerous one is repeated, so that it is drawn more often.
var Edits = []Edit{Tighten, Loosen, Message, Rule, Count, Index, Optional, Field, Cents, Cents, Cents, Stated, Enum, Positive, Upcast}

// Projections lists the names of the projections, without their prefix.
var Projections = []string{"wallets", "customers"}

// Kinds lists the kinds of events that have schemas. Their versions always change together.
var Kinds = []bank.Kind{bank.Deposited, bank.Withdrawn}

// Version is one version of the definitions and of the code that is written for them. It is immutable.
type Version struct {
	Prefix string
	// SingleLimit and TotalLimit are the limits of the guards, in euros.
	SingleLimit, TotalLimit int

	schemas        []schema
	statedSchema   int // the schema version that the projections state; zero means that they are written for the latest
	edits          []Edit
	ignoresRefunds bool
	hasEdition     bool
}

// New returns the first version.
func New(prefix string, hasEdition bool) Version {
	return Version{Prefix: prefix, hasEdition: hasEdition, SingleLimit: 500, TotalLimit: 1000, schemas: []schema{{field: "amount", scale: 1}}}
}

// Has reports whether an edit has been made.
func (v Version) Has(e Edit) bool { return slices.Contains(v.edits, e) }

// Admits reports whether an edit can follow v. Each edit is made once, and so is the move to cents.
func (v Version) Admits(e Edit) bool {
	if e == Cents || e == Stated || e == Upcast {
		return v.latest().scale == 1
	}
	return !v.Has(e)
}

// Edit returns the version after an edit.
func (v Version) Edit(e Edit) Version {
	v.edits = append(slices.Clip(v.edits), e)
	next := v.latest()
	next.edit = e
	switch e {
	case Tighten:
		v.SingleLimit -= 50
		v.TotalLimit -= 100
		return v
	case Loosen:
		v.SingleLimit += 80
		v.TotalLimit += 200
		return v
	case Message, Rule, Count, Index:
		return v
	case Optional:
		next.hasCoupon = true
	case Field:
		next.field = "sum"
	case Cents, Upcast:
		next.scale = 100
	case Stated:
		next.scale = 100
		v.statedSchema = len(v.schemas)
	case Enum:
		next.forbidsCheques = true
	case Positive:
		next.forbidsZero = true
	}
	v.schemas = append(slices.Clip(v.schemas), next)
	return v
}

// correction is the edit that must follow Upcast.
const correction Edit = "correction"

// Corrected returns the version that corrects the factor of the edit [Upcast], which must be the last one.
func (v Version) Corrected() Version { return v.Edit(correction) }

// HasWrongUpcast reports whether the edit [Upcast] still awaits its correction.
func (v Version) HasWrongUpcast() bool { return v.Has(Upcast) && !v.Has(correction) }

// IgnoringRefunds returns v with a rule that ignores refunds explicitly, which must precede a rollback of the edit [Rule].
func (v Version) IgnoringRefunds() Version {
	v.ignoresRefunds = true
	return v
}

// Schema returns the number of the latest schema version.
func (v Version) Schema() int { return len(v.schemas) }

func (v Version) latest() schema { return v.schemas[len(v.schemas)-1] }

// projected returns the schema version that the projections are written for.
func (v Version) projected() schema {
	if v.statedSchema > 0 {
		return v.schemas[v.statedSchema-1]
	}
	return v.latest()
}

// RowScale returns the units per euro in rows.
func (v Version) RowScale() int { return v.projected().scale }

// Serves reports whether the rows of v must be available to the decisions of some code: it is pinned to their unit, or is
// listed among their readers.
func (v Version) Serves(code Version) bool {
	isListed := v.statedSchema > 0 && code.Schema() <= v.Schema()
	return isListed || code.latest().scale == v.RowScale()
}

// Type returns the event type of a kind.
func (v Version) Type(kind bank.Kind) string { return v.Prefix + string(kind) }

// Code returns application code that pins the latest schema versions.
func (v Version) Code() bank.Code {
	c := bank.Code{Prefix: v.Prefix, Forms: map[bank.Kind]bank.Form{}, Pins: map[string]uint32{}}
	c.Forms[bank.Refunded] = bank.Form{Type: v.Type(bank.Refunded), Path: []string{"amount"}, Scale: 1}
	for _, kind := range Kinds {
		c.Forms[kind] = bank.Form{Type: v.Type(kind), Path: []string{v.latest().field}, Scale: v.latest().scale}
		c.Pins[v.Type(kind)] = uint32(v.Schema())
	}
	return c
}

// SchemaFile returns the path of a schema version in the definitions folder.
func (v Version) SchemaFile(kind bank.Kind, number int) string {
	return fmt.Sprintf("schemas/%s/%d.json", v.Type(kind), number)
}

// Files returns the content of the definitions folder.
func (v Version) Files() bank.Files {
	files := bank.Files{}
	if v.hasEdition {
		files["cairn.yaml"] = object{"edition": 2027}
	}
	for _, kind := range Kinds {
		for number := 1; number <= v.Schema(); number++ {
			files[v.SchemaFile(kind, number)] = v.registration(number)
		}
	}
	for _, name := range Projections {
		files["projections/"+name+".json"] = v.Projection(name)
	}
	return files
}

// message returns the message of a projection's guard.
func (v Version) message(projection string) string {
	if v.Has(Message) {
		return "above the limit for " + projection
	}
	return "above teh limit for " + projection
}

// Projection returns the definition of one of the Projections.
func (v Version) Projection(name string) map[string]any {
	amount := "event.data." + v.projected().field
	refund := fmt.Sprint("event.data.amount * ", v.RowScale())
	initial := object{"balance": 0}
	count := ""
	if v.Has(Count) {
		initial["withdrawals"] = 0
		count = ", 'withdrawals': state.withdrawals + 1"
	}
	when := object{v.Type(bank.Withdrawn): "{'balance': state.balance - " + amount + count + "}"}
	types := []string{v.Type(bank.Withdrawn)}
	if v.Has(Rule) {
		when[v.Type(bank.Refunded)] = "{'balance': state.balance + " + refund + "}"
		types = append(types, v.Type(bank.Refunded))
	}
	if v.ignoresRefunds {
		when[v.Type(bank.Refunded)] = "{}"
		types = append(types, v.Type(bank.Refunded))
	}

	guard := object{"message": v.message(name)}
	p := object{"name": v.Prefix + name, "init": initial, "when": when, "guards": object{v.Type(bank.Withdrawn): []object{guard}}}
	if name == "wallets" {
		p["match"] = object{"category": v.Prefix + "wallet"}
		when[v.Type(bank.Deposited)] = "{'balance': state.balance + " + amount + "}"
		guard["rule"] = fmt.Sprint(amount, " <= ", v.SingleLimit*v.RowScale())
	} else {
		p["match"] = object{"types": types}
		p["key"] = "event.data.customer"
		guard["rule"] = fmt.Sprint(amount, " - state.balance <= ", v.TotalLimit*v.RowScale())
	}
	if v.Has(Index) {
		p["indexes"] = object{"by_balance": []string{"balance"}}
	}
	if v.statedSchema > 0 {
		p["schemas"], p["readers"] = v.statements(when)
	} else if v.hasEdition && v.Schema() > 1 {
		v.statedSchema = v.Schema()
		p["schemas"], _ = v.statements(when)
	}
	return p
}

// statements returns the schema versions and the readers of a projection with the given rules. All code knows that the
// rows have stayed in euros.
func (v Version) statements(when object) (schemas map[string]int, readers map[string][]int) {
	schemas = map[string]int{}
	readers = map[string][]int{}
	for _, kind := range Kinds {
		typ := v.Type(kind)
		if when[typ] == nil {
			continue
		}
		schemas[typ] = v.statedSchema
		for number := v.statedSchema; number <= v.Schema(); number++ {
			readers[typ] = append(readers[typ], number)
		}
	}
	return schemas, readers
}
