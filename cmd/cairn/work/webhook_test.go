package work

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
)

// Uses the example from the Standard Webhooks specification.
func TestWebhook_Signature(t *testing.T) {
	const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	keys, err := webhookKeys(secret + "\nwhsec_" + base64.StdEncoding.EncodeToString(make([]byte, 32)) + "\n")
	if err != nil {
		t.Fatal(err)
	}
	h := newWebhook(t.Context(), "", keys, 1, nil)
	all := strings.Fields(h.sign("msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", []byte(`{"test": 2432232314}`)))
	if len(all) != 2 || all[0] != "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=" || all[1] == all[0] {
		t.Errorf("got %q", all)
	}
	for _, wrong := range []string{"", "secret", "whsec_c2hvcnQ="} {
		if _, err := webhookKeys(wrong); err == nil {
			t.Errorf("%q was taken for a secret", wrong)
		}
	}
}

// An event whose lease was lost is not posted, and does not delay the others.
func TestWebhook_LeaseLost(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("posted") }))
	defer s.Close()
	lost, lose := context.WithCancelCause(t.Context())
	why := errors.New("another worker has it")
	lose(why)
	h := newWebhook(t.Context(), s.URL, nil, 1, nil)
	if err := h.post(lost, &client.Delivery{}); !errors.Is(err, why) || h.pause != 0 {
		t.Errorf("got %v, and others wait %s", err, h.pause)
	}
}

// The status decides the result, even if the response body never ends.
func TestWebhook_EndlessResponseBody(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	defer s.Close()
	h, begun := newWebhook(t.Context(), s.URL, nil, 1, nil), time.Now()
	if err := h.post(t.Context(), &client.Delivery{}); err != nil || time.Since(begun) >= webhookTimeout/2 {
		t.Errorf("after %s: %v", time.Since(begun), err)
	}
}

// While a receiver is down, events wait instead of being parked. An outage is detected from a proxy's status, or from
// failures of several events.
func TestWebhook_Down(t *testing.T) {
	status := http.StatusOK
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
	defer s.Close()
	h := newWebhook(t.Context(), s.URL, nil, 1, nil)
	post := func(code int, position uint64) (waits bool) {
		t.Helper()
		status = code
		h.until, h.pause = time.Time{}, 0
		err := h.post(t.Context(), &client.Delivery{Event: event.Event{Position: position, ID: "a"}})
		if (err == nil) != (code == http.StatusOK) {
			t.Errorf("%d: %v", code, err)
		}
		return h.pause > 0
	}
	for _, code := range []int{408, 425, 429, 502, 503, 504, 507, 520, 524} {
		if !post(code, 1) {
			t.Errorf("%d parks events", code)
		}
	}
	for _, code := range []int{302, 400, 404, 500} {
		if post(http.StatusOK, 9) || post(code, 1) || post(code, 1) {
			t.Errorf("%d for one event has all wait", code)
		}
		if !post(code, 2) || !post(code, 1) {
			t.Errorf("%d for all events parks them", code)
		}
		if post(422, 3) || post(code, 1) {
			t.Errorf("%d has all wait although the receiver works", code)
		}
	}
}

// When an operator ends a pause that the webhook endpoint requested, the other waiting events are also delivered.
func TestWebhook_PauseEnded(t *testing.T) {
	h := newWebhook(t.Context(), "", nil, 1, func(_ context.Context, position uint64) bool { return position == 7 })
	h.pollInterval, h.until, h.asked = time.Millisecond, time.Now().Add(time.Hour), 7
	if !h.ready(&client.Delivery{Event: event.Event{Position: 8}}) || !h.until.IsZero() {
		t.Error("the pause goes on")
	}
}
