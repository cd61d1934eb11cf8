package main

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// diskState returns another node's disk state as reported by p.
func (p *process) diskState(of *process) string {
	var status struct {
		Members []struct {
			ID   string
			Disk struct{ State string }
		}
	}
	a, err := p.get("/v1/cluster")
	if err != nil || json.Unmarshal(a.body, &status) != nil {
		return ""
	}
	for _, m := range status.Members {
		if m.ID == of.name {
			return m.Disk.State
		}
	}
	return ""
}

// awaitPosition waits until a node's own log reaches a position.
func (p *process) awaitPosition(position uint64) {
	p.t.Helper()
	eventually.TrueOr(p.t, func() bool {
		a, err := p.get("/v1/events?consistency=local&limit=1")
		at, _ := strconv.ParseUint(a.header.Get("Cairn-Position"), 10, 64)
		return err == nil && a.status == http.StatusOK && at >= position
	}, func() string { return p.name + " does not read its own log up to there" })
}

// One full disk does not stop the cluster. That node serves local reads, can restart, and catches up once it has space.
func TestProcess_DiskFull(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	disk := newSmallDisk(t, "400m")
	c := newCluster(t, 3, small...)
	full := c.nodes[2]
	disk.on(full)
	c.up()
	l := startLoad(t, c, 8, 10*time.Millisecond)
	l.progress(200)
	disk.fill()
	eventually.True(t, "nobody learns of the full disk", func() bool { return c.nodes[0].diskState(full) == "full" })
	l.progress(500)
	full.awaitPosition(200)
	eventually.True(t, "it is ready for traffic that needs what it lacks", func() bool {
		a, err := full.get("/readyz")
		return err == nil && a.status == http.StatusServiceUnavailable && strings.Contains(string(a.body), "disk is full")
	})
	full.stop()
	full.start()
	full.awaitPosition(200)
	l.progress(500)
	disk.free()
	full.waitReady()
	l.progress(100)
	l.stop()
	l.checkNodes()
}

// When all disks are full, appends are rejected. Reads, subscriptions, backups to another disk, restarts and member removal still
// work. Appends resume automatically once there is space.
func TestProcess_DisksFull(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	// On a busy machine, an election can take long enough for subscribers to be disconnected.
	c := newCluster(t, 4, append([]string{"-savepoint-bytes", "4MiB", "-leaderless-after", "1m"}, small...)...)
	var disks []*disk
	for _, p := range c.nodes {
		d := newSmallDisk(t, "250m")
		d.on(p)
		disks = append(disks, d)
	}
	c.up()
	l := startLoad(t, c, 4, 10*time.Millisecond)
	l.progress(100)
	elsewhere := t.TempDir()
	old := filepath.Join(elsewhere, "old")
	c.nodes[0].backUp(old)
	var followers []*follower
	for _, p := range c.nodes[:3] {
		followers = append(followers, p.follow(0))
	}

	// Append until the disks are full, after filler files have taken most of the space.
	var ids []string
	appendLarge := func() answer {
		ids = append(ids, fmt.Sprintf("large-%d", len(ids)))
		large := fmt.Sprintf(`{"type":"Large","id":%q,"data":%q}`, ids[len(ids)-1], strings.Repeat("x", 900<<10))
		return c.nodes[0].insist(http.MethodPost, "/v1/streams/large/events", large)
	}
	if a := appendLarge(); a.status >= 300 {
		t.Fatalf("append: %s", a)
	}
	for _, d := range disks {
		d.leave(66 << 20)
	}
	for last := (answer{}); last.status != http.StatusInsufficientStorage; {
		if len(ids) > 500 {
			t.Fatalf("no append is refused, though no disk can hold them: %s", last)
		}
		if last = appendLarge(); last.status == http.StatusInsufficientStorage && last.problem() != "disk-full" {
			t.Errorf("refused: %s", last)
		}
	}
	for _, d := range disks {
		d.fill()
	}
	resumed := followers[0].at.Load()
	for _, p := range c.nodes[:3] {
		followers = append(followers, p.follow(0), p.follow(resumed))
	}

	// Removing a member appends an event, which every subscriber must receive.
	gone := c.nodes[3]
	var removal answer
	eventually.TrueOr(t, func() bool { // rejected while a quorum is too busy to respond
		removal = c.nodes[0].insist(http.MethodDelete, "/v1/cluster/members/"+gone.name, "")
		return removal.status == http.StatusNoContent
	}, func() string { return "removal: " + removal.String() })
	gone.waitExit()
	c.nodes = c.nodes[:3]
	head := c.leader().head()
	for _, f := range followers {
		f.await(head)
	}
	fresh := filepath.Join(elsewhere, "new")
	c.nodes[0].backUp(fresh)
	for i, p := range c.nodes {
		p.backUp(old)
		p.awaitPosition(head)
		p.stop()
		p.start()
		p.waitReady()
		p.mustGet("/v1/events?limit=1") // a linearizable read still works
		p.follow(uint64(i)).await(head)
	}
	for _, p := range c.nodes {
		if !p.running() {
			t.Errorf("%s has ended:\n%s", p.name, tail(p.out()))
		}
	}
	for _, dir := range []string{old, fresh} {
		c.nodes[0].wantRestored(dir, "large")
	}
	for _, d := range disks {
		d.free()
		d.run("mount", "-o", "remount,size=2g", d.dir)
	}
	l.progress(100)
	l.stop()
	l.writers[0].pending = append(l.writers[0].pending, ids...)
	l.checkNodes()
}

// origin matches the origin field of an exported event, which differs after a restore.
var origin = regexp.MustCompile(`"origin":"[^"]*"`)

// wantRestored restores a backup, which must have the events of a stream that the node has.
func (p *process) wantRestored(dir, stream string) {
	p.t.Helper()
	restored := dir + "-restored"
	if out, ok := p.cairn("restore", dir, "--data", restored); !ok {
		p.t.Fatal(out)
	}
	got, ok := p.cairn("export", stream, "--data", restored)
	want, wantOK := p.cairn("export", stream)
	if got, want = origin.ReplaceAllString(got, ""), origin.ReplaceAllString(want, ""); !ok || !wantOK || got != want || want == "" {
		p.t.Errorf("restored from %s, %s has %d bytes, not %d:\n%.300s\n%.300s", dir, stream, len(got), len(want), got, want)
	}
}

// Without reserved disk space, and with another process taking all free space, nodes still restart and serve linearizable reads.
// They lose no acknowledged append, and accept more once there is space.
func TestProcess_NoReserve(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 3, append([]string{"-disk-reserve", "0"}, small...)...)
	var disks []*disk
	for _, p := range c.nodes {
		d := newSmallDisk(t, "250m")
		d.on(p)
		disks = append(disks, d)
	}
	c.up()
	l := startLoad(t, c, 4, 10*time.Millisecond)
	l.progress(100)
	for _, d := range disks {
		d.fill()
	}
	eventually.True(t, "no append is refused", func() bool {
		a, err := c.nodes[0].request(t.Context(), http.MethodPost, "/v1/streams/other/events", `{"type":"Other","id":"other"}`)
		return err == nil && a.problem() == "disk-full"
	})
	for round := range 3 {
		for i, p := range c.nodes {
			if !p.running() {
				t.Fatalf("%s has ended:\n%s", p.name, tail(p.out()))
			}
			if round%2 == 0 {
				p.kill()
			} else {
				p.stop()
			}
			disks[i].fill()
			p.start()
			p.waitReady()
			disks[i].fill()
			p.mustGet("/v1/events?limit=1") // a linearizable read still works
		}
	}
	for _, d := range disks {
		d.free()
	}
	l.progress(100)
	l.stop()
	l.writers[0].pending = append(l.writers[0].pending, "other")
	l.checkNodes()
}

// A joining node whose disk is too small for the log reports this and keeps running. It joins once it has enough space.
func TestProcess_NoSpaceToJoin(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	disk := newSmallDisk(t, "100m") // an empty node needs more than half of this
	c := newCluster(t, 1, append([]string{"-trailing-bytes", "4KiB"}, small...)...)
	c.up()
	first := c.nodes[0]
	l := startLoad(t, c, 4, 10*time.Millisecond)
	l.progress(300)
	var ids []string
	for i := range 40 {
		ids = append(ids, fmt.Sprintf("large-%d", i))
		data := make([]byte, 675<<10)
		_, _ = rand.Read(data) // random data compresses poorly
		large := fmt.Sprintf(`{"type":"Large","id":%q,"data":%q}`, ids[i], base64.StdEncoding.EncodeToString(data))
		if a := first.insist(http.MethodPost, "/v1/streams/large/events", large); a.status >= 300 {
			t.Fatalf("append: %s", a)
		}
	}
	if a, err := first.request(t.Context(), http.MethodPost, "/v1/snapshots", "", "Content-Type", "application/json"); err != nil || a.status != 201 {
		t.Fatalf("snapshot: %s, %v", a, err)
	}
	first.stop() // until a restart, the node can still serve compacted Raft entries
	first.start()
	first.waitReady()

	guest := c.add()
	guest.wrap, guest.dir = disk.enter(), filepath.Join(disk.dir, "data")
	guest.start()
	eventually.TrueOr(t, func() bool { return strings.Contains(guest.out(), "not enough space in "+guest.dir) },
		func() string { return "it does not say that there is no room:\n" + tail(guest.out()) })
	l.progress(100)
	if !guest.running() {
		t.Errorf("it has ended:\n%s", tail(guest.out()))
	}
	disk.run("mount", "-o", "remount,size=250m", disk.dir)
	guest.waitReady()
	l.progress(100)
	l.stop()
	l.writers[0].pending = append(l.writers[0].pending, ids...)
	l.checkNodes()
}
