// Package clustertest has helpers for the tests of package cluster and its subpackages.
//
// Its stores replace raft.InmemStore, which accepts much that a node's real stores reject. CheckLogStore and
// CheckStableStore state the rules, and run against the real stores and against each substitute.
package clustertest

import (
	"io"
	"testing"

	"github.com/hashicorp/raft"
)

// TakeSnapshot adds a snapshot to a store.
func TakeSnapshot(t testing.TB, s raft.SnapshotStore, index, term uint64, body string) {
	t.Helper()
	_, trans := raft.NewInmemTransport("")
	sink, err := s.Create(1, index, term, raft.Configuration{}, 1, trans)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(sink, body); err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
}
