// Package clustertest has helpers for the tests of package cluster and its subpackages.
package clustertest

import (
	"errors"
	"io"
	"testing"

	"github.com/hashicorp/raft"
)

// Log is a log store in memory with the rules of raft-wal: no gaps, and deletion at
// either end only.
type Log struct {
	*raft.InmemStore
}

// NewLog returns an empty log.
func NewLog() Log { return Log{raft.NewInmemStore()} }

// IsMonotonic reports that the store refuses gaps.
func (Log) IsMonotonic() bool { return true }

// StoreLogs stores entries, and fails if they would leave a gap in the indexes.
func (s Log) StoreLogs(logs []*raft.Log) error {
	if last, _ := s.LastIndex(); last > 0 && logs[0].Index != last+1 {
		return errors.New("a gap")
	}
	return s.InmemStore.StoreLogs(logs)
}

// DeleteRange deletes entries, and fails unless the range touches an end of the log.
func (s Log) DeleteRange(first, last uint64) error {
	lo, _ := s.FirstIndex()
	hi, _ := s.LastIndex()
	if first > lo && last < hi {
		return errors.New("a hole")
	}
	return s.InmemStore.DeleteRange(max(first, lo), min(last, hi))
}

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
