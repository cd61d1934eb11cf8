package node_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client"
	"cairn/cluster"
	"cairn/event"
	"cairn/feature/backup"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
	"cairn/snapshot/datadir"
)

// A restored node starts alone, even at a different address, and an empty node can join it. A client that read beyond the restore
// point gets the error log-changed.
func TestRestore_StartsServesAndIsJoined(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	old := nodetest.Start(t, "n1", nil)
	old.Append(300)
	dir, saved := old.Save()
	_, position := old.Machine().Applied()
	if saved.Position != position || len(saved.Segments) < 3 || saved.Log != old.Machine().LogID() {
		t.Errorf("backed up %+v, the node is at %d", saved, position)
	}
	old.Stop()

	first, made := nodetest.Restore(t, "r1", dir)
	if _, applied := first.Machine().Applied(); applied != position+1 || first.Machine().LogID() != made.Log {
		t.Errorf("it is at position %d of log %s, want %d of %s", applied, first.Machine().LogID(), position+1, made.Log)
	}
	if status, body := first.Get("/v1/streams/s-3/events?limit=1", ""); status != 200 || !strings.Contains(body, `"version":1`) {
		t.Errorf("a read: %d %s", status, body)
	}
	if status, body := first.Get("/v1/streams/$log/events", ""); status != 200 || !strings.Contains(body, event.TypeLogRestored) || !strings.Contains(body, saved.Log) {
		t.Errorf("the log's own events: %d %s", status, body)
	}
	if status, body := first.Get("/v1/events", fmt.Sprintf("%d@%s", position+1, saved.Log)); status != 409 || !strings.Contains(body, "log-changed") ||
		!strings.Contains(body, fmt.Sprintf(`"log":%q,"common_position":%d`, made.Log, position)) {
		t.Errorf("one who followed the old log: %d %s", status, body)
	}

	second := nodetest.Start(t, "r2", nil, first.Gossip)
	second.Await(first)
	first.Append(50)
	second.Await(first)
	second.Same(first)
	eventually.True(t, "two voters", func() bool { return len(first.Cluster().Status(t.Context()).Members) == 2 })
	first.Stop()
	first.Start()
	first.Await(second)
	// Both nodes know which log this one was restored from: the first from its own disk, and the second from an installed
	// snapshot.
	for _, w := range []*nodetest.Node{first, second} {
		if status, body := w.Get("/v1/cluster", ""); status != 200 || !strings.Contains(body, fmt.Sprintf(`"ancestors":[{"log":%q,"position":%d}]`, saved.Log, position)) {
			t.Errorf("%s: %d %s", w.Options.ID, status, body)
		}
	}
}

// withoutID appends an event without an ID, and returns it with the assigned ID.
func withoutID(w *nodetest.Node) event.Event {
	w.T.Helper()
	e := event.Event{Stream: "s-3", Type: "T", Data: []byte("1")}
	o, err := w.Cluster().Propose(w.T.Context(), &event.Append{Events: []event.Event{e}})
	if err != nil || !o.OK() {
		w.T.Fatalf("%+v, %v", o, err)
	}
	v := w.Machine().View(0)
	defer v.Close()
	got, err := v.Event(o.First)
	if err != nil {
		w.T.Fatal(err)
	}
	e.ID, e.IDChosen = got.ID, true
	return e
}

// moving forwards requests to the current node, so that successive nodes can share one address.
type moving struct{ to atomic.Pointer[nodetest.Node] }

func (m *moving) RoundTrip(r *http.Request) (*http.Response, error) {
	u, err := url.Parse(m.to.Load().URL())
	if err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.URL.Host, r.Host = u.Host, u.Host
	return http.DefaultTransport.RoundTrip(r)
}

// A cluster is restored twice at the same address. Clients that saw only restored events continue normally. Clients that saw more
// get an error with the last common position.
func TestRestore_ClientsContinue(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	current := nodetest.Start(t, "n1", nil)
	address := &moving{}
	address.to.Store(current)
	newClient := func() *client.Client {
		c, err := client.New(client.Config{Nodes: []string{"http://cairn"}, Fixed: true, Transport: address, RetryFor: 10 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	follow := func(c *client.Client, log string, after, last uint64) (got []uint64, err error) {
		for e, err := range c.Follow(t.Context(), client.FollowOptions{After: after, Log: log}) {
			if err != nil {
				return got, err
			}
			if got = append(got, e.Position); e.Position >= last {
				break
			}
		}
		return got, nil
	}
	var want []event.Ancestor
	for _, id := range []string{"r1", "r2"} {
		current.Append(100)
		kept := withoutID(current)
		dir, saved := current.Save()
		common := saved.Position
		current.Append(20) // the restore loses these events and the next one
		gone := withoutID(current)
		head := common + 21
		up, lost, behind := newClient(), newClient(), newClient()
		for _, c := range []*client.Client{up, lost, behind} {
			if at, log, err := c.Position(t.Context()); err != nil || at != head || log != saved.Log {
				t.Fatalf("at %d of %s, %v", at, log, err)
			}
		}
		page, err := up.ReadStream(t.Context(), "s-3", client.ReadOptions{AtPosition: common})
		if err != nil {
			t.Fatal(err)
		}
		version := page.Version
		current.Stop()

		restored, made := nodetest.Restore(t, id, dir)
		address.to.Store(restored)
		changed := func(what string, err error) {
			t.Helper()
			var p *client.Problem
			if !client.IsLogChanged(err) || !errors.As(err, &p) || p.CommonPosition != common || p.Log != made.Log {
				t.Errorf("%s: %s: got %v, want log-changed at %d", id, what, err, common)
			}
		}
		one := []event.Event{{Type: "T"}}
		_, err = lost.Append(t.Context(), "s-3", one, client.ExpectVersion(version+1))
		changed("a version that is lost", err)
		_, err = lost.Events(t.Context(), event.Filter{}, client.ReadOptions{After: common + 10})
		changed("a position that is lost", err)
		_, err = follow(lost, "", common+10, head)
		changed("a follower of what is lost", err)
		_, err = follow(behind, saved.Log, common+1, head)
		changed("a checkpoint that is lost", err)

		if r, err := up.Append(t.Context(), "s-3", one, client.ExpectVersion(version)); err != nil || r.First != common+2 {
			t.Errorf("%s: a version that is there: %+v, %v", id, r, err)
		}
		if p, err := behind.Events(t.Context(), event.Filter{}, client.ReadOptions{After: common, MinPosition: common}); err != nil || len(p.Events) != 2 || p.Log != made.Log {
			t.Errorf("%s: a position that is there: %+v, %v", id, p, err)
		}
		if got, err := follow(behind, saved.Log, common-1, common+2); err != nil || !slices.Equal(got, []uint64{common, common + 1, common + 2}) {
			t.Errorf("%s: a checkpoint that is there: %v, %v", id, got, err)
		}
		if got, err := follow(up, "", common, common+2); err != nil || len(got) != 2 {
			t.Errorf("%s: a position without its log: %v, %v", id, got, err)
		}
		want = append(want, event.Ancestor{Log: saved.Log, Position: common})
		if s, err := up.Cluster(t.Context()); err != nil || !reflect.DeepEqual(s.Ancestors, want) {
			t.Errorf("%s: ancestors %+v, %v, want %+v", id, s.Ancestors, err, want)
		}
		for i, want := range []event.OutcomeCode{event.Duplicate, event.Accepted, event.Duplicate} {
			a := event.Append{Events: []event.Event{[]event.Event{kept, gone, gone}[i]}}
			if o, err := restored.Cluster().Propose(t.Context(), &a); err != nil || o.Code != want {
				t.Errorf("%s: an event with the id that it got in the old log: %+v, %v, want code %v", id, o, err, want)
			}
		}
		current = restored
	}
	// A checkpoint from the first log is still valid.
	if got, err := follow(newClient(), want[0].Log, want[0].Position, want[0].Position+1); err != nil || len(got) != 1 {
		t.Errorf("a checkpoint of the first log: %v, %v", got, err)
	}
}

// A node exits if its data directory is moved, because it would otherwise write to files that a restart cannot find.
func TestNode_DirectoryVanishes(t *testing.T) {
	t.Parallel()
	ended := make(chan error, 10)
	dir := filepath.Join(t.TempDir(), "data")
	w := nodetest.Start(t, "n1", func(o *node.Options) { o.Dir, o.Stores, o.OnFatal = dir, nil, func(err error) { ended <- err } })
	w.Append(3)
	eventually.True(t, "a node that has nothing to write", func() bool { return w.Cluster().Ready() == nil })
	if err := os.Rename(dir, dir+".old"); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-ended:
		if !errors.As(err, new(*datadir.VanishedError)) {
			t.Errorf("it ended with %v", err)
		}
	case <-time.After(time.Minute):
		t.Error("it runs on")
	}
	if err := os.Rename(dir+".old", dir); err != nil { // move the directory back, so that the node can shut down
		t.Fatal(err)
	}
}

// If a backup is restored on two of three machines, both reject appends and report the remedy. Only the log that the third, empty
// node joins starts accepting them.
func TestRestore_OnSeveralMachines(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	old := nodetest.Start(t, "n1", nil)
	old.Append(10)
	dir, _ := old.Save()
	old.Stop()
	start := func(id string, join ...string) *nodetest.Node {
		data, _ := nodetest.RestoreChecked(t, dir, backup.RestoreOptions{NodeID: id})
		return nodetest.Start(t, id, func(o *node.Options) {
			o.Dir, o.Stores, o.Cluster.Expect = data, nil, 3
		}, join...)
	}
	takes := func(w *nodetest.Node) bool {
		eventually.True(t, "a leader", func() bool { return w.Cluster().Ready() == nil })
		_, err := w.Cluster().Propose(t.Context(), &event.Append{Events: []event.Event{{Stream: "seat-1", Type: "Sold", ID: event.NewID(), Data: []byte(`{}`)}}})
		if err != nil && !errors.Is(err, cluster.ErrNoLeader) {
			t.Fatal(err)
		}
		return err == nil
	}
	first := start("n1")
	if takes(first) {
		t.Error("the first one takes appends while it sees nobody")
	}
	both := []*nodetest.Node{first, start("n2", first.Gossip)}
	for _, w := range both {
		if w.AwaitStatus("keep one node and move the data of the others aside", nodetest.ReasonOf); takes(w) {
			t.Errorf("%s takes appends", w.Options.ID)
		}
	}
	third := nodetest.Start(t, "n3", func(o *node.Options) { o.Cluster.Expect = 3 }, first.Gossip)
	eventually.True(t, "the empty node to join", func() bool { return third.Machine().LogID() != "" && slices.ContainsFunc(both, takes) })
	for _, w := range both {
		if joined := w.Machine().LogID() == third.Machine().LogID(); takes(w) != joined {
			t.Fatalf("%s was joined: %t, but takes appends: %t", w.Options.ID, joined, !joined)
		} else if !joined {
			if err := w.Cluster().Resize(t.Context(), 1); err != nil || !takes(w) {
				t.Errorf("as a cluster of one it accepts no appends: %v", err)
			}
		}
	}
}
