package fold

import (
	"bytes"
	"slices"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	eventlog "cairn/log"
)

const (
	// BatchEvents is the most events that a batch folds. Large batches are faster, because a row that changes often is written only
	// once.
	BatchEvents = 1 << 10
	// BatchWindow is the most positions of the log that a batch covers.
	BatchWindow = 1 << 14
	// A batch ends early if its records have about batchBytes, or if Apply or readers of another generation wait. It checks that
	// after every batchCheck events.
	batchBytes = 4 << 20
	batchCheck = 16
	// CursorEvery is the number of positions after which a projection's cursor is stored even if no row has changed. It
	// bounds the positions that are scanned again after a restart.
	CursorEvery = 1 << 12
)

// StoredCursor returns the position up to which a generation is folded, as stored with its rows.
func StoredCursor(rows Source, g *projection.Generation) (uint64, error) {
	value, _, err := rows.Row(KeysOf(g).Cursor())
	if err != nil {
		return 0, err
	}
	return decodeCursor(value)
}

// eventSource returns events in the order of their positions.
type eventSource interface {
	Next() bool
	Event() *event.Event
	Err() error
}

// Store reads projection records and writes them directly to Pebble, bypassing the index's in-memory overlay.
type Store interface {
	Source
	WriteRows(pairs []index.Pair) error
}

// Batch applies events that are already in the log to one projection generation, a batch at a time. It keeps a
// generation current once a Replay has brought it near the end of the log.
//
// To fold an event is to apply it to the rows that it affects, and a generation is one build of a projection. A batch
// collects the changed rows in memory and writes them atomically with the generation's cursor, the last position that
// they include. After a restart, folding resumes at the cursor, so no row receives an event twice.
type Batch struct {
	Catalog    *projection.Catalog
	Generation *projection.Generation
	Store      Store
	Large      *LargeRows   // is notified of changed rows; may be nil
	OthersWait func() bool  // reports whether the batch should yield to waiting readers or Apply; may be nil
	Stop       func() error // called before each event; an error aborts the batch; may be nil

	Resolver
	Log *eventlog.Log // used to read deletion events

	// Admit is called with the size of the changed records before they are written. An error aborts the batch. It may be nil.
	Admit func(size int) error

	isReference bool // see FoldUpTo
}

// progressRecords returns the records that advance a generation from one position to another.
func progressRecords(g *projection.Generation, from, through uint64) []index.Pair {
	pairs := []index.Pair{{Key: KeysOf(g).Cursor(), Value: encodeCursor(through)}}
	if from == 0 && keepsBirths(g) {
		pairs = append(pairs, index.Pair{Key: KeysOf(g).Births(), Value: []byte{}})
	}
	return pairs
}

// Fold applies the events after position from, up to position through or until the batch is full. It writes all changes
// atomically and returns the position that the generation has reached.
func (b *Batch) Fold(events eventSource, from, through uint64) (reached uint64, err error) {
	rows := NewAppend(b.Catalog, b.Store)
	rows.batched = map[string]knownStates{}
	rows.isSelective = !b.isReference
	ended := from // stream deletions up to this position have been applied to the rows
	for n := 0; events.Next(); {
		if b.Stop != nil {
			if err := b.Stop(); err != nil {
				return 0, err
			}
		}
		e := events.Event()
		if e.Position > through {
			break
		}
		folded, err := b.Resolve(b.Generation, e)
		if err != nil {
			return 0, err
		}
		if folded != nil {
			if ended, err = b.endDeletedRows(rows, ended, e.Position-1); err != nil {
				return 0, err
			}
			if ended < e.Position-1 {
				through = ended
				break
			}
			if err := rows.FoldAccepted(b.Generation, folded); err != nil {
				return 0, err
			}
			n++
			if b.full(n, rows) {
				through = min(through, BatchEnd(b.Generation, e))
			}
		}
		if e.Position >= through {
			break
		}
	}
	if err := events.Err(); err != nil {
		return 0, err
	}
	if through, err = b.endDeletedRows(rows, ended, through); err != nil {
		return 0, err
	}
	progress := progressRecords(b.Generation, from, through)
	changesOnlyCursor := len(rows.Changes.Pairs) == 0 && len(progress) == 1
	if changesOnlyCursor && from/CursorEvery == through/CursorEvery {
		return through, nil
	}
	if b.Admit != nil {
		if err := b.Admit(rows.Changes.Size); err != nil {
			return 0, err
		}
	}
	pairs, err := BoundUnkeyed(b.Generation, rows.Changes.Pairs, b.Store)
	if err != nil {
		return 0, err
	}
	entries, err := entryChanges(b.Generation, b.Store, pairs, func(key string) knownStates { return rows.batched[key] })
	if err != nil {
		return 0, err
	}
	pairs = append(pairs, entries...)
	pairs = append(pairs, progress...)
	slices.SortFunc(pairs, func(x, y index.Pair) int { return bytes.Compare(x.Key, y.Key) }) // sorted keys are written faster
	if b.Large != nil {
		b.Large.Note(pairs)
	}
	return through, b.Store.WriteRows(pairs)
}

// full reports whether a batch of n events with these changes should end. One event with many parts can change many rows, so the
// size of such a batch is checked after each event.
func (b *Batch) full(n int, rows *Append) bool {
	if n == BatchEvents {
		return true
	}
	checkIsDue := n%batchCheck == 0 || b.Generation.Parted() && rows.bytes >= batchBytes
	if !checkIsDue {
		return false
	}
	return rows.Changes.Size >= batchBytes || b.OthersWait != nil && b.OthersWait()
}

// BatchEnd returns the first position at or after e where a batch may end. For a live generation that is the end of e's
// append, so that readers never see a partial append.
func BatchEnd(g *projection.Generation, e *event.Event) uint64 {
	if g.Live == 0 {
		return e.Position
	}
	return e.Position + uint64(e.AppendSize-1-e.AppendPlace)
}

// FoldUpTo brings a generation to position through exactly as Apply would: in log order, and parsing each event and row in full.
// It is the slow reference with which a check compares the results of Replay. It calls reached before each batch.
func (b *Batch) FoldUpTo(log *eventlog.Log, through uint64, reached func(position uint64)) error {
	b.isReference = true
	from, err := StoredCursor(b.Store, b.Generation)
	if err != nil || from >= through {
		return err
	}

	events := log.ScanStored(from + 1)
	defer func() { events.Close() }()
	for from < through {
		reached(from)
		from, err = b.Fold(events, from, min(through, from+BatchWindow))
		if err != nil {
			return err
		}
		e := events.Event()
		if e != nil && e.Position > from { // deletions filled the batch before e was applied, so rewind the scan
			events.Close()
			events = log.ScanStored(from + 1)
		}
	}
	return nil
}
