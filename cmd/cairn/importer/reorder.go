package importer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"cairn/client"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/fsm/projection"
	"cairn/internal/jsondiff"
)

// The copy of an erased event follows the later events of its stream. That is harmless if the rules give the same rows in both
// orders, as when the events set different fields, so the import folds the stream both ways and compares the results.

// reordering is a stream whose copies would follow later events of the same projection.
type reordering struct {
	refusal error
	copies  []event.Event // in the order of the file; Position is where each belongs in the log
}

// maxReorderedBytes limits the memory of all copies, and that of one stream's stored events. Larger ones are refused uncompared.
const maxReorderedBytes = 64 << 20

func sizeOf(e *event.Event) int { return 4*mapEntryBytes + len(e.Data) + len(e.Meta) }

func orderError(r *comparedEvent, later *event.Event) error {
	return fmt.Errorf("line %d: stream %q still has later events, such as version %d, and the copy would follow them. Nothing was appended. "+
		"Leave the stream out of the file, or rebuild it: stop its writers, add the events that the file lacks from 'cairn export', "+
		"run 'cairn erase%s', and import the file with --removed-anew --history", r.line, later.Stream, later.Version, words.Flag("stream", later.Stream))
}

// addCopy records r if its stream is reordered.
func (k *reimportCheck) addCopy(r *comparedEvent) error {
	stream := k.reordered[r.event.Stream]
	if stream == nil {
		return nil
	}
	e := r.event
	k.reorderedBytes += sizeOf(&e)
	if k.reorderedBytes > maxReorderedBytes || k.rules.validate(&e) != nil { // validate also selects the schema version
		return stream.refusal
	}
	e.Position = max(r.position, uint64(k.seen.get(keyOf("last", e.Stream))))
	stream.copies = append(stream.copies, e)
	return nil
}

// checkReordered returns an error unless every reordered stream gives the same rows as in its original order.
func (k *reimportCheck) checkReordered(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(k.reordered)) {
		stream := k.reordered[name]
		var appended []event.Event
		size := 0
		for e, err := range k.existing.c.AllOfStream(ctx, name, client.ReadOptions{Raw: true}) {
			if err != nil {
				return err
			}
			size += sizeOf(&e)
			if size > maxReorderedBytes {
				return stream.refusal
			}
			if !e.Erased {
				appended = append(appended, e)
			}
		}
		appended = append(appended, stream.copies...)
		original := slices.Clone(appended)
		slices.SortStableFunc(original, func(a, b event.Event) int { return cmp.Compare(a.Position, b.Position) })

		for _, g := range k.rules.generations {
			if !k.rules.giveSameRows(g, appended, original) {
				return stream.refusal
			}
		}
	}
	return nil
}

// giveSameRows reports whether g folds two lists of events into equal rows. A rule that fails counts as a difference.
func (r *rules) giveSameRows(g *projection.Generation, a, b []event.Event) bool {
	rowsOfA, errOfA := r.rowsOf(g, a)
	rowsOfB, errOfB := r.rowsOf(g, b)
	return errOfA == nil && errOfB == nil && maps.EqualFunc(rowsOfA, rowsOfB, isSameState)
}

// rowsOf returns the states that g computes from only these events, by key. The state of a row that has ended is nil.
func (r *rules) rowsOf(g *projection.Generation, events []event.Event) (map[string][]byte, error) {
	rows := map[string][]byte{}
	for i := range events {
		if !slices.Contains(r.folding(&events[i]), g) {
			continue
		}
		upcast, err := r.catalog.Upcast(g, &events[i])
		if err != nil {
			return nil, err
		}
		in := projection.NewInputWithin(upcast, projection.NewBudget())
		for more := true; more; more = in.NextPart() {
			key, ok, err := g.Key(in)
			if ok {
				rows[key], _, _, err = g.Step(rows[key], in, false /* guards */)
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return rows, nil
}

func isSameState(a, b []byte) bool {
	changes, err := jsondiff.OfValues(a, b)
	return err == nil && len(changes) == 0
}
