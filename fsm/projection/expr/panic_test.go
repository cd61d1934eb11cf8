package expr

import "testing"

// A panic in the evaluator becomes a deterministic error and does not affect the next evaluation.
func TestEval_Panics(t *testing.T) {
	p, err := Compile(Newest, "state.map(k, state[k])", "state")
	if err != nil {
		t.Fatal(err)
	}
	state, err := Parse([]byte(`{"a":1}`))
	if err != nil {
		t.Fatal(err)
	}
	whole := p.root.run
	var runner Runner
	p.root.run = func(f *frame) (Value, error) {
		if _, err := whole(f); err != nil {
			return Value{}, err
		}
		f.args = append(f.args, state)
		panic("a fault")
	}
	_, took, err := runner.EvalWithin(p, maxWork, state)
	const text = "column 1: the expression can't be evaluated, because of a fault in Cairn"
	if err == nil || err.Error() != text {
		t.Errorf("got %v, want %s", err, text)
	}
	if took <= 0 {
		t.Errorf("it took %d steps", took)
	}
	p.root.run = func(f *frame) (Value, error) {
		if len(f.args) > 0 {
			t.Error("the arguments of the interrupted evaluation remain")
		}
		return whole(f)
	}
	if v, _, err := runner.EvalWithin(p, maxWork, state); err != nil || v.Kind() != List {
		t.Errorf("then got %v, %v", v.Kind(), err)
	}
}
