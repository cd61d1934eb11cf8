package admin_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/cluster/membership"
	"cairn/event"
	"cairn/httpapi/apitest"
	"cairn/internal/testutil/eventually"
)

// One response lists everything that needs an operator, filtered by the caller's permissions.
func TestAttention(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Get("/v1/attention").Check(t, 200, `{"entries":[]}`)
	ts.Do("PUT", "/v1/projections/carts", `{"match":{"category":"cart"},"init":{"n":0},"when":{"Added":"{'n': state.n + event.data.n}"}}`, apitest.IsJSON).Check(t, 202, `"live"`)
	ts.Store.AddEvents(event.Event{Stream: "cart-1", Type: "Added", Data: []byte(`{"n":"two"}`)})
	ts.Do("PUT", "/v1/groups/mailer", `{"match":{"category":"cart"},"start":"beginning"}`, apitest.IsJSON).Check(t, 201)
	eventually.True(t, "the row is stopped", func() bool { return strings.Contains(ts.Get("/v1/projections/carts").Body, `"failed":1`) })
	ts.RequestNode().Decisions.Add(1)
	a := ts.Get("/v1/attention?consistency=local")
	a.Check(t, 200, `"kind":"stopped"`, `"projection":"carts"`, `"rows":{"failed":1}`, `"failure":{"key":"cart-1"`)
	lease := ts.Post("/v1/groups/mailer/lease", `{"worker":"ann"}`)
	lease.Check(t, 200)
	fence := regexp.MustCompile(`"fence":(\d+)`).FindStringSubmatch(lease.Body)[1]
	position := regexp.MustCompile(`"position":(\d+)`).FindStringSubmatch(lease.Body)[1]
	ts.Post("/v1/groups/mailer/settle", `{"results":[{"position":`+position+`,"fence":`+fence+`,"result":"park","reason":"a secret"}]}`).Check(t, 200, `"status":200`)
	ts.RequestNode().Decisions.Add(1)
	a = ts.Get("/v1/attention")
	a.Check(t, 200, `"kind":"parked"`, `"reason":"a secret"`, `"events":1`)
	cause := regexp.MustCompile(`"cause":"(\w+)"`).FindStringSubmatch(a.Body)[1]
	ts.Get("/v1/groups/mailer/parked?cause="+cause).Check(t, 200, `"position":`+position)
	ts.Get("/v1/groups/mailer/parked?cause=another").Check(t, 200, `{"parked":[]}`)
	ts.Get("/v1/events/"+position+"/groups").Check(t, 200, `"state":"parked"`, `"reason":"a secret"`)
	reader := ts.Token(t, "reader", event.Rights{Read: []string{"*"}})
	mailer := ts.Token(t, "mailer", event.Rights{Work: []string{"mailer"}})
	ts.Require()
	for _, path := range []string{"/v1/attention", "/v1/events/" + position + "/groups"} {
		if a := ts.Get(path, reader); a.Status != 200 || strings.Contains(a.Body, "secret") {
			t.Errorf("who may only read gets the reason: %d %s", a.Status, a.Body)
		}
	}
	if a := ts.Get("/v1/attention", mailer); a.Status != 200 || strings.Contains(a.Body, "carts") {
		t.Errorf("%d %s", a.Status, a.Body)
	}
	ts.Get("/v1/events/4/groups", mailer).Check(t, 403)
}

// The list of items that need an operator is cached. It must reflect an operator's action immediately, and actions must not wait
// while it is recomputed.
func TestAttention_Decisions(t *testing.T) {
	w := apitest.ServeWork(t, `{}`)
	w.AddEvents("a", "b")
	shows := func(after string, want bool, part string) {
		t.Helper()
		if a := w.Want(200, w.Get("/v1/attention")); strings.Contains(a.Body, part) != want {
			t.Errorf("after %s, %s is shown: %t, want %t: %s", after, part, !want, want, a.Body)
		}
	}
	shows("nothing", false, `"paused"`)
	w.Want(200, w.Post("/v1/groups/mailer/pause", `{}`))
	shows("pause", true, `"paused"`)
	w.Want(200, w.Post("/v1/groups/mailer/resume", `{}`))
	shows("resume", false, `"paused"`)
	w.Settled(w.Lease(`{"max":1}`)[0], `"result":"park","reason":"a secret"`)
	w.RequestNode().Decisions.Add(1)
	shows("park", true, "a secret")
	w.Want(202, w.Post("/v1/erasures", `{"stream":"a","reason":"asked for"}`))
	shows("an erasure", false, "a secret")

	turns := int64(max(1, runtime.GOMAXPROCS(0)/2))
	if err := w.RequestNode().Turns.Sem.Acquire(t.Context(), turns); err != nil {
		t.Fatal(err)
	}
	w.RequestNode().Decisions.Add(1) // invalidates the cached result
	counted := make(chan apitest.Answer)
	go func() { counted <- w.Get("/v1/attention") }()
	eventually.True(t, "somebody counts", func() bool { return w.RequestNode().Turns.Waiting.Load() > 0 })
	defer func() {
		w.RequestNode().Turns.Sem.Release(turns)
		w.Want(200, <-counted)
	}()
	for _, decision := range []string{"parked/retry", "parked/drop", "pause", "resume"} {
		w.Want(200, w.Post("/v1/groups/mailer/"+decision, `{}`))
	}
}

// The failing tasks of all nodes are listed with their reasons, but only for callers who may read every stream.
func TestAttention_Tasks(t *testing.T) {
	n := apitest.NewNode()
	n.FailingTasks = []membership.TaskFailure{
		{Task: "build", Since: time.Now(), Error: "builds are paused"},
		{Task: "removal-deadline", Since: time.Now(), Error: "erasure 7 is incomplete"},
	}
	ts := apitest.Serve(t, n)
	ts.Get("/v1/attention").Check(t, 200, `"kind":"task"`, `"node":"node-9"`, `"task":"removal-deadline"`, `"reason":"erasure 7 is incomplete"`)
	ts.Get("/v1/attention?limit=1").Check(t, 200, `"task":"build"`, `"next":`)
	team := ts.Token(t, "team", event.Rights{Read: []string{"cart-*"}})
	ts.Require()
	ts.Get("/v1/attention", team).Check(t, 200, `{"entries":[]}`)
}

// An event that keeps failing is listed after a minute, long before it is parked, and until it is acknowledged or parked.
func TestAttention_Retrying(t *testing.T) {
	w := apitest.ServeWork(t, `{}`)
	pass := func(d time.Duration) { w.Now.Add(int64(d)) }
	expect := func(when, want string, headers ...string) {
		t.Helper()
		w.RequestNode().Decisions.Add(1)
		var list api.Attention
		if err := json.Unmarshal([]byte(w.Want(200, w.Get("/v1/attention", headers...)).Body), &list); err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, e := range list.Entries {
			got += fmt.Sprintf("%s: %d of %v for %s: %s", e.Kind, e.Events, e.Streams, e.Last.Sub(e.First).Round(time.Second), e.Reason)
		}
		if got != want {
			t.Errorf("%s, the entries are %q, want %q", when, got, want)
		}
	}
	fail := func(reason string) { w.Settled(w.Lease(`{}`)[0], `"result":"retry","reason":"`+reason+`"`) }

	w.AddEvents("postponed")
	w.Settled(w.Lease(`{}`)[0], `"result":"retry","in":"24h","reason":"not before tomorrow"`)
	w.AddEvents("failing")
	fail("timeout")
	pass(30 * time.Second)
	fail("timeout")
	expect("after 30 seconds of failures", "")

	pass(31 * time.Second)
	fail("a secret")
	const listed = "retrying: 1 of [failing] for 1m1s: a secret"
	expect("after a minute of failures", listed)
	pass(10 * time.Second)
	expect("while the next attempt is due", listed)
	attempt := w.Lease(`{}`)[0]
	expect("during the next attempt", listed)
	w.Settled(attempt, `"result":"done"`)
	expect("after a success", "")

	w.AddEvents("busy")
	w.Settled(w.Lease(`{}`)[0], `"result":"retry","in":"1m","reason":"busy"`)
	pass(61 * time.Second)
	w.Settled(w.Lease(`{}`)[0], `"result":"retry","in":"1m","reason":"still busy"`)
	const requested = "retrying: 1 of [busy] for 1m1s: still busy"
	expect("after repeated requests for a delay", requested)

	reader := w.Token(t, "reader", event.Rights{Read: []string{"*"}})
	mailer := w.Token(t, "mailer", event.Rights{Work: []string{"mailer"}})
	w.Require()
	expect("for a token that may only read", "", reader)
	expect("for a worker's token", requested, mailer)
}

func TestAttention_ParkedIsNotRetrying(t *testing.T) {
	w := apitest.ServeWork(t, `{"attempts":2}`)
	w.AddEvents("failing", "failing")
	for range 2 {
		w.Settled(w.Lease(`{}`)[0], `"result":"retry","reason":"timeout"`)
		w.Now.Add(int64(2 * time.Minute))
	}
	if a := w.Get("/v1/attention"); !strings.Contains(a.Body, `"kind":"parked"`) || strings.Contains(a.Body, `"kind":"retrying"`) {
		t.Errorf("after the last attempt, the list is %s, want a parked event and no retried one", a.Body)
	}
}
