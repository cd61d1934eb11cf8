package clustertest

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/raft"
)

// Log is a log store in memory that passes CheckLogStore.
type Log struct {
	*raft.InmemStore
}

// NewLog returns an empty log.
func NewLog() Log { return Log{raft.NewInmemStore()} }

// IsMonotonic reports that the store refuses gaps.
func (Log) IsMonotonic() bool { return true }

// GetLog reads a copy of an entry.
func (s Log) GetLog(index uint64, l *raft.Log) error {
	if err := s.InmemStore.GetLog(index, l); err != nil {
		return err
	}
	*l = *cloneEntry(l)
	return nil
}

// StoreLog stores one entry, like StoreLogs.
func (s Log) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs stores copies of entries. It stores none unless each index follows the previous one.
func (s Log) StoreLogs(logs []*raft.Log) error {
	last, _ := s.LastIndex() // cannot fail in memory
	copies := make([]*raft.Log, len(logs))
	for i, l := range logs {
		if last > 0 && l.Index != last+1 {
			return fmt.Errorf("entry %d does not follow entry %d", l.Index, last)
		}
		last = l.Index
		copies[i] = cloneEntry(l)
	}
	return s.InmemStore.StoreLogs(copies)
}

// DeleteRange deletes entries, and fails if that would leave a hole in the log.
func (s Log) DeleteRange(from, to uint64) error {
	first, _ := s.FirstIndex() // cannot fail in memory
	last, _ := s.LastIndex()
	from, to = max(from, first), min(to, last)
	if last == 0 || from > to {
		return nil
	}
	if from > first && to < last {
		return fmt.Errorf("deleting entries %d to %d would leave a hole in the log from %d to %d", from, to, first, last)
	}
	return s.InmemStore.DeleteRange(from, to)
}

func cloneEntry(l *raft.Log) *raft.Log {
	clone := *l
	clone.Data = bytes.Clone(l.Data)
	clone.Extensions = bytes.Clone(l.Extensions)
	return &clone
}

// Stable is a stable store in memory that passes CheckStableStore.
type Stable struct {
	values *raft.InmemStore
}

// NewStable returns an empty stable store.
func NewStable() Stable { return Stable{raft.NewInmemStore()} }

// Set stores a copy of a value.
func (s Stable) Set(key, value []byte) error {
	return s.values.Set(key, append([]byte{}, value...)) // never nil, which would count as missing
}

// Get returns a copy of a value.
func (s Stable) Get(key []byte) ([]byte, error) {
	value, err := s.values.Get(key)
	return bytes.Clone(value), err
}

// SetUint64 stores a number as a value of eight bytes.
func (s Stable) SetUint64(key []byte, number uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, number))
}

// GetUint64 returns the number at the start of a value.
func (s Stable) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}
