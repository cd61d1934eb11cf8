package fold

import (
	"bytes"
	"cmp"
	"fmt"

	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
)

// The entries of a projection's secondary indexes depend only on its current rows, and are written atomically with them.

// kindOffset is the index of the byte in a key that gives the record's kind. It follows the generation.
const kindOffset = 8

// knownState is the state of a row, with the value that folding has already parsed or computed for it.
type knownState struct {
	text  []byte // nil for the initial state
	value expr.Value
}

// knownStates are the first and the last state of a row in a sequence of changes. The zero value contains neither.
type knownStates struct{ before, after knownState }

// then returns the states of the changes of s, followed by those of later.
func (s knownStates) then(later knownStates) knownStates {
	if s.before.value.Kind() == expr.Null {
		return later
	}
	return knownStates{s.before, later.after}
}

// entriesOf returns the keys of a stored row's entries, one for each index. They are nil if the row is nil. It parses the
// row's state unless that is known.
func entriesOf(g *projection.Generation, key string, stored []byte, known knownState) ([][]byte, error) {
	entries := make([][]byte, len(g.Indexes()))
	if stored == nil {
		return entries, nil
	}
	row, err := projection.DecodeRow(stored)
	if err != nil {
		return nil, err
	}
	state := known.value
	if row.State == nil || !bytes.Equal(row.State, known.text) {
		state, err = g.StateOf(&row)
	}
	for i, x := range g.Indexes() {
		entries[i] = x.AppendEntry(KeysOf(g).Prefix(entryPrefix), key, state)
	}
	return entries, err
}

// entryChanges returns the changes of index entries that must be written with pairs. old must not include pairs yet.
// statesOf provides the known states of a row, and may be nil.
func entryChanges(g *projection.Generation, old Source, pairs []index.Pair, statesOf func(key string) knownStates) (changes []index.Pair, err error) {
	if len(g.Indexes()) == 0 {
		return nil, nil
	}
	for _, p := range pairs {
		if p.Key[kindOffset] != rowPrefix {
			continue
		}
		stored, _, err := old.Row(p.Key)
		if err != nil {
			return nil, err
		}
		key := string(p.Key[prefixSize:])
		var known knownStates
		if statesOf != nil {
			known = statesOf(key)
		}
		before, errBefore := entriesOf(g, key, stored, known.before)
		after, errAfter := entriesOf(g, key, p.Value, known.after)
		if err := cmp.Or(errBefore, errAfter); err != nil {
			return nil, fmt.Errorf("index a row: %w", err)
		}
		for i := range before {
			moved := !bytes.Equal(before[i], after[i])
			if moved && before[i] != nil {
				changes = append(changes, index.Pair{Key: before[i]})
			}
			if moved && after[i] != nil {
				changes = append(changes, entryRecord(after[i], key))
			}
		}
	}
	return changes, nil
}

func entryRecord(entry []byte, rowKey string) index.Pair {
	return index.Pair{Key: entry, Value: encodeCursor(uint64(len(rowKey)))}
}

// Entry is the place of a row in a secondary index.
type Entry struct {
	Sort []byte // the result of projection.Index.AppendEntry
	Key  string // key of the row
}

func decodeEntry(p *index.Pair) (Entry, error) {
	sort := p.Key[prefixSize:]
	size, err := decodeCursor(p.Value)
	if err != nil || size > uint64(len(sort)) {
		return Entry{}, &index.CorruptError{Reason: "malformed index entry of a projection"}
	}
	return Entry{sort, string(sort[len(sort)-int(size):])}, nil
}

// Entries returns the first limit entries of a scan, exactly as they were at position folded.
func (r Reader) Entries(s *projection.Scan, limit int) (entries []Entry, folded uint64, err error) {
	pairs, folded, err := r.scanSpan(index.Span{
		From: append(r.keys.Prefix(entryPrefix), s.From...), To: append(r.keys.Prefix(entryPrefix), s.To...), Descending: s.Descending,
	}, limit)
	entries = make([]Entry, len(pairs))
	for i := 0; i < len(pairs) && err == nil; i++ {
		entries[i], err = decodeEntry(&pairs[i])
	}
	return entries, folded, err
}

// entryDifference describes an entry that differs between the stored and the rebuilt records. It returns "" if the row
// differs too, because the row is then either reported itself, or newer than the rebuilt one.
func entryDifference(keys Keys, stored, rebuilt Source, p *index.Pair) (string, error) {
	entry, err := decodeEntry(p)
	if err != nil {
		return "an index entry is malformed", nil
	}
	got, _, errGot := stored.Row(keys.Row(entry.Key))
	want, _, errWant := rebuilt.Row(keys.Row(entry.Key))
	if err := cmp.Or(errGot, errWant); err != nil || !bytes.Equal(got, want) {
		return "", err
	}
	return fmt.Sprintf("row %q: its index entries do not match its state", entry.Key), nil
}
