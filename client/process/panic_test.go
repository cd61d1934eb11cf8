package process

import (
	"context"
	"testing"
	"time"

	"cairn/client/internal/clienttest"
)

// A panic anywhere fails one attempt and triggers no compensation.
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
			err := test.Append(clienttest.OrderEvent("OrderPlaced"))
			clienttest.ErrorContains(t, err, "panic_test.go:")
			clienttest.ErrorContains(t, err, "no address")
			clienttest.ErrorContains(t, err, map[string]string{"step": "Reserved: ", "undoing": "Released: "}[where]+"panic at")
			broken = false
			clienttest.NoError(t, test.Advance(time.Hour))
			want(t, test, "Begun Reserved Released Ended")
		})
	}
}

// The step's outcome is unknown, so the workflow is parked with the panic as its reason.
func TestDoOnce_Panic(t *testing.T) {
	calls := 0
	test := newTest(t, func(p *Process) error {
		_, err := DoOnce(p, "Booked", func(context.Context, *Step) (any, error) {
			calls++
			panic("no seat")
		})
		return err
	})
	clienttest.ErrorContains(t, test.Append(clienttest.OrderEvent("OrderPlaced")), "nobody knows whether Booked has happened: panic at ")
	clienttest.ErrorContains(t, test.Advance(time.Hour), "no seat")
	if calls != 1 {
		t.Errorf("the step was done %d times", calls)
	}
}
