package removal_test

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/work"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// Earlier data directories and unfinished downloads keep an erasure incomplete. Other directories do not.
func TestErase_WaitsForCopies(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Name("Secretia", "customer:9", 1)
	e, data := w.Erase("customer:9"), w.Parts().Dir.Path()
	w.AwaitGone(e.ID, 1)
	for suffix, phase := range map[string]string{
		".diverged": "moved-aside", "/.diverged": "moved-aside", ".2026-01-02-030405": "moved-aside", "/.old-1": "moved-aside",
		"/logs/main/repair.tmp": "old-files", ".2": "complete", "/.aws": "complete",
	} {
		if err := os.MkdirAll(filepath.Join(data+suffix, "logs"), 0o700); err != nil {
			t.Fatal(err)
		}
		status := e
		status.Nodes = nil
		w.Ask(t, "GET", "/v1/erasures/"+e.ID, "", &status)
		named := map[string]string{"moved-aside": "delete " + data + suffix, "complete": "n1 checked: "}[phase]
		if status.Nodes[0].Phase != phase || status.Gone != (phase == "complete") || !strings.Contains(status.Statement, named) {
			t.Errorf("with %s: got %+v, want phase %s", suffix, status, phase)
		}
		if err := os.RemoveAll(data + suffix); err != nil {
			t.Fatal(err)
		}
	}
}

// unlistable denies the listing of one directory, which permissions cannot do if the test runs as root.
type unlistable struct {
	vfs.FS
	dir string
}

func (u unlistable) List(dir string) ([]string, error) {
	if dir == u.dir {
		return nil, os.ErrPermission
	}
	return u.FS.List(dir)
}

// The statement names a directory that could not be searched. Data that the node itself moved there is still found.
func TestErase_UnlistableParent(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", func(o *node.Options) { o.FS = unlistable{vfs.Default, filepath.Dir(o.Dir)} })
	w.Name("Secretia", "customer:9", 1)
	e, aside := w.Erase("customer:9"), w.Options.Dir+".diverged"
	w.AwaitGone(e.ID, 1)
	expect := func(want string) {
		t.Helper()
		if w.Ask(t, "GET", "/v1/erasures/"+e.ID, "", &e); !strings.Contains(e.Statement, want) {
			t.Errorf("got %s, want %s", e.Statement, want)
		}
	}
	expect(fmt.Sprintf("%q could not be listed", filepath.Dir(aside)))
	if err := os.MkdirAll(filepath.Join(aside, "logs"), 0o700); err != nil {
		t.Fatal(err)
	}
	expect("delete " + aside)
}

// Retrying an append or a timer whose events were erased has the same outcome as any retry, however the events are
// grouped, and does not store the payloads again.
func TestErase_RetriesStoreNothing(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	eventually.Succeeds(t, w.Cluster().Ready)
	named := func(id, name string) event.Event {
		return event.Event{Stream: "person-1", Type: "Named", ID: id, IDChosen: id != "", Tags: []string{name[:1]}, Data: []byte(`"` + name + `"`)}
	}
	propose := func(want event.OutcomeCode, events ...event.Event) {
		t.Helper()
		if got, err := w.Cluster().Propose(t.Context(), &event.Append{Events: events}); err != nil || got.Code != want {
			t.Errorf("got %+v, %v, want %v", got, err, want)
		}
	}
	send := func(want event.OutcomeCode) {
		propose(want, named("", "Secretia"), named("a", "Publica"), named("b", "Secretia"))
		timer, err := work.TimerCommand(&event.Append{Events: []event.Event{named("", "Secretia")}}, "timer", event.TimerSet{Due: 1 << 62})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := w.Cluster().ProposeSystem(t.Context(), timer); err != nil || got.Code != want {
			t.Errorf("the timer: got %+v, %v, want %v", got, err, want)
		}
	}
	send(event.Accepted)
	w.AwaitGone(w.Erase("S").ID, 1)
	send(event.Duplicate)
	propose(event.IDReused, named("", "Secretia"), named("a", "Paula"), named("b", "Secretia"))
	propose(event.IDReused, named("b", "Secretia"), named("a", "Publica"), named("c", "Publica"))
	nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
}

// Requests that repeat an erased timer or failure reason do not store it again, even if Apply rejects them.
func TestErase_RejectedRequestsStoreNothing(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Append(1)
	post := func(want int, path, body string) []byte { // Ask would add an idempotency key, which "replaces" does not allow
		t.Helper()
		var got *httptest.ResponseRecorder
		eventually.True(t, "a definite response", func() bool {
			r := httptest.NewRequestWithContext(t.Context(), "POST", "http://localhost"+path, strings.NewReader(body))
			r.Header.Set("Content-Type", "application/json")
			got = httptest.NewRecorder()
			w.Parts().Server.ServeHTTP(got, r)
			return got.Code < 503
		})
		if got.Code != want && (want != 201 || got.Code != 200) { // the first attempt may have timed out
			t.Fatalf("%s: got %d %s, want %d", body, got.Code, got.Body, want)
		}
		return got.Body.Bytes()
	}
	const secret = `"stream":"person-1","type":"Named","tags":["S"],"data":"Secretia"`
	const erased, kept = `{"key":"erased","in":"1h","events":[{` + secret + `}]}`, `{"key":"kept","in":"1h","events":[{"stream":"a","type":"T"}]}`
	send := func(want int, id string, timers ...string) {
		t.Helper()
		post(want, "/v1/append", fmt.Sprintf(`{"events":[{"id":%q,%s}],"timers":[%s]}`, id, secret, strings.Join(timers, ",")))
	}
	send(201, "a", erased, kept)
	w.Ask(t, "PUT", "/v1/groups/g", `{"match":{"category":"person"},"start":"beginning"}`, nil)
	var leased struct {
		Deliveries []struct {
			Fence uint64 `json:"fence"`
			Event struct {
				Position uint64 `json:"position"`
			} `json:"event"`
		} `json:"deliveries"`
	}
	eventually.True(t, "a delivery", func() bool {
		return w.Ask(t, "POST", "/v1/groups/g/lease", `{}`, &leased) == 200 && len(leased.Deliveries) > 0
	})
	d := leased.Deliveries[0]
	park := fmt.Sprintf(`{"results":[{"position":%d,"fence":%d,"result":"park","reason":"Secretia"}]}`, d.Event.Position, d.Fence)
	post(200, "/v1/groups/g/settle", park)
	w.AwaitGone(w.Erase("S").ID, 1)

	send(200, "a", erased, kept)
	send(409, "a", kept, erased)
	send(409, "b", erased)
	send(409, "b", kept)
	post(409, "/v1/append", `{"replaces":"erased/0","in":"2h","events":[{`+secret+`}]}`)
	post(200, "/v1/groups/g/settle", park)
	nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")

	var moved api.TimerSet // a replacement that is accepted keeps its events
	if err := json.Unmarshal(post(202, "/v1/append", `{"replaces":"kept/0","in":"2h","events":[{"stream":"a","type":"T"}]}`), &moved); err != nil {
		t.Fatal(err)
	}
	if timer, err := work.TimerByID(w.Machine(), moved.Timer); err != nil || len(timer.Append.Events) != 1 {
		t.Errorf("got %+v, %v, want a timer with one event", timer, err)
	}
}

// An erasure skips events whose deleted payloads are already gone, so a retry must not return those to the Raft log either.
func TestDelete_RetriesStoreNothing(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	send := func() (got event.Outcome) {
		eventually.Succeeds(t, func() (err error) {
			e := event.Event{Stream: "person-1", Type: "Named", ID: "a", IDChosen: true, Data: []byte(`"Secretia"`)}
			got, err = w.Cluster().Propose(t.Context(), &event.Append{Events: []event.Event{e}})
			return err
		})
		return got
	}
	send()
	w.Delete("person-1")
	w.AwaitRemoved()
	if got := send(); got.Code != event.Duplicate || !got.Deleted {
		t.Errorf("got %+v, want a duplicate of a deleted append", got)
	}
	nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
}

func TestDelete_WipesCopyInFiredTimer(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Append(1)
	var set api.TimerSet
	w.Ask(t, "POST", "/v1/append", `{"in":"0s","events":[{"stream":"other","type":"T"},{"stream":"person-1","type":"Named","data":"Secretia"}]}`, &set)
	eventually.True(t, "the timer to fire", func() bool {
		timer, err := work.TimerByID(w.Machine(), set.Timer)
		return err == nil && timer.Result == event.TimerFired
	})
	w.Delete("person-1")
	w.AwaitRemoved()
	nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
}

// The leader removes the copy in a timer that is cancelled after its stream was deleted.
func TestDelete_WipesCopyInCancelledTimer(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Propose("person-1", "Added", 1)
	var set api.TimerSet
	w.Ask(t, "POST", "/v1/append", `{"in":"1h","events":[{"stream":"person-1","type":"Named","data":"Secretia"}]}`, &set)
	w.Delete("person-1")
	w.AwaitRemoved()
	w.Stop() // a restart ends the leader's pause between two removals
	w.Start()
	eventually.True(t, "the cancellation", func() bool {
		return w.Ask(t, "DELETE", "/v1/timers/"+url.PathEscape(set.Timer), "", nil) == 200
	})
	eventually.True(t, "the deletion of the copy", func() bool {
		timer, err := work.TimerByID(w.Machine(), set.Timer)
		v := w.Machine().View(0) // the timer can show the deletion before its entry is fully applied, but AwaitRemoved needs that
		defer v.Close()
		return err == nil && timer.Outlined && v.IsPayloadHidden(timer.Position+1)
	})
	w.AwaitRemoved()
	nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
}
