package process

import (
	"context"
	"testing"
	"time"
)

// A panic fails one attempt, wherever it happens. Nothing is undone for it.
func TestProcess_Panic(t *testing.T) {
	for _, where := range []string{"function", "step", "undoing"} {
		t.Run(where, func(t *testing.T) {
			broken := true
			pass := func(place string) {
				if broken && place == where {
					panic(Failure("no address"))
				}
			}
			step := func(place string) func(context.Context, *Step) (any, error) {
				return func(context.Context, *Step) (any, error) { pass(place); return nil, nil }
			}
			test := newTest(t, func(p *Process) error {
				OnFailure(p, "Released", step("undoing"))
				pass("function")
				_, _ = Do(p, "Reserved", step("step"))
				return Failure("not paid")
			})
			err := test.Append(about("OrderPlaced"))
			names(t, err, "panic_test.go:")
			names(t, err, "no address")
			broken = false
			ok(t, test.Advance(time.Hour))
			want(t, test, "Begun Reserved Released Ended")
		})
	}
}

// Nobody knows how far the step has come, so a person decides, and reads about the panic.
func TestDoOnce_Panic(t *testing.T) {
	calls := 0
	test := newTest(t, func(p *Process) error {
		_, err := DoOnce(p, "Booked", func(context.Context, *Step) (any, error) {
			calls++
			panic("no seat")
		})
		return err
	})
	names(t, test.Append(about("OrderPlaced")), "nobody knows whether Booked has happened: panic at ")
	names(t, test.Advance(time.Hour), "no seat")
	if calls != 1 {
		t.Errorf("the step was done %d times", calls)
	}
}
