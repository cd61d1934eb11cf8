package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
)

// received is an event as a receiver got it.
type received struct{ ID, Source, Type string }

// An event that the group has taken back is not posted, and the others don't wait for it.
func TestWebhook_Lost(t *testing.T) {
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

// The status of an answer counts, however long its text goes on.
func TestWebhook_AnswerGoesOn(t *testing.T) {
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

// A receiver gets the events of a stream in order, each until it takes it. What it refuses for good is
// parked.
func TestGroupPush(t *testing.T) {
	n := newTestNode(t)
	t.Setenv("CAIRN_WEBHOOK_SECRET", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
	keys, err := webhookKeys("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
	if err != nil {
		t.Fatal(err)
	}
	signer := newWebhook(t.Context(), "", keys, 1, nil)
	var mu sync.Mutex
	var got []string
	ids := map[string]string{}
	answers := map[string][]int{"1": {500, 302, 200}, "2": {422}, "3": {429, 503, 204}, "5": {410}}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		body, _ := io.ReadAll(r.Body)
		id, timestamp := r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp")
		if r.Header.Get("webhook-signature") != signer.sign(id, timestamp, body) || strings.Contains(id, ".") {
			t.Errorf("it is not signed: %v", r.Header)
		}
		var e received
		if err := json.Unmarshal(body, &e); err != nil || r.Header.Get("Content-Type") != "application/cloudevents+json" || e.Type != "OrderPlaced" {
			t.Errorf("got %s: %v", body, err)
		}
		if ids[e.ID] != "" && ids[e.ID] != id {
			t.Errorf("event %s has the ids %s and %s", e.ID, ids[e.ID], id)
		}
		ids[e.ID] = id
		got = append(got, e.ID)
		status := http.StatusOK
		if left := answers[e.ID]; len(left) > 0 {
			status, answers[e.ID] = left[0], left[1:]
		}
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, "because\nof this")
	}))
	defer s.Close()
	n.Now = func() int64 { return time.Now().UnixNano() }
	n.ok(t, "", "group", "put", "mailer", "--category", "order")
	for i, stream := range []string{"order-a", "order-b", "order-c", "order-a"} {
		n.append(event.Event{Stream: stream, Type: "OrderPlaced", ID: string(rune('1' + i))})
	}
	parked := func() string { return n.ok(t, "", "group", "parked", "mailer") }
	count := func(id string) (times int) {
		mu.Lock()
		defer mu.Unlock()
		for _, one := range got {
			if one == id {
				times++
			}
		}
		return times
	}
	n.work(t, func() bool { return count("4") == 1 && count("3") == 3 && parked() != "" }, "group", "push", "mailer", s.URL, "--parallel", "2")
	if count("1") != 3 || count("2") != 1 || got[len(got)-1] != "4" && got[len(got)-1] != "3" {
		t.Errorf("got %q", got)
	}
	if text := parked(); !strings.Contains(text, `"reason":"422 Unprocessable Entity because of this"`) || strings.Count(text, "\n") != 1 {
		t.Errorf("parked are %s", text)
	}
	n.append(event.Event{Stream: "order-d", Type: "OrderPlaced", ID: "5"})
	if code, _, errs := n.run(t, "", "group", "push", "mailer", s.URL); code != exitUsage || !strings.Contains(errs, "410 Gone") {
		t.Errorf("exit %d, %s", code, errs)
	}
	if show := n.ok(t, "", "group", "show", "mailer", "-o", "text"); !strings.Contains(show, "0 in flight, 1 waiting") {
		t.Errorf("got %s", show)
	}
}

// While a receiver is down, its events wait and are not parked. A proxy in front of it says so, or several events fail.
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

// A receiver can ask for a long pause. It is said until when, and a person can end it.
func TestGroupPush_LongPause(t *testing.T) {
	n := newTestNode(t)
	n.Now = func() int64 { return time.Now().UnixNano() }
	t.Setenv("CAIRN_WEBHOOK_SECRET", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
	asked := 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if asked++; asked == 1 {
			w.Header().Set("Retry-After", "60000")
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer s.Close()
	n.ok(t, "", "group", "put", "mailer")
	n.append(event.Event{Stream: "order-a", Type: "OrderPlaced", ID: "1"})
	ended := false
	done := n.isDone(t)
	_, errs := n.work(t, func() bool {
		if show := n.ok(t, "", "group", "show", "mailer", "-o", "text"); !ended && strings.Contains(show, "waits for a retry") {
			ended = true
			n.ok(t, "", "group", "retry", "mailer", "--all")
		}
		return ended && done()
	}, "group", "push", "mailer", s.URL)
	if !strings.Contains(errs, "no event is posted before 2") || !strings.Contains(errs, "'cairn group retry mailer --all'") {
		t.Errorf("got %s", errs)
	}
}

// Other events learn that a person has ended the pause, too.
func TestWebhook_PauseEnded(t *testing.T) {
	h := newWebhook(t.Context(), "", nil, 1, func(_ context.Context, position uint64) bool { return position == 7 })
	h.pollInterval, h.until, h.asked = time.Millisecond, time.Now().Add(time.Hour), 7
	if !h.ready(&client.Delivery{Event: event.Event{Position: 8}}) || !h.until.IsZero() {
		t.Error("the pause goes on")
	}
}
