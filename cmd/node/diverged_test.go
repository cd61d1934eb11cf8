package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client"
	"cairn/event"
	"cairn/fsm/index"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// An event is modified on a stopped node, with all checksums fixed. The node detects this, logs the position, and replaces its
// data from its peers. Comparing Merkle roots finds a recent event, and the background scrubber finds an old one, in a sealed or
// the active segment. The old data moves to a sibling directory, or to a subdirectory if the data directory cannot be renamed.
func TestDiverged_RepairedFromOthers(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	for name, flags := range map[string][]string{"small segments": small, "one segment": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			repairsFromOthers(t, append([]string{"-scrub-rate", "1GiB"}, flags...))
		})
	}
}

func repairsFromOthers(t *testing.T, flags []string) {
	c := newCluster(t, 3, flags...)
	c.nodes[1].dir = filepath.Join(filepath.Dir(c.nodes[1].dir), strings.Repeat("n", 250)) // too long to be renamed with a suffix
	asides := []string{c.nodes[0].dir + ".diverged", filepath.Join(c.nodes[1].dir, ".diverged")}
	c.up()
	events := make([]string, 100)
	for i := range events {
		events[i] = fmt.Sprintf(`{"type":"Tick","id":"%d","data":{"text":%q}}`, i, strings.Repeat("x", 200))
	}
	last := uint64(0)
	for i := range 7 {
		eventually.True(t, "no append", func() bool {
			a, err := c.nodes[0].request(context.Background(), http.MethodPost, fmt.Sprintf("/v1/streams/clock-%d/events", i), "["+strings.Join(events, ",")+"]")
			_, _ = fmt.Sscanf(a.header.Get("Cairn-Position"), "%d", &last)
			return err == nil && (a.status == 201 || a.status == 200)
		})
	}
	text := func(p *process) string {
		head, _, _ := strings.Cut(string(p.mustGet(fmt.Sprintf("/v1/tree/head?size=%d", last)).body), "\n\n")
		return head
	}
	want := text(c.nodes[2])
	for i, position := range []uint64{last, 300} {
		p := c.nodes[i]
		eventually.True(t, "the nodes don't all vote", func() bool { return strings.Contains(string(c.nodes[2].mustGet("/v1/cluster").body), `"survives":1`) })
		p.stop()
		forge(t, p.dir, position, func(e *event.Event) { e.Data = []byte(`{"n":1000000}`) })
		if position == last {
			p.start()
		} else { // the scrubber finds the change while the peers are down
			others := []*process{c.nodes[0], c.nodes[2]}
			for _, other := range others {
				other.stop()
			}
			p.start()
			eventually.TrueOr(t, func() bool { return strings.Contains(p.out(), "events were changed on the disk") }, func() string { return "the scrubber finds nothing\n" + tail(p.out()) })
			for _, other := range others {
				other.start()
			}
		}
		said := fmt.Sprintf("events differ from those of the majority at position %d", position)
		eventually.TrueOr(t, func() bool { return strings.Contains(p.out(), said) }, func() string { return "no " + said + "\n" + tail(p.out()) })
		eventually.TrueOr(t, func() bool { _, err := os.Stat(filepath.Join(asides[i], "node.json")); return err == nil }, func() string { return "nothing was moved aside\n" + tail(p.out()) })
		startedAgain(t, p, said)
		if got := text(p); got != want {
			t.Errorf("after it was repaired %s has the head\n%s, want\n%s", p.name, got, want)
		}
		if members := string(c.nodes[2].mustGet("/v1/cluster").body); !strings.Contains(members, fmt.Sprintf(`"id":%q`, p.name)) {
			t.Errorf("%s has lost its name: %s", p.name, members)
		}
	}
}

// A diverged node that originally bootstrapped alone rejoins its cluster instead of creating a new one.
func TestDiverged_Founder(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 1)
	founder := c.nodes[0]
	founder.start()
	founder.waitReady()
	position := uint64(0)
	eventually.True(t, "no append", func() bool {
		a, err := founder.request(t.Context(), http.MethodPost, "/v1/streams/a/events", `{"type":"T","id":"1","data":{"n":1}}`)
		_, _ = fmt.Sscanf(a.header.Get("Cairn-Position"), "%d", &position)
		return err == nil && a.status < 300
	})
	for range 2 {
		c.add().start()
	}
	c.ready()
	eventually.True(t, "the nodes don't all vote", func() bool { return strings.Contains(string(founder.mustGet("/v1/cluster").body), `"survives":1`) })
	founder.stop()
	forge(t, founder.dir, position, func(e *event.Event) { e.Data = []byte(`{"n":2}`) })
	founder.start("-join", "")
	said := fmt.Sprintf("events differ from those of the majority at position %d", position)
	eventually.TrueOr(t, func() bool { return strings.Contains(founder.out(), said) }, func() string { return "no " + said + "\n" + tail(founder.out()) })
	startedAgain(t, founder, said)
	if got := string(founder.mustGet("/v1/streams/a/events/1").body); !strings.Contains(got, `{"n":1}`) {
		t.Errorf("it has %s", got)
	}
}

// startedAgain waits until a node has logged the given text, restarted and become ready. Readiness alone is not enough, because
// the old instance may respond until its data is moved.
func startedAgain(t *testing.T, p *process, said string) {
	t.Helper()
	eventually.TrueOr(t, func() bool { _, since, _ := strings.Cut(p.out(), said); return strings.Contains(since, "node is up") },
		func() string { return "it was not started again\n" + tail(p.out()) })
	p.waitReady()
}

// The Merkle tree stores one hash per 256 events, and computes partial ranges from the records. If a record was modified and the
// scrubber has not found it yet, the node must refuse to sign a head computed from it, which would contradict an earlier
// signature.
func TestDiverged_SignsNoChangedRecords(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "-scrub-rate", "0")
	c.up()
	p := c.nodes[0]
	events := strings.Repeat(`{"type":"Tick","data":{"n":1}},`, 600)
	a, err := p.request(t.Context(), http.MethodPost, "/v1/streams/clock/events", "["+strings.TrimSuffix(events, ",")+"]")
	if must(t, err); a.status != 201 {
		t.Fatalf("status %d: %s", a.status, a.body)
	}
	head := func(size int) answer {
		t.Helper()
		a, err := p.request(t.Context(), http.MethodGet, fmt.Sprintf("/v1/tree/head?size=%d", size), "")
		must(t, err)
		return a
	}
	old, newest := string(head(300).body), string(head(601).body)
	p.stop()
	forge(t, p.dir, 280, func(e *event.Event) { e.Data = []byte(`{"n":1000000}`) })
	p.start()
	p.waitReady()
	for _, size := range []int{200, 512, 601} {
		if a := head(size); a.status != 200 || size == 601 && string(a.body) != newest {
			t.Errorf("size %d: status %d: %s", size, a.status, a.body)
		}
	}
	if a := head(300); a.status != 500 || !strings.Contains(string(a.body), "the first 512 events are not those") { // the node then exits
		t.Errorf("status %d: %s, before it was %s", a.status, a.body, old)
	}
}

// A projection row that validates appends is modified on a stopped node, while its events stay intact. The node detects this at
// the next append to that row, logs the position, and replaces its data from its peers.
func TestDiverged_Rows(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 3, small...)
	c.up()
	log, err := client.New(client.Config{Nodes: []string{c.nodes[1].http, c.nodes[2].http}, Fixed: true})
	must(t, err)
	defer log.Close()
	defined, err := log.DefineProjection(within(t), "accounts", []byte(`{"match":{"category":"account"},"init":{"balance":0},
		"when":{"*":"{'balance': state.balance + event.data.amount}"},
		"guards":{"*":[{"rule":"state.balance + event.data.amount >= 0"}]}}`))
	must(t, err)
	must(t, log.WaitLive(within(t), "accounts", defined.Generation, nil))
	pay := func(stream string, amount int) uint64 {
		t.Helper()
		done, err := log.Append(within(t), stream, []event.Event{{Type: "Paid", Data: fmt.Appendf(nil, `{"amount":%d}`, amount)}})
		must(t, err)
		return done.Last
	}
	pay("account-1", 100)
	eventually.True(t, "the nodes don't all vote", func() bool { return strings.Contains(string(c.nodes[2].mustGet("/v1/cluster").body), `"survives":1`) })
	p := c.nodes[0]
	eventually.True(t, "no snapshot", func() bool { // otherwise the restart would recompute the row
		a, err := p.request(within(t), http.MethodPost, "/v1/snapshots", "", "Content-Type", "application/json")
		return err == nil && a.status == http.StatusCreated
	})
	p.stop()
	changeRow(t, p, defined.Generation, "account-1", `{"balance":100}`, `{"balance":900}`)
	p.start()
	p.waitReady()
	pay("account-2", 5)
	first := pay("account-1", 1)
	for range 5 {
		pay("account-2", 5)
	}
	said := fmt.Sprintf("rows of guarded projections differ from those of the majority at position %d: this node stops serving", first)
	eventually.TrueOr(t, func() bool { return strings.Contains(p.out(), said) }, func() string { return "no " + said + "\n" + tail(p.out()) })
	eventually.True(t, "nothing was moved aside", func() bool { _, err := os.Stat(p.dir + ".diverged"); return err == nil })
	startedAgain(t, p, said)
	last := pay("account-1", -1)
	row := fmt.Sprintf("/v1/projections/accounts/rows/account-1?consistency=local&min_position=%d", last)
	if got := string(p.mustGet(row).body); !strings.Contains(got, `{"balance":100}`) {
		t.Errorf("after it was repaired the row is %s", got)
	}
}

// changeRow changes the state of a row in the store of a stopped node.
func changeRow(t *testing.T, p *process, generation uint64, key, is, becomes string) {
	t.Helper()
	x, _, err := index.Open(index.Options{FS: vfs.Default, Dir: filepath.Join(filepath.Dir(p.logDir()), "state")})
	must(t, err)
	record := append(binary.BigEndian.AppendUint64(nil, generation), "r"+key...)
	row, _, err := x.Row(record)
	must(t, err)
	if !bytes.Contains(row, []byte(is)) {
		t.Fatalf("row %s is %q, not %s", key, row, is)
	}
	row = bytes.Replace(row, []byte(is), []byte(becomes), 1)
	must(t, errors.Join(x.WriteRows([]index.Pair{{Key: record, Value: row}}), x.Close()))
}

// A node that cannot repair a file moves its data aside and rejoins as soon as the others have a quorum, even if it has
// done so before. It passes liveness probes while it waits, and finally deletes the data that it has moved.
func TestCorrupt_Rejoins(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 3)
	c.up()
	appendUntil(t, c.nodes, "a-1", "one")
	p := c.nodes[0]
	eventually.True(t, "the address of a peer", func() bool {
		b, _ := os.ReadFile(filepath.Join(p.dir, "raft", "addresses.json"))
		return bytes.Contains(b, []byte(c.nodes[1].raft))
	})
	p.stop()
	flip(t, filepath.Join(p.dir, "node.json"), 30)
	flip(t, filepath.Join(p.dir, "raft", "node.json.copy"), 30)
	must(t, os.Mkdir(p.dir+".diverged", 0o700))
	c.nodes[2].stop()
	p.start()
	eventually.True(t, "liveness", func() bool { a, err := p.get("/healthz"); return err == nil && a.status == http.StatusOK })
	c.nodes[2].start()
	startedAgain(t, p, "moving corrupt data aside")
	p.mustGet("/v1/streams/a-1/events/1")
	p.waitLine("deleted the data that a rejoin has replaced")
	if left, _ := filepath.Glob(p.dir + ".diverged*"); len(left) != 1 || left[0] != p.dir+".diverged" {
		t.Errorf("%q are left, want only the directory that was there before", left)
	}
}
