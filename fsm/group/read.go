package group

import (
	"encoding/binary"

	"cairn/fsm/index"
)

// Reader reads the index records of consumer groups and timers.
type Reader interface {
	Source
	// Rows returns up to limit records with the prefix, in the order of their keys, from a key on.
	Rows(prefix, from []byte, limit int, also []byte) (pairs []index.Pair, alsoValue []byte, position uint64, err error)
	// RowsBefore is like Rows, but returns only keys in the range [from, to).
	RowsBefore(prefix, from, to []byte, limit int) ([]index.Pair, error)
}

// Due is an ordering key whose events may be delivered from the time At.
type Due struct {
	ID ID
	At int64
}

// pageRows is the number of records fetched per index read.
const pageRows = 256

// walk calls visit for each record with the prefix all, in key order starting at from, until visit returns false or an
// error.
func walk(rows Reader, all, from []byte, visit func(index.Pair) (bool, error)) error {
	return walkPages(func(from []byte) ([]index.Pair, error) {
		pairs, _, _, err := rows.Rows(all, from, pageRows, nil)
		return pairs, err
	}, from, visit)
}

func walkPages(read func(from []byte) ([]index.Pair, error), from []byte, visit func(index.Pair) (bool, error)) error {
	for {
		pairs, err := read(from)
		if err != nil {
			return err
		}
		for _, p := range pairs {
			if more, err := visit(p); err != nil || !more {
				return err
			}
		}
		if len(pairs) < pageRows {
			return nil
		}
		from = append(pairs[len(pairs)-1].Key, 0) // the smallest key after this page
	}
}

// Span is the range [Since, Until) of due times to scan. An unbounded scan would have to skip the tombstones of all due
// records deleted since the last savepoint.
type Span struct{ Since, Until int64 }

// EachDue calls visit for each ordering key that falls due within the span, earliest first, until visit returns false.
// A leased key falls due when its lease expires.
func EachDue(rows Reader, g *Group, in Span, visit func(Due) (more bool, err error)) error {
	from, to := dueAt(g.Begin, in.Since), dueAt(g.Begin, in.Until)
	read := func(from []byte) ([]index.Pair, error) {
		return rows.RowsBefore(prefix(g.Begin, duePrefix), from, to, pageRows)
	}
	return walkPages(read, from, eachDue(visit))
}

func dueAt(begin uint64, at int64) []byte {
	return binary.BigEndian.AppendUint64(prefix(begin, duePrefix), uint64(at))
}

// eachDue adapts visit to a function that takes encoded due records.
func eachDue(visit func(Due) (more bool, err error)) func(index.Pair) (bool, error) {
	return func(p index.Pair) (bool, error) {
		key := p.Key[prefixSize:]
		if len(key) < numberSize {
			return false, &index.CorruptError{Key: p.Key, Reason: "short key of a group's due row"}
		}
		id, err := decodeID(key[numberSize:])
		if err != nil {
			return false, err
		}
		return visit(Due{ID: id, At: int64(binary.BigEndian.Uint64(key))})
	}
}

// EachRow calls visit for each ordering key that has unacknowledged events, until visit returns false.
func EachRow(rows Reader, g *Group, visit func(ID, *Row) (more bool, err error)) error {
	return walk(rows, prefix(g.Begin, rowPrefix), nil, func(p index.Pair) (bool, error) {
		id, err := decodeID(p.Key[prefixSize:])
		if err != nil {
			return false, err
		}
		row, err := decodeRow(p.Value)
		if err != nil {
			return false, err
		}
		return visit(id, row)
	})
}

// EachParked calls visit for each parked (dead-lettered) event after a position, in log order, until visit returns
// false.
func EachParked(rows Reader, g *Group, after uint64, visit func(Parked) (more bool, err error)) error {
	return walk(rows, prefix(g.Begin, parkedPrefix), parkedKey(g.Begin, after+1), func(pair index.Pair) (bool, error) {
		p, err := decodeParked(pair.Key, pair.Value)
		if err != nil {
			return false, err
		}
		return visit(p)
	})
}

// RowOf returns the delivery state of an ordering key, or nil if the key has no outstanding events.
func RowOf(rows Source, g *Group, id ID) (*Row, error) {
	value, _, err := rows.Row(rowKey(g.Begin, id))
	if err != nil || value == nil {
		return nil, err
	}
	return decodeRow(value)
}

// IsOpen reports whether an event at or before the group's cursor is still unacknowledged or is parked (dead-lettered).
// id is the event's ordering key.
func IsOpen(rows Source, g *Group, id ID, position uint64) (bool, error) {
	for _, id := range []ID{id, {Alone: position}} {
		row, err := RowOf(rows, g, id)
		if err != nil {
			return false, err
		}
		if row != nil && !row.settled(position) {
			return true, nil
		}
	}
	value, _, err := rows.Row(parkedKey(g.Begin, position))
	return value != nil, err
}
