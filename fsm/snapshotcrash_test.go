package fsm_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/samefiles"
	"cairn/internal/testutil/sample"
	"cairn/snapshot"
)

// This test and TestMachine_CrashInInstall simulate a power failure at each write while a node creates or installs a
// snapshot. The node must restart with all durable data, continue applying, and be able to serve a snapshot.
func TestMachine_CrashInSnapshot(t *testing.T) {
	logs, mod := script()
	crashAtEachWrite(t, logs, mod, func(fs vfs.FS, promise func(uint64)) error {
		m, s, err := tryNode(fs)
		if err != nil {
			return err
		}
		for _, part := range [][]*raft.Log{logs[:6], logs[6:14]} {
			m.ApplyBatch(part)
			if err := TryTake(m, s); err != nil {
				return errors.Join(err, m.Close())
			}
			promise(part[len(part)-1].Index)
		}
		return m.Close()
	})
}

func TestMachine_CrashInInstall(t *testing.T) {
	logs, mod := script()
	fs := vfs.NewMem()
	leader := OpenMachine(t, fs, nil)
	defer leader.Close()
	from := OpenStore(t, fs, leader)
	Outcomes(t, leader, logs[:16])
	Take(t, leader, from)
	crashAtEachWrite(t, logs, mod, func(fs vfs.FS, promise func(uint64)) error {
		m, s, err := tryNode(fs)
		if err != nil {
			return err
		}
		m.ApplyBatch(logs[:4])
		installed, err := TrySend(from, s)
		if err != nil {
			return errors.Join(err, m.Close())
		}
		promise(logs[15].Index) // Raft drops its log as soon as it has the snapshot
		return errors.Join(m.Restore(installed), m.Close())
	})
}

// crashAtEachWrite runs a node, and restarts it from the state of a power failure at each write.
func crashAtEachWrite(t *testing.T, logs []*raft.Log, mod *model, run func(fs vfs.FS, promise func(index uint64)) error) {
	t.Helper()
	all := crashes(t, run, func(at int) []int { return []int{at % 4 * 33} })
	if last := all[len(all)-1]; last.at < 100 {
		t.Errorf("only %d writes", last.at)
	}
	for _, c := range all {
		if !sample.InPart(c.at / 4) { // groups of four writes cover all four shares of surviving unsynced data
			continue
		}
		if err := startAgain(t, c.fs, logs, c.promised, mod); err != nil {
			t.Fatalf("write %d, %d%% of what was not synced kept: %v", c.at, c.percent, err)
		}
	}
}

// crash is a possible disk state after a power failure.
type crash struct {
	at, percent int // the write that the crash precedes, and the share of unsynced data that survives
	fs          *crashfs.MemFS
	promised    uint64 // the last index that was reported as durable
}

// crashes runs a node once, and returns the distinct crash states before each write, for each share of surviving unsynced data.
// With -short, it returns a sample.
func crashes(t *testing.T, run func(fs vfs.FS, promise func(index uint64)) error, percents func(at int) []int) (all []crash) {
	t.Helper()
	step := 1
	if testing.Short() {
		step = 7
	}
	var mu sync.Mutex // a machine writes from several goroutines
	var seen samefiles.Seen
	at, promised, mem := 0, uint64(0), crashfs.New()
	err := run(errorfs.Wrap(noReuse{mem}, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		if at++; at%step != 0 {
			return nil
		}
		for _, percent := range percents(at) {
			after := mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(uint64(at), 7))})
			if !seen.Again(t, after, promised) {
				all = append(all, crash{at, percent, after, promised})
			}
		}
		return nil
	})), func(index uint64) {
		mu.Lock()
		defer mu.Unlock()
		promised = index
	})
	if err != nil {
		t.Fatalf("without a crash: %v", err)
	}
	return all
}

// noReuse creates files instead of reusing them. MemFS.ReuseForWrite takes its lock twice, and deadlocks with a concurrent CrashClone.
type noReuse struct{ *crashfs.MemFS }

func (fs noReuse) ReuseForWrite(oldName, newName string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := fs.Remove(oldName); err != nil {
		return nil, err
	}
	return fs.Create(newName, category)
}

// tryNode opens a machine and its snapshot store in directories that have been synced.
func tryNode(fs vfs.FS) (*Node, *snapshot.Store, error) {
	if err := snapshot.MakeDir(fs, "raft/snapshots", 0o755); err != nil {
		return nil, nil, err
	}
	m, err := TryOpen(fs, func(o *fsm.Options) { o.OnFatal = func(error) {} })
	if err != nil {
		return nil, nil, err
	}
	s, err := TryStore(fs, m)
	if err != nil {
		return nil, nil, errors.Join(err, m.Close())
	}
	return m, s, nil
}

// startAgain restarts a node as package cluster does, installing any snapshot that is newer than the state. It then
// transfers the state to another node.
func startAgain(t *testing.T, fs vfs.FS, logs []*raft.Log, promised uint64, mod *model) error {
	t.Helper()
	m, s, err := tryNode(fs)
	if err != nil {
		return err
	}
	defer m.Close()
	durable, _ := m.Durable()
	if metas, err := s.List(); err != nil {
		return err
	} else if len(metas) > 0 && metas[0].Index > durable {
		_, source, err := s.Open(metas[0].ID)
		if err != nil {
			return err
		}
		if err := m.Restore(source); err != nil {
			return err
		}
	}
	index, position := m.Durable()
	if index < promised {
		return fmt.Errorf("the state is at entry %d, entry %d was promised", index, promised)
	}
	expectEvents(t, m, mod.events[:position])
	Outcomes(t, m, logs)
	expectEvents(t, m, mod.events)
	if err := TryTake(m, s); err != nil {
		return err
	}
	other := vfs.NewMem()
	m2, s2, err := tryNode(other)
	if err != nil {
		return err
	}
	defer m2.Close()
	Restore(t, s, s2, m2)
	expectEvents(t, m2, mod.events)
	return nil
}
