package bank

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// Change is a way to change the representation.
type Change string

// These are the changes that a release combines.
const (
	Rename Change = "rename" // a new type name
	Chain  Change = "chain"  // two renames of one type
	Unit   Change = "unit"   // a smaller unit, such as cents
	Move   Change = "move"   // another field for the amount
	Recast Change = "recast" // a new name, unit and field in one schema version
	Forget Change = "forget" // a move whose author forgets to update the projections
	Index  Change = "index"  // another index for the list page
	Rule   Change = "rule"   // a projection rule for a type that never occurs
)

// Changes lists all changes. The common ones are repeated, so that they are drawn more often.
var Changes = []Change{Rename, Rename, Rename, Rename, Chain, Unit, Unit, Unit, Move, Move, Recast, Forget, Index, Rule}

const (
	maxIndexes = 8
	maxScale   = 1e10 // keeps all sums exact in floating point
)

// Options restricts a random release.
type Options struct {
	Changes []Change
	Kinds   []Kind
	// Stepwise uses 'schema put' and 'projection apply' instead of 'apply'.
	Stepwise bool
	// Atomic means that 'apply' activates a folder at one position, so projections need only the latest versions.
	Atomic bool
	// Pinned means that projections record their schema versions, so unchanged rules adopt a new unit only if their file states it.
	Pinned bool
}

// Step is one CLI command. Neither its success nor its refusal may change a business result.
type Step struct {
	Args  []string // to be run in the folder that After writes
	After *Definitions
}

// Apply returns the step that releases all of d.
func (d *Definitions) Apply() Step { return Step{[]string{"apply", "--yes", "-f", "."}, d} }

// Release is a sequence of steps, which ends at the first refusal.
type Release struct {
	Summary string
	Steps   []Step
}

// draft is a release under construction.
type draft struct {
	random       *rand.Rand
	before, next *Definitions
	separate     bool // schemas and projections take effect at different positions
	forgotten    bool // the projections stay as they are
	pinned       bool // see Options.Pinned
}

// Release returns a random release that follows d.
func (d *Definitions) Release(random *rand.Rand, o Options) Release {
	r := draft{random: random, before: d, next: d.clone(), separate: o.Stepwise || !o.Atomic, pinned: o.Pinned}
	count := 1 + random.IntN(4)
	if o.Stepwise {
		count = 1
	}
	var summary []string
	for i := 0; i < count && !r.forgotten; i++ {
		change := Pick(random, o.Changes...)
		kind := Pick(random, o.Kinds...)
		switch {
		case change == Forget && i > 0: // an earlier change may be a new unit, which an unchanged projection adopts
			change = Move
		case change == Forget && o.Stepwise && kind == Booked: // 'schema put' may stop the rows of a projection without guards
			change = Move
		case change == Recast && r.separate: // the projections would need rules for both names
			change = Move
		}
		summary = append(summary, r.change(change, kind))
	}

	if !r.forgotten {
		r.editProjections()
	}
	if o.Stepwise {
		return Release{summary[0], r.steps()}
	}
	if random.IntN(2) == 0 {
		r.next.work = r.next.Code().Forms
	}
	return Release{strings.Join(summary, ", "), []Step{r.next.Apply()}}
}

// change makes one change, and describes it.
func (r *draft) change(change Change, kind Kind) string {
	switch {
	case change == Index:
		r.next.indexes = min(r.next.indexes+1, maxIndexes)
		return "index accounts"
	case change == Rule:
		name := Pick(r.random, Projections...)
		s := r.next.sources[name]
		s.unused++
		r.next.sources[name] = s
		return "rule " + name
	case change == Chain:
		return r.change(Rename, kind) + ", " + r.change(Rename, kind)
	case kind == Scanned, r.next.Form(kind).Scale >= maxScale:
		change = Rename
	}

	if !r.next.HasSchema(kind) {
		r.next.addFirstSchema(kind, kind != Scanned && r.random.IntN(3) == 0)
		if kind == Scanned && r.random.IntN(3) == 0 {
			r.next.latest(kind).registration["schema"] = object{"type": "object"} // the author overlooks that the type is binary
		}
	}
	form := r.next.Form(kind)
	number := len(r.next.schemas[kind]) + 1
	if change == Rename || change == Recast {
		form.Type = fmt.Sprint(r.next.original(kind).Type, number)
	}
	if change == Unit || change == Recast {
		form.Scale *= 100
	}

	// Rules for two versions can tell the units apart only by their fields.
	keepsField := change == Rename || change == Unit && (!r.separate || kind == Booked)
	if !keepsField {
		field := fmt.Sprint("sum", number)
		form.Path = Pick(r.random, []string{field}, []string{field, "value"})
	}
	r.next.addVersion(kind, form, r.random.IntN(2) == 0)
	r.forgotten = change == Forget
	return fmt.Sprint(change, " ", kind)
}

// editProjections updates the projections that read changed data, and some of the others.
func (r *draft) editProjections() {
	for _, name := range Projections {
		old := r.next.sources[name]
		if old.stated != nil && r.separate {
			continue // it keeps receiving the stated version
		}
		edited := source{forms: r.next.Code().Forms, earlier: map[Kind][]Form{}, unused: old.unused}
		needed := false
		for _, kind := range summed[name] {
			needed = needed || edited.amount(kind) != source{forms: old.forms}.amount(kind)
			if r.separate {
				edited.earlier[kind] = r.passedForms(kind)
			}
		}
		if name == "ledger" && (old.stated != nil || r.statesUnit()) {
			latest := r.next.latest(Booked)
			edited.stated = map[string]uint32{latest.Type: latest.Number}
			needed = needed || old.stated == nil
		}
		if needed || r.random.IntN(2) == 0 {
			r.next.sources[name] = edited
		}
	}
}

// statesUnit decides whether the ledger starts to state its schema version. Most authors do that once the unit has changed.
func (r *draft) statesUnit() bool {
	hasLeftEuros := r.next.Form(Booked).Scale != 1
	return r.pinned && !r.separate && hasLeftEuros && r.random.IntN(4) > 0
}

// added returns the schema versions of a kind that the release adds.
func (r *draft) added(kind Kind) []version { return r.next.schemas[kind][len(r.before.schemas[kind]):] }

// passedForms returns the forms that are the latest at some time during the release.
func (r *draft) passedForms(kind Kind) []Form {
	forms := []Form{r.before.Form(kind)}
	for _, v := range r.added(kind) {
		forms = append(forms, v.form)
	}
	return slices.CompactFunc(forms, Form.sameData)
}

// steps splits a single change into one command per definition. Projections must accept new data before it arrives, but
// can use a new name only after the rename.
func (r *draft) steps() []Step {
	var steps []Step
	current := r.before
	putSchemas := func() {
		for _, kind := range Kinds {
			for _, v := range r.added(kind) {
				current = current.clone()
				current.schemas[kind] = append(slices.Clip(current.schemas[kind]), v)
				args := []string{"schema", "put", v.Type, fmt.Sprint(v.Number), "-f", v.file()}
				steps = append(steps, Step{Args: args, After: current})
			}
		}
	}

	applyProjections := func() {
		for _, name := range Projections {
			if current.projection(name).String() == r.next.projection(name).String() {
				continue
			}
			current = current.clone()
			current.sources[name] = r.next.sources[name]
			current.indexes = r.next.indexes // the accounts come first
			args := []string{"projection", "apply", "-f", projectionFile(name)}
			steps = append(steps, Step{Args: args, After: current})
		}
	}
	if maps.EqualFunc(r.before.Code().Forms, r.next.Code().Forms, Form.sameData) {
		putSchemas()
		applyProjections()
	} else {
		applyProjections()
		putSchemas()
	}
	return steps
}
