package node

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/cluster"
	"cairn/internal/testutil/eventually"
	"cairn/snapshot"
)

// A node that cannot find the leader's URL to fetch files asks for the whole snapshot through Raft after a timeout. A closed
// catchUp starts no fetch.
func TestCatchUp_UnknownLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCatchUp(nil, func() map[string]string { return nil }, nil, slog.New(slog.DiscardHandler))
		o := cluster.Offer{Leader: "n1", Snapshot: "1-2-3"}
		for range 2 {
			if p := c.Offered(o); p != (cluster.Preparation{}) {
				t.Errorf("Offered = %+v", p)
			}
			time.Sleep(maxWait)
		}
		if p := c.Offered(o); p != (cluster.Preparation{Stream: true}) {
			t.Errorf("after %s: Offered = %+v", 2*maxWait, p)
		}
		c.Close()
		if p := c.Offered(o); p.Error == "" || p.Stream {
			t.Errorf("after close: Offered = %+v", p)
		}
	})
}

// The leader offers a snapshot, and the node fetches its files. Repeating the offer returns the progress, and a different offer
// cancels the fetch. A failure is reported once, and the next offer retries. After three consecutive failures, the node asks for
// the whole snapshot through Raft and resets the count.
func TestCatchUp_Offers(t *testing.T) {
	t.Parallel()
	asked, hang := make(chan string, 100), make(chan struct{})
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- r.URL.Path
		select {
		case <-hang:
			w.WriteHeader(http.StatusServiceUnavailable)
		case <-r.Context().Done():
		}
	}))
	defer peer.Close()
	mem := vfs.NewMem()
	c := newCatchUp(emptyStore(t, mem), func() map[string]string { return map[string]string{"n1": peer.URL} }, nil, slog.New(slog.DiscardHandler))
	defer c.Close()
	c.patience = 0
	offer := func(id string) cluster.Offer {
		return cluster.Offer{Leader: "n1", Snapshot: id, Manifest: oneSegment(t)}
	}
	pending := func(p cluster.Preparation) bool { return !p.Stream && !p.Ready && p.Error == "" }

	for range 3 {
		if p := c.Offered(offer("1-1-1")); !pending(p) {
			t.Fatalf("Offered = %+v", p)
		}
	}
	<-asked
	short := cluster.Offer{Leader: "n1", Snapshot: "1-1-1"} // the manifest can be omitted once the node has it
	eventually.True(t, "the total to be known", func() bool { return c.Offered(short).Total == 100 })
	short.Snapshot = "1-9-9"
	if p := c.Offered(short); p != (cluster.Preparation{}) {
		t.Errorf("asked how far it is with what it never heard of: %+v", p)
	}
	if fetched, total := c.bytes(); fetched != 0 || total != 100 {
		t.Errorf("%d of %d bytes", fetched, total)
	}
	if len(asked) > 0 {
		t.Errorf("%d more requests", len(asked))
	}
	for len(asked) == 0 { // a different offer cancels the first fetch, then starts its own
		if p := c.Offered(offer("1-2-2")); !pending(p) {
			t.Fatalf("Offered = %+v", p)
		}
		time.Sleep(time.Millisecond)
	}
	close(hang)
	for range 2 {
		for i := range maxFailed {
			var p cluster.Preparation
			eventually.True(t, "a fetch to fail", func() bool { p = c.Offered(offer("1-2-2")); return !pending(p) })
			if p.Error == "" {
				t.Fatalf("try %d: Offered = %+v", i, p)
			}
		}
		if p := c.Offered(offer("1-2-2")); p != (cluster.Preparation{Stream: true}) {
			t.Fatalf("after %d failures: Offered = %+v", maxFailed, p)
		}
	}
	// If disk space is lacking, the node does not ask for the snapshot through Raft, because that would not fit either.
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1, TotalBytes: 1 << 40})
	for i := range 2 * maxFailed {
		var p cluster.Preparation
		eventually.True(t, "a fetch to fail", func() bool { p = c.Offered(offer("1-3-3")); return !pending(p) })
		if !strings.Contains(p.Error, "not enough space in ") {
			t.Fatalf("try %d: Offered = %+v", i, p)
		}
	}
}

// If the leader stops repeating its snapshot offer, the node cancels the download and deletes its files.
func TestCatchUp_Abandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		c := newCatchUp(emptyStore(t, mem), func() map[string]string { return map[string]string{"n1": "http://n1"} }, nil, slog.New(slog.DiscardHandler))
		hang := make(chan struct{})
		c.http.DialContext = func(context.Context, string, string) (net.Conn, error) {
			<-hang
			return nil, errors.New("nobody is there")
		}
		defer c.Close()
		defer close(hang)
		if p := c.Offered(cluster.Offer{Leader: "n1", Snapshot: "1-1-1", Manifest: oneSegment(t)}); p != (cluster.Preparation{Known: true}) {
			t.Fatalf("Offered = %+v", p)
		}
		incoming := func() bool {
			_, err := mem.Stat("main/incoming")
			return err == nil
		}
		for range 2 {
			synctest.Wait()
			c.forget()
			if _, total := c.bytes(); total != 100 || !incoming() {
				t.Fatalf("%d bytes to come, files there %v, while the leader may still ask", total, incoming())
			}
			time.Sleep(offerEnd / 3)
		}
		time.Sleep(offerEnd / 3)
		for range 2 { // the first call only cancels the fetch
			c.forget()
			synctest.Wait()
		}
		if _, total := c.bytes(); total != 0 || incoming() {
			t.Errorf("%d bytes to come, files there %v", total, incoming())
		}
	})
}

// emptyStore is the snapshot store of a node that has nothing.
func emptyStore(t *testing.T, fs vfs.FS) *snapshot.Store {
	t.Helper()
	if err := errors.Join(fs.MkdirAll("main", 0o755), snapshot.CreateImages(fs, "main")); err != nil {
		t.Fatal(err)
	}
	images, err := snapshot.OpenImages(fs, "main", "snapshots")
	if err != nil {
		t.Fatal(err)
	}
	store, err := snapshot.NewStore(snapshot.StoreOptions{
		FS: fs, Dir: "snapshots", Images: images, VerifySegment: func(string) (string, error) { return "", errors.New("none is whole") },
	})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// oneSegment is the manifest of a snapshot with one segment of 100 bytes.
func oneSegment(t *testing.T) []byte {
	t.Helper()
	stream, err := snapshot.EncodeLocal(&snapshot.Manifest{
		LogID: "log", Image: "gen-000001", Index: 9, Position: 5, State: snapshot.StateName(9),
		Segments: []snapshot.Segment{{Name: "x.seg", Base: 1, Last: 5, Size: 100, Hash: strings.Repeat("0", 64)}},
	})
	if err != nil {
		t.Fatal(err)
	}
	manifest, _, err := snapshot.ReadHead(bytes.NewReader(stream))
	if err != nil {
		t.Fatal(err)
	}
	return manifest
}
