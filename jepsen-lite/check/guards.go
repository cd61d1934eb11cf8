package check

import (
	"encoding/json"
	"fmt"
	"strings"

	"cairn/event"
	"cairn/fsm/projection"
	"cairn/jepsen-lite/history"
)

var guards = checker{
	"guards",
	"No account of the bank was ever below zero. All accepted events pass the guards, and each refused append breaks a guard in a state that the row had between request and response.",
	checkGuards,
}

const (
	codeGuardFailed = "guard-failed"
	codeFoldFailed  = "fold-failed"
)

func checkGuards(v *evidence, _ Options, verdict *Verdict) {
	moves := v.checkBank(verdict)
	guarding := 0
	for _, g := range v.defined().generations {
		if g.Guarding() {
			guarding++
		}
		for _, fault := range g.broken {
			verdict.problem("%s", fault)
		}
	}

	for _, op := range v.appends {
		if op.Outcome != history.Refused || op.Code != codeGuardFailed && op.Code != codeFoldFailed {
			continue
		}
		verdict.Counts[op.Code]++
		if fault := v.unjustified(op); fault != "" {
			verdict.problem("%s was refused (%s), but %s", opName(op), op.Code, fault)
		}
		if ack := v.acknowledgedBefore(op); ack != nil {
			verdict.problem("%s was refused (%s), though its events had been acknowledged to %s", opName(op), op.Code, opName(ack))
		}
	}

	verdict.Detail = fmt.Sprintf("%s of the bank; %s; %s refused by a guard, %s that can't be folded", count(moves, "event"),
		count(guarding, "guarding generation"), count(int(verdict.Counts[codeGuardFailed]), "append"), comma(int(verdict.Counts[codeFoldFailed])))
}

// checkBank sums the accounts of the bank-guarded workload independently of any projection, and reports overdrafts.
func (v *evidence) checkBank(verdict *Verdict) (moves int) {
	balance := map[string]int64{}
	for i := range v.log {
		e := &v.log[i]
		if !strings.HasPrefix(e.Stream, "bank-") {
			continue
		}
		moves++
		var data struct{ Amount *int64 }
		if err := json.Unmarshal(e.Data, &data); err != nil || data.Amount == nil {
			verdict.problem("%s at position %d has no amount: %s", eventName(e), i+1, e.Data)
			continue
		}
		balance[e.Stream] += *data.Amount
		if balance[e.Stream] < 0 {
			verdict.problem("account %q is at %d at version %d, position %d", e.Stream, balance[e.Stream], e.Version, i+1)
		}
	}
	return moves
}

// unjustified returns why the rejection of an append is wrong, or "". The response identifies the row and, for a guard,
// the last event of the state that the guard evaluated. The row must have had that state between request and response,
// and applying the append to it must violate that same guard.
func (v *evidence) unjustified(op *history.Op) string {
	r := op.Refusal
	if r == nil || r.Event < 0 || r.Event >= len(op.Append.Events) {
		return "the response does not identify the event"
	}
	least, most := v.least(op), v.most(op.End)
	candidates := v.defined().inForce(r.Projection, least, max(least, most))
	fault := fmt.Sprintf("projection %q had no active guards at the time", r.Projection)
	for _, g := range candidates {
		if !g.Guarding() {
			continue
		}
		t := trial{evidence: v, g: g, op: op, from: max(least, g.Live), to: min(most, g.until-1)}
		if t.explains() {
			return ""
		}
		fault = fmt.Sprintf("event %d violates no guard for row %q of projection %s in any state from position %d to %d that ended with position %d",
			r.Event, r.Key, r.Projection, t.from, t.to, r.State)
	}
	return fault
}

// trial folds a refused append from every state that its row had between two positions.
type trial struct {
	evidence *evidence
	g        *generation
	op       *history.Op
	from, to uint64
}

// explains reports whether any of those states justifies the rejection. Index -1 is the row before its first event.
func (t *trial) explains() bool {
	r := t.op.Refusal
	states := t.g.rows[r.Key]
	for i := -1; i < len(states); i++ {
		begin := uint64(0)
		end := t.to
		s := rowState{}
		if i >= 0 {
			begin = states[i].position
			s = states[i]
		}
		if i+1 < len(states) {
			end = min(end, states[i+1].position-1)
		}
		begin = max(begin, t.from)
		if begin > end {
			continue
		}
		for _, number := range t.numbers() {
			if t.explainedBy(s, begin, number) {
				return true
			}
		}
	}
	return false
}

// numbers returns the schema versions that the rejected event may have been assigned.
func (t *trial) numbers() []uint32 {
	e := &t.op.Append.Events[t.op.Refusal.Event]
	if e.Schema > 0 {
		return []uint32{e.Schema}
	}
	numbers := []uint32{0}
	for n := uint32(1); n <= t.evidence.defined().at(t.to).Types().Newest(e.Type); n++ {
		numbers = append(numbers, n)
	}
	return numbers
}

// explainedBy reports whether the row's state s, as of position begin, justifies the rejection.
func (t *trial) explainedBy(s rowState, begin uint64, number uint32) bool {
	r := t.op.Refusal
	for place := range r.Event + 1 {
		e := stored(&t.op.Append.Events[place])
		e.Position = begin + uint64(place) + 1
		if e.Schema == 0 {
			e.Schema = number
		}
		if !t.g.Matches(&e) {
			continue
		}
		next, changed, refused, sameRow := t.step(s, &e)
		if place == r.Event {
			return refused != nil && t.fits(*refused, s)
		}
		if !sameRow {
			continue
		}
		if refused != nil {
			return false // then the refusal would name this event
		}
		if changed {
			s.state = next
		}
	}
	return false
}

// refusedFor is the reason for rejecting an event: the violated guard rule, or "" if the fold failed.
type refusedFor struct{ rule string }

// step folds an event of the append into the row, if it belongs to that row.
func (t *trial) step(s rowState, e *event.Event) (next []byte, changed bool, refused *refusedFor, sameRow bool) {
	upcast, err := t.evidence.defined().last().Upcast(t.g.Generation, e)
	if err != nil {
		return nil, false, &refusedFor{}, true
	}
	in := projection.NewInput(upcast)
	key, ok, err := t.g.Key(in)
	if err != nil {
		return nil, false, &refusedFor{}, true
	}
	if !ok || key != t.op.Refusal.Key {
		return nil, false, nil, false
	}
	_, guarded := t.g.Concerns(upcast.Type)
	if s.failed > 0 || guarded && t.g.lost {
		return nil, false, &refusedFor{}, true
	}
	next, changed, violation, err := t.g.Step(s.state, in, true)
	switch {
	case err != nil:
		refused = &refusedFor{}
	case violation != nil:
		refused = &refusedFor{violation.Rule}
	}
	return next, changed, refused, true
}

// fits reports whether the response names this reason and this state.
func (t *trial) fits(found refusedFor, s rowState) bool {
	r := t.op.Refusal
	if t.op.Code == codeFoldFailed {
		return found.rule == ""
	}
	if found.rule == "" || found.rule != r.Guard {
		return false
	}
	return r.State == s.last // the state before the append, whose own events have no positions yet
}
