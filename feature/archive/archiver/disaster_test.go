package archiver_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/feature/archive"
	"cairn/feature/archive/archiver"
	"cairn/feature/backup"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

func noticeOf(s api.Cluster) string {
	if s.Archive == nil {
		return ""
	}
	return s.Archive.Notice
}

// A graceful shutdown uploads all remaining events. If the archive is unreachable, the node reports the unarchived positions.
func TestArchive_LastUpload(t *testing.T) {
	t.Parallel()
	for name, away := range map[string]bool{"there": false, "away": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			w := nodetest.Start(t, "n1", func(o *node.Options) { o.Archive, o.ArchiveEvery = dir, time.Hour })
			eventually.True(t, "the first upload", func() bool { return w.Parts().Archiver.Archived() > 0 })
			w.Append(20)
			n := w.Node
			_, last := n.Machine().Applied()
			if away {
				if err := os.Rename(dir, filepath.Join(t.TempDir(), "away")); err != nil {
					t.Fatal(err)
				}
			}
			w.Stop()
			lack, lacks := errors.AsType[*archiver.UnarchivedError](n.Unarchived())
			if lacks != away || lacks && (lack.First > last-19 || lack.Last < last) {
				t.Fatalf("it ends at %d, and says %v", last, n.Unarchived())
			}
			if !away {
				if _, made := nodetest.RestoreChecked(t, dir, backup.RestoreOptions{}); made.Position < last {
					t.Errorf("the archive ends at %d, want %d", made.Position, last)
				}
			}
		})
	}
}

// During the KeepDeleted period, a point-in-time restore recovers a deleted stream, although erased payloads are removed from the
// same files. After that period, the deleted data is removed too.
func TestArchive_KeepsDeleted(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	dir := t.TempDir()
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o); o.KeepDeleted = time.Hour })
	w.Name("Mistakia", "customer:1", 1)
	w.Name("Secretia", "customer:2", 2)
	_, before := w.Machine().Applied()
	w.Delete("person-1")
	w.AwaitGone(w.Erase("customer:2").ID, 1)
	w.Stop()
	nodetest.ExpectNowhere(t, dir, "Secretia")
	past, _ := nodetest.RestoreTo(t, "r1", dir, before)
	if status, body := past.Get("/v1/streams/person-1/events", ""); status != 200 || !strings.Contains(body, "Mistakia") {
		t.Errorf("the deleted stream: %d %s", status, body)
	}
	w.Options.KeepDeleted = time.Second
	w.Start()
	w.AwaitRemoved()
	eventually.True(t, "the deleted data to leave the archive", func() bool { return w.Log.Count("deleted data is gone from the archive") > 0 })
	nodetest.ExpectNowhere(t, dir, "Mistakia")
}

// locking is a store that keeps older versions of files.
type locking struct {
	archive.Store
	until atomic.Pointer[time.Time] // nil if no versions are locked
}

func (l *locking) Purge(context.Context, string, func(string) bool) error {
	if until := l.until.Load(); until != nil {
		return &archive.LockedError{Until: *until}
	}
	return nil
}

// An object lock delays an erasure. The status reports the lock, and the archiver still uploads a new state.
func TestArchive_Lock(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	store := &locking{Store: archive.NewFolder(nil, dir)}
	store.until.Store(new(time.Now().Add(time.Hour)))
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o); o.ArchiveStore = store })
	w.Define("names", nodetest.Names)
	w.Name("Secretia", "customer:9", 1)
	w.Name("Publica", "customer:8", 4)
	e := w.Erase("customer:9")
	w.AwaitStatus("keeps old versions of files until", noticeOf)
	w.AwaitState(dir)
	if w.Ask(t, "GET", "/v1/erasures/"+e.ID, "", &e); e.Gone {
		t.Errorf("the erasure counts as complete: %+v", e)
	}
	store.until.Store(nil)
	w.AwaitGone(e.ID, 1)
	w.Stop()
	nodetest.ExpectNowhere(t, dir, "Secretia")
}

// The node detects a corrupt archive file whose size is unchanged.
func TestArchive_FileChanges(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := nodetest.Start(t, "n1", nodetest.Archiving(dir))
	w.Append(100)
	first := filepath.Join(dir, w.AwaitArchive().Log, "log", "00000000000000000001.seg")
	eventually.True(t, "the node to notice", func() bool { // repeats the corruption, because a compressed segment may replace the file
		b, err := os.ReadFile(first)
		if err != nil || w.Log.Count("files of the archive are missing or damaged, and are stored again") > 0 {
			return err == nil
		}
		if at := len(b) / 3; string(b[at:at+4]) != "lost" {
			copy(b[at:], "lost")
			if err := archive.NewFolder(nil, filepath.Dir(first)).Put(t.Context(), filepath.Base(first), strings.NewReader(string(b)), false); err != nil {
				t.Fatal(err)
			}
		}
		return false
	})
}

// The status warns if two nodes are configured with archive directories that are not shared.
func TestArchive_NotShared(t *testing.T) {
	t.Parallel()
	first := nodetest.Start(t, "n1", nodetest.Archiving(t.TempDir()))
	first.Append(10)
	first.AwaitArchive()
	nodetest.Start(t, "n2", nodetest.Archiving(t.TempDir()), first.Gossip)
	eventually.True(t, "the other node to take over", func() bool { return first.AwaitArchive().Archive.Node == "n2" })
	first.Append(10)
	first.AwaitStatus("n1 cannot find in", noticeOf)
}

// A node with an empty disk does not create a new log while the archive is unreachable or contains a log. It reports the reason
// even to clients that send a token of the archived log.
func TestArchive_EmptyNodeWaits(t *testing.T) {
	t.Parallel()
	dir, mount := t.TempDir(), filepath.Join(t.TempDir(), "mount")
	old := nodetest.Start(t, "n1", nodetest.Archiving(dir))
	old.Append(10)
	log := old.AwaitArchive().Log
	old.Stop()
	w := nodetest.Start(t, "n1", nodetest.Archiving(mount))
	w.AwaitStatus("it is not known whether the archive", nodetest.ReasonOf)
	if err := os.Rename(dir, mount); err != nil {
		t.Fatal(err)
	}
	w.AwaitStatus("has log "+log, nodetest.ReasonOf)

	w.Stop()
	w.Options.API.Auth = true
	w.Start()
	eventually.True(t, "the reason for who has a token", func() bool {
		r, err := http.NewRequestWithContext(t.Context(), "GET", w.URL()+"/v1/cluster", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer cairn_7_of-the-old-log")
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		return err == nil && strings.Contains(string(body), "restore it on one node")
	})
	if err := os.RemoveAll(filepath.Join(mount, log)); err != nil {
		t.Fatal(err)
	}
	eventually.True(t, "a new log beside an empty archive", func() bool { return w.Machine().LogID() != "" })
}

// At shutdown, the node checks the archive instead of trusting its cached state, and records the last archived position there.
func TestArchive_ShutdownChecksArchive(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := nodetest.Start(t, "n1", func(o *node.Options) { o.Archive, o.ArchiveEvery = dir, time.Hour })
	w.Append(5)
	stop := func(why string) {
		t.Helper()
		n := w.Node
		_, last := n.Machine().Applied()
		w.Stop()
		if _, made := nodetest.RestoreChecked(t, dir, backup.RestoreOptions{}); made.Position < last || n.Unarchived() != nil {
			t.Fatalf("%s: the archive ends at %d, want %d: %v", why, made.Position, last, n.Unarchived())
		}
	}
	eventually.True(t, "the node to be ready", func() bool { return w.Cluster().Ready() == nil })
	w.Parts().Archiver.Loop.Close()
	w.Parts().Archiver.ForgetReady()
	stop("the archiver has not seen the node ready")

	w.Start()
	eventually.True(t, "the first upload", func() bool { return w.Parts().Archiver.Archived() > 0 })
	eventually.Succeeds(t, func() error { return os.RemoveAll(filepath.Join(dir, w.Machine().LogID())) }) // the node may still add a file
	stop("the archive was emptied")

	w.Start()
	eventually.True(t, "the first upload", func() bool { return w.Parts().Archiver.Archived() > 0 })
	w.Append(5)
	stop("there are new events")
	recent, _ := filepath.Glob(filepath.Join(dir, "*", "recent", "*"))
	if err := os.Remove(recent[len(recent)-1]); err != nil {
		t.Fatal(err)
	}
	if logs, err := archive.Logs(t.Context(), dir); err != nil || logs[0].Stored <= logs[0].Position {
		t.Errorf("the last file is not missed: %+v, %v", logs, err)
	}
}
