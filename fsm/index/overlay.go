package index

import (
	"bytes"
	"slices"
	"sort"
	"strings"
	"sync"

	"cairn/event"
	"cairn/internal/idempotency"
)

// overlay is the in-memory index of everything added since a savepoint. Index.mu guards it: Apply modifies the active
// overlay under the write lock, and readers take the read lock. A frozen overlay is immutable, so Commit reads it
// without a lock.
//
// Positions are stored as 32-bit offsets from base. They cannot overflow, because 2^32 events would far exceed the
// overlay's size limit.
type overlay struct {
	base   uint64 // position of the overlay's first event, even if not added yet
	events uint64 // number of events; the overlay covers base … base+events-1
	bytes  int64  // estimated heap usage, excluding the terms and ids tables

	terms   termTable
	streams []uint32          // numbers of the stream entries in terms, in insertion order
	ids     termTable         // maps the Pebble key of each event ID to the event's position
	uuid    []byte            // the greatest UUID in ids, including the key prefix byte
	extra   map[string][]byte // state machine records stored by Put; the values are immutable
	rows    map[string]*overlayRow
	rowList []*overlayRow // the values of rows, in insertion order

	categories    []uint32         // like streams, for the category entries
	categoryOrder keyOrder[uint32] // categories sorted by name

	names    keyOrder[uint32]      // streams sorted by name
	rowOrder keyOrder[*overlayRow] // rowList sorted by key
	gathered []byte                // scratch, guarded by the write lock: term and ID bytes buffered by gather
	postings []posting             // scratch: term postings buffered by gather until post
	newIDs   []posting             // scratch: event ID postings buffered by gather until post
}

// overlayRow is an uncommitted projection row. key is immutable. value is replaced under the write lock, but never
// modified in place.
type overlayRow struct {
	key   string
	value []byte // nil is a tombstone
}

func compareRows(a, b *overlayRow) int { return strings.Compare(a.key, b.key) }

// Heap memory per element of a map from strings to slices or pointers, and of a row.
// TestOverlay_SizeMatchesHeap measures them.
const (
	mapSlotBytes = 40
	rowBytes     = 48
)

func newOverlay(base uint64) *overlay {
	return &overlay{
		base:  base,
		terms: newTermTable(),
		ids:   newTermTable(),
		extra: make(map[string][]byte),
		rows:  make(map[string]*overlayRow),
	}
}

// size returns the approximate heap memory of the overlay, in bytes.
func (o *overlay) size() int64 { return o.bytes + o.terms.bytes + o.ids.bytes }

// through returns the last position of the overlay and the layers below it.
func (o *overlay) through() uint64 { return o.base + o.events - 1 }

// add adds the next event.
func (o *overlay) add(e *event.Event) {
	o.gather(e)
	o.post()
}

// posting is an (index term, position) pair that gather has buffered and post has not yet inserted.
type posting struct {
	tag      uint64 // hash of the index term
	from, to uint32 // byte range of the term in overlay.gathered
	off      uint32
	before   uint64 // the stream's version before this event
}

// gather counts the next event and buffers its postings. post then inserts the postings of several events in one batch,
// which is faster.
func (o *overlay) gather(e *event.Event) {
	off := uint32(e.Position - o.base)
	o.events++
	term := func(k kind, text string) {
		from := len(o.gathered)
		o.gathered = appendTerm(o.gathered, k, text)
		o.postings = append(o.postings, posting{
			tag: o.terms.tag(o.gathered[from:]), from: uint32(from), to: uint32(len(o.gathered)), off: off, before: e.Version - 1,
		})
	}

	term(kindStream, e.Stream)
	term(kindCategory, event.Category(e.Stream))
	if event.IsSystem(e.Stream) {
		term(kindSystem, "")
	} else {
		term(kindType, e.Type)
		for _, tag := range e.Tags {
			term(kindTag, tag)
		}
	}
	if e.History {
		term(kindHistory, "")
	}
	for i, text := range e.Attributes() {
		if *text != "" {
			term(kind(event.Attributes[i].Term), *text)
		}
	}
	if e.IDChosen { // the ID is new to its stream, because the state machine has filtered out duplicates
		o.gatherID(e.ID, e.Stream, off)
	}
	if _, answer := idempotency.SplitAnswer(e.AppendKey); answer != "" {
		o.gatherID(answer, Answers, off)
	}
}

func (o *overlay) gatherID(id, stream string, off uint32) {
	from := len(o.gathered)
	o.gathered = idKey(o.gathered, id, stream)
	o.newIDs = append(o.newIDs, posting{tag: o.ids.tag(o.gathered[from:]), from: uint32(from), to: uint32(len(o.gathered)), off: off})
}

// post inserts the postings buffered by gather. A tag that an event repeats yields only one posting.
func (o *overlay) post() {
	o.terms.prefetch(o.postings)
	for i := range o.postings {
		p := &o.postings[i]
		term := o.gathered[p.from:p.to]
		ent, isNew := o.terms.post(term, p.tag, p.off)
		switch {
		case isNew && kind(term[0]) == kindCategory:
			o.categories = append(o.categories, o.terms.count-1)
			o.bytes += postingBytes
		case isNew && kind(term[0]) == kindStream:
			ent.base = p.before
			o.streams = append(o.streams, o.terms.count-1)
			o.bytes += postingBytes
		}
	}

	o.ids.prefetch(o.newIDs)
	for i := range o.newIDs {
		p := &o.newIDs[i]
		key := o.gathered[p.from:p.to]
		o.ids.post(key, p.tag, p.off)
		if o.isAhead(key) {
			o.uuid = append(o.uuid[:0], key[:uuidKey]...)
		}
	}
	o.gathered = o.gathered[:0]
	o.postings = o.postings[:0]
	o.newIDs = o.newIDs[:0]
}

// isAhead reports whether an event ID key holds a UUID greater than all in the overlay, in which case no lookup is
// needed. That is common, because UUIDv7 values are time-ordered.
func (o *overlay) isAhead(key []byte) bool {
	return key[0] == prefixUUID && bytes.Compare(key[:uuidKey], o.uuid) > 0
}

func (o *overlay) put(key, value []byte) {
	old, known := o.extra[string(key)]
	if !known {
		o.bytes += mapSlotBytes + sliceHeader + heapBytes(len(key))
	}
	o.bytes += heapBytes(len(value)) - heapBytes(len(old))
	o.extra[string(key)] = slices.Clone(value)
}

// setRow stores the newest value of a row. It retains p.Value without copying.
func (o *overlay) setRow(p Pair) {
	r, known := o.rows[string(p.Key)]
	if !known {
		r = &overlayRow{key: string(p.Key)}
		o.rows[r.key] = r
		o.rowList = append(o.rowList, r)
		o.bytes += mapSlotBytes + rowBytes + 8 + heapBytes(len(r.key))
	}
	o.bytes += heapBytes(len(p.Value)) - heapBytes(len(r.value))
	r.value = p.Value
}

// heapBytes estimates the heap usage of an n-byte allocation by rounding up to a multiple of 16.
func heapBytes(n int) int64 { return (int64(n) + 15) &^ 15 }

// span returns a term's postings up to position at.
func (o *overlay) span(term []byte, at uint64) span {
	ent := o.terms.find(term)
	if ent == nil || at < o.base+uint64(ent.first) {
		return span{}
	}
	s := span{base: o.base, version: ent.base, first: ent.first, rest: o.terms.others(ent)}
	s.n = 1 + len(s.rest)
	s.n = s.searchAfter(at)
	return s
}

// span holds an index term's postings in one overlay, as of a view. It can be read without a lock.
type span struct {
	base    uint64
	version uint64 // for a stream term, the stream's version before the first posting
	first   uint32
	rest    []uint32
	n       int // number of postings visible to the view; all of them if it sees any in a newer layer
}

// opensStream reports whether the span of a stream has its first event, so that no older layer has any.
func (s *span) opensStream() bool { return s.n > 0 && s.version == 0 }

func (s *span) at(i int) uint64 {
	if i == 0 {
		return s.base + uint64(s.first)
	}
	return s.base + uint64(s.rest[i-1])
}

// search returns the index of the first posting ≥ p, or s.n.
func (s *span) search(p uint64) int {
	return sort.Search(s.n, func(i int) bool { return s.at(i) >= p })
}

// searchAfter returns the index of the first posting > p, or s.n.
func (s *span) searchAfter(p uint64) int {
	return sort.Search(s.n, func(i int) bool { return s.at(i) > p })
}

// keyOrder is a lazily sorted copy of an overlay's append-only entry list. Readers that need key order update it, so
// Apply sorts only for a condition with a stream prefix.
type keyOrder[E any] struct {
	mu     sync.Mutex
	sorted []E // sorted copy of the list's first len(sorted) entries; copy-on-write
	// scanCount is the number of unsorted entries that listings have had to scan since the last sort.
	scanCount int
}

// maxUnsorted is the maximum number of unsorted entries that a listing scans linearly. With more, it sorts them first.
const maxUnsorted = 4096

// split divides all, a snapshot of the entry list, into a part sorted by key and an unsorted remainder. The sorted part
// may include entries added after the snapshot was taken.
func (o *keyOrder[E]) split(all []E, compare func(a, b E) int) (sorted, others []E) {
	o.mu.Lock()
	defer o.mu.Unlock()
	others = all[min(len(all), len(o.sorted)):]
	o.scanCount += len(others)
	// Once scanning has cost about as much as sorting would, sorting saves time.
	sortCost := len(o.sorted)/4 + 16*len(others)
	if len(others) > maxUnsorted || len(others) > 0 && o.scanCount > sortCost {
		o.sorted = mergeSorted(o.sorted, slices.SortedFunc(slices.Values(others), compare), compare)
		o.scanCount = 0
		others = nil
	}
	return o.sorted, others
}

// mergeSorted merges two sorted lists into a new one. It is fastest if few is much shorter than many.
func mergeSorted[E any](many, few []E, compare func(a, b E) int) []E {
	merged := make([]E, 0, len(many)+len(few))
	for _, e := range few {
		at, _ := slices.BinarySearchFunc(many, e, compare)
		merged = append(append(merged, many[:at]...), e)
		many = many[at:]
	}
	return append(merged, many...)
}

// listNames returns the names of kind k that have the prefix, are ≥ from, and have an event at or before position at.
// It scans all index terms; prefer listStreams and listCategories. lock is the read lock of Index.mu.
func (o *overlay) listNames(lock sync.Locker, k kind, prefix, from string, at uint64) (names []string) {
	lock.Lock()
	t := o.terms
	lock.Unlock()
	for ent := range t.all() {
		term := t.term(ent)
		if term[0] == byte(k) && at >= o.base+uint64(ent.first) && string(term[1:]) >= from && bytes.HasPrefix(term[1:], []byte(prefix)) {
			names = append(names, string(term[1:]))
		}
	}
	return names
}

// listStreams returns up to limit sorted stream names that have the prefix, are ≥ from, and have an event at or before
// position at. lock is the read lock of Index.mu.
func (o *overlay) listStreams(lock sync.Locker, prefix, from string, at uint64, limit int) []string {
	return o.listSorted(lock, &o.streams, &o.names, prefix, from, at, limit)
}

// listCategories is like listStreams, for categories.
func (o *overlay) listCategories(lock sync.Locker, prefix, from string, at uint64, limit int) []string {
	return o.listSorted(lock, &o.categories, &o.categoryOrder, prefix, from, at, limit)
}

func (o *overlay) listSorted(lock sync.Locker, entries *[]uint32, order *keyOrder[uint32], prefix, from string, at uint64, limit int) []string {
	lock.Lock()
	all := *entries
	t := o.terms
	lock.Unlock()
	name := func(number uint32) []byte { return t.term(t.at(number))[1:] } // skip the kind byte
	sorted, others := order.split(all, func(a, b uint32) int { return bytes.Compare(name(a), name(b)) })
	lock.Lock()
	t = o.terms // refresh the copy, because a concurrent listing may have added newer entries to sorted
	lock.Unlock()

	var names []string
	add := func(number uint32) {
		n := name(number)
		if at >= o.base+uint64(t.at(number).first) && string(n) >= from && bytes.HasPrefix(n, []byte(prefix)) {
			names = append(names, string(n))
		}
	}

	start := sort.Search(len(sorted), func(i int) bool { return string(name(sorted[i])) >= from })
	for _, number := range sorted[start:] {
		if len(names) == limit || !bytes.HasPrefix(name(number), []byte(prefix)) {
			break // from ≥ prefix, so no later name can have the prefix
		}
		add(number)
	}
	for _, number := range others {
		add(number)
	}
	slices.Sort(names)
	return names[:min(len(names), limit)]
}
