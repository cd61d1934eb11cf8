package projection

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

func compiledFrom(t rapid.TB, engine int, definition map[string]any) *Projection {
	t.Helper()
	text, _ := json.Marshal(definition)
	d, err := ParseDefinition("p", text)
	if err != nil {
		t.Fatal(err)
	}
	p, err := Compile(d, engine)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// checkAdvance applies events with Advance and with Step, and returns the number of errors. They must have the same results.
func checkAdvance(t rapid.TB, p *Projection, events []event.Event) (failures int) {
	t.Helper()
	var want []byte
	var state State
	var in Input
	for i := range events {
		next, _, _, wantErr := p.Step(want, NewInput(&events[i]), false)
		if wantErr == nil {
			want = next
		} else {
			failures++
		}
		in.Select(p, &events[i])
		_, err := p.Advance(&state, &in)
		shown := state // the copy keeps the deferred members of the original
		if got := shown.JSON(); !bytes.Equal(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Fatalf("%s, event %d: got %s and %v, want %s and %v", p.def.Canonical(), i, got, err, want, wantErr)
		}
	}
	return failures
}

// Rules cannot tell that members of a state have no text yet.
func TestAdvance_MatchesStep(t *testing.T) {
	values := []string{
		"state.a + 1", "state.a + event.data.x", "state.b * event.data.x", "state.a - state.b", "state.a / 8", "state.b / 3", "state.a % 7", "-state.b",
		"event.position", "event.time", "event.time - timestamp(state.t)", "state.t", "string(state.a)", "string(state.t)", "[state.a, state.t]",
		"type(state.t) == string ? 1 : 2", "state.a == state.b", "int(state.b)", "size(string(state['t']))", "state.?t.orValue(0)", "size(state)",
	}
	rapid.Check(t, func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
		pick := func(all ...string) string { return all[rng.IntN(len(all))] }
		rule := func() string {
			return fmt.Sprintf("{'a': %s, '%s': %s}", pick(values[:9]...), pick("b", "t", "t", "u"), pick(pick(values...), "event.time"))
		}
		p := compiledFrom(t, expr.Doubles+rng.IntN(expr.Newest), map[string]any{
			"init": map[string]any{"a": 1, "b": 2.5, "t": "2020-01-01T00:00:00Z"},
			"when": map[string]string{"A": rule(), "B": rule()},
			"ends": map[string]string{"C": pick("false", "type(state.t) != string", "state.a > 100")},
		})
		events := make([]event.Event, 30)
		for i := range events {
			data := fmt.Appendf(nil, `{"x":%s}`, pick("1", "0", "-2.50", "0.1", "1000", "0.00001", "1e7", "99999999999999"))
			events[i] = event.Event{Position: uint64(i + 1), Time: rng.Int64(), Type: pick("A", "A", "B", "C"), Data: data}
		}
		checkAdvance(t, p, events)
	})
}

// A number with a text takes more steps than a computed one, so the limit must be judged with the text.
func TestAdvance_MatchesStepLimit(t *testing.T) {
	p := compiledFrom(t, Engine, map[string]any{
		"init": map[string]any{"n": 100_000_000_000_000},
		"when": map[string]string{"*": "{'n': state.n + (event.data.all(a, event.data.all(b, state.n + state.n > 0)) ? 1 : 0)}"},
	})
	var events []event.Event
	for length := 150; length < 250; length += 2 {
		events = append(events, event.Event{Data: []byte("[]")}, event.Event{Data: []byte("[0" + strings.Repeat(",0", length) + "]")})
	}
	if failures := checkAdvance(t, p, events); failures == 0 || failures == len(events)/2 {
		t.Errorf("%d events exceed the limit, want some of the long ones", failures)
	}
}

// BenchmarkAdvance measures the two steps of a replay for one event: packing its input, and applying that to a row.
func BenchmarkAdvance(b *testing.B) {
	p := compiledFrom(b, Engine, map[string]any{
		"init": map[string]int{"items": 0, "total": 0},
		"when": map[string]string{"Added": "{'region': event.data.region, 'items': state.items + 1, 'total': state.total + event.data.cost, 'updated': event.time}"},
	})
	e := &event.Event{Stream: "order-1", Type: "Added", Time: 1e18, Data: []byte(`{"line":"c22857e27f4a7c15","customer":"c4647","region":"region-47",` +
		`"shelves":["a100","b129"],"quantity":3,"tax":393,"cost":8167,"price":{"amount":10701,"currency":"EUR"},"description":"a large white towel"}`)}
	g := &Generation{Projection: p}
	var router Router
	var packed []byte
	pack := func() {
		e.Position++
		if err := router.Route(g, e); err != nil || router.Pack(p) != nil {
			b.Fatalf("the event is not packed: %v", err)
		}
		packed = router.AppendPacked(packed[:0], 0)
	}
	b.Run("pack", func(b *testing.B) {
		for b.Loop() {
			pack()
		}
	})
	b.Run("apply", func(b *testing.B) {
		pack()
		var in Input
		var state State
		for b.Loop() {
			in.Unpack(p, string(packed))
			if _, err := p.Advance(&state, &in); err != nil {
				b.Fatal(err)
			}
		}
	})
}
