package trial

import (
	"testing"
	"testing/synctest"
	"time"
)

// Rests must neither reduce the tested events nor make the client time out.
func TestBudget_ExcludesRests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const events = 2 * trialNewest
		m := newNode(t)
		for range events {
			m.append(amount("a-1", "Deposited", "1"))
		}
		b := definitionBudget(m.Machine)
		b.restEvery = 0 // work takes no virtual time
		b.rest = func(time.Duration) { time.Sleep(3 * time.Millisecond) }
		got, err := new(Samples).tryDefinition(t.Context(), m.Machine, "account", []byte(accountDefinition), true, b)
		if err != nil || got.Tried != events || b.rested != definitionRestPeriod {
			t.Errorf("tested %d events with rests of %v, %v; want %d and %v", got.Tried, b.rested, err, events, definitionRestPeriod)
		}
	})
}

func TestBudget_LimitsRestsOfRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox, err := NewSandbox(newNode(t).Machine)
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []bool{true, false} {
			if got := definitionBudget(&Draft{Sandbox: sandbox}).rest != nil; got != want {
				t.Errorf("rests after %v = %v, want %v", sandbox.age(), got, want)
			}
			time.Sleep(releaseRestPeriod + time.Second)
		}
	})
}
