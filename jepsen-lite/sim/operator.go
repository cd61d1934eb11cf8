package sim

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client"
	"cairn/event"
	"cairn/internal/nodeid"
	"cairn/internal/testutil/crashfs"
	"cairn/jepsen-lite/final"
)

// These faults simulate an operator replacing disks. Each waits until the node is a voter again before it touches another disk, because a
// cluster survives only the loss of a minority.

// takeIn is how long a node with a replaced disk may take to become a voter.
const takeIn = time.Minute

// replaced gives a node an empty disk.
func (n *nemesis) replaced(ctx context.Context) (string, []*host, map[string]int64) {
	return n.replace(ctx, n.w.hosts[n.rng.IntN(len(n.w.hosts))])
}

// replacedTwo gives two nodes empty disks, one after the other, while the disk of a third one is slow.
// When the second node is lost, the slow one may not know yet that the first one is a voter again.
func (n *nemesis) replacedTwo(ctx context.Context) (string, []*host, map[string]int64) {
	order := n.rng.Perm(len(n.w.hosts))
	slow := n.w.hosts[order[2]]
	slow.stall.Store(int64(time.Second))
	defer slow.stall.Store(0)
	return n.replace(ctx, n.w.hosts[order[0]], n.w.hosts[order[1]])
}

// replace gives empty disks to nodes, one after the other.
func (n *nemesis) replace(ctx context.Context, hosts ...*host) (string, []*host, map[string]int64) {
	var done []*host
	for _, h := range hosts {
		r := h.current()
		if r == nil || !n.whole(ctx) || !h.kill(keepUnsynced, n.w.fork()) {
			break
		}
		server := r.node.Server()
		h.lay(crashfs.New())
		h.start(noPowerLoss)
		n.counts(h, server)
		done = append(done, h)
	}
	return "new disks for " + hostNames(done), done, map[string]int64{"replaced": int64(len(done))}
}

// rolledBack replaces a node's disk by an older copy, which lacks a run that the other nodes know.
func (n *nemesis) rolledBack(ctx context.Context) (string, []*host, map[string]int64) {
	h := n.w.hosts[n.rng.IntN(len(n.w.hosts))]
	r := h.current()
	if r == nil || !n.whole(ctx) {
		return "", nil, nil
	}
	server := r.node.Server()
	oldDisk := r.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: keepUnsynced, RNG: n.w.fork()})
	var runs struct{ Last int }
	if b, err := final.ReadFile(oldDisk, dataDir, "runs.json"); err != nil || json.Unmarshal(b, &runs) != nil {
		n.w.fail("%s has noted no runs: %v", h.name, err)
	}
	if !h.kill(keepUnsynced, n.w.fork()) {
		return "", nil, nil
	}
	h.start(noPowerLoss)

	// Wait until the other running nodes have recorded a run (a start of the node) that the copy lacks.
	for known := false; !known; {
		if !n.wait(ctx, 500*time.Millisecond, time.Second) {
			return "", nil, nil
		}
		known = true
		for _, meeting := range n.met(server) {
			last, _, _ := strings.Cut(meeting.Run, "-")
			number, _ := strconv.Atoi(last)
			known = known && number > runs.Last
		}
	}
	if !h.kill(keepUnsynced, n.w.fork()) {
		return "", nil, nil
	}
	h.lay(oldDisk)
	h.start(noPowerLoss)
	n.counts(h, server)
	return "the disk of " + h.name + " is rolled back", []*host{h}, map[string]int64{"rolled back": 1}
}

// lay replaces the disk of a stopped host.
func (h *host) lay(fs *crashfs.MemFS) {
	h.world.durability.noteLost(*h.server.Load())
	h.mu.Lock()
	defer h.mu.Unlock()
	h.fs = fs
}

// met returns what the other nodes have stored about a server.
func (n *nemesis) met(server string) (all []nodeid.Meeting) {
	for _, r := range n.w.up() {
		if r.node.Server() == server {
			continue
		}
		byServer := map[string]nodeid.Meeting{}
		if b, err := final.ReadFile(r.fs, dataDir, "met.json"); err == nil && json.Unmarshal(b, &byServer) != nil {
			n.w.fail("%s has noted %q", r.host.name, b)
		}
		all = append(all, byServer[server])
	}
	return all
}

// whole waits until all nodes are voters in a committed configuration. The leader's status alone may include uncommitted changes.
func (n *nemesis) whole(ctx context.Context) bool {
	for end := time.Now().Add(takeIn); time.Now().Before(end); {
		if n.voters(ctx) == len(n.w.hosts) && n.commits(ctx) && n.voters(ctx) == len(n.w.hosts) {
			return true
		}
		if !n.wait(ctx, 200*time.Millisecond, time.Second) {
			return false
		}
	}
	return false
}

// commits reports whether the leader can commit a no-op entry, and thus all earlier ones.
func (n *nemesis) commits(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	leader := n.w.leader()
	if leader == nil {
		return false
	}
	c, err := event.SystemCommand(event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "none"})
	if err != nil {
		return false
	}
	_, err = leader.node.Cluster().ProposeSystem(ctx, c)
	return err == nil
}

// counts waits until a node with another disk has become a new server and a voter.
func (n *nemesis) counts(h *host, before string) {
	ctx, cancel := context.WithTimeout(context.Background(), takeIn)
	defer cancel()
	for r := h.current(); r == nil || r.node.Server() == before; r = h.current() {
		if !n.wait(ctx, 50*time.Millisecond, 100*time.Millisecond) {
			n.w.fail("%s has another disk but is still the server %s", h.name, before)
			return
		}
	}
	if !n.whole(ctx) {
		n.w.fail("%s is not a voter %s after its disk was replaced", h.name, takeIn)
	}
}

// voters returns the number of live voters according to the leader.
func (n *nemesis) voters(ctx context.Context) int {
	live := 0
	_ = n.w.leader().ask(3*time.Second, func(_ context.Context, c *client.Client) error { // without a leader the number is 0
		status, err := c.Cluster(ctx)
		for _, m := range status.Members {
			if m.Alive && m.Role != "non-voter" {
				live++
			}
		}
		return err
	})
	return live
}
