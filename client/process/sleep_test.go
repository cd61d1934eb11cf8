package process

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"cairn/client/internal/clienttest"
)

// A deploy inserts a wait, a delay and a step at a random place. Both ways to write a delay must behave alike.
func TestSleepUntil_EqualsSleep(t *testing.T) {
	history := func(seed uint64, sleep func(*Process, time.Duration)) []string {
		rng := rand.New(rand.NewPCG(seed, 0))
		days := func() time.Duration { return time.Duration(1+rng.IntN(20)) * day }
		delays := []time.Duration{days(), days(), days(), days()}
		version := func(inserted int) func(*diary, *Process) error {
			return func(d *diary, p *Process) error {
				for i, step := range []string{"A", "B", "C"} {
					if d.do(p, step); i == inserted {
						p.Wait("PaymentReceived")
						sleep(p, delays[3])
						d.do(p, "New")
					}
					sleep(p, delays[i])
				}
				d.do(p, "Last")
				return nil
			}
		}
		d := newDiary(t, version(-1))
		clienttest.NoError(t, d.test.Advance(days()))
		clienttest.NoError(t, d.test.Append(clienttest.OrderEvent("PaymentReceived")))
		clienttest.NoError(t, d.test.Advance(days()/4))
		d.deploy(version(rng.IntN(3)))
		clienttest.NoError(t, d.test.Advance(200*day))
		return d.did
	}
	for seed := range uint64(300) {
		got := history(seed, func(p *Process, d time.Duration) { p.SleepUntil(p.Now().Add(d)) })
		if want := history(seed, (*Process).Sleep); !slices.Equal(got, want) {
			t.Errorf("seed %d: got %v, want %v", seed, got, want)
		}
	}
}
