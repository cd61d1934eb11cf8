package projection

import (
	"fmt"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

const (
	// maxParts limits the parts into which a projection may split one event.
	maxParts = 1000
	// partsSteps is how many steps a rule may take for all parts of an event. Each part has an equal share,
	// so that the result for a row never depends on other rows.
	partsSteps = 1 << 21
)

// parts iterates over the parts into which a projection splits an event, each of which may update a different row. The
// zero value represents an unsplit event.
type parts struct {
	of    *Projection // projection that split the event, or nil
	all   expr.Value  // list of all parts
	at    int         // index of part in all
	part  expr.Value
	count int   // number of parts
	err   error // why the event could not be split, if that stops its row; see Generation.Key
}

// share returns the step limit for one part.
func (p *parts) share() int { return partsSteps / max(p.count, 1) }

// Parted reports whether an event may have several parts, and so belong to several rows.
func (p *Projection) Parted() bool { return len(p.def.Parts) > 0 }

// Key is Projection.Key, but assigns an event that cannot be split to the row in FailureKey, if there is one. Applying the event
// to that row then fails.
func (g *Generation) Key(in *Input) (key string, ok bool, err error) {
	key, ok, err = g.Projection.Key(in)
	if err == nil || g.FailureKey(in.event) == "" || !g.rulesOf(in.event.Type).folds() {
		return key, ok, err
	}
	in.parts.err = err
	return g.FailureKey(in.event), true, nil
}

// FailureKey returns the row that e stops if its key or its parts cannot be computed, or "" if that is unknown. A failure
// without a row would outlive a deletion of the stream, with the values that its reason quotes.
func (g *Generation) FailureKey(e *event.Event) string {
	if g.byStream && g.firstVersion >= event.ClusterVersionStreamFailures {
		return e.Stream
	}
	return ""
}

// NextPart advances to the event's next part and reports whether there is one. Key must have been called for the
// current part. It always returns false for projections that do not split events.
func (in *Input) NextPart() bool {
	in.at++
	if in.of == nil || in.at >= in.all.Len() {
		in.parts = parts{}
		return false
	}
	in.part = in.all.Element(in.at)
	return true
}

// divide splits the event with p's parts rule, unless it is already split, and selects the first part. ok is false if
// there are no parts.
func (in *Input) divide(p *Projection) (ok bool, err error) {
	if in.of == p {
		return true, nil
	}
	in.parts = parts{of: p}
	typeRules := p.rulesOf(in.event.Type)
	if typeRules.parts == nil {
		if err := in.parse(true, false); err != nil {
			return false, err
		}
		in.all = expr.ListOf(in.members[expr.EventData])
	} else if in.all, err = in.run(typeRules.parts, in.value); err != nil {
		return false, err
	}
	count := in.all.Len()
	switch {
	case in.all.Kind() == expr.Null || in.all.Kind() == expr.List && count == 0:
		return false, nil
	case in.all.Kind() != expr.List:
		err = fmt.Errorf("%s: it is a %s, but must be a list or null", typeRules.parts.path, in.all.Kind())
	case count > maxParts:
		err = fmt.Errorf("%s: it has %d elements, the limit is %d", typeRules.parts.path, count, maxParts)
	default:
		in.part = in.all.Element(0)
		in.count = count
		return true, nil
	}
	in.all = expr.Value{}
	return false, err
}
