package projection

import (
	"errors"
	"fmt"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// An event is folded into a projection in two steps. Key computes which row it belongs to. Step then checks the guards
// against that row's state, merges the result of the "when" rule into the state, and deletes the row if the "ends" rule
// holds. Neither touches storage: the caller reads and writes the row.

// Input is one event in the form that expressions read. All projections share it. Data and meta are
// parsed only if an expression reads them.
type Input struct {
	event      *event.Event
	budget     *Budget // if nil, only the per-evaluation limit applies
	value      expr.Value
	members    [12]expr.Value // backing array of value, in the order of expr.EventNames
	data, meta bool           // whether the event's data and metadata have been parsed
	dataErr    error
	metaErr    error
	steps      int // of all evaluations since Reset
	runner     expr.Runner
	isDeferred bool // the state of the current evaluation may have deferred members
	parts
	selective
}

// NewInput prepares an event for Key and Step. The event must not change while the Input is used.
// One goroutine may use the Input.
func NewInput(e *event.Event) *Input { return NewInputWithin(e, nil) }

// NewInputWithin is NewInput with a budget for Key and Step. When it is used up, they fail with
// ErrBudget. With nil, only each evaluation has a limit.
func NewInputWithin(e *event.Event, b *Budget) *Input {
	in := new(Input)
	in.Reset(e, b)
	return in
}

// Type returns the type of the event.
func (in *Input) Type() string { return in.event.Type }

// Reset sets in to what NewInputWithin returns, and reuses its memory.
func (in *Input) Reset(e *event.Event, b *Budget) {
	in.members = expr.EventMembers(e)
	in.begin(e, b)
}

// begin is Reset for a caller that sets the members of the event.
func (in *Input) begin(e *event.Event, b *Budget) {
	in.bind(e.History)
	in.event = e
	in.budget = b
	in.data = false
	in.meta = false
	in.dataErr = nil
	in.metaErr = nil
	in.steps = 0
	in.parts = parts{}
}

// bind makes in.value refer to in.members, and sets event.history.
func (in *Input) bind(isHistory bool) {
	if in.value.Kind() == expr.Null {
		in.value = expr.MapOf(expr.EventNames, in.members[:])
	}
	in.value = in.value.WithHistory(isHistory)
}

// run evaluates a program. The first of its variables is the event, in.value. A map that it returns is valid until the next call.
func (in *Input) run(p *program, values ...expr.Value) (expr.Value, error) {
	if err := in.parse(p.needData, p.ofMeta); err != nil {
		return expr.Value{}, err
	}
	maxSteps := in.budget.most()
	if p.ofPart {
		values = append(append(make([]expr.Value, 0, 3), values...), in.part) // stays on the stack
		maxSteps = min(maxSteps, in.share())
	}
	if in.isDeferred {
		maxSteps = expr.DeferredSteps(maxSteps)
	}

	v, steps, err := in.runner.EvalWithin(p.Program, maxSteps, values...)
	in.steps += steps
	if budgetErr := in.budget.spend(steps); budgetErr != nil {
		return expr.Value{}, budgetErr
	}
	if err != nil && p.ofPart && steps > in.share() {
		err = fmt.Errorf("the evaluation takes more than %d steps, the share of one of %d parts", in.share(), in.count)
	}
	if err != nil {
		return expr.Value{}, fmt.Errorf("%s: %w", p.path, err)
	}
	return v, nil
}

// parse parses data and meta of the event if they are needed.
func (in *Input) parse(needData, needMeta bool) error {
	if needData && !in.data {
		if err := in.budget.spend(textSteps(in.event.Data)); err != nil {
			return err
		}
		in.data = true
		if in.event.ContentType == "" {
			in.members[expr.EventData], in.dataErr = expr.Parse(in.event.Data)
		}
	}
	if needMeta && !in.meta {
		if err := in.budget.spend(textSteps(in.event.Meta)); err != nil {
			return err
		}
		in.meta = true
		in.members[expr.EventMeta], in.metaErr = expr.ParseMeta(in.event.Meta)
	}
	if needData && in.dataErr != nil {
		return fmt.Errorf("event.data: %w", in.dataErr)
	}
	if needMeta && in.metaErr != nil {
		return fmt.Errorf("event.meta: %w", in.metaErr)
	}
	return nil
}

// Key returns the row key for an event, or for its current part (see NextPart). The event must match p. ok is false if
// it belongs to no row. An error, which may be ErrBudget, means that the key cannot be computed and the event cannot be
// applied.
func (p *Projection) Key(in *Input) (key string, ok bool, err error) {
	in.nameFor(p)
	if p.Parted() {
		if ok, err := in.divide(p); err != nil || !ok {
			return "", false, err
		}
	}
	if p.byStream {
		return in.event.Stream, true, nil
	}

	v, err := in.run(p.code().key, in.value)
	if err != nil {
		return "", false, err
	}
	switch {
	case v.Kind() == expr.Null:
		return "", false, nil
	case v.Kind() != expr.String:
		return "", false, fmt.Errorf("key: it is a %s, but must be a string or null", v.Kind())
	case v.Text() == "" || len(v.Text()) > MaxKey:
		return "", false, fmt.Errorf("key: it has %d bytes, but must have 1 to %d", len(v.Text()), MaxKey)
	}
	return v.Text(), true, nil
}

// Violation describes a guard that evaluated to false.
type Violation struct {
	Guard         int // index in the guards of the event's type followed by the guards of "*"
	Rule, Message string
}

// Step applies one event to a row. state is the row's canonical JSON, or nil if the row does not exist. next is the new
// state, or nil if the event deleted the row. If no rule changes the row, changed is false and next is state.
//
// If guards is true, the guards are evaluated first. If one is violated, Step returns it in v and does not apply the
// event.
//
// The error is ErrBudget or an evaluation failure. Its text is stored in the row, so it must be the same on every node
// and must never change.
func (p *Projection) Step(state []byte, in *Input, guards bool) (next []byte, changed bool, v *Violation, err error) {
	var t Transition
	v, err = p.StepInto(&t, state, in, guards)
	if v != nil || err != nil {
		return nil, false, v, err
	}
	return t.Next, t.Changed, nil, nil
}

// Transition is the effect of one event on a row.
type Transition struct {
	Next    []byte // see Step
	Changed bool
	// Before and After are the values of the two states if Changed is true. After is not parsed from Next, so it may contain
	// timestamps and durations, and is suitable only for Index.AppendEntry.
	Before, After expr.Value
}

// StepInto is like Step, but also provides the states as values, so that the caller need not parse them again. t is valid
// only if both results are nil.
func (p *Projection) StepInto(t *Transition, state []byte, in *Input, guards bool) (v *Violation, err error) {
	*t = Transition{Next: state, Before: p.init}
	typeRules := p.rulesOf(in.event.Type)
	if !typeRules.folds() && (!guards || len(typeRules.guards) == 0) {
		return nil, nil
	}
	if in.parts.err != nil {
		return nil, in.parts.err
	}
	if err := in.budget.spend(2 * textSteps(state)); err != nil { // for reading the state and writing the next one
		return nil, err
	}

	in.nameFor(p)
	if state != nil {
		t.Before, err = expr.Parse(state)
		if err != nil {
			return nil, fmt.Errorf("the row: %w", err)
		}
	}
	if guards {
		if v, err := violated(typeRules.guards, in, t.Before); v != nil || err != nil {
			return v, err
		}
	}

	t.After = t.Before
	if typeRules.when != nil {
		t.Changed = true
		t.Next, t.After, err = in.change(typeRules.when, t.Before)
		if err != nil {
			return nil, err
		}
	}
	if typeRules.ends == nil || t.Next == nil {
		return nil, nil
	}
	ended, err := in.holds(typeRules.ends, t.After)
	if ended {
		t.Next = nil
		t.Changed = true
	}
	return nil, err
}

// change returns the state after an event, as JSON and as a value.
func (in *Input) change(when *program, before expr.Value) (next []byte, after expr.Value, err error) {
	patch, err := in.run(when, in.value, before)
	if err != nil {
		return nil, after, err
	}
	next, after, err = patched(before, patch, in.budget)
	if err != nil && !errors.Is(err, ErrBudget) {
		err = fmt.Errorf("%s: %w", when.path, err)
	}
	return next, after, err
}

// holds evaluates a rule that must be true or false.
func (in *Input) holds(rule *program, state expr.Value) (bool, error) {
	v, err := in.run(rule, in.value, state)
	if err != nil {
		return false, err
	}
	if v.Kind() != expr.Bool {
		return false, fmt.Errorf("%s: it is a %s, but must be true or false", rule.path, v.Kind())
	}
	return v.Truth(), nil
}

func violated(guards []guard, in *Input, state expr.Value) (*Violation, error) {
	for i, g := range guards {
		holds, err := in.holds(g.holds, state)
		if err != nil {
			return nil, err
		}
		if !holds {
			message := g.Message
			if message == "" {
				message = "this does not hold: " + g.Rule
			}
			return &Violation{Guard: i, Rule: g.Rule, Message: message}, nil
		}
	}
	return nil, nil
}

// patched merges a patch into a state. null changes nothing.
func patched(state, patch expr.Value, b *Budget) ([]byte, expr.Value, error) {
	switch patch.Kind() {
	case expr.Null:
	case expr.Map:
		var visited int
		var err error
		state, visited, err = expr.Merge(state, patch)
		if budgetErr := b.spend(visited); budgetErr != nil {
			return nil, state, budgetErr
		}
		if err != nil {
			return nil, state, err
		}
	default:
		return nil, state, fmt.Errorf("it is a %s, but must be a map (a merge patch) or null", patch.Kind())
	}

	next, err := state.AppendJSON(make([]byte, 0, 256), MaxState)
	if err != nil {
		return nil, state, fmt.Errorf("the row: %w", err)
	}
	return next, state, b.spend(textSteps(next))
}
