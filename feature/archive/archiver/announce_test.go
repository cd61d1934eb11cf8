package archiver

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/cluster/membership"
	"cairn/feature/archive"
	"cairn/httpapi/memnode"
)

// The archiver publishes a copy of its state, so later changes do not race with readers.
func TestArchive_PublishesCopyOfState(t *testing.T) {
	n, err := memnode.Open(vfs.NewMem())
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	machine := n.Machine
	a := &Archiver{archive: &archive.Archiver{Log: machine, Store: archive.NewFolder(nil, t.TempDir())}, machine: machine, logger: slog.New(slog.DiscardHandler)}
	for _, err := range []error{nil, errors.New("full"), errors.New("full")} {
		if a.own = (membership.Archive{}); err != nil {
			a.failed(t.Context(), err)
		} else {
			a.reached(t.Context())
		}
		told := a.state.Load()
		a.own.Moment = 1
		if told.Moment != 0 {
			t.Errorf("after %v: it is written while others read it", err)
		}
	}
}

// If the nodes cannot sign a tree head, the archiver retries within one upload interval.
func TestArchive_RetriesTreeHead(t *testing.T) {
	a := &Archiver{every: time.Hour, logger: slog.New(slog.DiscardHandler), head: func(context.Context, uint64) ([]byte, error) {
		return nil, errors.New("no majority signs")
	}}
	if err := a.storeHead(t.Context()); err != nil || a.headed != 0 {
		t.Fatalf("%v, %d events have a head", err, a.headed)
	}
	if rest := time.Until(a.nextHead); rest > time.Hour {
		t.Errorf("it is tried again after %s", rest)
	}
}
