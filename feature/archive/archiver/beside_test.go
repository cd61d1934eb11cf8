package archiver_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/feature/offline"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	eventlog "cairn/log"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// stalling is a store that blocks the uploads of selected files.
type stalling struct {
	archive.Store
	stalls atomic.Pointer[func(name string) bool]
	held   atomic.Pointer[string] // the most recently blocked file
}

func (s *stalling) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	for (*s.stalls.Load())(name) && ctx.Err() == nil {
		s.held.Store(&name)
		time.Sleep(time.Millisecond)
	}
	return s.Store.Put(ctx, name, data, fresh)
}

// stall blocks the uploads of the matching files and unblocks all others.
func (s *stalling) stall(files func(name string) bool) { s.stalls.Store(&files) }

// awaitStalled waits for a blocked upload of a file whose name contains text.
func (s *stalling) awaitStalled(t *testing.T, text string) {
	t.Helper()
	s.held.Store(nil)
	eventually.True(t, "an upload of "+text, func() bool {
		name := s.held.Load()
		return name != nil && strings.Contains(*name, text)
	})
}

// afterRestore archives a log in dir and restores it. It returns the data directory, the new log ID and the last restored
// position.
func afterRestore(t *testing.T, dir string) (data, log string, position uint64) {
	old := nodetest.Start(t, "n1", nodetest.Archiving(dir))
	old.Append(400)
	old.AwaitArchive()
	old.Stop()
	data, made := nodetest.RestoreChecked(t, dir, backup.RestoreOptions{NodeID: "n1"})
	return data, made.Log, made.Position
}

// afterRecovery is like afterRestore, but uses an offline recovery in which the last events are not known to be committed.
func afterRecovery(t *testing.T, dir string) (data, log string, position uint64) {
	old := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	lost := nodetest.Start(t, "n2", nil, old.Gossip)
	old.Append(400)
	lost.Await(old)
	old.AwaitArchive()
	old.Stop()
	lost.Stop()
	r, err := offline.BeginRecovery(t.Context(), offline.RecoverOptions{
		FS: eventlog.Disk, Dir: old.Options.Dir, Now: time.Now,
		Ask: func(context.Context, string, raft.Server) *offline.Survivor { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	r.Applied -= 10 // as if the last append had been only in Raft's log
	made, err := r.Finish(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for path, text := range readTree(t, old.Options.Dir) { // a recovered node has the most kinds of files
		if strings.HasPrefix(text, `{"`) || strings.HasSuffix(path, ".json") {
			if !strings.Contains(text, `"crc32c`) && text != "{}" {
				t.Errorf("%s has no checksum: %s", path, text)
			}
		}
	}
	return old.Options.Dir, made.LogID, made.Position
}

// After a restore or recovery, a stalled upload of an old segment or of the state does not block uploads of new events. These are
// restorable once each old segment is either uploaded or available in the ancestor log's directory.
func TestArchive_NewEventsDontWait(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	for name, after := range map[string]func(*testing.T, string) (string, string, uint64){"restore": afterRestore, "recovery": afterRecovery} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			data, log, old := after(t, dir)
			store := &stalling{Store: archive.NewFolder(nil, dir)}
			store.stall(func(name string) bool {
				_, segment, finished := strings.Cut(name, "/log/")
				return finished && segment <= eventlog.SegmentName(old)
			})
			w := nodetest.Start(t, "n1", func(o *node.Options) { o.Dir, o.Stores, o.ArchiveStore = data, nil, store; nodetest.Archiving(dir)(o) })
			appendOne := func() uint64 {
				w.Name("Newcomer", "customer:1", 1)
				_, position := w.Machine().Applied()
				return position
			}
			store.awaitStalled(t, "/log/")
			position := appendOne()
			eventually.True(t, "the new event to be in the archive", func() bool {
				d, err := archive.Open(t.Context(), store, log)
				return err == nil && d.Last >= position
			})
			if told := w.Parts().Archiver.Tell(); told.Moment != 0 {
				t.Errorf("the last old segment is missing, but the node tells %+v", told)
			}
			expectRestorable := func(stalled string) {
				t.Helper()
				store.awaitStalled(t, stalled)
				position := appendOne()
				w.AwaitArchive()
				if _, made := nodetest.RestoreChecked(t, dir, backup.RestoreOptions{}); made.From != log || made.Position < position {
					t.Errorf("while %s waits: restored %+v, want position %d of log %s", stalled, made, position, log)
				}
			}
			first := "/log/" + eventlog.SegmentName(1) // the ancestor log's directory has this segment
			store.stall(func(name string) bool { return strings.HasSuffix(name, first) })
			expectRestorable(first)

			store.stall(func(name string) bool { return strings.HasSuffix(name, ".sst") })
			w.Append(200) // so that a new state is due
			w.Compact()
			expectRestorable("/state/")
		})
	}
}
