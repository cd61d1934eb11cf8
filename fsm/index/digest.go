package index

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"

	"cairn/event"
)

// Digest is a fingerprint of the records that an index should contain, computed from the events alone. For each kind of
// record it holds a count and a sum of randomly seeded hashes. Sums are order-independent, so the log (ordered by
// position) can be compared with the index (ordered by term) in one pass over each and with little memory. For each
// kind, a difference goes undetected with probability 2^-64.
//
// Projection rows are excluded, because they cannot be derived from the events alone.
//
// A Digest is not safe for concurrent use.
type Digest struct {
	seed    maphash.Seed
	overlay *overlay // buffered events that flush has not yet added to tallies
	tallies [tallies]fingerprint
	buf     []byte
}

// fingerprint is the count and hash sum of one kind of index record.
type fingerprint struct{ count, sum uint64 }

func (f *fingerprint) add(hash uint64) {
	f.count++
	f.sum += hash
}

// Indexes into Digest.tallies. Index terms use their kind, which is below tallyVersions.
const (
	tallyVersions = 16 + iota // (stream, position, version) triples
	tallyIDs
	tallyRecords
	tallies
)

// tallyNames holds the name of each kind of record for use in messages.
var tallyNames = func() [tallies]string {
	names := [tallies]string{
		kindStream: "streams", kindCategory: "categories", kindType: "types", kindTag: "tags", kindSystem: "system events", kindHistory: "history events",
		tallyVersions: "stream versions", tallyIDs: "client-supplied ids", tallyRecords: "state machine records",
	}
	for _, a := range event.Attributes {
		names[a.Term] = "events by " + a.Name
	}
	return names
}()

// digestEvents is the number of events that a Digest buffers before hashing them.
const digestEvents = 4096

// NewDigest returns the digest of an index without events.
func NewDigest() *Digest { return &Digest{seed: maphash.MakeSeed(), overlay: newOverlay(1)} }

// Add adds the next event, beginning with position 1.
func (d *Digest) Add(e *event.Event) {
	d.overlay.add(e)
	d.buf = appendTerm(d.buf[:0], kindStream, e.Stream)
	d.posting(tallyVersions, d.buf, e.Position, e.Version)
	if d.overlay.events == digestEvents {
		d.flush()
	}
}

// Put adds a state machine record, as stored by Index.Put. Each key may be added only once.
func (d *Digest) Put(key, value []byte) { d.overlay.put(key, value) }

// flush hashes the buffered overlay into the fingerprints. Using an overlay means that index terms are derived by the
// same code as in Apply.
func (d *Digest) flush() {
	buffered := d.overlay
	for entry := range buffered.terms.all() {
		d.buf = append(d.buf[:0], buffered.terms.term(entry)...)
		d.posting(tallyOf(d.buf), d.buf, buffered.base+uint64(entry.first), 0)
		for _, offset := range buffered.terms.others(entry) {
			d.posting(tallyOf(d.buf), d.buf, buffered.base+uint64(offset), 0)
		}
	}
	for entry := range buffered.ids.all() {
		d.posting(tallyIDs, append(d.buf[:0], buffered.ids.term(entry)...), buffered.base+uint64(entry.first), 0)
	}
	for key, value := range buffered.extra {
		d.record(extraKey(d.buf[:0], []byte(key)), value)
	}
	d.overlay = newOverlay(buffered.through() + 1)
}

// tallyOf returns the index into Digest.tallies for an index term: its kind without the packedUUID flag.
func tallyOf(term []byte) int { return int(term[0] &^ packedUUID) }

// posting adds the hash of (key, position, version) to a tally. It leaves key in d.buf, so that callers can reuse it.
func (d *Digest) posting(tally int, key []byte, position, version uint64) {
	keyLen := len(key)
	key = binary.LittleEndian.AppendUint64(key, position)
	key = binary.LittleEndian.AppendUint64(key, version)
	d.tallies[tally].add(maphash.Bytes(d.seed, key))
	d.buf = key[:keyLen]
}

func (d *Digest) record(key, value []byte) {
	key = binary.LittleEndian.AppendUint64(key, uint64(len(key)))
	key = append(key, value...)
	d.tallies[tallyRecords].add(maphash.Bytes(d.seed, key))
	d.buf = key[:0]
}

// maxDifferences limits how many invalid records are reported.
const maxDifferences = 20

// Compare reads the whole index as of the last commit and returns its differences from d: first invalid records, then
// the kinds of record whose fingerprints differ. An empty result means that they agree; the savepoint record is not
// compared. It returns an error if ctx is done or a read fails, including on corrupt Pebble files. It periodically
// calls progress with the number of records read.
func (x *Index) Compare(ctx context.Context, d *Digest, progress func(records uint64)) (differences []string, err error) {
	d.flush()
	c := comparer{d: &Digest{seed: d.seed}, committed: x.committed}
	it, err := snapshotOf(x.committed).NewIter(nil)
	if err != nil {
		return nil, fmt.Errorf("index: read: %w", err)
	}
	defer func() { err = errors.Join(err, it.Close()) }()

	var recordsRead uint64
	for ok := it.First(); ok; ok = it.Next() {
		recordsRead++
		if recordsRead%digestEvents == 0 {
			progress(recordsRead)
			if err := ctx.Err(); err != nil {
				return nil, err
			}
		}
		value, err := it.ValueAndErr()
		if err != nil {
			return nil, fmt.Errorf("index: read: %w", err)
		}
		if err := c.add(it.Key(), value); err != nil {
			return nil, err
		}
	}
	if err := it.Error(); err != nil {
		return nil, fmt.Errorf("index: read: %w", err)
	}

	c.endBlocks()
	if c.chains != c.longHeads {
		c.wrong(&CorruptError{Reason: fmt.Sprintf("%d terms have blocks, but %d head records reference a block", c.chains, c.longHeads)})
	}
	for i, want := range &d.tallies {
		got := c.d.tallies[i]
		switch {
		case got.count != want.count:
			c.differences = append(c.differences, fmt.Sprintf("%s: %d entries, expected %d from the log", tallyNames[i], got.count, want.count))
		case got.sum != want.sum:
			c.differences = append(c.differences, tallyNames[i]+": some entries do not match the log")
		}
	}
	return c.differences, nil
}

// comparer validates the stored index records and computes their fingerprints. It must receive them in key order.
type comparer struct {
	d           *Digest
	committed   *committed
	differences []string

	// State for validating posting blocks, which are adjacent in key order for each index term.
	term      []byte    // index term of the most recently read block
	block     blockHead // header of the most recently read block
	chains    int       // number of index terms that have posting blocks
	longHeads int       // number of head records that reference a posting block

	postings []uint64 // scratch buffer
}

// wrong records an invalid record as a difference, up to maxDifferences.
func (c *comparer) wrong(err error) {
	if len(c.differences) < maxDifferences {
		c.differences = append(c.differences, err.Error())
	}
}

// add validates and hashes one record. It records invalid records as differences and returns only read errors.
func (c *comparer) add(key, value []byte) error {
	var err error
	switch key[0] {
	case prefixBlock:
		err = c.addBlock(key, value)
	case prefixHead:
		return c.addHead(key, value)
	case prefixID, prefixUUID:
		var position uint64
		position, err = decodeID(key, value)
		if err == nil {
			c.d.posting(tallyIDs, append(c.d.buf[:0], key...), position, 0)
		}
	case prefixExtra:
		c.d.record(append(c.d.buf[:0], key...), value)
	case prefixSavepoint, prefixRow:
	default:
		err = &CorruptError{Key: append([]byte(nil), key...), Reason: "unknown record type"}
	}
	if err != nil {
		c.wrong(err)
	}
	return nil
}

func (c *comparer) addBlock(key, value []byte) error {
	header, postings, err := decodeBlock(key, value, c.postings)
	c.postings = postings
	if err != nil {
		return err
	}

	// The key is prefixBlock │ uvarint size of the term │ term │ first position of the block.
	const positionBytes = 8
	size, n := binary.Uvarint(key[1:])
	termStart := 1 + n
	if n <= 0 || uint64(len(key)-termStart) != size+positionBytes || size == 0 || !known(key[termStart]) {
		return &CorruptError{Key: append([]byte(nil), key...), Reason: "malformed key of a block"}
	}

	term := key[termStart : termStart+int(size)]
	previous := blockHead{}
	if string(term) == string(c.term) {
		previous = c.block
	} else {
		c.endBlocks()
		c.term = append(c.term[:0], term...)
	}

	c.block = header
	if header.ordinal != previous.ordinal+previous.count || header.first <= previous.last {
		return &CorruptError{Key: append([]byte(nil), key...), Reason: "the block does not continue the previous block"}
	}
	c.sum(term, postings, header.ordinal)
	return nil
}

// endBlocks counts the current index term in c.chains once all its posting blocks have been read.
func (c *comparer) endBlocks() {
	if len(c.term) > 0 {
		c.chains++
		c.term = c.term[:0]
	}
}

func (c *comparer) addHead(key, value []byte) error {
	h, err := decodeHead(key, value, c.postings)
	c.postings = h.tail
	if err == nil && (len(key) < 2 || !known(key[1])) {
		err = &CorruptError{Key: append([]byte(nil), key...), Reason: "malformed key of a head"}
	}
	if err != nil {
		c.wrong(err)
		return nil
	}

	term := key[1:]
	c.sum(term, h.tail, h.block.ordinal+h.block.count)
	if h.block.count == 0 {
		return nil
	}

	c.longHeads++
	// The head record refers to the term's first and last blocks.
	for _, want := range []struct{ first, ordinal uint64 }{{h.first, 0}, {h.block.first, h.block.ordinal}} {
		value, ok, err := c.committed.get(blockKey(nil, term, want.first), nil)
		if err != nil {
			return err
		}
		var got blockHead
		if ok {
			got, _, err = decodeBlockHead(blockKey(nil, term, want.first), value)
		}
		differs := got.ordinal != want.ordinal || want.first == h.block.first && got != h.block
		if !ok || err != nil || differs {
			c.wrong(&CorruptError{Key: append([]byte(nil), key...), Reason: "a block referenced by the head record is missing or does not match it"})
		}
	}
	return nil
}

// sum hashes an index term's postings into the fingerprints. ordinal is the index of postings[0] in the term's full
// posting list.
func (c *comparer) sum(term []byte, postings []uint64, ordinal uint64) {
	c.d.buf = append(c.d.buf[:0], term...)
	for i, p := range postings {
		c.d.posting(tallyOf(term), c.d.buf, p, 0)
		if kind(term[0]) == kindStream {
			c.d.posting(tallyVersions, c.d.buf, p, ordinal+uint64(i)+1)
		}
	}
}

// known reports whether b is a valid kind byte of an index term.
func known(b byte) bool {
	k := kind(b &^ packedUUID)
	return k < tallyVersions && tallyNames[k] != "" && (b == byte(k) || k.isAttribute())
}
