package archiver_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/feature/removal"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// rowUploads counts the uploaded bytes of tables with rows.
type rowUploads struct {
	archive.Store
	bytes atomic.Int64
}

func (s *rowUploads) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	if strings.Contains(name, "/state/rows-") && strings.HasSuffix(name, ".sst") {
		s.bytes.Add(data.Size())
	}
	if strings.HasSuffix(name, "/state/CLEAN") {
		time.Sleep(500 * time.Millisecond) // lets the other nodes reach the archive before the uploader's list
	}
	return s.Store.Put(ctx, name, data, fresh)
}

// addUnrelatedRows fills a projection with incompressible rows, in one append. The uploader takes an extra snapshot, so that
// its table differs from those of the other nodes.
func addUnrelatedRows(w, uploader *nodetest.Node, totalBytes int) {
	const rowBytes = 10 << 10
	w.Define("notes", `{"match":{"category":"note"},"when":{"Opened":"{'text': ''}","Noted":"{'text': event.data.text}"},
		"guards":{"Noted":[{"rule":"event.data.text != ''","message":"a note has a text"}]}}`)
	w.Propose("note-first", "Opened", 0)
	uploader.Await(w)
	uploader.Compact()
	rng := rand.New(rand.NewPCG(1, 2))
	var request event.Append
	for i := range totalBytes / rowBytes {
		text := make([]byte, rowBytes)
		for j := range text {
			text[j] = 'a' + byte(rng.IntN(26))
		}
		request.Events = append(request.Events, event.Event{
			Stream: fmt.Sprintf("note-%d", i), Type: "Noted", ID: event.NewID(), Data: fmt.Appendf(nil, `{"text":%q}`, text),
		})
	}
	if out, err := w.Cluster().Propose(w.T.Context(), &request); err != nil || !out.OK() {
		w.T.Fatalf("append the notes: %+v, %v", out, err)
	}
}

// An erasure does not upload the rows of other projections again, although every node removes rows from the archive. If the
// uploader is absent, the others remove its files without it.
func TestErase_KeepsUnrelatedArchivedRows(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	const unrelatedBytes = 400 << 10
	dir := t.TempDir()
	store := &rowUploads{Store: archive.NewFolder(nil, dir)}
	options := func(o *node.Options) {
		nodetest.OnFiles(o)
		nodetest.Archiving(dir)(o)
		o.ArchiveStore = store
	}
	leader := nodetest.Start(t, "n1", options)
	followers := []*nodetest.Node{nodetest.Start(t, "n2", options, leader.Gossip), nodetest.Start(t, "n3", options, leader.Gossip)}
	isUploader := func(w *nodetest.Node) bool { return w.Parts().Archiver.Tell().Active }
	eventually.True(t, "three voters, of which one follower uploads", func() bool {
		return leader.Voters() == 3 && !isUploader(leader) && isUploader(followers[0]) != isUploader(followers[1])
	})
	uploader := followers[0]
	if !isUploader(uploader) {
		uploader = followers[1]
	}
	leader.Define("names", nodetest.Names)
	addUnrelatedRows(leader, uploader, unrelatedBytes)
	leader.Define("guarded", nodetest.GuardedNames)
	leader.Name("Prima", "customer:1", 1)
	leader.Name("Secretia", "customer:2", 2)
	leader.Name("Zyxwvuts", "customer:3", 3)
	leader.Name("Publica", "customer:4", 4)
	leader.AwaitGone(leader.Erase("customer:1").ID, 3) // the state after an erasure has all rows so far
	leader.AwaitState(dir)
	if uploaded := store.bytes.Swap(0); uploaded < unrelatedBytes {
		t.Fatalf("the first states have %d bytes of rows, want at least %d", uploaded, unrelatedBytes)
	}

	leader.AwaitGone(leader.Erase("customer:2").ID, 3)
	nodetest.ExpectNowhere(t, dir, "Secretia")
	leader.AwaitState(dir)
	t.Logf("uploaded %d bytes of row tables beside %d unrelated ones", store.bytes.Load(), unrelatedBytes)
	if uploaded := store.bytes.Load(); uploaded >= unrelatedBytes {
		t.Errorf("the erasure has uploaded %d bytes of rows, want less than the %d unrelated ones", uploaded, unrelatedBytes)
	}

	uploader.Stop()
	erasure := leader.Erase("customer:3")
	for _, w := range append(followers, leader) {
		eventually.True(t, w.Options.ID+" to complete its part of the erasure", func() bool {
			return w == uploader || w.Machine().Storage().WipedPosition() >= leader.Machine().Erasures().NewestPosition()
		})
	}
	nodetest.ExpectNowhere(t, dir, "Zyxwvuts")
	uploader.Start()
	leader.AwaitGone(erasure.ID, 3)
	leader.AwaitState(dir)
	leader.AwaitArchive()
	for _, w := range append(followers, leader) {
		w.Stop()
	}
	nodetest.ExpectNoTrace(t, dir, "Secretia")
	nodetest.ExpectNoTrace(t, dir, "Zyxwvuts")
	data, made := nodetest.RestoreChecked(t, dir, backup.RestoreOptions{})
	if rows := nodetest.StoredRows(t, data, "Publica"); made.State == 0 || rows != 2 {
		t.Errorf("restored %+v with %d rows of a person, want the archived state with 2", made, rows)
	}
}

// steppedStore uploads one state file for each value that a test sends.
type steppedStore struct {
	archive.Store
	isWaiting atomic.Bool
	steps     chan struct{}
}

func (s *steppedStore) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	if strings.Contains(name, "/state/") && !strings.HasSuffix(name, "CLEAN") {
		s.isWaiting.Store(true)
		select {
		case <-s.steps:
			time.Sleep(10 * time.Millisecond) // outlasts the archiver's round, so that it looks for removals after each file
		case <-ctx.Done():
		}
	}
	return s.Store.Put(ctx, name, data, fresh)
}

// outpacedNode is a node whose link to the archive is so slow that a deletion is permitted during the upload of each file.
type outpacedNode struct {
	*nodetest.Node
	store      *steppedStore
	deletions  int
	delaysWipe bool // the current upload began although the node had not wiped its files since the previous one
}

func startOutpaced(t *testing.T, dir string) *outpacedNode {
	store := &steppedStore{Store: archive.NewFolder(nil, dir), steps: make(chan struct{})}
	w := nodetest.Start(t, "n1", func(o *node.Options) {
		nodetest.OnFiles(o)
		nodetest.Archiving(dir)(o)
		o.ArchiveStore = store
	})
	w.Define("names", nodetest.Names)
	w.Name("Secretia", "customer:9", 0)
	w.Compact()
	eventually.True(t, "the first upload", store.isWaiting.Load)
	return &outpacedNode{Node: w, store: store}
}

func (w *outpacedNode) hasState() bool { return w.Log.Count("the archive has the state") > 0 }

// deleteDuringUpload deletes a stream and permits its wipe without the leader's pause. It then lets one upload finish.
func (w *outpacedNode) deleteDuringUpload() {
	const maxDeletions = 150
	w.deletions++
	if w.deletions > maxDeletions {
		w.T.Fatalf("no upload has continued to its end after %d deletions", maxDeletions)
	}
	w.Name("Transient", "customer:1", w.deletions)
	w.Delete(fmt.Sprintf("person-%d", w.deletions))
	deletion := w.Machine().Deletions().NewestPosition()
	eventually.True(w.T, "a wipe permit", func() bool {
		found, err := removal.FindPermitCandidates(w.T.Context(), w.Machine(), 0, deletion, time.Hour)
		if err != nil || len(found.Positions) == 0 {
			return err == nil
		}
		if permit, err := found.PermitCommand(); err == nil {
			_, _ = w.Cluster().ProposeSystem(w.T.Context(), permit) // the next search shows the result
		}
		return false
	})
	w.uploadOneFile()
}

func (w *outpacedNode) uploadOneFile() {
	const wiped = "erased payloads are gone from this node"
	wipesBefore := w.Log.Count(wiped)
	w.store.isWaiting.Store(false)
	select {
	case w.store.steps <- struct{}{}:
	case <-time.After(time.Minute):
		w.T.Fatal("no upload of a state file is waiting")
	}
	eventually.True(w.T, "the next upload", func() bool { return w.store.isWaiting.Load() || w.hasState() })
	w.delaysWipe = w.Log.Count(wiped) == wipesBefore && !w.hasState()
}

// The upload of the state finishes even if deletions change its files faster than they can be uploaded.
func TestArchive_StateFinishesDuringDeletions(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	w := startOutpaced(t, t.TempDir())
	for !w.hasState() {
		w.deleteDuringUpload()
	}
	t.Logf("the upload has finished after %d deletions", w.deletions)
	close(w.store.steps)
	w.AwaitRemoved()
}

// startDelayingWipe returns a node whose deletions wait for the upload of its state, and its archive. If compactions happen to
// let the upload finish first, it starts over with a new node.
func startDelayingWipe(t *testing.T) (w *outpacedNode, dir string) {
	const maxNodes = 20
	for range maxNodes {
		dir = t.TempDir()
		w = startOutpaced(t, dir)
		for !w.delaysWipe && !w.hasState() {
			w.deleteDuringUpload()
		}
		if w.delaysWipe {
			return w, dir
		}
		close(w.store.steps)
		w.Stop()
	}
	t.Fatalf("no deletion has waited for an upload on %d nodes", maxNodes)
	return nil, ""
}

// An erasure ends even an upload for which deletions are waiting.
func TestErase_DoesNotWaitForStateUpload(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	w, dir := startDelayingWipe(t)
	erasure := w.Erase("customer:9")
	w.uploadOneFile()
	if w.delaysWipe {
		t.Error("the upload has continued with its old snapshot, want it to yield to the erasure")
	}
	close(w.store.steps)
	w.AwaitGone(erasure.ID, 1)
	w.Stop()
	nodetest.ExpectNoTrace(t, dir, "Secretia")
}
