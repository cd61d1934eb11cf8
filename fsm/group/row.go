package group

import (
	"encoding/binary"
	"math"

	"cairn/event"
	"cairn/fsm/index"
)

// ID identifies a unit of ordered delivery: either all events with the same ordering key, or a single event that is
// delivered independently.
type ID struct {
	Key   string
	Alone uint64 // position of the single event; 0 means all events of Key
}

// Key layout of consumer group records, which share the index's key space with projections. begin is Group.Begin. All
// numbers in keys are 8 bytes, big-endian.
//
//	cursor  begin │ 'c'               position: every event up to here was delivered, or its key has a row
//	row     begin │ 'w' │ id          Row: the key has unacknowledged events
//	due     begin │ 'd' │ time │ id   empty: the key can be leased from that time on
//	parked  begin │ 'p' │ position    Parked: the event is dead-lettered
//
// An id is 'k' followed by the ordering key, or 'e' followed by an event's position.
const (
	cursorPrefix = 'c'
	rowPrefix    = 'w'
	duePrefix    = 'd'
	parkedPrefix = 'p'

	idKey   = 'k'
	idAlone = 'e'

	numberSize = 8              // bytes of a position or a time in a key
	prefixSize = numberSize + 1 // begin and the kind byte
)

func prefix(begin uint64, kind byte) []byte {
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, 64), begin), kind)
}

func (id ID) append(dst []byte) []byte {
	if id.Alone != 0 {
		return binary.BigEndian.AppendUint64(append(dst, idAlone), id.Alone)
	}
	return append(append(dst, idKey), id.Key...)
}

func decodeID(b []byte) (ID, error) {
	switch {
	case len(b) > 0 && b[0] == idKey:
		return ID{Key: string(b[1:])}, nil
	case len(b) == 1+numberSize && b[0] == idAlone:
		return ID{Alone: binary.BigEndian.Uint64(b[1:])}, nil
	}
	return ID{}, &index.CorruptError{Key: b, Reason: "malformed id of a group's row"}
}

func rowKey(begin uint64, id ID) []byte { return id.append(prefix(begin, rowPrefix)) }

func dueKey(begin uint64, at int64, id ID) []byte {
	return id.append(binary.BigEndian.AppendUint64(prefix(begin, duePrefix), uint64(at)))
}

func parkedKey(begin, position uint64) []byte {
	return binary.BigEndian.AppendUint64(prefix(begin, parkedPrefix), position)
}

// Row is the delivery state of one ordering key. It exists while the key has unacknowledged events at or before the
// group's cursor.
type Row struct {
	// Open holds the positions of the leased events, or of the parked event that blocks the key. Open[0] is the key's
	// oldest unacknowledged event. Open is empty while the key is neither leased nor blocked.
	Open   []uint64
	Done   uint64 // if Open is empty, the key's events up to this position are finished and later ones await delivery
	More   bool   // the key has events after those in Open, up to the cursor
	Parked bool   // the event in Open is parked (dead-lettered) and blocks the key
	// At is when the lease expires or, without a lease, the earliest time of the next delivery, in Unix nanoseconds.
	At       int64
	Fence    uint64 // fencing token: position of the event that leased Open
	Attempts uint32 // delivery attempts for the oldest unacknowledged event
	Lost     uint32 // how many of Attempts ended with an expired lease
	// Begun is the position up to which earlier workers may have started to process the key's events.
	Begun uint64
}

const (
	flagMore = 1 << iota
	flagParked
)

// Encoding versions of a Row. formRow lacks Lost and Begun.
const (
	formRow      = 1
	formRowBegun = 2 // from event.ClusterVersionRedelivered on
)

func (r *Row) encode(version uint32) []byte {
	form := byte(formRow)
	if version >= event.ClusterVersionRedelivered {
		form = formRowBegun
	}
	flags := byte(0)
	if r.More {
		flags |= flagMore
	}
	if r.Parked {
		flags |= flagParked
	}
	b := append(make([]byte, 0, 48), form, flags)
	b = binary.AppendUvarint(b, uint64(r.At))
	b = binary.AppendUvarint(b, r.Fence)
	b = binary.AppendUvarint(b, uint64(r.Attempts))
	b = binary.AppendUvarint(b, r.Done)
	if form == formRowBegun {
		b = binary.AppendUvarint(b, uint64(r.Lost))
		b = binary.AppendUvarint(b, r.Begun)
	}
	last := uint64(0)
	for _, position := range r.Open {
		b = binary.AppendUvarint(b, position-last)
		last = position
	}
	return b
}

func decodeRow(b []byte) (*Row, error) {
	d := decoder{b: b}
	form := d.byte()
	if form != formRow && form != formRowBegun {
		d.bad = true
	}
	flags := d.byte()
	r := &Row{
		More: flags&flagMore != 0, Parked: flags&flagParked != 0,
		At: int64(d.uvarint()), Fence: d.uvarint(), Attempts: uint32(d.uvarint()), Done: d.uvarint(),
		Begun: math.MaxUint64, // the old encoding lacks Begun, so assume that every event was started
	}
	if form == formRowBegun {
		r.Lost = uint32(d.uvarint())
		r.Begun = d.uvarint()
	}
	for last := uint64(0); len(d.b) > 0 && !d.bad; {
		last += d.uvarint()
		r.Open = append(r.Open, last)
	}
	return r, d.end("malformed row of a group")
}

// Parked is a dead-lettered event, which is not redelivered until an operator retries it.
type Parked struct {
	Position uint64
	ID       ID
	Blocks   bool // later events with the same ordering key are held back
	Attempts uint32
	At       int64  // when the event was parked, in Unix nanoseconds
	By       uint64 // position of the Settled event that parked it; the failure reason follows that event
}

const formParked = 1

func (p *Parked) encode() []byte {
	held := byte(0)
	if p.Blocks {
		held = 1
	}
	b := append(make([]byte, 0, 48), formParked, held)
	b = binary.AppendUvarint(b, uint64(p.Attempts))
	b = binary.AppendUvarint(b, uint64(p.At))
	b = binary.AppendUvarint(b, p.By)
	return p.ID.append(b)
}

func decodeParked(key, b []byte) (Parked, error) {
	d := decoder{b: b}
	if d.byte() != formParked || len(key) < numberSize {
		d.bad = true
	}
	p := Parked{Blocks: d.byte() == 1, Attempts: uint32(d.uvarint()), At: int64(d.uvarint()), By: d.uvarint()}
	if d.bad {
		return p, d.end("malformed record of a parked event")
	}
	p.Position = binary.BigEndian.Uint64(key[len(key)-numberSize:])
	var err error
	p.ID, err = decodeID(d.b)
	return p, err
}

// decoder reads a record sequentially. On malformed input it sets bad and returns zeros.
type decoder struct {
	b   []byte
	bad bool
}

func (d *decoder) byte() byte {
	if len(d.b) == 0 {
		d.bad = true
		return 0
	}
	c := d.b[0]
	d.b = d.b[1:]
	return c
}

func (d *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 {
		d.b = nil
		d.bad = true
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) end(reason string) error {
	if d.bad {
		return &index.CorruptError{Reason: reason}
	}
	return nil
}
