package projection

import (
	"errors"

	"cairn/event"
)

// An event that is imported already erased changes no row, and most guards cannot judge it without its payload. Its tags
// still reach workflows, consumer groups and conditions, so a guard that forbids one of them applies. A guard that only
// requires a tag does not, because an import may have lost that tag together with the data.

// ForbiddenTags returns the guard that forbids the tags of an erased event, and the key of the event's row. The violation
// is nil if there is none. It considers only guards that read neither the payload nor the row, and that the event would
// satisfy without tags. The only error is ErrBudget.
func (p *Projection) ForbiddenTags(e *event.Event, budget *Budget) (key string, v *Violation, err error) {
	if len(e.Tags) == 0 || !p.match.Matches(e) || p.Parted() || p.code().key.readsPayload() {
		return "", nil, nil
	}
	withoutTags := *e
	withoutTags.Tags = nil
	tagged := NewInputWithin(e, budget)
	untagged := NewInputWithin(&withoutTags, budget)
	untagged.nameFor(p)

	key, hasRow, err := p.Key(tagged)
	if err != nil || !hasRow {
		return "", nil, onlyBudget(err)
	}
	guards := p.rulesOf(e.Type).guards
	for i, g := range guards {
		if !g.holds.Reads("event", "tags") || g.holds.readsPayload() || g.holds.readsState() {
			continue
		}
		v, err := violated(guards[i:i+1], tagged, p.init)
		tagsAreCause := false
		if v != nil {
			tagsAreCause, err = untagged.holds(g.holds, p.init)
		}
		if tagsAreCause {
			v.Guard = i
			return key, v, nil
		}
		if err := onlyBudget(err); err != nil {
			return "", nil, err
		}
	}
	return "", nil, nil
}

func (p *program) readsPayload() bool { return p.needData || p.ofMeta }

// onlyBudget drops the error of an expression that cannot judge an erased event. It keeps ErrBudget, because an append
// could otherwise evade a guard by exhausting its budget.
func onlyBudget(err error) error {
	if errors.Is(err, ErrBudget) {
		return err
	}
	return nil
}
