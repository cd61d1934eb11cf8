package node_test

import (
	"bytes"
	"net"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"cairn/client"
	"cairn/cluster"
	"cairn/event"
	"cairn/feature/offline"
	"cairn/internal/space"
	"cairn/internal/testutil/eventually"
	eventlog "cairn/log"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// Compressed segments read unchanged for clients, joining nodes and offline commands, and after a restart.
func TestPacker(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Append(300)
	w.Compact()
	w.AwaitPacked()
	segments, _, err := w.Machine().Sealed()
	if err != nil || len(segments) < 3 {
		t.Fatalf("%d segments, %v", len(segments), err)
	}
	for _, s := range segments {
		f, size, err := w.Machine().Storage().OpenSegment(s.Name)
		if err != nil || size != s.Size {
			t.Fatalf("%s has %d bytes, want %d, %v", s.Name, size, s.Size, err)
		}
		if info, err := f.Stat(); err != nil || info.Size() != s.Size {
			t.Errorf("%s: %+v, %v", s.Name, info, err)
		}
		if err := f.Close(); err != nil {
			t.Error(err)
		}
		if err := w.Machine().Storage().VerifySegment(eventlog.Disk, s.Name); err != nil {
			t.Error(err)
		}
	}
	other := nodetest.Start(t, "n2", nodetest.OnFiles, w.Gossip)
	other.Await(w)
	other.Same(w)
	w.Stop()
	w.Start()
	other.Await(w)
	other.Same(w)
	if saved, _ := w.Machine().Storage().Packed(); saved == 0 {
		t.Error("after a restart nothing is packed")
	}
	w.Stop()
	c, err := offline.Check(t.Context(), offline.CheckOptions{FS: eventlog.Disk, Dir: w.Options.Dir})
	if err != nil || len(c.Findings) > 0 {
		t.Errorf("check: %+v, %v", c, err)
	}
}

// A new node fetches compressed segments without decompressing them.
func TestPacker_NewNode(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	w.Append(1000)
	w.Compact()
	w.AwaitPacked()
	other := nodetest.Start(t, "n2", nil, w.Gossip)
	other.Await(w)
	other.Same(w)
	segments, _, err := w.Machine().Sealed()
	if err != nil {
		t.Fatal(err)
	}
	size := int64(0)
	for _, s := range segments {
		size += s.Size
	}
	if got := other.Fetched(); got == 0 || got > size/2 {
		t.Errorf("%d bytes were fetched, of segments with %d", got, size)
	}
	leader, _ := other.Cluster().Leader()
	if stored, err := other.StoredBy(t.Context(), leader); err != nil || stored == 0 || stored > size/2 {
		t.Errorf("the log takes %d bytes on the leader's disk, of segments with %d, %v", stored, size, err)
	}
}

// Segments are not compressed until the cluster version allows it, because older releases cannot read them.
func TestPacker_ClusterVersion(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	if err := unpack("testdata/fixture-8.tar.gz", dir); err != nil {
		t.Fatal(err)
	}
	o := options(t, dir)
	o.Cluster.UpgradeAfter = time.Hour
	n, err := node.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
	}()
	status := func() cluster.Status { return n.Cluster().Status(t.Context()) }
	eventually.True(t, "a node that is up to date", func() bool { return status().Leader != "" && n.Cluster().Ready() == nil })
	if v := n.Machine().ClusterVersion(); v >= event.ClusterVersionPacked || n.MayPack() {
		t.Errorf("cluster version %d, may pack: %t", v, n.MayPack())
	}
	if err := n.Cluster().Upgrade(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	eventually.True(t, "the upgrade", n.MayPack)
}

// Segments from cluster version 6 are recompressed only after the upgrade, and only if there is disk space. Older releases then
// receive them uncompressed.
func TestPacker_Recompresses(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	if err := unpack("testdata/fixture-14.tar.gz", dir); err != nil {
		t.Fatal(err)
	}
	o := options(t, dir)
	o.Cluster.UpgradeAfter = time.Hour
	var err error
	if o.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	n, err := node.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
	}()
	eventually.True(t, "a node that is ready", func() bool { return n.Cluster().Ready() == nil })
	n.Parts().Packer.Close()
	files, err := client.NewFiles("http://"+o.Listener.Addr().String(), nil)
	if err != nil {
		t.Fatal(err)
	}
	// packed returns how many segments are sent compressed to an older release and to this one.
	packed := func() (older, now int) {
		segments, _, err := n.Machine().Sealed()
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range segments {
			r, w := httptest.NewRequestWithContext(t.Context(), "GET", "http://localhost/v1/segments/"+s.Name, nil), httptest.NewRecorder()
			r.Header.Set("Accept-Encoding", eventlog.EncodingPacked)
			if n.Parts().Server.ServeHTTP(w, r); w.Header().Get("Content-Encoding") != "" {
				older++
			} else if int64(w.Body.Len()) != s.Size {
				t.Fatalf("%s: status %d, %d of %d bytes", s.Name, w.Code, w.Body.Len(), s.Size)
			}
			body, is, err := files.StoredSegment(t.Context(), s.Name, s.Size)
			if err != nil || body.Close() != nil {
				t.Fatal(err)
			}
			if is {
				now++
			}
		}
		return older, now
	}
	for n.Pack(t.Context()) {
	}
	large, all := packed()
	if large < 3 || large != all {
		t.Fatalf("before the upgrade an older program can read %d of %d packed segments", large, all)
	}
	events := readEvents(t, n)

	if err := n.Cluster().Upgrade(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	eventually.True(t, "the upgrade", func() bool { return n.Machine().ClusterVersion() >= event.ClusterVersionSmallBlocks })
	// The upgrade seals the last segment, which only a savepoint makes eligible. A background task would take that at any time.
	if err := n.Cluster().Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	room := *n.PackerRoom()
	*n.PackerRoom() = func() space.Room { return space.Room{Free: 2<<20 + 1, Reserve: 1 << 20} }
	for n.Pack(t.Context()) {
	}
	if older, _ := packed(); older != large {
		t.Errorf("with little room %d of %d segments were packed again", large-older, large)
	}
	*n.PackerRoom() = room
	for n.Pack(t.Context()) {
	}
	if older, now := packed(); older != 0 || now < all {
		t.Errorf("after the upgrade %d segments are packed, and %d as before; there were %d", now, older, all)
	}
	if _, left := n.Machine().Storage().Packed(); left != 0 || !bytes.HasPrefix(readEvents(t, n), events) {
		t.Errorf("%d segments are left, or the events have changed", left)
	}
}
