package release

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"cairn/client"
)

const busyDetail = "the node has reached its limit of concurrent release dry runs"

// busyTransport rejects POST requests until a given time, as a node does that runs too many dry runs.
type busyTransport struct {
	http.RoundTripper
	until time.Time
	lose  bool // the node receives the next request, but its response is lost
}

func (b *busyTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodPost || time.Now().After(b.until) {
		return b.RoundTripper.RoundTrip(r)
	}
	if b.lose {
		b.lose = false
		resp, err := b.RoundTripper.RoundTrip(r)
		if err != nil {
			return nil, err
		}
		return nil, errors.Join(io.ErrUnexpectedEOF, resp.Body.Close())
	}
	w := httptest.NewRecorder()
	w.WriteHeader(http.StatusServiceUnavailable)
	fmt.Fprintf(w, `{"type":"urn:cairn:error:overloaded","status":503,"detail":%q}`, busyDetail)
	return w.Result(), nil
}

// busyPlans runs test with a plan that changes the limit of the projection orders to 7, on a node that is overloaded for a minute.
// The plan is submitted once as a release, and once as a single step.
func busyPlans(t *testing.T, test func(*testing.T, shop, *Plan)) {
	for name, isRelease := range map[string]bool{"release": true, "single step": false} {
		t.Run(name, func(t *testing.T) {
			withShop(t, newest, func(t *testing.T, s shop) {
				s.must(s.apply(1, orders(1)))
				busy := &busyTransport{RoundTripper: s.HTTP1.Transport}
				c, err := client.New(client.Config{Nodes: []string{s.URL}, Fixed: true, Transport: busy, RetryFor: 10 * time.Second})
				s.must(err)
				set := s.load(schemasThrough(1), total("orders", "event.stream", 1, 7))
				plan, err := NewPlan(t.Context(), c, newest, set, Consent{StopRows: isRelease})
				s.must(err)
				busy.until = time.Now().Add(time.Minute)
				test(t, s, plan)
			})
		})
	}
}

func TestApply_WaitsForOverloadedNode(t *testing.T) {
	busyPlans(t, func(t *testing.T, s shop, plan *Plan) {
		var reasons []string
		progress := quiet
		progress.Waiting = func(reason string) { reasons = append(reasons, reason) }
		s.must(plan.Apply(t.Context(), progress))
		s.Get("/v1/projections/orders").Check(t, 200, "= 7")
		if !slices.Equal(reasons, []string{busyDetail}) {
			t.Errorf("Apply reported the waits %q, want the node's reason once", reasons)
		}
	})
}

func TestApply_KeepsChangeMadeWhileWaiting(t *testing.T) {
	busyPlans(t, func(t *testing.T, s shop, plan *Plan) {
		progress := quiet
		progress.Waiting = func(string) { s.must(s.apply(1, total("orders", "event.stream", 1, 9))) }
		if err := plan.Apply(t.Context(), progress); !errors.Is(err, errConcurrent) {
			t.Errorf("Apply returned %v, want it to report the other deployment's change", err)
		}
		s.Get("/v1/projections/orders").Check(t, 200, "= 9")
	})
}

// A new call would have a new idempotency key, and could undo a rollback of the release that the lost response confirmed.
func TestApply_DoesNotRepeatUnknownOutcome(t *testing.T) {
	withShop(t, newest, func(t *testing.T, s shop) {
		busy := &busyTransport{RoundTripper: s.HTTP1.Transport}
		c, err := client.New(client.Config{Nodes: []string{s.URL}, Fixed: true, Transport: busy, RetryFor: 10 * time.Second})
		s.must(err)
		plan, err := NewPlan(t.Context(), c, newest, s.load(schemasThrough(1), orders(1)), Consent{})
		s.must(err)
		busy.until = time.Now().Add(time.Minute)
		busy.lose = true
		s.wantError(plan.Apply(t.Context(), quiet), "not known whether the release was staged")
	})
}

func TestApply_StopsWaitingAtDeadline(t *testing.T) {
	busyPlans(t, func(t *testing.T, s shop, plan *Plan) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		s.wantError(plan.Apply(ctx, quiet), busyDetail)
		s.Get("/v1/projections/orders").Check(t, 200, "= 500")
	})
}
