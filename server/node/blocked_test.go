package node_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/feature/archive"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// hungStore blocks uploads as a hung network mount does, regardless of their context.
type hungStore struct {
	archive.Store
	hangs, reached atomic.Bool
	released       chan struct{}
}

func (s *hungStore) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	if s.hangs.Load() && data.Size() > 1000 {
		s.reached.Store(true)
		<-s.released
		return context.Canceled
	}
	return s.Store.Put(ctx, name, data, fresh)
}

// A node serves, takes snapshots and stops while its archive hangs, and while clients and scrapers neither finish their
// requests nor read their responses.
func TestNode_NothingOptionalBlocks(t *testing.T) {
	t.Parallel()
	place := t.TempDir()
	store := &hungStore{Store: archive.NewFolder(nil, place), released: make(chan struct{})}
	defer close(store.released)
	w := nodetest.Start(t, "n1", func(o *node.Options) {
		o.Archive, o.ArchiveStore, o.ArchiveEvery = place, store, 10*time.Millisecond
	})
	w.Append(10)
	store.hangs.Store(true)
	for range sample.Size(6, 12) { // exceeds a socket's send buffer, which Linux limits to 4 MiB by default
		if status := w.Ask(t, "POST", "/v1/streams/large/events", `{"type":"T","data":"`+strings.Repeat("x", 900_000)+`"}`, nil); status >= 300 {
			t.Fatalf("append: status %d", status)
		}
	}
	eventually.True(t, "a hung upload", store.reached.Load)
	const head = " HTTP/1.1\r\nHost: localhost\r\n"
	for _, request := range []string{
		strings.Repeat("GET /metrics"+head+"\r\n", 200),
		"GET /v1/events" + head + "Accept: application/x-ndjson\r\n\r\n",
		"GET /v1/events?after=0" + head + "Accept: text/event-stream\r\n\r\n",
		"POST /v1/append" + head + "Content-Type: application/json\r\nContent-Length: 1000\r\n\r\n{",
	} {
		conn, err := net.Dial("tcp", strings.TrimPrefix(w.URL(), "http://"))
		noError(t, err)
		defer conn.Close()
		_, err = fmt.Fprint(conn, request)
		noError(t, err)
	}
	w.Append(300)
	w.Compact()
	for _, path := range []string{"/metrics", "/v1/cluster", "/readyz", "/v1/events?limit=1"} {
		eventually.Succeeds(t, func() error { // a request can time out on a busy machine; the archive and the clients stay blocked
			if status, body := w.Get(path, ""); status != http.StatusOK {
				return fmt.Errorf("%s: %d %s", path, status, body)
			}
			return nil
		})
	}
	var stopped atomic.Bool
	go func() {
		w.Stop()
		stopped.Store(true)
	}()
	eventually.True(t, "the shutdown", stopped.Load)
}
