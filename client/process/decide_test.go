package process

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/client/internal/clienttest"
	"cairn/event"
)

// expiry expires hold-7 if that stream is empty. It calls meanwhile between its read and its append.
func expiry(meanwhile func()) client.Decider[bool] {
	return client.Decider[bool]{
		Streams: []string{"hold-7"},
		Fold: func(ended *bool, _ *event.Event) error {
			*ended = true
			return nil
		},
		Decide: func(ended *bool) ([]event.Event, error) {
			if *ended {
				return nil, nil
			}
			meanwhile()
			return []event.Event{{Type: "Expired"}}, nil
		},
	}
}

func TestDecide_CommitsOnlyOnItsState(t *testing.T) {
	for paidIn, want := range map[string]string{"hold-7": "Paid", "hold-8": "Expired"} {
		var test *Test
		var expired bool
		pay := func() { clienttest.NoError(t, test.cluster.Add(event.Event{Stream: paidIn, Type: "Paid"})) }
		test = newTest(t, func(p *Process) (err error) {
			expired, err = Decide(p, "Checked", expiry(pay))
			return err
		})
		clienttest.NoError(t, test.Append(clienttest.OrderEvent("OrderPlaced")))
		if got := clienttest.EventTypes(test.Events("hold-7")); got != want || expired != (want == "Expired") {
			t.Errorf("payment in %s: got %s and the result %t, want %s", paidIn, got, expired, want)
		}
	}
}

func TestDecide_EndlessConflictsAreVisible(t *testing.T) {
	var test *Test
	d := expiry(func() { clienttest.NoError(t, test.cluster.Add(event.Event{Stream: "hold-7", Type: "Viewed"})) })
	d.Tries, d.Fold = 2, func(*bool, *event.Event) error { return nil }
	test = newTest(t, func(p *Process) error {
		_, err := Decide(p, "Checked", d)
		return err
	})
	wantError(t, test.Append(clienttest.OrderEvent("OrderPlaced")), "each of 2 tries")
}

func TestDecide_Row(t *testing.T) {
	d := client.Decider[bool]{Row: client.RowKey{Projection: "holds", Key: "hold-7"}, Decide: expiry(func() {}).Decide}
	test := newTest(t, func(p *Process) error {
		_, err := Decide(p, "Checked", d)
		return err
	})
	clienttest.NoError(t, test.SetRow("holds", "hold-7", false))
	clienttest.NoError(t, test.Append(clienttest.OrderEvent("OrderPlaced")))
	if got := clienttest.EventTypes(test.Events("hold-7")); got != "Expired" {
		t.Errorf("got %q, want Expired", got)
	}
}

func TestDecide_NeedsItsOwnType(t *testing.T) {
	test := newTest(t, func(p *Process) error {
		_, err := Decide(p, "Expired", expiry(func() {}))
		return err
	})
	wantError(t, test.Append(clienttest.OrderEvent("OrderPlaced")), "a type of its own")
	want(t, test, "")
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want one with %q", err, want)
	}
}

// withoutTimeouts makes the node report clusterVersion and omit timed_out.
func withoutTimeouts(test *Test, clusterVersion uint32) {
	test.worker.report = func(ctx context.Context, d *client.Delivery, r *api.ProcessReport) (api.ProcessReply, error) {
		reply, err := test.report(ctx, d, r)
		reply.ClusterVersion = clusterVersion
		for i := range reply.Past { // a Test delivers each outcome by a replay
			reply.Past[i].TimedOut = false
		}
		return reply, err
	}
}

// Only an old node may leave a timeout unmarked, and such a node must not receive a deciding step.
func TestWait_UnmarkedTimeout(t *testing.T) {
	for clusterVersion, want := range map[uint32]string{0: "requires cluster version 10", 10: "without an event, a row or a timeout"} {
		test := newTest(t, func(p *Process) (err error) {
			if p.WaitFor(0, "PaymentReceived") == nil {
				_, err = Decide(p, "Checked", expiry(func() {}))
			}
			return err
		})
		withoutTimeouts(test, clusterVersion)
		wantError(t, test.Append(clienttest.OrderEvent("OrderPlaced")), want)
	}
}

func TestSleepUntil_OnlyRelativeDeadlineMoves(t *testing.T) {
	for isAbsolute, want := range map[bool]string{true: "Reminded@10", false: "Reminded@14"} {
		d := newDiary(t, func(_ *diary, p *Process) error {
			p.Wait("PaymentReceived")
			return nil
		})
		clienttest.NoError(t, d.test.Advance(4*day))
		d.deploy(func(d *diary, p *Process) error {
			d.do(p, "Inserted")
			deadline := p.Now().Add(10 * day)
			if isAbsolute {
				deadline = time.Unix(0, p.Begun.Time).Add(10 * day)
			}
			p.SleepUntil(deadline)
			d.do(p, "Reminded")
			p.Wait("PaymentReceived")
			return nil
		})
		clienttest.NoError(t, d.test.Append(clienttest.OrderEvent("OrderCancelled")))
		clienttest.NoError(t, d.test.Advance(20*day))
		if !slices.Contains(d.did, want) {
			t.Errorf("absolute %t: got %v, want %s", isAbsolute, d.did, want)
		}
	}
}

func TestStep_PositionIncludesEarlierEvents(t *testing.T) {
	var got uint64
	test := newTest(t, func(p *Process) error {
		for range 2 {
			_, err := Do(p, "Reserved", func(_ context.Context, s *Step) (struct{}, error) {
				got, s.Also = s.Position, slices.Repeat([]event.Event{{Stream: "stock", Type: "Taken"}}, 10)
				return struct{}{}, nil
			})
			clienttest.NoError(t, err)
		}
		return nil
	})
	clienttest.NoError(t, test.Append(clienttest.OrderEvent("OrderPlaced")))
	if want := test.Events("stock")[9].Position; got < want {
		t.Errorf("the second step got position %d, want at least %d", got, want)
	}
}
