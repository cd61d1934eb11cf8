package index

import (
	"bytes"
	"encoding/binary"
	"math"

	"cairn/internal/uuidtext"
)

// Key layout. Keys sort bytewise. An index term is a kind byte followed by text
// (term.go). A uvarint is minimal LEB128, as in encoding/binary. BE is big-endian.
//
//	block      'b' │ uvarint len(term) │ term │ first position, 8 bytes BE
//	head       'h' │ term
//	id         'i' │ uvarint len(id) │ id │ stream
//	id (UUID)  'u' │ 16 bytes of the id │ stream
//	answer key 'i' │ uvarint len(digest) │ digest. Its value is that of an id
//	savepoint  's'
//	extra      'x' │ key of the state machine
//	row        'p' │ key of a projection's record
//	nothing    'z' │ 8 bytes. Used only for dummy tombstones (purge.go)
//
// The term is at the end of a head key, so it needs no length, and stream heads sort by name,
// which is how streams are listed. Blocks have a different prefix so that listings skip them.
//
// Value layout. Each value starts with a format byte, and an unknown format is an error.
// The values of extra keys and rows are opaque and stored unchanged. Ascending positions
// are delta-encoded as "gaps": the uvarint of (position - previous position - 1).
//
//	short head ┌──────┬─────────────┬─────────────┬────────────────┐
//	           │ 0x01 │ uvarint     │ uvarint     │ gaps: the other│
//	           │      │ count ≥ 1   │ first pos.  │ count-1        │
//	           └──────┴─────────────┴─────────────┴────────────────┘
//	           all postings of the term
//
//	long head  ┌──────┬───────┬───────┬─────────────────────────────────┬───────────────┐
//	           │ 0x02 │ count │ first │ last block: uvarints            │ gaps: the tail│
//	           │      │       │ kept  │ ordinal │ first │ count │ span  │ after it      │
//	           └──────┴───────┴───────┴─────────┴───────┴───────┴───────┴───────────────┘
//	           count is the term's total number of postings, and first kept is the
//	           position of its first posting. The last block starts at the zero-based
//	           posting index ordinal and covers positions first to first+span. The
//	           tail has count - ordinal - block count postings; committer.unread
//	           keeps it short.
//
//	added      ┌──────┬─────────────┬─────────────┬─────────────┬────────────────┐
//	postings   │ 0x03 │ uvarint     │ uvarint     │ uvarint     │ gaps: the other│
//	           │      │ before ≥ 1  │ count ≥ 1   │ first pos.  │ count-1        │
//	           └──────┴─────────────┴─────────────┴─────────────┴────────────────┘
//	           a stream's postings for versions before+1 … before+count.
//	           Valid only when merged with the earlier postings (merge.go)
//
// A head may be written as a Pebble MERGE operand: a short head or, for a stream,
// added postings. Its postings follow those of the key's older records.
//
//	block      ┌──────┬─────────┬───────────┬──────┬──────────────────┐
//	           │ 0x01 │ uvarint │ uvarint   │ span │ gaps: the other  │
//	           │      │ ordinal │ count ≥ 1 │      │ count-1          │
//	           └──────┴─────────┴───────────┴──────┴──────────────────┘
//	           the first position is in the key, and ordinal is its index in the
//	           posting list. The last position is first+span, so a reader can
//	           skip a block without decoding it
//
//	id         ┌──────┬──────────────────┐
//	           │ 0x01 │ uvarint position │
//	           └──────┴──────────────────┘
//
//	savepoint  ┌──────┬───────────────┬──────────────────┬───────────────┐
//	           │ 0x01 │ uvarint index │ uvarint position │ extra: to the │
//	           │      │ (Raft)        │                  │ end           │
//	           └──────┴───────────────┴──────────────────┴───────────────┘
//
// Records have no checksums, because Pebble checksums every sstable block and WAL chunk.
const (
	prefixBlock     = 'b'
	prefixHead      = 'h'
	prefixID        = 'i'
	prefixUUID      = 'u'
	uuidKey         = 1 + 16 // length of the prefix byte and UUID at the start of an event ID key
	prefixSavepoint = 's'
	prefixExtra     = 'x'
	prefixRow       = 'p'
	prefixNothing   = 'z'

	formShortHead = 1
	formLongHead  = 2
	formAdded     = 3
	formBlock     = 1
	formID        = 1
	formSavepoint = 1
)

func headKey(dst, term []byte) []byte {
	return append(append(dst, prefixHead), term...)
}

// blockKey returns the key of the index term's posting block that starts at position first.
func blockKey(dst, term []byte, first uint64) []byte {
	return binary.BigEndian.AppendUint64(blockPrefix(dst, term), first)
}

func blockPrefix(dst, term []byte) []byte {
	dst = append(dst, prefixBlock)
	dst = binary.AppendUvarint(dst, uint64(len(term)))
	return append(dst, term...)
}

func idKey(dst []byte, id, stream string) []byte {
	if u, ok := uuidtext.Parse(id); ok {
		return append(append(append(dst, prefixUUID), u[:]...), stream...)
	}
	dst = append(dst, prefixID)
	dst = binary.AppendUvarint(dst, uint64(len(id)))
	return append(append(dst, id...), stream...)
}

func extraKey(dst, key []byte) []byte {
	return append(append(dst, prefixExtra), key...)
}

func rowKey(dst, key []byte) []byte {
	return append(append(dst, prefixRow), key...)
}

// rowsEnd returns the exclusive upper bound of the Pebble keys of rows with the given prefix.
func rowsEnd(prefix []byte) []byte {
	end := rowKey(nil, prefix)
	for end[len(end)-1] == 0xff { // terminates because the first byte, prefixRow, is not 0xff
		end = end[:len(end)-1]
	}
	end[len(end)-1]++
	return end
}

// head is the decoded head record of an index term: its posting count, its newest postings and a reference to its last
// posting block. It also represents MERGE operands.
type head struct {
	before uint64 // in a stream's MERGE operand, the number of earlier postings; otherwise 0
	count  uint64 // total number of postings; 0 if the term is not stored
	first  uint64 // position of the first posting
	last   uint64 // position of the last posting

	// block describes the term's last posting block. Its count is 0 if there is none.
	block blockHead
	tail  []uint64 // postings stored inline, after those of the last block
}

// blockHead is the header of a posting block.
type blockHead struct {
	ordinal uint64 // index of the block's first posting in the term's posting list
	count   uint64
	first   uint64 // position of the block's first posting
	last    uint64
}

func (h *head) encode(dst []byte) []byte {
	if h.block.count == 0 {
		return appendGaps(h.encodeFields(dst), h.first, h.tail[1:])
	}
	return appendGaps(h.encodeFields(dst), h.block.last, h.tail)
}

// encodeFields encodes the fields that precede the delta-encoded postings.
func (h *head) encodeFields(dst []byte) []byte {
	switch {
	case h.block.count > 0:
		dst = append(dst, formLongHead)
		for _, n := range [...]uint64{
			h.count, h.first,
			h.block.ordinal, h.block.first, h.block.count, h.block.last - h.block.first,
		} {
			dst = binary.AppendUvarint(dst, n)
		}
		return dst
	case h.before > 0:
		dst = binary.AppendUvarint(append(dst, formAdded), h.before)
	default:
		dst = append(dst, formShortHead)
	}
	return binary.AppendUvarint(binary.AppendUvarint(dst, h.count), h.first)
}

// decodeHead decodes a fully merged head record. It reuses tail's memory for the inline postings.
func decodeHead(key, value []byte, tail []uint64) (head, error) {
	h, err := decodeRecord(key, value, tail)
	if err == nil && h.before > 0 {
		err = &CorruptError{Key: bytes.Clone(key), Reason: "the stream's earlier versions are missing"}
	}
	return h, err
}

// decodeRecord decodes a head record or a MERGE operand. It reuses tail's memory for the inline postings.
func decodeRecord(key, value []byte, tail []uint64) (head, error) {
	d := decoder{key: key, b: value}
	h, gaps := d.fields()
	tail = tail[:0]
	if h.block.count == 0 {
		tail = append(tail, h.first)
	}
	h.tail = d.gaps(tail, h.last, gaps)
	h.last = d.last(h.tail, h.last)
	return h, d.finish()
}

// packed is a head record whose inline postings are still delta-encoded.
type packed struct {
	head        // the tail field is unset
	gaps []byte // encoded deltas that follow the first posting or the last block
}

// decodePacked validates a record like decodeRecord, but leaves its postings encoded.
func decodePacked(key, value []byte) (packed, error) {
	d := decoder{key: key, b: value}
	h, gaps := d.fields()
	p := packed{head: h, gaps: d.b}
	for ; gaps > 0 && d.err == nil; gaps-- {
		p.last = d.after(p.last, d.uvarint())
	}
	return p, d.finish()
}

// fields decodes the fixed fields of a head record and returns the number of position deltas that follow. The first
// delta is relative to h.last.
func (d *decoder) fields() (h head, gaps uint64) {
	switch form := d.byte(); form {
	case formShortHead, formAdded:
		if form == formAdded {
			h.before = d.atLeast(1)
		}
		h.count = d.atLeast(1)
		h.first = d.atLeast(1)
		h.last = h.first
		return h, h.count - 1
	case formLongHead:
		h.count = d.atLeast(1)
		h.first = d.atLeast(1)
		h.block.ordinal = d.uvarint()
		h.block.first = d.atLeast(h.first)
		h.block.count = d.atLeast(1)
		h.block.last = d.add(h.block.first, d.uvarint())
		h.last = h.block.last
		return h, d.sub(d.sub(h.count, h.block.ordinal), h.block.count)
	default:
		d.fail("unknown head record format")
		return h, 0
	}
}

// appendBlock encodes a posting block. ordinal is the index of postings[0] in the term's posting list.
func appendBlock(dst []byte, ordinal uint64, postings []uint64) []byte {
	first, last := postings[0], postings[len(postings)-1]
	dst = append(dst, formBlock)
	dst = binary.AppendUvarint(dst, ordinal)
	dst = binary.AppendUvarint(dst, uint64(len(postings)))
	dst = binary.AppendUvarint(dst, last-first)
	return appendGaps(dst, first, postings[1:])
}

// decodeBlockHead decodes a posting block's header and returns the still-encoded postings in rest. The first position
// comes from the key.
func decodeBlockHead(key, value []byte) (h blockHead, rest []byte, err error) {
	d := decoder{key: key, b: value}
	if len(key) < 8 {
		d.fail("block key is too short")
		return h, nil, d.err
	}
	h.first = binary.BigEndian.Uint64(key[len(key)-8:])
	if form := d.byte(); form != formBlock {
		d.fail("unknown block format")
	}
	h.ordinal = d.uvarint()
	h.count = d.atLeast(1)
	h.last = d.add(h.first, d.uvarint())
	return h, d.b, d.err
}

// decodeBlock decodes a block. Its postings are appended to postings[:0].
func decodeBlock(key, value []byte, postings []uint64) (blockHead, []uint64, error) {
	h, rest, err := decodeBlockHead(key, value)
	if err != nil {
		return h, postings[:0], err
	}
	d := decoder{key: key, b: rest}
	postings = d.gaps(append(postings[:0], h.first), h.first, h.count-1)
	if last := d.last(postings, 0); d.err == nil && last != h.last {
		d.fail("the block's span does not match its postings")
	}
	return h, postings, d.finish()
}

func appendID(dst []byte, position uint64) []byte {
	return binary.AppendUvarint(append(dst, formID), position)
}

func decodeID(key, value []byte) (position uint64, err error) {
	d := decoder{key: key, b: value}
	if form := d.byte(); form != formID {
		d.fail("unknown id record format")
	}
	position = d.atLeast(1)
	return position, d.finish()
}

func (sp *Savepoint) encode(dst []byte) []byte {
	dst = append(dst, formSavepoint)
	dst = binary.AppendUvarint(dst, sp.Index)
	dst = binary.AppendUvarint(dst, sp.Position)
	return append(dst, sp.Extra...)
}

func decodeSavepoint(key, value []byte) (Savepoint, error) {
	d := decoder{key: key, b: value}
	if form := d.byte(); form != formSavepoint {
		d.fail("unknown savepoint format")
	}
	sp := Savepoint{Index: d.uvarint(), Position: d.uvarint()}
	if d.err == nil && len(d.b) > 0 {
		sp.Extra = bytes.Clone(d.b)
	}
	return sp, d.err
}

// appendGaps delta-encodes ascending positions, all of which must be greater than before.
func appendGaps(dst []byte, before uint64, positions []uint64) []byte {
	for _, p := range positions {
		dst = binary.AppendUvarint(dst, p-before-1)
		before = p
	}
	return dst
}

// decoder reads a value from front to back. After the first error it returns zeros, so callers need
// to check only at the end.
type decoder struct {
	key []byte // the record's key, for error messages
	b   []byte // unread bytes
	err error
}

func (d *decoder) fail(reason string) {
	if d.err == nil {
		d.err = &CorruptError{Key: bytes.Clone(d.key), Reason: reason}
	}
	d.b = nil
}

func (d *decoder) byte() byte {
	if len(d.b) == 0 {
		d.fail("empty value")
		return 0
	}
	c := d.b[0]
	d.b = d.b[1:]
	return c
}

func (d *decoder) uvarint() uint64 {
	if d.err != nil {
		return 0
	}
	v, n := binary.Uvarint(d.b)
	if n <= 0 || n > 1 && d.b[n-1] == 0 { // truncated, over 64 bits, or not minimally encoded
		d.fail("malformed number")
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) atLeast(low uint64) uint64 {
	v := d.uvarint()
	if d.err == nil && v < low {
		d.fail("a number is too small")
	}
	return v
}

func (d *decoder) add(a, b uint64) uint64 {
	if a > math.MaxUint64-b {
		d.fail("a position overflows")
		return 0
	}
	return a + b
}

func (d *decoder) sub(a, b uint64) uint64 {
	if a < b {
		d.fail("blocks hold more postings than the total count")
		return 0
	}
	return a - b
}

// gaps decodes n delta-encoded positions, starting from before, and appends them to dst.
func (d *decoder) gaps(dst []uint64, before, n uint64) []uint64 {
	if d.err != nil {
		return dst
	}
	if n > uint64(len(d.b)) { // each delta takes at least one byte; a corrupt count must not cause a huge allocation
		d.fail("fewer postings than counted")
		return dst
	}
	for ; n > 0 && d.err == nil; n-- {
		before = d.after(before, d.uvarint())
		dst = append(dst, before)
	}
	return dst
}

// after returns before+1+gap, the position that a delta encodes, and checks for overflow.
func (d *decoder) after(before, gap uint64) uint64 {
	if before == math.MaxUint64 {
		d.fail("a position overflows")
		return 0
	}
	return d.add(before+1, gap)
}

// last returns the last of the positions, or before if there are none.
func (d *decoder) last(positions []uint64, before uint64) uint64 {
	if n := len(positions); n > 0 {
		return positions[n-1]
	}
	return before
}

// finish returns the first decoding error. Trailing bytes are an error.
func (d *decoder) finish() error {
	if d.err == nil && len(d.b) > 0 {
		d.fail("bytes left over")
	}
	return d.err
}
