package fsm

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"sync"

	"cairn/fsm/fold"
	"cairn/fsm/index"
)

// rowSum is a checksum of the records that Apply has changed in projections with guards, consumer groups and timers.
// Nodes compare it to detect divergence. It resets every 2^16 positions (a window), so a node that did not apply all
// entries itself soon has a comparable sum. It also resets at each wipe permit, because
// it is derived from the payloads.
type rowSum struct {
	At    uint64 `json:"at"`    // position of the last append included in Sum
	Known bool   `json:"known"` // Sum is valid, because this node has applied the whole window
	Sum   uint32 `json:"sum"`
	// OmitsCadence is set once the log has wiped deleted events, because healthy nodes may then differ in the cadence of a row
	// (fsm/fold/cadence.go).
	OmitsCadence bool `json:"omits_cadence,omitzero"`
}

// RowChecksum is a checksum of the rows that Apply has changed. Two checksums are comparable only if they agree in OmitsCadence.
// Release 0.10 never omits it.
type RowChecksum struct {
	Sum          uint32
	OmitsCadence bool
}

var rowTable = crc32.MakeTable(crc32.Castagnoli)

func windowOf(position uint64) uint64 { return (position - 1) >> 16 }

// add adds the changes of an append whose last event is at a position.
func (s *rowSum) add(last uint64, pairs []index.Pair) {
	*s = s.until(last)
	s.At = last
	sum := crc32.Update(s.Sum, rowTable, binary.LittleEndian.AppendUint64(nil, last))
	for i := range pairs {
		p := &pairs[i]
		head, tail, isIncluded := p.Value, []byte(nil), true
		if s.OmitsCadence {
			head, tail, isIncluded = fold.WithoutCadence(p)
		}
		if isIncluded {
			sum = crc32.Update(sum, rowTable, p.Key)
			sum = crc32.Update(sum, rowTable, head)
			sum = crc32.Update(sum, rowTable, tail)
		}
	}
	s.Sum = sum
}

// until returns the sum as of a later position, if nothing was added in between.
func (s rowSum) until(position uint64) rowSum {
	if windowOf(position) != windowOf(s.At) {
		return rowSum{At: position, Known: true, OmitsCadence: s.OmitsCadence}
	}
	return s
}

// rowSums keeps the row checksum after each recent append, so that nodes can compare checksums at the same position.
type rowSums struct {
	mu   sync.Mutex
	last []rowSum // ascending; under mu
}

// maxRowSums is how many recent checksums are retained. At full load they cover tens of milliseconds, which exceeds the
// lag between nodes that compare them.
const maxRowSums = 4096

func (s *rowSums) begin(now rowSum) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = append(s.last[:0], now)
}

func (s *rowSums) add(now rowSum) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.last) == 2*maxRowSums {
		s.last = slices.Delete(s.last, 0, maxRowSums)
	}
	s.last = append(s.last, now)
}

// RowSum returns the checksum of projections with guards as of an applied position. ok is false if
// this node does not know it.
func (m *Machine) RowSum(position uint64) (sum RowChecksum, ok bool) {
	s := &m.rowSums
	s.mu.Lock()
	defer s.mu.Unlock()
	after, _ := slices.BinarySearchFunc(s.last, position+1, func(s rowSum, p uint64) int {
		if s.At < p {
			return -1
		}
		return 1
	})
	if after == 0 || position == 0 {
		return RowChecksum{}, false
	}
	as := s.last[after-1].until(position)
	return RowChecksum{as.Sum, as.OmitsCadence}, as.Known
}
