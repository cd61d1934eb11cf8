package expr

import (
	"strings"
	"testing"
)

// BenchmarkEngines compares the versions of the expression engine on typical account expressions, and on numbers too large for
// the short representation.
func BenchmarkEngines(b *testing.B) {
	const state = `{"balance":1234.56,"amount":99.95,"count":41,"long":0.3333333333333333333333333333333333,"big":12345678901234567890}`
	for _, source := range []string{
		"state.count + 1", "state.balance + state.amount", "state.balance >= state.amount", "state.balance * 1.19", "state.balance / 3",
		"state.long + state.amount", "state.long * state.long", "string(state.balance)",
	} {
		for name, engine := range map[string]int{"doubles": Doubles, "decimals": Decimals} {
			b.Run(source+"/"+name, func(b *testing.B) {
				p, err := Compile(engine, source, "state")
				if err != nil {
					b.Fatal(err)
				}
				s, err := Parse([]byte(state))
				if err != nil {
					b.Fatal(err)
				}
				b.ReportAllocs()
				for b.Loop() {
					if _, err := p.Eval(s); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// BenchmarkStep measures the most expensive evaluation steps. None should take much more than 100 ns.
func BenchmarkStep(b *testing.B) {
	const element = `1.234567890123456789012345678901234e-300`
	state, err := Parse([]byte(`{"t":"2026-01-31T09:30:00Z","l":[` + strings.Repeat(element+",", 9999) + element + `]}`))
	if err != nil {
		b.Fatal(err)
	}
	for _, source := range []string{
		"state.l.map(x, -x)", "state.l.map(x, x + 1)", "state.l.map(x, x * x)", "state.l.map(x, 1 / x)", "state.l.map(x, x < 1)",
		"state.l.map(x, math.floor(x))", "state.l.map(x, string(x))", "state.l.map(x, '%f %e'.format([x, x]))", "state.l.sort()",
		"state.l.map(x, 1 / 3)", "state.l.map(x, 5e17 / 2)", "state.l.map(x, timestamp(state.t))", "state.l.map(x, string(timestamp(state.t)))",
	} {
		b.Run(source, func(b *testing.B) {
			p, err := Compile(Newest, source, "state")
			if err != nil {
				b.Fatal(err)
			}
			steps := 0
			for b.Loop() {
				_, took, _ := p.EvalWithin(maxWork, state)
				steps += min(took, maxWork)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(steps), "ns/step")
		})
	}
}
