package index

import (
	"bytes"
	"hash/maphash"
	"iter"
)

// termTable is a hash table from an overlay's index terms, or event IDs, to their postings. It can hold several hundred
// thousand entries, and allocating each separately would spend most of the time on cache misses and garbage collection.
// The data is therefore kept in three pointer-free structures: slots, and the append-only slabs and texts. Only a term
// with several postings needs its own slice.
//
// The overlay's lock guards the table. Entries are immutable except for rest and the postings it refers to. A shallow
// copy of the table, taken under the lock, can therefore be used without the lock to read the other fields of the
// entries that existed then.
type termTable struct {
	seed maphash.Seed
	// slots is a hash table with linear probing. The low 32 bits of a slot hold the entry number plus 1. The high 32
	// bits hold the upper half of the term's hash, which determines the slot index. Zero marks a free slot.
	slots []uint64
	count uint32
	slabs [][]entry  // entries, in slabs of slabEntries
	texts [][]byte   // term bytes, in chunks of textBytes; a longer term gets its own chunk
	used  int        // bytes used in the last chunk of texts
	rests [][]uint32 // for each term with several postings, those after the first
	bytes int64      // estimated heap usage of the table
}

// entry holds an index term's postings in one overlay.
type entry struct {
	base     uint64 // for a stream term, the stream's version before the first posting
	first    uint32
	rest     uint32 // 1 + index of the remaining postings in termTable.rests, or 0 if there are none
	text     uint32 // location of the term in termTable.texts: chunk<<textBits | offset
	textSize uint32
}

const (
	entryBytes   = 24
	slabEntries  = 128
	textBits     = 13
	textBytes    = 1 << textBits
	leastSlots   = 16
	sliceHeader  = 24
	postingBytes = 4
	slotBytes    = 8
	tagShift     = 32 // a tag is the upper half of a hash, and of a slot
)

func newTermTable() termTable {
	return termTable{seed: maphash.MakeSeed(), slots: make([]uint64, leastSlots), bytes: slotBytes * leastSlots}
}

// at returns the entry with the given zero-based number.
func (t *termTable) at(number uint32) *entry { return &t.slabs[number/slabEntries][number%slabEntries] }

// term returns the text of an entry. It must not be changed.
func (t *termTable) term(ent *entry) []byte {
	from := ent.text % textBytes
	return t.texts[ent.text/textBytes][from : from+ent.textSize]
}

// others returns the postings after the first.
func (t *termTable) others(ent *entry) []uint32 {
	if ent.rest == 0 {
		return nil
	}
	return t.rests[ent.rest-1]
}

// find returns the entry of a term, nil if it has none.
func (t *termTable) find(term []byte) *entry {
	ent, _ := t.lookup(term, t.tag(term))
	return ent
}

func (t *termTable) tag(term []byte) uint64 { return maphash.Bytes(t.seed, term) >> tagShift }

// lookup returns the entry of a term, or nil and the slot that it would get.
func (t *termTable) lookup(term []byte, tag uint64) (*entry, uint64) {
	mask := uint64(len(t.slots) - 1)
	i := tag & mask
	for ; t.slots[i] != 0; i = (i + 1) & mask {
		if t.slots[i]>>tagShift == tag {
			if ent := t.at(uint32(t.slots[i]) - 1); bytes.Equal(t.term(ent), term) {
				return ent, i
			}
		}
	}
	return nil, i
}

// prefetch loads the slots, entries and term bytes for postings into the CPU cache. The loads in each pass are
// independent, so their cache misses overlap. The result only keeps the compiler from eliminating the loads.
func (t *termTable) prefetch(postings []posting) (seen uint64) {
	mask := uint64(len(t.slots) - 1)
	for i := range postings {
		seen += t.slots[postings[i].tag&mask]
	}
	for i := range postings {
		if s := t.slots[postings[i].tag&mask]; s != 0 && s>>tagShift == postings[i].tag {
			seen += uint64(t.at(uint32(s) - 1).text)
		}
	}
	for i := range postings {
		if s := t.slots[postings[i].tag&mask]; s != 0 && s>>tagShift == postings[i].tag {
			seen += uint64(t.term(t.at(uint32(s) - 1))[0])
		}
	}
	return seen
}

// post adds a posting to an index term. Postings must be added in ascending order; a duplicate is ignored.
func (t *termTable) post(term []byte, tag uint64, off uint32) (ent *entry, isNew bool) {
	ent, slot := t.lookup(term, tag)
	if ent != nil {
		t.postAgain(ent, off)
		return ent, false
	}
	if t.count%slabEntries == 0 {
		t.slabs = append(t.slabs, make([]entry, slabEntries))
	}
	ent = t.at(t.count)
	t.count++
	ent.first = off
	ent.text = t.store(term)
	ent.textSize = uint32(len(term))
	t.slots[slot] = tag<<tagShift | uint64(t.count)
	t.bytes += entryBytes + int64(len(term))
	if uint64(t.count)*8 > uint64(len(t.slots))*5 { // more than 5/8 of the slots are in use
		t.grow()
	}
	return ent, true
}

func (t *termTable) postAgain(ent *entry, off uint32) {
	if ent.rest == 0 {
		if ent.first != off {
			t.rests = append(t.rests, []uint32{off})
			ent.rest = uint32(len(t.rests))
			t.bytes += sliceHeader + 2*postingBytes
		}
		return
	}
	rest := t.rests[ent.rest-1]
	if rest[len(rest)-1] != off {
		more := append(rest, off)
		t.bytes += postingBytes * int64(cap(more)-cap(rest))
		t.rests[ent.rest-1] = more
	}
}

// store copies term into t.texts and returns its location, encoded as for entry.text.
func (t *termTable) store(term []byte) uint32 {
	if len(t.texts) == 0 || t.used+len(term) > len(t.texts[len(t.texts)-1]) {
		t.texts = append(t.texts, make([]byte, max(textBytes, len(term))))
		t.used = 0
	}
	piece := len(t.texts) - 1
	from := t.used
	t.used += copy(t.texts[piece][from:], term)
	return uint32(piece<<textBits | from)
}

// grow doubles the hash table. Slots keep their relative order within each half, so rehashing accesses memory
// sequentially.
func (t *termTable) grow() {
	old := t.slots
	t.slots = make([]uint64, 2*len(old))
	t.bytes += slotBytes * int64(len(old))
	mask := uint64(len(t.slots) - 1)
	for _, s := range old {
		if s == 0 {
			continue
		}
		i := s >> tagShift & mask
		for t.slots[i] != 0 {
			i = (i + 1) & mask
		}
		t.slots[i] = s
	}
}

// all iterates over the entries in insertion order.
func (t *termTable) all() iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for number := range t.count {
			if !yield(t.at(number)) {
				return
			}
		}
	}
}
