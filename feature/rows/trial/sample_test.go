package trial

import (
	"errors"
	"fmt"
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

// An index is correct if the rows of either sample have its field.
func TestDefinition_IndexWarningsCoverBothSamples(t *testing.T) {
	const definition = `{"name":"p","init":{},"when":{"Old":"{'old': 1}","New":"{'new': 1}"},"indexes":{"i":[%q]}}`
	synctest.Test(t, func(t *testing.T) {
		m := newNode(t)
		for i := range (trialOldest + trialNewest) / 100 {
			stream, typ := fmt.Sprint("a-", i), "Old"
			if i >= trialOldest/100 {
				typ = "New"
			}
			a := amount(stream, typ, "1")
			for len(a.Events) < 100 {
				a.Events = append(a.Events, amount(stream, typ, "1").Events...)
			}
			m.append(a)
		}
		_, head := m.Applied()

		for field, want := range map[string]int{"old": 0, "new": 0, "misspelled": 1} {
			attempt, err := Begin(t.Context(), m.Machine, fmt.Appendf(nil, definition, field), 0, head, true /* seesDeleted */)
			if err != nil {
				t.Fatal(err)
			}
			attempt.Limit(trialOldest)
			for more := true; more && err == nil; {
				more, err = attempt.Fold(t.Context(), trialTime)
			}
			checked, checkErr := attempt.Check(t.Context())
			if err := errors.Join(err, checkErr); err != nil || len(checked.Warnings) != want || len(attempt.Warnings()) != want {
				t.Errorf("field %s: got warnings %q for a definition and %q for a plan, error %v; want %d each", field, checked.Warnings, attempt.Warnings(), err, want)
			}
		}
	})
}
