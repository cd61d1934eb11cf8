package projection

import (
	"encoding/binary"
	"errors"
	"slices"
)

// Row is a projection row as stored in the index: its state and bookkeeping.
type Row struct {
	State  []byte   // canonical JSON; nil = no event was folded yet
	Events uint64   // number of folded events
	Last   uint64   // position of the last event applied to the row
	Failed *Failure // non-nil if an event could not be applied; the row then ignores later events
	Kept   uint64   // value of Events at the row's last snapshot for historical reads (feature/rows/asof.go)
	Since  uint64   // bytes of events applied since the last snapshot
	Begun  uint64   // position of the row's first event if the projection can delete rows; otherwise 0
}

// Failure identifies the event that could not be applied to a row, after which the row is no longer updated.
type Failure struct {
	Position uint64
	Reason   string
}

// A row is stored as
//
//	┌─────────┬───────┬────────┬──────┬──────┬───────┬─ if not 0 ┬─ if failed ────────────────┬─ if there ─┐
//	│ form: 1 │ flags │ events │ last │ kept │ since │ begun     │ position │ length │ reason │ state      │
//	└─────────┴───────┴────────┴──────┴──────┴───────┴───────────┴──────────┴────────┴────────┴────────────┘
//
// Form and flags are one byte each, and all numbers are uvarints. The state takes the rest. There
// is no checksum, because the index that stores rows has its own.
const (
	rowForm   = 1
	rowFailed = 1 << 0
	rowState  = 1 << 1
	rowBegun  = 1 << 2
)

// ErrRow is returned for a row that is malformed or has an unknown encoding version.
var ErrRow = errors.New("malformed row")

// Encode appends the stored form of r to dst.
func (r *Row) Encode(dst []byte) []byte {
	var flags byte
	if r.Failed != nil {
		flags |= rowFailed
	}
	if r.State != nil {
		flags |= rowState
	}
	if r.Begun != 0 {
		flags |= rowBegun
	}

	header := append(make([]byte, 0, 64), rowForm, flags) // on the stack, so that a row needs only one allocation
	for _, n := range [...]uint64{r.Events, r.Last, r.Kept, r.Since} {
		header = binary.AppendUvarint(header, n)
	}
	if r.Begun != 0 {
		header = binary.AppendUvarint(header, r.Begun)
	}
	if r.Failed != nil {
		header = binary.AppendUvarint(header, r.Failed.Position)
		header = binary.AppendUvarint(header, uint64(len(r.Failed.Reason)))
		header = append(header, r.Failed.Reason...)
	}
	dst = slices.Grow(dst, len(header)+len(r.State))
	dst = append(dst, header...)
	return append(dst, r.State...)
}

// DecodeRow reads the stored form of a row. Its State shares b's memory. The error is ErrRow.
func DecodeRow(b []byte) (Row, error) {
	const fixedBytes = 2 // form and flags
	const knownFlags = rowFailed | rowState | rowBegun
	if len(b) < fixedBytes || b[0] != rowForm || b[1]&^knownFlags != 0 {
		return Row{}, ErrRow
	}

	flags := b[1]
	b = b[fixedBytes:]
	var r Row
	for _, n := range [...]*uint64{&r.Events, &r.Last, &r.Kept, &r.Since} {
		if !takeUvarint(&b, n) {
			return Row{}, ErrRow
		}
	}
	if flags&rowBegun != 0 && (!takeUvarint(&b, &r.Begun) || r.Begun == 0) {
		return Row{}, ErrRow
	}
	if flags&rowFailed != 0 {
		var size uint64
		r.Failed = &Failure{}
		if !takeUvarint(&b, &r.Failed.Position) || !takeUvarint(&b, &size) || size > uint64(len(b)) {
			return Row{}, ErrRow
		}
		r.Failed.Reason = string(b[:size])
		b = b[size:]
	}
	if flags&rowState != 0 {
		r.State = b[:len(b):len(b)]
	} else if len(b) > 0 {
		return Row{}, ErrRow
	}
	return r, nil
}

// CutCadence returns the bytes of a stored row that precede and follow Kept and Since. A malformed row is returned whole.
func CutCadence(b []byte) (head, tail []byte) {
	const fixedBytes = 2 // form and flags
	var n uint64
	tail = b[min(fixedBytes, len(b)):]
	for field := range 4 { // Events, Last, Kept and Since
		if field == 2 {
			head = b[:len(b)-len(tail)]
		}
		if !takeUvarint(&tail, &n) {
			return b, nil
		}
	}
	return head, tail
}

// takeUvarint reads a number from the beginning of b and removes it there. The number must be in
// its shortest form.
func takeUvarint(b *[]byte, to *uint64) bool {
	n, size := binary.Uvarint(*b)
	isPadded := size > 1 && (*b)[size-1] == 0
	if size <= 0 || isPadded {
		return false
	}
	*to = n
	*b = (*b)[size:]
	return true
}
