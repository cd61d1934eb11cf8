package archiver_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	eventlog "cairn/log"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// fakeBucket returns the URL of a bucket that is always empty. Nodes that are given another store only ask it whether they may
// begin a log.
func fakeBucket(t *testing.T) string {
	empty := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<ListBucketResult></ListBucketResult>")
	}))
	t.Cleanup(empty.Close)
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": empty.URL, "AWS_ENDPOINT_URL_S3": "", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS": "",
		"AWS_REGION": "test", "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test-secret",
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
	} {
		t.Setenv(name, value)
	}
	return "s3://bucket"
}

// heldUpload is a request that a gateway has received, but not yet passed on.
type heldUpload struct {
	name   string
	data   []byte
	sender *gateway
}

func (u *heldUpload) deliver(t *testing.T) {
	t.Helper()
	if err := u.sender.Store.Put(t.Context(), u.name, bytes.NewReader(u.data), false); err != nil {
		t.Fatal(err)
	}
}

// gateway is one node's connection to the store. The first gateway to see the text "Secretia" keeps that upload. To the store,
// its node is dead from then on, because none of its writes arrives.
type gateway struct {
	archive.Store
	held *atomic.Pointer[heldUpload] // shared by all gateways; nil keeps nothing
	dead atomic.Bool
}

var errKilled = errors.New("the node was killed")

func (g *gateway) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	if g.dead.Load() {
		return errKilled
	}
	var b bytes.Buffer
	if _, err := data.WriteTo(&b); err != nil {
		return err
	}
	if g.held != nil && bytes.Contains(b.Bytes(), []byte("Secretia")) && g.held.CompareAndSwap(nil, &heldUpload{name, b.Bytes(), g}) {
		g.dead.Store(true)
		return errKilled
	}
	return g.Store.Put(ctx, name, bytes.NewReader(b.Bytes()), fresh)
}

func (g *gateway) Delete(ctx context.Context, name string) error {
	if g.dead.Load() {
		return errKilled
	}
	return g.Store.Delete(ctx, name)
}

// threeUploaders starts a cluster that archives to dir as if it were a bucket.
func threeUploaders(t *testing.T, dir string, held *atomic.Pointer[heldUpload]) (nodes []*nodetest.Node) {
	place := fakeBucket(t)
	var join []string
	for _, id := range []string{"n1", "n2", "n3"} {
		w := nodetest.Start(t, id, func(o *node.Options) {
			o.Archive, o.ArchiveEvery = place, 200*time.Millisecond
			o.ArchiveStore = &gateway{Store: archive.NewFolder(nil, dir), held: held}
		}, join...)
		nodes = append(nodes, w)
		join = []string{nodes[0].Gossip}
	}
	eventually.True(t, "three voters", func() bool { return nodes[0].Voters() == 3 })
	nodes[0].AwaitArchive()
	return nodes
}

func erasureOn(w *nodetest.Node, id string) (e api.Erasure) {
	w.Ask(w.T, "GET", "/v1/erasures/"+id, "", &e)
	return e
}

func removeMember(w *nodetest.Node, id string) {
	eventually.True(w.T, "the removal of "+id, func() bool { return w.Ask(w.T, "DELETE", "/v1/cluster/members/"+id, "", nil) < 300 })
}

// A node dies during an upload, and its disk never returns. The upload arrives after the other nodes have applied an erasure
// to the archive. That erasure must not be certified until they have removed the payload again.
func TestErase_LateUploadOfFormerMember(t *testing.T) {
	for _, fate := range []string{"removed before the erasure", "removed after the erasure", "started empty"} {
		t.Run(fate, func(t *testing.T) {
			if fate != "removed after the erasure" {
				sample.Long(t)
			}
			dir := t.TempDir()
			var held atomic.Pointer[heldUpload]
			nodes := threeUploaders(t, dir, &held)
			nodes[0].Name("Secretia", "customer:9", 1)
			eventually.True(t, "the upload of the event", func() bool { return held.Load() != nil })
			var killed *nodetest.Node
			var members []*nodetest.Node
			for _, w := range nodes {
				if w.Options.ArchiveStore == held.Load().sender {
					killed = w
				} else {
					members = append(members, w)
				}
			}
			_ = killed.Node.Stop() // it reports that its last upload has failed
			killed.Node = nil
			w := members[0]

			switch fate {
			case "removed before the erasure":
				removeMember(w, killed.Options.ID)
			case "started empty":
				empty := nodetest.Start(t, killed.Options.ID, func(o *node.Options) {
					o.Archive, o.ArchiveEvery, o.ArchiveStore = w.Options.Archive, w.Options.ArchiveEvery, archive.NewFolder(nil, dir)
				}, w.Gossip)
				members = append(members, empty)
				eventually.True(t, "the old server to be replaced", func() bool { return w.Voters() == 3 && len(w.Cluster().ServerIDs()) == 3 })
			}
			erasure := w.Erase("customer:9")
			for _, member := range members {
				eventually.True(t, member.Options.ID+" to apply the erasure to the archive", func() bool {
					return member.Machine().Storage().SweptPosition() >= erasure.Position
				})
			}
			if fate == "removed after the erasure" {
				removeMember(w, killed.Options.ID)
			}

			eventually.True(t, "the erasure to wait for the upload", func() bool {
				e := erasureOn(w, erasure.ID)
				if e.Gone {
					t.Fatalf("the erasure is certified, although an upload with its payload is in flight:\n%s", e.Statement)
				}
				return len(e.Nodes) > 0 && strings.Contains(e.Nodes[0].Archive.Reason, "an upload of "+killed.Options.ID)
			})
			held.Load().deliver(t)
			eventually.True(t, "the erasure to complete once the wait is over", func() bool {
				for _, member := range members {
					member.Parts().Archiver.EndLateUploads()
				}
				return erasureOn(w, erasure.ID).Gone
			})
			nodetest.ExpectNowhere(t, dir, "Secretia")
		})
	}
}

// A node that has shut down cleanly has no upload in flight, so its removal delays no erasure.
func TestErase_NoWaitAfterCleanRemoval(t *testing.T) {
	sample.Long(t)
	nodes := threeUploaders(t, t.TempDir(), nil)
	nodes[0].Name("Secretia", "customer:9", 1)
	uploader := nodes[0].AwaitArchive().Archive.Node
	var w *nodetest.Node
	for _, member := range nodes {
		if member.Options.ID == uploader {
			member.Stop()
		} else {
			w = member
		}
	}
	removeMember(w, uploader)
	w.AwaitGone(w.Erase("customer:9").ID, 2)
}

// An upload arrives later than any store should allow. A check reports its payload, and the audit removes it.
func TestArchive_ErasedPayloadReturns(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	w.Name("Secretia", "customer:9", 1)
	w.AwaitArchive()
	w.Stop()
	early := t.TempDir()
	if err := os.CopyFS(early, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	w.Start()
	w.Append(200) // seals the segment, which makes the early files redundant
	erasure := w.Erase("customer:9")
	eventually.True(t, "the node to complete the erasure", func() bool { return w.Machine().Storage().SweptPosition() >= erasure.Position })
	log := w.Machine().LogID()
	w.Stop()

	check := func() *backup.Checked {
		o := backup.RestoreOptions{FS: eventlog.Disk, Data: t.TempDir(), Now: time.Now}
		if err := o.Find(t.Context(), dir, ""); err != nil {
			t.Fatal(err)
		}
		c, err := backup.Check(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	if c := check(); len(c.Findings) > 0 {
		t.Fatalf("before the late upload, the check finds %+v, want nothing", c.Findings)
	}
	recent := filepath.Join(log, "recent")
	if err := errors.Join(os.MkdirAll(filepath.Join(dir, recent), 0o700), os.CopyFS(filepath.Join(dir, recent), os.DirFS(filepath.Join(early, recent)))); err != nil {
		t.Fatal(err)
	}
	if c := check(); !c.HasErasedPayloads() {
		t.Fatalf("after the late upload, the check finds %+v, want the erased payload", c.Findings)
	}

	w.Options.ArchiveStore = keepingFolder{archive.NewFolder(nil, dir)}
	w.Start()
	eventually.True(t, "the audit to find the payload", func() bool { return w.Log.Contains("an erased payload has returned") })
	w.AwaitArchive()
	w.Stop()
	nodetest.ExpectNowhere(t, dir, "Secretia")
	if c := check(); len(c.Findings) > 0 {
		t.Errorf("after the audit, the check finds %+v, want nothing", c.Findings)
	}
}

// keepingFolder forbids deletions, so a redundant file stays.
type keepingFolder struct{ archive.Store }

func (keepingFolder) Delete(context.Context, string) error { return archive.ErrReadOnly }
