package node_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/backup"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// yearsAgo yields a thousand events for each of ten past timestamps, six months apart.
func yearsAgo(yield func(backup.Past, error) bool) {
	at := time.Date(2019, 5, 1, 0, 0, 0, 0, time.UTC)
	for i := range 10_000 {
		e := event.Event{Stream: fmt.Sprint("order-", i%700), Type: "Placed", ID: fmt.Sprint("row-", i), IDChosen: true, Data: fmt.Appendf(nil, `{"n":%d}`, i)}
		if !yield(backup.Past{Event: e, Time: at.AddDate(0, i/1000*6, 0).UnixNano(), Line: i + 1}, nil) {
			return
		}
	}
}

// A log can be created from historical events. It then supports joins, backups and restores, and new events get the current time.
func TestBegin_StartsServesAndIsJoined(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "data")
	begun, err := backup.Begin(t.Context(), backup.BeginOptions{FS: vfs.Default, Data: data, NodeID: "b1", Raft: "127.0.0.1:7071", SegmentSize: 1 << 20}, yearsAgo)
	if err != nil {
		t.Fatal(err)
	}
	if begun.NodeID != "b1" || begun.Events != 10_000 || begun.Position != 10_001 || begun.FirstTime != "2019-05-01T00:00:00.000000000Z" || begun.LastTime != "2023-11-01T00:00:00.000000000Z" {
		t.Errorf("begun: %+v", begun)
	}
	first := nodetest.Start(t, "b1", func(o *node.Options) { o.Dir, o.Stores = data, nil })
	eventually.True(t, "it to lead", func() bool { return first.Cluster().Ready() == nil })
	if first.Machine().LogID() != begun.Log || first.Machine().ClusterVersion() != event.ClusterVersionNewest {
		t.Errorf("log %s at cluster version %d", first.Machine().LogID(), first.Machine().ClusterVersion())
	}
	if status, body := first.Get("/v1/streams/order-3/events?limit=1", ""); status != 200 || !strings.Contains(body, `"time":"2019-05-01T00:00:00.000000000Z"`) {
		t.Errorf("the first order: %d %s", status, body)
	}
	second := nodetest.Start(t, "b2", nil, first.Gossip)
	third := nodetest.Start(t, "b3", nil, first.Gossip)
	first.Append(50)
	for _, w := range []*nodetest.Node{second, third} {
		w.Await(first)
		w.Same(first)
	}
	eventually.True(t, "three voters", func() bool { return len(first.Cluster().Status(t.Context()).Members) == 3 })
	first.Stop()
	first.Start()
	first.Await(second)
	if now, last := time.Now().UnixNano(), first.Machine().Time(); now-last > int64(time.Hour) {
		t.Errorf("the last event is of %s", event.FormatTime(last))
	}
	dir, _ := first.Save()
	restored, _ := nodetest.Restore(t, "r1", dir)
	if status, body := restored.Get("/v1/streams/order-699/events?limit=1", ""); status != 200 || !strings.Contains(body, `"time":"2019-05-01T`) {
		t.Errorf("restored: %d %s", status, body)
	}
}

// If an event is invalid, Begin leaves no data directory contents behind.
func TestBegin_Refuses(t *testing.T) {
	one := event.Event{Stream: "a", Type: "T", ID: "1", IDChosen: true, Data: []byte("1")}
	other, schema := one, one
	other.Data, schema.Schema, schema.ID = []byte("2"), 3, "2"
	for _, test := range []struct {
		second backup.Past
		want   string
	}{
		{backup.Past{Event: other, Time: 7, Line: 9}, "line 9: an earlier, different event in its stream has the same id"},
		{backup.Past{Event: schema, Time: 7, Line: 9}, "line 9: it has schema 3 of type T"},
		{backup.Past{Event: other, Time: 4, Line: 9}, "line 9: its time 1970-01-01T00:00:00.000000004Z is before"},
	} {
		data := filepath.Join(t.TempDir(), "data")
		_, err := backup.Begin(t.Context(), backup.BeginOptions{FS: vfs.Default, Data: data}, func(yield func(backup.Past, error) bool) {
			_ = yield(backup.Past{Event: one, Time: 5, Line: 8}, nil) && yield(test.second, nil)
		})
		if fault, ok := errors.AsType[*backup.PastError](err); !ok || !strings.HasPrefix(fault.Error(), test.want) {
			t.Errorf("got %v, want %s", err, test.want)
		}
		if left, _ := os.ReadDir(data); len(left) > 0 {
			t.Errorf("%s: %s is left", test.want, left[0].Name())
		}
	}
}
