package fold

import (
	"bytes"
	"slices"

	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// Records gives read access to the records in the index. *index.Index implements it.
type Records interface {
	Source
	Lister
	RowsBefore(prefix, from, to []byte, limit int) ([]index.Pair, error)
	RowsIn(s index.Span, limit int, also []byte) (pairs []index.Pair, alsoValue []byte, position uint64, err error)
	Values(keys ...[]byte) (values [][]byte, position uint64, err error)
}

// Reader decodes the stored records of one generation, so that callers do not depend on the key layout. Each call reads
// the records as they are now. A result named folded is a position up to which the records of that call are folded.
type Reader struct {
	records Records
	gen     *projection.Generation
	keys    Keys
}

// NewReader returns a Reader for the records of g.
func NewReader(records Records, g *projection.Generation) Reader {
	return Reader{records, g, KeysOf(g)}
}

// scan returns up to limit records with a prefix, starting at the key from.
func (r Reader) scan(prefix, from []byte, limit int) (pairs []index.Pair, folded uint64, err error) {
	return r.scanSpan(index.Span{Prefix: prefix, From: from}, limit)
}

func (r Reader) scanSpan(s index.Span, limit int) (pairs []index.Pair, folded uint64, err error) {
	if r.gen.Guarding() { // Apply folds generations with guards, so their rows are as of the index's position
		pairs, _, folded, err = r.records.RowsIn(s, limit, nil)
		return pairs, folded, err
	}
	pairs, cursor, _, err := r.records.RowsIn(s, limit, r.keys.Cursor())
	if err == nil {
		folded, err = decodeCursor(cursor)
	}
	return pairs, folded, err
}

// Folded returns a position up to which the generation is folded.
func (r Reader) Folded() (uint64, error) {
	_, folded, err := r.scan(r.keys.Cursor(), nil, 0)
	return folded, err
}

// Row returns a row, or the zero Row if there is none.
func (r Reader) Row(key string) (projection.Row, error) {
	return storedRow(r.records, r.gen, key)
}

// KeyedRow is a row with its key. If no row is stored under Key, Found is false and Row is zero.
type KeyedRow struct {
	Key   string
	Row   projection.Row
	Found bool
}

// Find returns one result for each key. It is fastest with sorted keys.
func (r Reader) Find(keys []string) (rows []KeyedRow, folded uint64, err error) {
	return r.find(keys, !r.gen.Guarding())
}

// Lookup is like Find, for a caller that already knows how far the records are folded. It saves the lookup of the cursor.
func (r Reader) Lookup(keys []string) ([]KeyedRow, error) {
	rows, _, err := r.find(keys, false /* readsCursor */)
	return rows, err
}

func (r Reader) find(keys []string, readsCursor bool) (rows []KeyedRow, folded uint64, err error) {
	wanted := make([][]byte, len(keys), len(keys)+1)
	for i, key := range keys {
		wanted[i] = r.keys.Row(key)
	}
	if readsCursor {
		wanted = append(wanted, r.keys.Cursor())
	}
	values, folded, err := r.records.Values(wanted...)
	if err == nil && readsCursor {
		folded, err = decodeCursor(values[len(keys)])
	}
	rows = make([]KeyedRow, len(keys))
	for i := 0; i < len(keys) && err == nil; i++ {
		rows[i] = KeyedRow{Key: keys[i], Found: values[i] != nil}
		if rows[i].Found {
			rows[i].Row, err = projection.DecodeRow(values[i])
		}
	}
	return rows, folded, err
}

// List returns up to limit rows whose keys have a prefix, in key order, starting at the key from.
func (r Reader) List(prefix, from string, limit int) (rows []KeyedRow, folded uint64, err error) {
	pairs, folded, err := r.scan(r.keys.Row(prefix), r.keys.Row(from), limit)
	rows = make([]KeyedRow, len(pairs))
	for i := 0; i < len(pairs) && err == nil; i++ {
		rows[i] = KeyedRow{Key: string(pairs[i].Key[prefixSize:]), Found: true}
		rows[i].Row, err = projection.DecodeRow(pairs[i].Value)
	}
	return rows, folded, err
}

// Checkpoint returns a row's latest snapshot at or before position at, or the zero Row if there is none. Row.Last is the
// snapshot's position.
func (r Reader) Checkpoint(key string, at uint64) (projection.Row, error) {
	pairs, _, _, err := r.records.Rows(r.keys.OfRow(KeptPrefix, key), r.keys.Kept(key, at), 1, nil)
	if err != nil || len(pairs) == 0 {
		return projection.Row{}, err
	}
	return projection.DecodeRow(pairs[0].Value)
}

// Events returns up to limit positions in the range [from, to) of the events that were applied to a row, ascending.
// Rows that are keyed by stream have no such records.
func (r Reader) Events(key string, from, to uint64, limit int) ([]uint64, error) {
	pairs, err := r.records.RowsBefore(r.keys.OfRow(eventPrefix, key), r.keys.Event(key, from), r.keys.Event(key, to), limit)
	positions := make([]uint64, len(pairs))
	for i, p := range pairs {
		positions[i] = positionAtEnd(p.Key)
	}
	return positions, err
}

// WithEvents returns those of the keys whose rows have a recorded event that satisfies a condition. Unlike Events, it reads
// the records of neighbouring rows in one scan.
func (r Reader) WithEvents(keys []string, satisfies func(position uint64) bool) (map[string]bool, error) {
	const windowSize = 64
	inRecordOrder := func(a, b string) int {
		return bytes.Compare(r.keys.OfRow(eventPrefix, a), r.keys.OfRow(eventPrefix, b))
	}
	found := map[string]bool{}
	var window []index.Pair // the records that follow those examined so far
	isLastWindow := false
	for _, key := range slices.SortedFunc(slices.Values(keys), inRecordOrder) {
		prefix := r.keys.OfRow(eventPrefix, key)
		for from := prefix; !found[key]; {
			for len(window) > 0 && bytes.Compare(window[0].Key, from) < 0 {
				window = window[1:]
			}
			if len(window) == 0 && !isLastWindow {
				var err error
				if window, _, _, err = r.records.Rows(r.keys.Prefix(eventPrefix), from, windowSize, nil); err != nil {
					return nil, err
				}
				isLastWindow = len(window) < windowSize
			}
			if len(window) == 0 || !bytes.HasPrefix(window[0].Key, prefix) {
				break
			}
			position := positionAtEnd(window[0].Key)
			if satisfies(position) {
				found[key] = true
			}
			from = r.keys.Event(key, position+1)
		}
	}
	return found, nil
}

// Failure describes an event that could not be folded. Key is "" if the event has no known row.
type Failure struct {
	Position    uint64
	Key, Reason string
}

// Failures returns the first MaxFailures failures, in log order.
func (r Reader) Failures() ([]Failure, error) {
	pairs, _, _, err := r.records.Rows(r.keys.Prefix(failurePrefix), nil, MaxFailures, nil)
	all := make([]Failure, len(pairs))
	for i := 0; i < len(pairs) && err == nil; i++ {
		all[i].Position = positionAfterKind(pairs[i].Key)
		all[i].Key, all[i].Reason, err = decodeFailed(pairs[i].Value)
	}
	return all, err
}

// FailureAt returns the failure of the event at position, or nil. If one event may update several rows, it finds only
// a failure without a row.
func (r Reader) FailureAt(position uint64) (*Failure, error) {
	value, _, err := r.records.Row(r.keys.Failure(position, ""))
	if err != nil || value == nil {
		return nil, err
	}
	key, reason, err := decodeFailed(value)
	return &Failure{position, key, reason}, err
}

// HasBirths reports whether Births lists every row. It does not for generations built before cluster version 3.
func (r Reader) HasBirths() (has bool, folded uint64, err error) {
	pairs, folded, err := r.scan(r.keys.Births(), nil, 1)
	return len(pairs) > 0 && len(pairs[0].Key) == prefixSize, folded, err
}

// Lifetime holds the positions of the events that created and deleted a row.
type Lifetime struct {
	Key          string
	Begun, Ended uint64
}

// Lifetimes reads the creations or the deletions of rows in log order, a page at a time.
type Lifetimes struct {
	reader Reader
	kind   byte
	from   []byte
}

// Births lists the creations of rows. It does not set Lifetime.Ended.
func (r Reader) Births() *Lifetimes { return &Lifetimes{r, birthPrefix, r.keys.Birth(1, "")} }

// EndedAfter lists the rows that were deleted after position.
func (r Reader) EndedAfter(position uint64) *Lifetimes {
	return &Lifetimes{r, endedPrefix, r.keys.EndedFrom(position + 1)}
}

// Next returns the next page. A page with fewer than limit entries is the last.
func (l *Lifetimes) Next(limit int) (page []Lifetime, folded uint64, err error) {
	pairs, folded, err := l.reader.scan(l.reader.keys.Prefix(l.kind), l.from, limit)
	if err != nil || len(pairs) == 0 {
		return nil, folded, err
	}
	l.from = append(slices.Clone(pairs[len(pairs)-1].Key), 0) // resume by key, because one event may affect several rows
	page = make([]Lifetime, len(pairs))
	for i, p := range pairs {
		if l.kind == birthPrefix {
			page[i] = Lifetime{Key: string(p.Value), Begun: positionAfterKind(p.Key)}
			continue
		}
		page[i].Key, page[i].Begun, page[i].Ended, err = decodeEnded(p)
		if err != nil {
			return nil, folded, err
		}
	}
	return page, folded, nil
}
