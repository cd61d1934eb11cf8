package fold

import (
	"bytes"

	"cairn/fsm/index"
	"cairn/internal/extsort"
	"cairn/internal/parallel"
)

// The records of each target are sorted in keyRanges sections, whose tables can be written concurrently. Every kind of record that
// can be numerous begins a range.
const keyRanges = len(rangeStarts) + 1

var rangeStarts = [...]byte{eventPrefix, entryPrefix, KeptPrefix, rowPrefix, endedPrefix}

// The value of a sorted record begins with one of these bytes.
const (
	recordDeleted = iota
	recordSet
)

// recordWriter adds one worker's records to their sorter.
type recordWriter struct {
	*extsort.Writer
	value []byte // scratch space
}

func (w *recordWriter) add(target int, p index.Pair) error {
	keyRange := 0
	for keyRange < len(rangeStarts) && rangeStarts[keyRange] <= p.Key[kindOffset] {
		keyRange++
	}
	w.value = append(append(w.value[:0], recordSet), p.Value...)
	if p.Value == nil {
		w.value[0] = recordDeleted
	}
	return w.Add(target*keyRanges+keyRange, p.Key, 0, w.value)
}

// foldRecords runs the second stage, and adds the cursors to its records.
func (w *window) foldRecords(stored Source) error {
	workers := w.limits.Workers
	writers := make([]*recordWriter, workers)
	for i := range writers {
		writers[i] = &recordWriter{Writer: w.records.NewWriter()}
	}
	for target, t := range w.Targets {
		for _, p := range progressRecords(t.Generation, t.Folded, max(t.Folded, w.through.Load())) {
			if err := writers[0].add(target, p); err != nil {
				return err
			}
		}
	}
	err := parallel.Each(len(w.Targets)*workers, workers, func(worker, section int) error {
		return w.foldSection(section, stored, func(p index.Pair) error { return writers[worker].add(section/workers, p) })
	})
	if err != nil {
		return err
	}
	return parallel.Each(workers, workers, func(_, i int) error { return writers[i].Flush() })
}

// smallShare is ReplayLimits.MemoryBytes divided by the size of the records from which tables are worth their fsyncs.
const smallShare = 64

// store is the third stage of a window.
func (w *window) store(store *index.Index) error {
	sections := len(w.Targets) * keyRanges
	if w.records.Size() > w.limits.MemoryBytes/smallShare {
		return store.IngestRows(sections, w.limits.Workers, func(section int, add func(index.Pair) error) error {
			return w.eachRecord(section, add)
		})
	}
	var pairs []index.Pair
	for section := range sections {
		err := w.eachRecord(section, func(p index.Pair) error {
			pairs = append(pairs, index.Pair{Key: bytes.Clone(p.Key), Value: bytes.Clone(p.Value)})
			return nil
		})
		if err != nil {
			return err
		}
	}
	return store.WriteRows(pairs)
}

// eachRecord visits the last record of each key in a section.
func (w *window) eachRecord(section int, visit func(index.Pair) error) error {
	var key, value []byte
	visitPrevious := func() error {
		switch {
		case key == nil:
			return nil
		case value[0] == recordDeleted:
			return visit(index.Pair{Key: key})
		}
		return visit(index.Pair{Key: key, Value: value[1:]})
	}
	pacer := w.newPacer()
	err := w.records.Each(section, func(r *extsort.Record) error {
		if !bytes.Equal(r.Key, key) {
			if err := visitPrevious(); err != nil {
				return err
			}
		}
		key = append(key[:0], r.Key...)
		value = append(value[:0], r.Value...)
		return pacer.step()
	})
	if err != nil {
		return err
	}
	return visitPrevious()
}
