package nemesis

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cairn/internal/sleep"
	"cairn/jepsen-lite/damage"
	"cairn/jepsen-lite/lab"
)

// electionTime is long enough for nodes to start, and to elect a leader if they can.
const electionTime = 8 * time.Second

// damageFiles damages files on a minority of nodes, and forces an election. The cluster must then heal without help. All
// this happens when the fault is healed.
func (w *World) damageFiles(context.Context) (*fault, error) {
	nodes := w.free()
	if len(nodes) < len(w.Lab.Nodes()) || nodes[0].Command().Binary != w.Present {
		return nil, nil
	}
	voters := slices.DeleteFunc(slices.Clone(nodes), func(n *lab.Node) bool { return slices.Contains(n.Command().Args, "-standby") })
	minority := (len(voters) - 1) / 2
	if minority == 0 {
		return nil, nil
	}
	victims := voters[:1+w.rng.IntN(minority)]
	var lagging []*lab.Node
	what := "files of " + names(victims) + " are damaged"
	if w.rng.IntN(2) == 0 {
		lagging = voters[len(voters)-minority:]
		what += ", and only " + names(lagging) + " can vote with them"
	}
	return &fault{
		what: what, nodes: nodes, lasts: time.Millisecond, last: true,
		heal: func(ctx context.Context) (map[string]int64, error) {
			if err := errors.Join(w.whole(ctx), w.noRepairs()); err != nil {
				return nil, err
			}
			bit, err := w.damageAndElect(ctx, victims, lagging)
			if err != nil {
				return nil, err
			}
			return bit, w.awaitHealed(ctx, victims)
		},
	}, nil
}

// damageAndElect damages the victims while they run, unless some nodes are to lag. In that case the victims are needed to
// commit, are damaged after a crash, and form a quorum with the lagging nodes, which lack those commits.
func (w *World) damageAndElect(ctx context.Context, victims, lagging []*lab.Node) (map[string]int64, error) {
	err := w.Lab.Kill(numbers(lagging)...)
	_ = sleep.For(ctx, electionTime/2)
	var paths []string
	earlier, bit := map[string][]byte{}, map[string]int64{}
	for _, n := range victims {
		paths = append(paths, w.chooseFiles(n)...)
	}
	for _, path := range paths {
		earlier[path], _ = os.ReadFile(path) // the node may have deleted it
	}
	_ = sleep.For(ctx, w.between(10*time.Millisecond, time.Second))
	if len(lagging) > 0 {
		err = errors.Join(err, w.Lab.Kill(numbers(w.Lab.Nodes())...))
	}
	for _, path := range paths {
		if strings.HasSuffix(path, ".db") { // bbolt maps its file, so the damage could crash the process
			err = errors.Join(err, w.Lab.Kill(numbers(victims)...))
		}
		how := damage.Draw(w.rng)
		if failed := how.File(path, earlier[path], w.rng); !errors.Is(failed, fs.ErrNotExist) {
			w.Logger.Info("damaged", "file", path, "by", how)
			bit["files damaged"]++
			err = errors.Join(err, failed)
		}
	}
	if len(lagging) == 0 {
		_ = sleep.For(ctx, 2*time.Second)
		if leader := w.leader(ctx); leader != nil {
			err = errors.Join(err, leader.Kill())
		}
	}
	err = errors.Join(err, w.Lab.Kill(numbers(victims)...), w.start(slices.Concat(victims, lagging)))
	_ = sleep.For(ctx, electionTime)
	return bit, errors.Join(err, w.start(w.Lab.Nodes()))
}

// chooseFiles returns up to three files of a node. It first draws a part of the data directory, because most files are
// segments.
func (w *World) chooseFiles(n *lab.Node) (chosen []string) {
	parts := []string{
		"*.json", "raft/*", "raft/stable.db", "raft/wal/*", "raft/wal/*.wal", "raft/snapshots/*/*", "raft/snapshots/*/state/*",
		"logs/main/*", "logs/main/*/*", "logs/main/*/log/*", "logs/main/*/log/*.seg", "logs/main/*/state/*", "logs/main/*/state/MANIFEST-*",
	}
	for range 1 + w.rng.IntN(3) {
		paths, _ := filepath.Glob(filepath.Join(n.Command().Data, parts[w.rng.IntN(len(parts))])) // the patterns are valid
		paths = slices.DeleteFunc(paths, func(path string) bool {
			info, err := os.Stat(path)
			return err != nil || info.IsDir()
		})
		if len(paths) > 0 {
			chosen = append(chosen, paths[w.rng.IntN(len(paths))])
		}
	}
	return chosen
}

// awaitHealed waits until the victims have scrubbed their files and are voters. It then deletes the data that they moved
// aside, as the manual tells an operator to.
func (w *World) awaitHealed(ctx context.Context, victims []*lab.Node) error {
	for _, n := range victims {
		if err := w.ready(ctx, 2*time.Minute, n); err != nil {
			return err
		}
		err := w.await(ctx, 2*time.Minute, func() error {
			counted, err := w.Count(ctx, n)
			if err == nil && counted["scrubs"] == 0 {
				return errors.New(n.Name() + " has not scrubbed its segments")
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	_ = sleep.For(ctx, electionTime/2) // for the repairs that the scrubber has queued
	for _, n := range victims {
		if err := errors.Join(w.ready(ctx, time.Minute, n), os.RemoveAll(n.Command().Data+".diverged")); err != nil {
			return err
		}
		w.repaired[n.Number()] = startupRepairs(n)
	}
	return nil
}
