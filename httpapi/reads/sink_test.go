package reads

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"cairn/fsm/access"
)

// Each way to write waits for the read barrier itself, and sends nothing if the barrier has failed.
func TestSink_AwaitsBarrier(t *testing.T) {
	ts := serve(t, newNode(t))
	writes := map[string]func(*sink) error{"push": (*sink).push, "endPage": (*sink).endPage, "finish": (*sink).finish}
	outcomes := []struct {
		confirmed bool
		status    int
		body      string
		err       error
	}{
		{confirmed: true, status: http.StatusOK, body: "event\n"},
		{confirmed: false, err: errUnconfirmed},
	}
	for name, write := range writes {
		for _, want := range outcomes {
			w := httptest.NewRecorder()
			x, _ := ts.Begin(w, httptest.NewRequest(http.MethodGet, "/v1/events", nil), false)
			x.Caller = access.Anybody
			rounds := 0
			s := newSink(x, func() bool {
				rounds++
				return want.confirmed
			})
			s.open()
			s.out.B = append(s.out.B, "event\n"...)

			if err := errors.Join(write(&s), s.drain()); !errors.Is(err, want.err) {
				t.Errorf("%s: got error %v, want %v", name, err, want.err)
			}
			if x.Status != want.status || w.Body.String() != want.body {
				t.Errorf("%s: got response %d %q, want %d %q", name, x.Status, w.Body, want.status, want.body)
			}
			if err := s.confirm(); !errors.Is(err, want.err) || rounds != 1 {
				t.Errorf("confirm after %s: got %v and %d rounds, want %v and 1", name, err, rounds, want.err)
			}
			s.release()
			x.End()
		}
	}
}
