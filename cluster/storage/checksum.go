package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// An entry's checksum is stored in raft.Log.Extensions, so it protects the entry end to end: on disk, over the network
// and in every other node's log.
//
//	┌───────────┬───────────────────────────────────────────────────────────────────┬──────────┐
//	│ format u8 │ CRC-32C u32 over index, term u64, type u8, data and, if any, past │ past u32 │
//	└───────────┴───────────────────────────────────────────────────────────────────┴──────────┘
//
// Integers are little-endian. The checksum covers the index, so a misplaced entry is detected. raft-wal verifies
// nothing when it reads an entry.
//
// past is the CRC-32C of the previous entry's Extensions, which chains each entry to all earlier ones. Raft assumes
// that entries with the same index and term are equal. They can differ if a quorum's disks were rolled back and a later
// election reused a forgotten term, and Raft would then continue with two histories. Only format 2 has past. It is used
// from cluster version 3, except for the first entry after a snapshot.
const (
	checkAlone   = 1
	checkChained = 2

	checkSize   = 1 + 4
	chainedSize = checkSize + 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrCheck means that a Raft entry was corrupted on disk or in transit.
var ErrCheck = errors.New("its checksum does not match: the entry is damaged")

func checksum(l *raft.Log, past []byte) uint32 {
	const termAt, typeAt = 8, 16 // offsets in head, which starts with the index
	var head [typeAt + 1]byte
	binary.LittleEndian.PutUint64(head[:], l.Index)
	binary.LittleEndian.PutUint64(head[termAt:], l.Term)
	head[typeAt] = byte(l.Type)

	sum := crc32.Update(0, castagnoli, head[:])
	sum = crc32.Update(sum, castagnoli, l.Data)
	return crc32.Update(sum, castagnoli, past)
}

// SealEntry sets an entry's checksum without chaining it to the previous entry.
func SealEntry(l *raft.Log) {
	ext := make([]byte, checkSize)
	ext[0] = checkAlone
	binary.LittleEndian.PutUint32(ext[1:], checksum(l, nil))
	l.Extensions = ext
}

func sealChained(l *raft.Log, past uint32) {
	ext := make([]byte, chainedSize)
	ext[0] = checkChained
	binary.LittleEndian.PutUint32(ext[checkSize:], past)
	binary.LittleEndian.PutUint32(ext[1:], checksum(l, ext[checkSize:]))
	l.Extensions = ext
}

// VerifyEntry returns nil if an entry matches its checksum.
func VerifyEntry(l *raft.Log) error {
	ext := l.Extensions
	known := len(ext) == checkSize && ext[0] == checkAlone || len(ext) == chainedSize && ext[0] == checkChained
	if !known || binary.LittleEndian.Uint32(ext[1:]) != checksum(l, ext[checkSize:]) {
		return fmt.Errorf("entry %d of term %d: %w", l.Index, l.Term, ErrCheck)
	}
	return nil
}

// end caches the checksum chain state of the last entry that this process stored.
type end struct {
	index uint64
	past  uint32 // chain checksum that the next entry must carry
}

// link adds a checksum to a locally created entry. For an entry received from the leader, it verifies the checksum and
// that the entry chains to its predecessor in the local log.
func (s *Log) link(l *raft.Log) error {
	past, known, err := s.past(l.Index)
	if err != nil {
		return err
	}
	ext := l.Extensions
	switch {
	case len(ext) == 0 && known && s.chained():
		sealChained(l, past)
	case len(ext) == 0:
		SealEntry(l)
	default:
		if err := VerifyEntry(l); err != nil {
			return fmt.Errorf("received %w", err)
		}
		if known && ext[0] == checkChained && binary.LittleEndian.Uint32(ext[checkSize:]) != past {
			return fmt.Errorf("entry %d of term %d: %w", l.Index, l.Term, ErrDiverged)
		}
	}
	s.end.Store(&end{l.Index, crc32.Checksum(l.Extensions, castagnoli)})
	return nil
}

// past returns the chain checksum of all entries before index. known is false if the log does not contain the entry at
// index-1.
func (s *Log) past(index uint64) (past uint32, known bool, err error) {
	if e := s.end.Load(); e != nil && e.index == index-1 {
		return e.past, true, nil
	}
	var before raft.Log
	err = s.GetLog(index-1, &before)
	if errors.Is(err, raft.ErrLogNotFound) {
		return 0, false, nil
	}
	return crc32.Checksum(before.Extensions, castagnoli), err == nil, err
}
