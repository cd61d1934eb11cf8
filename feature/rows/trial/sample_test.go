package trial

import (
	"testing"
	"testing/synctest"
)

// The events that a dry run tests must not depend on the speed of the machine, which is unlimited in virtual time.
func TestDefinition_SamplesByCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newNode(t)
		deposit := func(n int) {
			for range n / 100 {
				a := amount("a-1", "Deposited", "1")
				for len(a.Events) < 100 {
					a.Events = append(a.Events, amount("a-1", "Deposited", "1").Events...)
				}
				m.append(a)
			}
		}
		deposit(trialOldest)
		m.append(amount("a-skipped", "Deposited", `"many"`))
		deposit(trialNewest)
		m.append(amount("a-newest", "Deposited", `"many"`))

		got, err := Definition(t.Context(), m.Machine, "account", []byte(accountDefinition))
		if err != nil || got.Tried != trialOldest+trialNewest {
			t.Errorf("tested %d events, %v; want %d", got.Tried, err, trialOldest+trialNewest)
		}
		if len(got.Stops) != 1 || got.Stops[0].Key != "a-newest" {
			t.Errorf("stopped rows = %+v, want only a-newest", got.Stops)
		}
	})
}
