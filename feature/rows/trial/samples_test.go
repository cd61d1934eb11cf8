package trial

import (
	"strings"
	"testing"
)

// A remembered sample replaces only the oldest events, and only for the same definition.
func TestSamples_CoverOnlyWhatWasTried(t *testing.T) {
	m := newNode(t)
	m.append(amount("a-1", "Deposited", "1"))
	_, reached := m.Applied()
	m.append(amount("a-2", "Deposited", `"many"`))

	var samples Samples
	a, err := samples.Begin(t.Context(), m.Machine, []byte(accountDefinition), 0, reached, true)
	if err != nil {
		t.Fatal(err)
	}
	a.Tried = 1000
	samples.remember(a.key, a.trial, reached)
	for definition, want := range map[string]int{accountDefinition: 1001, strings.ReplaceAll(accountDefinition, "balance", "sum"): 2} {
		got, err := samples.Definition(t.Context(), m.Machine, a.gen.Name, []byte(definition))
		if err != nil || got.Tried != want || got.Failed != 1 {
			t.Errorf("got %d events and %d failures, %v; want %d and 1", got.Tried, got.Failed, err, want)
		}
	}
}
