package nemesis

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cairn/cluster/storage"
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
			effects, err := w.damageAndElect(ctx, victims, lagging)
			if err != nil {
				return nil, err
			}
			return effects, w.awaitHealed(ctx, victims)
		},
	}, nil
}

// damageAndElect damages the victims while they run, and requires them to be ready again without help. Only then does it
// crash them, because damage to files that only a start reads would otherwise accumulate on a majority. If some nodes are to lag,
// the victims are instead needed to commit, are damaged after a crash, and form a quorum with the lagging nodes, which lack
// those commits.
func (w *World) damageAndElect(ctx context.Context, victims, lagging []*lab.Node) (map[string]int64, error) {
	err := w.Lab.Kill(numbers(lagging)...)
	_ = sleep.For(ctx, electionTime/2)
	var paths []string
	earlier := map[string][]byte{}
	effects := map[string]int64{}
	for _, n := range victims {
		paths = append(paths, w.chooseFiles(n)...)
	}
	for _, path := range paths {
		earlier[path], _ = os.ReadFile(path) // the node may have deleted it
	}
	_ = sleep.For(ctx, w.between(10*time.Millisecond, time.Second))
	applyDamage := func(running bool) {
		for _, path := range paths {
			// bbolt maps its files, so damage to an open one could crash the process.
			damageWhileRunning := len(lagging) == 0 && !strings.HasSuffix(path, ".db")
			if running != damageWhileRunning {
				continue
			}
			how := drawDamage(path, paths, w.rng)
			if damageErr := how.File(path, earlier[path], w.rng); !errors.Is(damageErr, fs.ErrNotExist) {
				w.Logger.Info("damaged", "file", path, "by", how, "running", running)
				effects["files damaged"]++
				err = errors.Join(err, damageErr)
			}
		}
	}
	intact := slices.DeleteFunc(w.Lab.Nodes(), func(n *lab.Node) bool { return slices.Contains(victims, n) })
	crashed := w.Lab.Nodes()
	applyDamage(true /* running */)
	if len(lagging) == 0 {
		_ = sleep.For(ctx, 2*time.Second)
		if leader := w.leader(ctx); slices.Contains(intact, leader) {
			err = errors.Join(err, leader.Kill())
		}
		_ = sleep.For(ctx, electionTime/2)
		if err = errors.Join(err, w.start(intact), w.supervise(ctx, victims...)); err != nil {
			return nil, err
		}
		crashed = slices.Clone(victims)
		if leader := w.leader(ctx); slices.Contains(intact, leader) {
			crashed = append(crashed, leader)
		}
	}
	err = errors.Join(err, w.Lab.Kill(numbers(crashed)...))
	applyDamage(false /* running */)
	err = errors.Join(err, w.start(slices.Concat(victims, lagging)))
	_ = sleep.For(ctx, electionTime)
	return effects, errors.Join(err, w.start(intact))
}

// drawDamage chooses how to damage one of paths. It does not roll back the watermark of Raft's stores if those are damaged too.
// That equals a rollback of the whole directory, which only peers can detect, and which package sim injects.
func drawDamage(path string, paths []string, rng *rand.Rand) damage.Kind {
	dir, name := filepath.Split(path)
	isStore := func(other string) bool { return other == dir+"stable.db" || strings.HasPrefix(other, dir+"wal/") }
	for {
		how := damage.Draw(rng)
		rollsBackWatermark := how == damage.Rollback && strings.HasPrefix(name, storage.AcknowledgedFile)
		if !rollsBackWatermark || !slices.ContainsFunc(paths, isStore) {
			return how
		}
	}
}

// supervise waits until the nodes are ready. Like a service manager, it restarts one that has exited with status 1, but
// only once, and never one that asks for an operator.
func (w *World) supervise(ctx context.Context, nodes ...*lab.Node) error {
	for _, n := range nodes {
		err := w.ready(ctx, 2*time.Minute, n)
		if !n.Alive() {
			if exit, _ := n.Wait(ctx); exit.Code == 1 {
				err = errors.Join(n.Start(), w.ready(ctx, 2*time.Minute, n))
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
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
// aside, because erasures cannot complete otherwise.
func (w *World) awaitHealed(ctx context.Context, victims []*lab.Node) error {
	for _, n := range victims {
		if err := w.supervise(ctx, n); err != nil {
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
		err := w.ready(ctx, time.Minute, n)
		copies, _ := filepath.Glob(n.Command().Data + ".diverged*") // the pattern is valid
		for _, path := range copies {
			err = errors.Join(err, os.RemoveAll(path))
		}
		if err != nil {
			return err
		}
		w.repaired[n.Number()] = startupRepairs(n)
	}
	return nil
}
