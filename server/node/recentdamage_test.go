package node_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/feature/task"
	eventlog "cairn/log"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// recentlyDamaged is a node without background tasks. No read has found the damage in the middle of its second segment.
type recentlyDamaged struct {
	*nodetest.Node
	segment     string
	first, last uint64                                 // the Raft indexes of the segment's frames
	steps       map[string]func(context.Context) error // of the tasks, by name
}

func startRecentlyDamaged(t *testing.T) *recentlyDamaged {
	w := &recentlyDamaged{steps: map[string]func(context.Context) error{}}
	w.Node = nodetest.Start(t, "n1", func(o *node.Options) {
		nodetest.OnFiles(o)
		o.InterceptTask = func(k *task.Task) {
			w.steps[k.Name] = k.Step
			k.Step = func(context.Context) error { return task.ErrDone }
		}
	})
	for segments := 0; segments < 3; {
		w.Propose("s", "T", 1)
		index, _ := w.Machine().Applied()
		segments = len(w.Machine().Storage().SegmentsSince(1))
		switch segments {
		case 1:
			w.first = index + 1
		case 2:
			w.last = index
		}
	}
	w.segment = w.Machine().Storage().SegmentsSince(1)[1]
	w.Stop()
	invert(t, w.Path(w.segment), 8000, 0xff)
	w.Start()
	if got := w.Machine().Storage().Suspects(); len(got) > 0 {
		t.Fatalf("suspects after the start = %q, want none", got)
	}
	return w
}

// No read has found the damage since the restart, yet the Raft log keeps the last intact copy of the events.
func TestCompaction_VerifiesRecentSegments(t *testing.T) {
	t.Parallel()
	w := startRecentlyDamaged(t)
	done, needed, err := w.Cluster().Forget(t.Context(), w.last)
	if done || !needed || err != nil {
		t.Errorf("Forget returned done = %t, needed = %t and %v, want only needed", done, needed, err)
	}
	err = w.steps["compaction"](t.Context())
	if err == nil || !strings.Contains(err.Error(), w.segment) {
		t.Errorf("the compaction task returned %v, want an error that names %s", err, w.segment)
	}
}

// unopenableFS fails to open files while err is not nil.
type unopenableFS struct {
	vfs.FS
	err error
}

func (f *unopenableFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if f.err != nil {
		return nil, f.err
	}
	return f.FS.Open(name, opts...)
}

// A failed read neither counts as a verification nor clears known damage.
func TestCompaction_TransientReadError(t *testing.T) {
	t.Parallel()
	w := startRecentlyDamaged(t)
	fs := &unopenableFS{eventlog.Disk, syscall.EMFILE}
	since := w.DamagedSince(fs)
	if err := since(w.first); !errors.Is(err, syscall.EMFILE) {
		t.Errorf("while reads fail: got %v, want their error", err)
	}
	fs.err = nil
	want := "segment " + w.segment + " is damaged"
	if err := since(w.first); err == nil || err.Error() != want {
		t.Errorf("once reads work: got %v, want %q", err, want)
	}

	fs.err = syscall.EMFILE
	err := w.Machine().Storage().VerifySegment(fs, w.segment)
	if got := w.Machine().Storage().Suspects(); len(got) != 1 {
		t.Errorf("suspects after the error %v = %q, want %s", err, got, w.segment)
	}
}

// A Raft log is kept while it overlaps a damaged segment, because the index of the first damaged frame is unknown.
func TestCompaction_DamageOutOfReach(t *testing.T) {
	t.Parallel()
	w := startRecentlyDamaged(t)
	since := w.DamagedSince(eventlog.Disk)
	expect := func(index uint64, want bool) {
		t.Helper()
		if err := since(index); (err != nil) != want {
			t.Errorf("Raft log from %d, segment from %d to %d: got %v, want damage = %t", index, w.first, w.last, err, want)
		}
	}
	expect(w.last, true)
	expect(w.last+1, false)

	noError(t, os.Remove(w.Path(w.segment)))
	expect(w.first+1, true)
	expect(w.last+1, false)
}
