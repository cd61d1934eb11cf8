package archiver_test

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/archive"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// A follower uploads the archive, and another node takes over when it stops. A cluster restored from the archive has every event
// that the status reported as restorable.
func TestArchive_FailsOverToAnotherNode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first := nodetest.Start(t, "n1", nodetest.Archiving(dir))
	first.Append(100)
	if s := first.AwaitArchive(); s.Archive.Node != "n1" {
		t.Errorf("a node alone: %+v", s.Archive)
	}
	if noted := first.Parts().Dir.Archive(); noted.Place != dir {
		t.Errorf("the data directory notes %+v", noted)
	}
	second := nodetest.Start(t, "n2", nodetest.Archiving(dir), first.Gossip)
	third := nodetest.Start(t, "n3", nodetest.Archiving(dir), first.Gossip)
	eventually.True(t, "three voters", func() bool { return first.Voters() == 3 })
	eventually.True(t, "a follower to take over", func() bool {
		s := first.AwaitArchive()
		return s.Archive.Node != s.Leader
	})
	s := first.AwaitArchive()
	keeper := map[string]*nodetest.Node{"n1": first, "n2": second, "n3": third}[s.Archive.Node]
	others := []*nodetest.Node{first, second, third}
	for i, w := range others {
		if w == keeper {
			others = append(others[:i], others[i+1:]...)
			break
		}
	}
	others[0].Append(300)
	keeper.Stop()
	others[0].Append(200)
	s = others[0].AwaitArchive()
	if s.Archive.Node == keeper.Options.ID {
		t.Errorf("it has ended, and still keeps the archive: %+v", s.Archive)
	}
	_, last := others[0].Machine().Applied()
	if s.Archive.Position < last {
		t.Errorf("the archive ends at %d, want %d", s.Archive.Position, last)
	}
	for _, w := range others {
		w.Stop()
	}
	restored, made := nodetest.Restore(t, "r1", dir)
	if made.Position != last || len(made.Damaged) > 0 {
		t.Errorf("restored %+v, want position %d", made, last)
	}
	if _, has := restored.Machine().Applied(); has < last {
		t.Errorf("it has %d events", has)
	}
}

// While the archive is unreachable, appends succeed and the status reports the error. The archiver catches up afterwards.
func TestArchive_StoreUnavailable(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "mount")
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Append(100)
	w.Stop()
	nodetest.Archiving(dir)(&w.Options)
	w.Start()
	var s api.Cluster
	eventually.True(t, "an error in the status", func() bool {
		s = api.Cluster{}
		return w.Ask(t, "GET", "/v1/cluster", "", &s) == 200 && s.Members[0].ArchiveError != ""
	})
	if !strings.Contains(s.Members[0].ArchiveError, dir) || !s.Archive.Restorable.IsZero() {
		t.Errorf("%+v, %+v", s.Members[0], s.Archive)
	}
	w.Expect("cannot update the archive; retrying", 1)
	w.Append(100)
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if s := w.AwaitArchive(); s.Members[0].ArchiveError != "" {
		t.Errorf("%+v", s.Members[0])
	}
	w.Expect("the archive can be reached again", 1)
}

// The status reports the restorable time in cluster time, even if the archiving node's clock is an hour ahead.
func TestArchive_ClockIsAhead(t *testing.T) {
	t.Parallel()
	others := func(o *node.Options) { o.Cluster.ClockOffset = func() time.Duration { return -time.Hour } }
	first := nodetest.Start(t, "n1", others)
	nodetest.Start(t, "n2", nodetest.Archiving(t.TempDir()), first.Gossip)
	nodetest.Start(t, "n3", others, first.Gossip)
	eventually.True(t, "three voters", func() bool { return first.Voters() == 3 })
	first.Append(10)
	_, last := first.Machine().Applied()
	eventually.True(t, "the archive to have everything up to the cluster's time, an hour ago", func() bool {
		var s api.Cluster
		return first.Ask(t, "GET", "/v1/cluster", "", &s) == 200 && s.Archive != nil && s.Archive.Position >= last &&
			(time.Since(s.Archive.Restorable)-time.Hour).Abs() < 10*time.Minute
	})
}

// A deleted archive is uploaded again, even if the cluster is idle.
func TestArchive_UploadedAgainAfterDeletion(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := nodetest.Start(t, "n1", nodetest.Archiving(dir))
	w.Append(100)
	s := w.AwaitArchive()
	kept := filepath.Join(dir, s.Log)
	whole := func() bool { // the signed head is the last file
		_, err := os.Stat(filepath.Join(kept, archive.HeadFile))
		return err == nil
	}
	eventually.True(t, "the archive to have a signed head", whole)
	if err := os.Rename(kept, filepath.Join(t.TempDir(), s.Log)); err != nil { // atomic, because the node may be checking the archive
		t.Fatal(err)
	}
	// An in-flight upload of the signed head may complete before the node detects the deletion.
	eventually.True(t, "the node to notice", func() bool {
		return w.Log.Count("files of the archive are missing or damaged, and are stored again") > 0
	})
	eventually.True(t, "the archive to be there again", whole)
	if err := os.Remove(filepath.Join(kept, archive.HeadFile)); err != nil {
		t.Fatal(err)
	}
	eventually.True(t, "the signed head to be there again", whole)
	w.AwaitArchive()
	_, last := w.Machine().Applied()
	w.Stop()
	if _, made := nodetest.Restore(t, "r1", dir); made.Position != last {
		t.Errorf("restored %+v, want position %d", made, last)
	}
}

// A node that cannot write to the archive reports the error even while another node is archiving.
func TestArchive_InactiveNodeReportsError(t *testing.T) {
	t.Parallel()
	first := nodetest.Start(t, "n1", nodetest.Archiving(t.TempDir()))
	first.Append(10)
	s, dir := first.AwaitArchive(), t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, s.Log, "BACKUP", "not a file"), 0o700); err != nil {
		t.Fatal(err)
	}
	nodetest.Start(t, "n2", nodetest.Archiving(dir), first.Gossip)
	eventually.True(t, "the other node to say that it can't store", func() bool {
		s := first.AwaitArchive()
		return s.Archive.Node == "n1" && slices.ContainsFunc(s.Members, func(m api.Member) bool { return m.ID == "n2" && m.ArchiveError != "" })
	})
}

// After a disk rollback, the archive has the only copy of the lost events. The node accepts no appends until the operator has chosen
// a history, and never overwrites the archive.
func TestArchive_RolledBack(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	dir := t.TempDir()
	w, last := revertedNode(t, dir)
	w.Start()
	expectNoAppend(t, w, "after the rollback")

	if err := errors.Join(os.Rename(dir, dir+".away"), os.WriteFile(dir, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	w.Start()
	expectNoAppend(t, w, "during an outage of the archive")
	if err := errors.Join(os.Remove(dir), os.Mkdir(dir, 0o700)); err != nil {
		t.Fatal(err)
	}
	w.Start()
	w.AwaitStatus("check that it is mounted", func(s api.Cluster) string { return s.Members[0].ArchiveError })
	expectNoAppend(t, w, "while the archive is not mounted")
	if err := errors.Join(os.RemoveAll(dir), os.Rename(dir+".away", dir)); err != nil {
		t.Fatal(err)
	}

	w.Options.Archive = t.TempDir()
	w.Start()
	w.Append(200)
	w.Stop()

	w.Options.Archive = dir
	w.Start()
	w.AwaitStatus("another history", func(s api.Cluster) string { return s.Members[0].ArchiveError })
	w.AwaitStatus("cairn export --data", nodetest.ReasonOf)
	expectNoAppend(t, w, "to a longer, different log")
	w.Expect("the archive can be reached again", 0)
	if _, made := nodetest.Restore(t, "r1", dir); made.Position != last {
		t.Errorf("the archive ends at %d, want %d", made.Position, last)
	}
}

// An erasure is incomplete while the archive is unreachable. It then removes the payloads from the archive, and its statement
// names the archive.
func TestArchive_Erasure(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "mount")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	w.Name("Ann Example", "about:ann", 1, 2, 3)
	w.Append(200)
	w.AwaitArchive()
	if err := os.Rename(dir, dir+".away"); err != nil {
		t.Fatal(err)
	}
	e := w.Erase("about:ann")
	eventually.True(t, "the node to be clean, and not the archive", func() bool {
		var is api.Erasure
		return w.Ask(t, "GET", "/v1/erasures/"+e.ID, "", &is) == 200 && is.Nodes[0].Gone && !is.Gone && is.Nodes[0].Archive.Reason != ""
	})
	if err := os.Rename(dir+".away", dir); err != nil {
		t.Fatal(err)
	}
	w.Stop() // a restart skips the retry delay
	w.Start()
	w.AwaitGone(e.ID, 1)
	nodetest.ExpectNowhere(t, dir, "Ann Example")
	var is api.Erasure
	if w.Ask(t, "GET", "/v1/erasures/"+e.ID, "", &is); !strings.Contains(is.Statement, "archive "+dir) {
		t.Errorf("the statement is %s", is.Statement)
	}
}

// While an erasure waits for the archive, a repair installs a segment that still contains the payloads. The erasure must remove
// them from both the node and the archive.
func TestArchive_ErasureAfterRepair(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "mount")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	w.Name("Ann Example", "about:ann", 1, 2, 3)
	w.Append(200)
	w.AwaitArchive()
	w.Compact()
	w.Durable()
	name := w.Machine().Storage().DurableSegments()[0].Name
	before := w.Read(name)
	if !strings.Contains(string(before), "Ann Example") {
		t.Fatal("the segment does not have the payloads")
	}
	if err := os.Rename(dir, dir+".away"); err != nil {
		t.Fatal(err)
	}
	e := w.Erase("about:ann")
	eventually.True(t, "the node to be clean, and not the archive", func() bool {
		var is api.Erasure
		return w.Ask(t, "GET", "/v1/erasures/"+e.ID, "", &is) == 200 && is.Nodes[0].Gone && !is.Gone
	})
	copied := filepath.Join(t.TempDir(), name)
	if err := errors.Join(os.WriteFile(copied, before, 0o600), w.Machine().Storage().ReplaceSegment(name, copied), os.Rename(dir+".away", dir)); err != nil {
		t.Fatal(err)
	}
	w.AwaitGone(e.ID, 1)
	nodetest.ExpectNowhere(t, dir, "Ann Example")
	nodetest.ExpectNowhere(t, w.Options.Dir, "Ann Example")
}

// Only a follower has the archive, and the leader has been reverted.
func TestArchive_FollowerFindsItAhead(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	leader, _ := revertedNode(t, dir)
	leader.Options.Archive = ""
	leader.Start()
	follower := nodetest.Start(t, "n2", nodetest.Archiving(dir), leader.Gossip)
	leader.AwaitStatus("has events that it lacks", nodetest.ReasonOf)
	expectOnlyLocalReads(t, leader)

	follower.Stop()
	follower.Options.Archive = t.TempDir()
	follower.Start()
	leader.Append(1)
	if status := leader.Ask(t, http.MethodGet, "/v1/events", "", nil); status != http.StatusOK {
		t.Errorf("a read with another archive: status %d, want 200", status)
	}
}

// expectOnlyLocalReads checks that a node is not ready and rejects linearizable reads, because an archive is ahead.
func expectOnlyLocalReads(t *testing.T, w *nodetest.Node) {
	t.Helper()
	for _, path := range []string{"/readyz", "/v1/events", "/v1/streams/absent/events", "/v1/groups", "/v1/events?after=1000"} {
		if status, body := w.Get(path, ""); status != http.StatusServiceUnavailable || !strings.Contains(body, "has events that it lacks") {
			t.Errorf("GET %s = %d %.200s, want 503 with the reason", path, status, body)
		}
	}
	if status, body := w.Get("/v1/events?consistency=local", ""); status != http.StatusOK {
		t.Errorf("a local read = %d %.200s, want 200", status, body)
	}
}

// unreadableStore lists its files, but cannot read them until it is opened.
type unreadableStore struct {
	archive.Store
	open atomic.Bool
}

func (s *unreadableStore) Get(ctx context.Context, name string, offset, size int64) ([]byte, error) {
	if !s.open.Load() {
		return nil, errors.New("the store is not open")
	}
	return s.Store.Get(ctx, name, offset, size)
}

// A reverted node serves no linearizable read, neither before nor after it has compared its log with the archive.
func TestArchive_AheadStopsReads(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w, _ := revertedNode(t, dir)
	files, err := archive.NewStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	store := &unreadableStore{Store: files}
	w.Options.ArchiveStore = store
	w.Start()
	eventually.Succeeds(t, w.Cluster().Established)
	for _, path := range []string{"/readyz", "/v1/streams/absent/events?timeout=100ms"} {
		if status, body := w.Get(path, ""); status < http.StatusServiceUnavailable {
			t.Errorf("GET %s before the comparison = %d %.200s, want 503 or 504", path, status, body)
		}
	}

	store.open.Store(true)
	w.AwaitStatus("has events that it lacks", nodetest.ReasonOf)
	expectOnlyLocalReads(t, w)
}

// revertedNode returns a stopped node that lacks the last events in its archive, and the archive's last position.
func revertedNode(t *testing.T, archive string) (*nodetest.Node, uint64) {
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(archive)(o) })
	w.Append(50)
	w.AwaitArchive()
	w.Stop()
	old := filepath.Join(t.TempDir(), "old")
	if err := os.CopyFS(old, os.DirFS(w.Options.Dir)); err != nil {
		t.Fatal(err)
	}
	w.Start()
	w.Append(100)
	w.AwaitArchive()
	_, last := w.Machine().Applied()
	w.Stop()
	if err := errors.Join(os.RemoveAll(w.Options.Dir), os.Rename(old, w.Options.Dir)); err != nil {
		t.Fatal(err)
	}
	return w, last
}

// lateStore fails its first listings.
type lateStore struct {
	archive.Store
	listings atomic.Int32
}

func (s *lateStore) List(ctx context.Context, dir string) ([]archive.File, error) {
	if s.listings.Add(1) <= 3 {
		return nil, errors.New("the credentials are not ready")
	}
	return s.Store.List(ctx, dir)
}

func TestArchive_FirstListingsFail(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w, _ := revertedNode(t, dir)
	store, err := archive.NewStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	w.Options.ArchiveStore = &lateStore{Store: store}
	w.Start()
	expectNoAppend(t, w, "while the listings failed")
}

// expectNoAppend checks that a node rejects appends because its archive is ahead, and stops it.
func expectNoAppend(t *testing.T, w *nodetest.Node, when string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() { // competes with the comparison, like a client that has waited for the node
		_, err := w.Cluster().Propose(ctx, &event.Append{Events: []event.Event{{Stream: "a", Type: "T", ID: event.NewID(), Data: []byte("1")}}})
		result <- err
	}()
	w.AwaitStatus("has events that it lacks", nodetest.ReasonOf)
	eventually.Succeeds(t, w.Cluster().Ready)
	cancel()
	if err := <-result; err == nil {
		t.Fatalf("an append %s succeeded, want an error", when)
	}
	w.Stop()
}
