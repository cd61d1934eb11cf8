package fold

import (
	"bytes"
	"fmt"
	"time"

	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
	"cairn/internal/extsort"
)

// rowFolder applies the items of one section, which is the second stage of a window.
type rowFolder struct {
	*window
	pacer
	Target
	stored Source                 // has the rows as of Folded
	emit   func(index.Pair) error // receives the records; a later one replaces an earlier one with the same key

	section      int
	sectionBegun time.Time

	key       string // of the open row; empty before the first one
	row       OpenRow
	wasStored bool       // the row existed before the window
	oldState  expr.Value // its state at that time, if the generation has indexes
	isChanged bool
	isInEvent bool // the history of the row's current event is not emitted yet

	unkeyed []index.Pair // the first failures without a row

	input              projection.Input // this and the following fields are scratch space
	pairs              []index.Pair
	oldEntry, newEntry []byte
}

// progressEvery is the number of items after which a worker reports progress.
const progressEvery = 1 << 10

// foldSection passes the records that result from a section of w.items to emit.
func (w *window) foldSection(section int, stored Source, emit func(index.Pair) error) error {
	target := w.Targets[section/w.limits.Workers]
	f := rowFolder{window: w, pacer: w.newPacer(), Target: target, stored: stored, emit: emit, section: section, sectionBegun: time.Now()}
	if err := w.items.Each(section, f.apply); err != nil {
		return err
	}
	if err := f.closeRow(); err != nil {
		return err
	}
	unkeyed, err := BoundUnkeyed(f.Generation, f.unkeyed, stored)
	if err != nil {
		return err
	}
	return f.emitAll(unkeyed)
}

func (f *rowFolder) apply(item *extsort.Record) error {
	position := item.Sequence
	if err := f.countItem(); err != nil || position > f.through.Load() {
		return err
	}
	kind, content := item.Value[0], string(item.Value[1:])
	if len(item.Key) == 0 {
		if len(f.unkeyed) < maxUnkeyed {
			f.unkeyed = append(f.unkeyed, KeysOf(f.Generation).failed("", position, content))
		}
		return nil
	}
	if err := f.moveTo(item.Key, position); err != nil {
		return err
	}

	f.isInEvent = kind != itemDeletion
	switch kind {
	case itemDeletion:
		return f.deleteRow(position)
	case itemFailure:
		f.row.Stop(position, content)
	default:
		size, rest := expr.CutNumber(content)
		_, _ = f.row.Fold(f.Generation, f.inputOf(kind, rest), position, size) // an error is recorded in the row as its failure
	}
	return nil
}

func (f *rowFolder) countItem() error {
	if err := f.step(); err != nil || f.steps%clockEvery != 0 {
		return err
	}
	f.foldedItems.Add(clockEvery)
	if f.steps%progressEvery == 0 {
		f.reportProgress()
	}
	if f.isOversized(f.sectionBegun, float64(f.steps)/float64(f.sectionItems[f.section])) {
		return errOversized
	}
	return nil
}

func (f *rowFolder) inputOf(kind byte, content string) *projection.Input {
	if kind == itemPacked {
		f.input.Unpack(f.Projection, content)
		return &f.input
	}
	number, rest := expr.CutNumber(content)
	part, _ := expr.CutNumber(rest)
	return f.decoded[number].Input(int(part))
}

// moveTo completes the current event and row, unless the next item continues them.
func (f *rowFolder) moveTo(key []byte, position uint64) error {
	if string(key) != f.key {
		if err := f.closeRow(); err != nil {
			return err
		}
		return f.openRow(string(key))
	}
	if position != f.row.position {
		return f.completeEvent()
	}
	return nil
}

func (f *rowFolder) openRow(key string) (err error) {
	var row projection.Row
	if f.Target.Folded > 0 {
		if row, err = storedRow(f.stored, f.Generation, key); err != nil {
			return err
		}
	}
	f.key = key
	f.row = Open(key, row)
	f.wasStored = Exists(&row)
	f.isChanged = false
	if f.hasEntries() {
		f.oldState, err = f.ValueOf(f.row.State())
	}
	return err
}

func (f *rowFolder) hasEntries() bool { return f.Table == nil && len(f.Indexes()) > 0 }

func (f *rowFolder) completeEvent() error {
	if !f.isInEvent {
		return nil
	}
	f.isInEvent = false
	var changesRow bool
	f.pairs, changesRow = f.row.appendHistory(f.pairs[:0], f.Generation)
	f.isChanged = f.isChanged || changesRow
	return f.emitAll(f.pairs)
}

func (f *rowFolder) deleteRow(position uint64) error {
	history := deletionHistory(f.Generation, f.key, &f.row.change.Row, position)
	f.row = Open(f.key, projection.Row{})
	f.isChanged = true
	return f.emitAll(history)
}

// closeRow emits the open row and its index entries, if it has changed.
func (f *rowFolder) closeRow() error {
	if err := f.completeEvent(); err != nil || !f.isChanged {
		return err
	}
	row := f.row.Row()
	if !Exists(&row) && !f.wasStored {
		return nil
	}
	record := KeysOf(f.Generation).rowRecord(f.key, &row)
	if f.Large != nil {
		f.Large.Note([]index.Pair{record})
	}
	if err := f.emit(record); err != nil || !f.hasEntries() {
		return err
	}
	return f.emitEntries(Exists(&row))
}

// emitEntries moves the index entries of the open row.
func (f *rowFolder) emitEntries(exists bool) error {
	state, err := f.ValueOf(f.row.State())
	if err != nil {
		return fmt.Errorf("index a row: %w", err)
	}
	prefix := KeysOf(f.Generation).Prefix(entryPrefix)
	for _, x := range f.Indexes() {
		f.pairs = f.pairs[:0]
		if f.wasStored {
			f.oldEntry = x.AppendEntry(append(f.oldEntry[:0], prefix...), f.key, f.oldState)
			f.pairs = append(f.pairs, index.Pair{Key: f.oldEntry})
		}
		if exists {
			f.newEntry = x.AppendEntry(append(f.newEntry[:0], prefix...), f.key, state)
			f.pairs = append(f.pairs, entryRecord(f.newEntry, f.key))
		}
		if f.wasStored && exists && bytes.Equal(f.oldEntry, f.newEntry) {
			continue
		}
		if err := f.emitAll(f.pairs); err != nil {
			return err
		}
	}
	return nil
}

func (f *rowFolder) emitAll(pairs []index.Pair) error {
	for _, p := range pairs {
		if err := f.emit(p); err != nil {
			return err
		}
	}
	return nil
}
