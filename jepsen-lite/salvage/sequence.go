package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/cluster/storage"
	"cairn/internal/launch"
	eventlog "cairn/log"
)

// isSequence reports whether a seed inflicts a sequence of faults. Those are the last five seeds of each cluster's ten.
func isSequence(seed uint64) bool {
	return seed/seedsPerHistory%2 == 1 && seed%seedsPerHistory >= firstSequence
}

const firstSequence = 5

// sequence checks one seed that inflicts three faults, between which the nodes run, repair themselves and delete files. The faults
// may destroy acknowledged events, but the nodes and the CLI must not.
type sequence struct {
	*trial
	rng *rand.Rand
	// All acknowledged events are on keeper and other. behind was killed before the last ones.
	keeper, other, behind launch.Node
}

func (t *trial) runSequence(ctx context.Context, seed uint64) (outcome string, err error) {
	s := &sequence{trial: t, rng: rand.New(rand.NewPCG(seed, 3))}
	if err := s.restore(); err != nil {
		return "", err
	}
	current := without(t.nodes, t.stale)
	i := s.rng.IntN(2)
	s.keeper, s.other = current[i], current[1-i]
	s.behind = t.nodes[slices.IndexFunc(t.nodes, func(n launch.Node) bool { return n.ID == t.stale })]
	s.note(s.behind, "stale")

	inflict := s.recoverDuringRejoin
	if seed%seedsPerHistory != firstSequence {
		kinds := []func(context.Context) error{
			s.recoverAfterRejoin, s.rejoinRolledBack, s.installRolledBack, s.fetchFromStale, s.atRandom, s.atRandom,
		}
		inflict = kinds[s.rng.IntN(len(kinds))]
	}
	if err := inflict(ctx); err != nil {
		return "", err
	}
	err = s.guard(func() (err error) {
		outcome, err = s.reunite(ctx)
		return err
	})
	return outcome + " after a sequence", err
}

func without(nodes []launch.Node, id string) []launch.Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n launch.Node) bool { return n.ID == id })
}

// recoverDuringRejoin leaves the last events only in the Raft log of data that was moved aside, and has the stale node recovered.
func (s *sequence) recoverDuringRejoin(ctx context.Context) error {
	return s.interruptRejoin(ctx, "during", func(string) bool { return true })
}

// recoverAfterRejoin is like recoverDuringRejoin, but the node has already found the old log again.
func (s *sequence) recoverAfterRejoin(ctx context.Context) error {
	return s.interruptRejoin(ctx, "after", func(old string) bool { return !exists(filepath.Join(old, "raft", "REJOINS")) })
}

// interruptRejoin stops the nodes once the keeper has moved its data aside and reached returns true. It then undoes the
// replication that the rejoin's quorum has caused, as if the links had been too slow for it.
func (s *sequence) interruptRejoin(ctx context.Context, when string, reached func(old string) bool) error {
	if err := errors.Join(s.cutTail(s.keeper), s.loseVote(s.keeper)); err != nil {
		return err
	}
	old := s.keeper.Data + ".diverged"
	err := s.guard(func() error {
		if err := s.start(s.nodes...); err != nil {
			return err
		}
		return s.retry(ctx, timeout, func(context.Context, launch.Node) error {
			if !exists(old) || !reached(old) {
				return fmt.Errorf("%s has not rejoined", s.keeper.ID)
			}
			return nil
		})
	})
	if err != nil {
		return err
	}
	s.note(s.keeper, "stopped "+when+" its rejoin")
	return errors.Join(os.RemoveAll(s.keeper.Data), os.RemoveAll(s.behind.Data), s.disks[s.behind.ID].restore(), s.loseDisk(s.other))
}

// rejoinRolledBack lets the keeper rejoin a majority that has lost the last events, although it has the same log ID.
func (s *sequence) rejoinRolledBack(context.Context) error {
	return errors.Join(s.cutTail(s.keeper), s.loseVote(s.keeper), s.rollBack(s.other))
}

// installRolledBack lets such a majority continue until the intact keeper needs its snapshot. The keeper then starts twice, as it
// would under a service manager.
func (s *sequence) installRolledBack(ctx context.Context) error {
	s.note(s.keeper, "down while the others compact their Raft logs")
	if err := s.rollBack(s.other); err != nil {
		return err
	}
	s.flags = []string{"-trailing-bytes", "0"}
	defer func() { s.flags = nil }()
	return s.guard(func() error {
		majority := without(s.nodes, s.keeper.ID)
		if err := s.start(majority...); err != nil {
			return err
		}
		const entries = 40 // more than the rollback has lost, so that the snapshot is newer than the keeper's last entry
		for range entries {
			if _, err := s.serve(ctx, 4*s.patience); err != nil {
				return ctx.Err() // the stale node has noticed the rollback
			}
		}
		if err := s.snapshot(ctx, majority); err != nil {
			return err
		}
		s.stop(os.Kill, majority...) // until it restarts, a node can still read compacted entries and compare them with the keeper's
		if err := s.start(majority...); err != nil {
			return err
		}
		_, _ = s.serve(ctx, 4*s.patience) // the keeper must find a leader, but the check also holds if it does not
		if err := s.start(s.keeper); err != nil {
			return err
		}
		_ = s.retry(ctx, 2*s.patience, func(context.Context, launch.Node) error { // the keeper need not exit
			if s.running[s.keeper.ID].Running() {
				return errors.New("the node still runs")
			}
			return nil
		})
		return ctx.Err()
	})
}

// fetchFromStale leaves the last events only after the savepoint of a damaged segment, of which the stale node has a shorter copy.
func (s *sequence) fetchFromStale(context.Context) error {
	d := s.disks[s.keeper.ID]
	s.note(s.keeper, "raft/wal/*.wal deleted")
	err := s.loseDisk(s.other)
	for path := range d.files {
		if filepath.Ext(path) == ".wal" {
			err = errors.Join(err, os.Remove(path))
		}
	}
	if len(d.synced) == 0 {
		return err
	}
	path := slices.Min(slices.Collect(maps.Keys(d.synced)))
	return errors.Join(err, s.destroy(segmentCopy{d.files[path], d.dir, path}, 0, s.rng))
}

// atRandom damages any node three times, and runs two nodes in between.
func (s *sequence) atRandom(ctx context.Context) error {
	for round := range 3 {
		if round > 0 {
			if err := s.guard(func() error { return s.runTwo(ctx) }); err != nil {
				return err
			}
		}
		if err := s.strike(s.left[s.rng.IntN(len(s.left))]); err != nil {
			return err
		}
	}
	return nil
}

func (s *sequence) runTwo(ctx context.Context) error {
	if err := s.start(without(s.left, s.nodes[s.rng.IntN(len(s.nodes))].ID)...); err != nil {
		return err
	}
	_, _ = s.serve(ctx, s.patience) // they need not have a quorum
	return ctx.Err()
}

// strike inflicts one random fault. It rolls back no disk, because Raft may then replace acknowledged entries.
func (s *sequence) strike(n launch.Node) (err error) {
	switch kind := s.rng.IntN(4); {
	case kind == 0 && len(s.left) == len(s.nodes):
		return s.loseDisk(n)
	case kind == 1 && exists(filepath.Join(n.Data, "raft", "stable.db")):
		return s.loseVote(n)
	}
	for range 1 + s.rng.IntN(3) {
		fault, failed := s.disks[n.ID].damage(allFiles, s.rng)
		err = errors.Join(err, failed)
		if fault != "" {
			s.faults = append(s.faults, fault)
		}
	}
	return err
}

func (s *sequence) note(n launch.Node, fault string) { s.faults = append(s.faults, n.ID+": "+fault) }

// cutTail removes everything that a node's segments had not synced.
func (s *sequence) cutTail(n launch.Node) (err error) {
	s.note(n, "a power failure")
	for path, synced := range s.disks[n.ID].synced {
		err = errors.Join(err, os.Truncate(path, synced))
	}
	return err
}

func (s *sequence) loseVote(n launch.Node) error {
	s.note(n, "raft/stable.db emptied")
	return os.Truncate(filepath.Join(n.Data, "raft", "stable.db"), 0)
}

func (s *sequence) loseDisk(n launch.Node) (err error) {
	s.note(n, "disk lost")
	s.left = without(s.left, n.ID)
	for _, path := range append(oldData(n), n.Data) {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}

// rollBack reverts a node's disk to the time before the stale node was killed.
func (s *sequence) rollBack(n launch.Node) error {
	s.note(n, "disk rolled back")
	earlier := disk{files: s.disks[n.ID].earlier}
	return errors.Join(os.RemoveAll(n.Data), earlier.restore())
}

// reunite starts the nodes that have data. If they do not serve, it follows all steps of "No healthy majority". It returns once every
// node has decided about its old data.
func (s *sequence) reunite(ctx context.Context) (outcome string, err error) {
	withData := slices.DeleteFunc(slices.Clone(s.left), func(n launch.Node) bool { return !exists(n.Data) })
	if err := s.start(withData...); err != nil {
		return "", err
	}
	outcome = "healed"
	if _, err := s.serve(ctx, 2*s.patience); err != nil { // a recovery would skip the rejoins that most sequences aim at
		s.stop(os.Kill, s.nodes...)
		if outcome, err = s.recoverAndEmptyOthers(ctx); err != nil || outcome == onlyExported {
			return outcome, err
		}
	}
	stopped := slices.DeleteFunc(slices.Clone(s.nodes), func(n launch.Node) bool { return s.running[n.ID] != nil })
	if err := s.start(stopped...); err != nil {
		return "", err
	}
	return outcome, s.awaitDecisions(ctx)
}

func (s *sequence) recoverAndEmptyOthers(ctx context.Context) (outcome string, err error) {
	chosen, _, err := s.choose(ctx)
	if err != nil || chosen == nil {
		return onlyExported, err
	}
	if outcome, _, err = s.confirm(ctx, chosen); err != nil {
		return "", err
	}
	for _, n := range without(s.nodes, chosen.ID) {
		if exists(n.Data) {
			err = errors.Join(err, os.Rename(n.Data, n.Data+".old-1"))
		}
	}
	return outcome, err
}

// awaitDecisions waits until each node has exited, or has started and has either deleted its old data or named it in the status.
func (s *sequence) awaitDecisions(ctx context.Context) error {
	err := s.retry(ctx, timeout, func(ctx context.Context, _ launch.Node) error {
		for _, n := range s.nodes {
			if err := s.hasDecided(ctx, n); err != nil {
				return err
			}
		}
		return nil
	})
	if errors.Is(err, errExited) {
		return nil
	}
	return err
}

func (s *sequence) hasDecided(ctx context.Context, n launch.Node) error {
	if !s.running[n.ID].Running() {
		return nil
	}
	body, err := call(ctx, n, "/v1/cluster", "")
	if err != nil {
		return err
	}
	var status api.Cluster
	if err := json.Unmarshal([]byte(body), &status); err != nil {
		return err
	}
	for _, old := range oldData(n) {
		names := func(f api.FailingTask) bool { return f.Node == n.ID && strings.Contains(f.Error, filepath.Base(old)) }
		if !slices.ContainsFunc(status.FailingTasks, names) {
			return fmt.Errorf("%s has neither deleted %s nor named it in the status", n.ID, old)
		}
	}
	return nil
}

// guard calls run, and stops all nodes. It fails if an acknowledged event that was on some disk before is then on none. The events
// that the workload has erased or deleted are not among s.events.
func (s *sequence) guard(run func() error) error {
	before, err := stored(s.dir)
	if err != nil {
		return err
	}
	runErr := run()
	s.stop(os.Kill, s.nodes...)
	after, err := stored(s.dir)
	if err != nil {
		return errors.Join(runErr, err)
	}
	if lost := s.missing(before, strings.Join(slices.Collect(maps.Keys(after)), " ")); len(lost) > 0 {
		return errors.Join(fmt.Errorf("the last copy of positions %v was deleted", lost), runErr)
	}
	return runErr
}

// stored returns the marks in all intact records and Raft entries below dir.
func stored(dir string) (marks, error) {
	found := marks{}
	return found, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.IsDir() {
			return err
		}
		switch e.Name() {
		case "log":
			return eventlog.Remnants(eventlog.Disk, path, 0, nil, func(r *eventlog.Remnant) error {
				maps.Copy(found, marksIn(string(r.Event.Data)))
				return nil
			})
		case "wal":
			entries, _, err := storage.SalvageEntries(eventlog.Disk, path)
			for _, l := range entries {
				maps.Copy(found, marksIn(string(l.Data)))
			}
			return err
		}
		return nil
	})
}

// oldData returns the directories to which a node has moved its data.
func oldData(n launch.Node) []string {
	dirs, _ := filepath.Glob(n.Data + ".diverged*") // the pattern is valid
	return dirs
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
