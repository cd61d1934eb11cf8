package bank

import (
	"fmt"
	"slices"
	"strings"
)

// Projections lists the names of the projections, without their prefix.
var Projections = []string{"accounts", "freezes", "totals", "ledger", "fees"}

// FeeTooHigh is the message of the guard that rejects some timers.
const FeeTooHigh = "the fee is too high"

// summed lists the kinds whose amounts each projection reads.
var summed = map[string][]Kind{"accounts": {Deposited, Withdrawn}, "totals": {Deposited}, "ledger": {Booked}, "fees": {FeeDue}}

// Projection is the definition of a projection.
type Projection struct {
	Name  string `json:"name"`
	Match struct {
		Category string   `json:"category,omitempty"`
		Types    []string `json:"types,omitempty"`
	} `json:"match"`
	Key     string              `json:"key,omitempty"`
	Init    object              `json:"init"`
	When    map[string]string   `json:"when"`
	Guards  map[string][]guard  `json:"guards,omitempty"`
	Indexes map[string][]string `json:"indexes,omitempty"`
	Schemas map[string]uint32   `json:"schemas,omitempty"`
}

type guard struct {
	Rule    string `json:"rule"`
	Message string `json:"message"`
}

// String returns the parts that releases change, in a comparable form.
func (p Projection) String() string {
	return fmt.Sprint(slices.Sorted(slices.Values(p.Match.Types)), p.When, p.Guards, p.Indexes)
}

// source is what the author of a projection knew at its last edit.
type source struct {
	forms   map[Kind]Form
	earlier map[Kind][]Form   // forms that the rules also accept, because the schemas are released separately
	unused  int               // number of rules for types that never occur
	stated  map[string]uint32 // schema versions that the file states
}

// amount returns the expression for an event's amount. It is in euros, except that the ledger keeps the event's unit.
func (s source) amount(kind Kind) string {
	read := func(f Form) string {
		value := "event.data." + strings.Join(f.Path, ".")
		if kind == Booked {
			return value
		}
		return Scaled(value, f.Scale, 1)
	}
	expression := read(s.forms[kind])
	for _, f := range s.earlier[kind] {
		if f.Path[0] != s.forms[kind].Path[0] {
			expression = fmt.Sprintf("(has(event.data.%s) ? %s : %s)", f.Path[0], read(f), expression)
		}
	}
	return expression
}

// LedgerScale returns the units per euro in the ledger's rows. They are those of the schema version that its file states,
// or else of the one that the cluster has recorded for it, or else of the latest.
func (d *Definitions) LedgerScale(recorded map[string]uint32) int {
	pins := d.sources["ledger"].stated
	if pins == nil {
		pins = recorded
	}
	if len(pins) == 0 {
		return d.Form(Booked).Scale
	}
	for _, v := range slices.Backward(d.schemas[Booked]) {
		if pins[v.Type] == v.Number {
			return v.form.Scale
		}
	}
	return 1 // the version before the first schema
}

func projectionFile(name string) string { return "projections/" + name + ".json" }

func indexName(n int) string { return fmt.Sprint("by_balance_", n) }

func (d *Definitions) projection(name string) Projection {
	s := d.sources[name]
	typ := func(kind Kind) string { return s.forms[kind].Type }
	p := Projection{Name: d.Prefix + name, Init: object{"balance": 0}, When: map[string]string{}, Schemas: s.stated}
	for _, kind := range summed[name] {
		p.When[typ(kind)] = "{'balance': state.balance + " + s.amount(kind) + "}"
	}
	switch name {
	case "accounts":
		p.Match.Category = d.Prefix + "account"
		p.When[typ(Withdrawn)] = "{'balance': state.balance - " + s.amount(Withdrawn) + "}"
		p.Guards = map[string][]guard{typ(Withdrawn): {{"state.balance >= " + s.amount(Withdrawn), "insufficient funds"}}}
		p.Indexes = map[string][]string{indexName(1): {"balance"}}
		for n := 2; n <= d.indexes; n++ {
			p.Indexes[indexName(n)] = []string{"number(balance)"}
		}
	case "freezes":
		// Withdrawals and refunds are named only inside expressions.
		p.Match.Category = d.Prefix + "account"
		p.Init = object{"frozen": false, "refunds": 0}
		p.When[typ(Frozen)] = "{'frozen': true}"
		p.When[typ(Thawed)] = "{'frozen': false}"
		if d.typeTest%2 == 1 {
			p.When["*"] = "{'refunds': state.refunds + (" + d.isType(typ(Refunded)) + " ? 1 : 0)}"
		}
		p.Guards = map[string][]guard{"*": {{"!state.frozen || !(" + d.isType(typ(Withdrawn)) + ")", "the account is frozen"}}}
	case "totals":
		p.Match.Types = []string{typ(Deposited), typ(Scanned)}
		p.Key = "'all'"
		p.Init["scans"] = 0
		p.When[typ(Scanned)] = "{'scans': state.scans + 1}"
	case "ledger":
		p.Match.Category = d.Prefix + "ledger"
	case "fees":
		p.Match.Category = d.Prefix + "fee"
		p.Guards = map[string][]guard{typ(FeeDue): {{s.amount(FeeDue) + " <= 50", FeeTooHigh}}}
	}
	for n := range s.unused {
		unused := fmt.Sprint(d.Prefix, "Unused", n)
		p.When[unused] = "{'unused': true}"
		if p.Match.Types != nil {
			p.Match.Types = append(p.Match.Types, unused)
		}
	}
	return p
}

// isType returns an expression that is true for the events of one type.
func (d *Definitions) isType(name string) string {
	switch d.typeTest {
	case 0, 1:
		return fmt.Sprintf("event.type in ['%s', 'Sent']", name)
	case 2, 3:
		return fmt.Sprintf("event.type == '%s'", name)
	}
	return fmt.Sprintf("event.type.endsWith('%s')", strings.TrimPrefix(name, d.Prefix))
}
