package httpapi

import (
	"compress/gzip"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"cairn/event"
)

// checkProfile checks that an answer is a whole profile with a kind of samples.
func checkProfile(t *testing.T, a answer, samples string) {
	t.Helper()
	a.check(t, 200)
	packed, err := gzip.NewReader(strings.NewReader(a.body))
	if err != nil {
		t.Fatal(err)
	}
	if profile, err := io.ReadAll(packed); err != nil || !strings.Contains(string(profile), samples) {
		t.Errorf("no profile of %s: %v", samples, err)
	}
}

func TestProfiles_ForAdmins(t *testing.T) {
	ts := serve(t, filled(1))
	admin, reader := ts.token(t, "admin", event.Rights{Admin: true}), ts.token(t, "reader", event.Rights{Read: []string{"*"}})
	ts.require()
	for name, samples := range map[string]string{"heap": "inuse_space", "allocs": "alloc_space", "goroutine": "goroutine"} {
		checkProfile(t, ts.get("/debug/pprof/"+name, admin), samples)
	}
	ts.get("/debug/pprof/profile").check(t, 401)
	ts.get("/debug/pprof/profile", reader).check(t, 403)
	ts.get("/debug/pprof/cmdline", admin).check(t, 404)
	for _, wrong := range []string{"profile?seconds=0", "profile?seconds=3601", "heap?seconds=1", "goroutine?debug=2"} {
		ts.get("/debug/pprof/"+wrong, admin).check(t, 400)
	}
}

func TestProfiles_ProcessorTime(t *testing.T) {
	store := filled(1)
	s := newTestServer(t, store)
	s.http.WriteTimeout = 500 * time.Millisecond // which the profile outlasts
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ts := serveOn(t, store, s, l, nil)
	checkProfile(t, ts.get("/debug/pprof/profile?seconds=1"), "nanoseconds")
}

// Of two requests for a profile of an hour, one is refused. The other one ends with the server.
func TestProfiles_OneAtATime(t *testing.T) {
	ts := serve(t, filled(1))
	answers := make(chan answer, 2)
	for range cap(answers) {
		go func() { answers <- ts.get("/debug/pprof/profile?seconds=3600") }()
	}
	(<-answers).check(t, 503, "another profile")
	ts.node.End()
	(<-answers).check(t, 503, "ended the profile early")
}
