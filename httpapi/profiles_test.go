package httpapi_test

import (
	"compress/gzip"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/apitest"
)

// checkProfile checks that a response is a complete profile with the given sample type.
func checkProfile(t *testing.T, a apitest.Answer, samples string) {
	t.Helper()
	a.Check(t, 200)
	packed, err := gzip.NewReader(strings.NewReader(a.Body))
	if err != nil {
		t.Fatal(err)
	}
	if profile, err := io.ReadAll(packed); err != nil || !strings.Contains(string(profile), samples) {
		t.Errorf("no profile of %s: %v", samples, err)
	}
}

func TestProfiles_ForAdmins(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(1))
	admin, reader := ts.Token(t, "admin", event.Rights{Admin: true}), ts.Token(t, "reader", event.Rights{Read: []string{"*"}})
	ts.Require()
	for name, samples := range map[string]string{"heap": "inuse_space", "allocs": "alloc_space", "goroutine": "goroutine"} {
		checkProfile(t, ts.Get("/debug/pprof/"+name, admin), samples)
	}
	ts.Get("/debug/pprof/profile").Check(t, 401)
	ts.Get("/debug/pprof/profile", reader).Check(t, 403)
	ts.Get("/debug/pprof/cmdline", admin).Check(t, 404)
	for _, wrong := range []string{"profile?seconds=0", "profile?seconds=3601", "heap?seconds=1", "goroutine?debug=2"} {
		ts.Get("/debug/pprof/"+wrong, admin).Check(t, 400)
	}
}

func TestProfiles_ProcessorTime(t *testing.T) {
	store := apitest.Filled(1)
	s := apitest.NewHandler(t, store)
	s.SetWriteTimeout(500 * time.Millisecond) // shorter than the profile
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ts := apitest.ServeOn(t, store, s, l, nil)
	checkProfile(t, ts.Get("/debug/pprof/profile?seconds=1"), "nanoseconds")
}

// One of two concurrent CPU profiles is rejected. The other ends at shutdown.
func TestProfiles_OneAtATime(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(1))
	answers := make(chan apitest.Answer, 2)
	for range cap(answers) {
		go func() { answers <- ts.Get("/debug/pprof/profile?seconds=3600") }()
	}
	(<-answers).CheckProblem(t, 503, api.CodeOverloaded)
	ts.RequestNode().End()
	(<-answers).CheckProblem(t, 503, api.CodeTimeout)
}
