package sim

import (
	"bytes"
	"context"
	"errors"
	"path"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"cairn/feature/archive"
	"cairn/internal/sleep"
)

const archiveDir = "/archive"

// quotaStore is an archive that rejects new events while its quota is exceeded. Files can still be replaced.
type quotaStore struct {
	archive.Store
	e *erasureRun
}

func (s quotaStore) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	if s.e.overQuota.Load() && (fresh || !strings.HasSuffix(name, ".seg")) {
		return errors.New("the quota is exceeded")
	}
	return s.Store.Put(ctx, name, data, fresh)
}

// storeOf returns the archive as one run of a node sees it. A killed run cannot even remove its temporary files.
func (e *erasureRun) storeOf(r *run) archive.Store {
	fs := errorfs.Wrap(e.archive, errorfs.InjectorFunc(func(errorfs.Op) error {
		if r.end.killed() || e.archiveDown.Load() {
			return errors.New("the archive is unreachable")
		}
		return nil
	}))
	return quotaStore{archive.NewFolder(fs, archiveDir), e}
}

// interrupt causes faults during which an erasure cannot complete, one at a time, and heals them.
func (e *erasureRun) interrupt(ctx context.Context, n *nemesis) {
	all := []struct {
		name string
		do   fault
	}{
		{"rejoin", e.rejoin}, {"repair", e.repair}, {"archive-down", e.outage}, {"away", (*nemesis).away},
		{"kill", (*nemesis).kill}, {"power", (*nemesis).power}, {"restart", (*nemesis).restart}, {"usurp", (*nemesis).usurp},
	}
	for i := int(e.seed % uint64(len(all))); n.wait(ctx, 4*time.Second, 8*time.Second); i = n.rng.IntN(len(all)) {
		e.log.note("nemesis: %s", all[i].name)
		e.interrupted.Store(true)
		if what, _, _ := all[i].do(n, ctx); what != "" {
			e.log.note("nemesis: healed %s", what)
			e.tally(all[i].name, 1)
		}
		e.interrupted.Store(false)
	}
}

// hinder causes a fault that lasts until ctx ends, and despite which erasures must complete.
func (e *erasureRun) hinder(ctx context.Context, n *nemesis) {
	if !n.wait(ctx, 3*time.Second, 8*time.Second) {
		return
	}
	name := []string{"slow-follower", "leader-changes", "failing-uploads"}[e.seed%3]
	e.log.note("nemesis: %s from now on", name)
	e.tally(name, 1)
	switch name {
	case "slow-follower":
		slow := e.hosts[0]
		if leader := e.leader(); leader != nil && leader.host == slow {
			slow = e.hosts[1]
		}
		slow.stall.Store(int64(1500 * time.Millisecond))
		e.watchInstalls(ctx, slow)
		slow.stall.Store(0)
	case "leader-changes":
		for n.wait(ctx, time.Second, 5*time.Second) {
			_ = e.leader().transfer("") // fails during other faults
		}
	case "failing-uploads":
		e.overQuota.Store(true)
		<-ctx.Done()
		e.overQuota.Store(false)
	}
}

// watchInstalls fails the run if a follower needs a second snapshot although it and its leader have stayed up. Each response to a
// snapshot that the network loses accounts for one more, because Raft then sends its newest snapshot.
func (e *erasureRun) watchInstalls(ctx context.Context, h *host) {
	var leader, follower *run
	images := map[string]bool{} // the follower's first image, and one for each install
	var excused int64           // how many of the follower's lost responses have accounted for an install before images was cleared
	for sleep.For(ctx, time.Second/4) == nil {
		now, r := e.leader(), h.current()
		if now != leader || r != follower || r == nil || e.interrupted.Load() {
			excused += max(0, int64(len(images))-2)
			if r != follower {
				excused = 0
			}
			leader, follower = now, r
			clear(images)
			continue
		}
		images[r.node.Parts().Snapshots.Image()] = true
		installs := int64(len(images) - 1)
		if lost := r.end.unanswered.Load() - excused; installs > 1+lost {
			e.fail("%s installs one snapshot after another: %d of them, with %d lost responses", h.name, installs, lost)
		}
	}
}

func (e *erasureRun) outage(n *nemesis, ctx context.Context) (string, []*host, map[string]int64) {
	e.archiveDown.Store(true)
	defer e.archiveDown.Store(false)
	n.wait(ctx, time.Second, 8*time.Second)
	return "the archive is down", nil, nil
}

// rejoin moves a node's data aside, as cairn-node does after corruption. The operator deletes it some time later.
func (e *erasureRun) rejoin(n *nemesis, ctx context.Context) (string, []*host, map[string]int64) {
	const aside = dataDir + ".diverged"
	r := e.anyNode()
	if r == nil || !n.whole(ctx) || !r.host.kill(100, e.fork()) {
		return "", nil, nil
	}
	h := r.host
	e.must(h.disk().Rename(dataDir, aside))
	h.start(0)
	n.counts(h, r.node.Server())
	n.wait(context.Background(), 12*time.Second, 20*time.Second)
	e.must(h.disk().RemoveAll(aside))
	return h.name + " has rejoined", nil, nil
}

// repair corrupts a sealed segment, and waits until the node has fetched another copy, which may have erased payloads.
func (e *erasureRun) repair(n *nemesis, ctx context.Context) (string, []*host, map[string]int64) {
	r := e.anyNode()
	if r == nil || !n.whole(ctx) {
		return "", nil, nil
	}
	storage, parts := r.node.Machine().Storage(), r.node.Parts()
	segments := storage.DurableSegments()
	if len(segments) == 0 {
		return "", nil, nil
	}
	name := segments[n.rng.IntN(len(segments))].Name
	// Apply stops the node if it reads corrupt data. The client, whose retries make Apply read old events, therefore pauses, so
	// that the running node usually makes the repair. The leader's own commands can still stop it.
	e.turn <- struct{}{}
	defer func() { <-e.turn }()
	if r.node.Cluster().ReadIndex(ctx) != nil {
		return "", nil, nil
	}
	file := path.Join(parts.Dir.Log(), parts.Snapshots.Image(), "log", name)
	original, err := overwriteHeader(r.fs, file, nil, corruptBytes)
	e.must(err)
	r.corruption.Store(&corruption{file, func() {
		_, err := overwriteHeader(r.host.disk(), file, corruptBytes, original)
		e.must(err)
	}})
	for begun := time.Now(); !r.end.killed() && storage.VerifySegment(r.fs, name) != nil; time.Sleep(100 * time.Millisecond) {
		if time.Since(begun) > recoveryTime {
			e.fail("%s has not repaired %s", r.host.name, name)
			break
		}
	}
	return r.host.name + " has repaired " + name, nil, nil
}

var corruptBytes = []byte("corrupt")

// overwriteHeader replaces bytes in a segment's header, and returns the previous ones. If expected is not nil, it replaces only those.
func overwriteHeader(fs vfs.FS, name string, expected, replacement []byte) ([]byte, error) {
	const offset = 20
	f, err := fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	previous := make([]byte, len(replacement))
	_, err = f.ReadAt(previous, offset)
	if err == nil && (expected == nil || bytes.Equal(previous, expected)) {
		_, err = f.WriteAt(replacement, offset)
	}
	return previous, errors.Join(err, f.Close())
}

// disk returns the host's current file system.
func (h *host) disk() vfs.FS {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.fs
}
