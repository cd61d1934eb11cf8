package main

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/cmd/cairn/cli"
	"cairn/event"
)

// received is an event as the webhook endpoint received it.
type received struct{ ID, Source, Type string }

// A webhook receives a stream's events in order, with retries. Events that it rejects permanently are parked.
func TestGroupPush(t *testing.T) {
	n := newTestNode(t)
	t.Setenv("CAIRN_WEBHOOK_SECRET", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
	key, err := base64.StdEncoding.DecodeString("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var got []string
	ids := map[string]string{}
	answers := map[string][]int{"1": {500, 302, 200}, "2": {422}, "3": {429, 503, 204}, "5": {410}}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		body, _ := io.ReadAll(r.Body)
		id, timestamp := r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp")
		mac := hmac.New(sha256.New, key)
		fmt.Fprintf(mac, "%s.%s.%s", id, timestamp, body)
		if r.Header.Get("webhook-signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) || strings.Contains(id, ".") {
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
	if code, _, errs := n.run(t, "", "group", "push", "mailer", s.URL); code != cli.ExitUsage || !strings.Contains(errs, "410 Gone") {
		t.Errorf("exit %d, %s", code, errs)
	}
	if show := n.ok(t, "", "group", "show", "mailer", "-o", "text"); !strings.Contains(show, "0 in flight, 1 waiting") {
		t.Errorf("got %s", show)
	}
}

// A webhook endpoint can request a long pause. The command reports its end time, and an operator can end it early.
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
