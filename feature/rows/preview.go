package rows

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

const (
	// PreviewBytes is the usual limit for the rows that a preview holds in memory.
	PreviewBytes = 64 << 20
	// erasuresEvery is the interval at which a preview looks for erasures during its replay. It must usually find their payloads
	// before those are wiped, because it has to repeat the replay otherwise.
	erasuresEvery = 20 * time.Millisecond
)

// preview compares the live rows with those of a generation that is not in the log. It is not safe for concurrent use.
type preview struct {
	rowComparison
	reader     *Reader
	catalog    *projection.Catalog
	live, next *projection.Generation

	erasedThrough uint64          // position of the last erasure that findErased has read
	isErased      map[string]bool // the rows that erasures have changed since the current replay began
}

// Compare previews how the generation next of catalog c, neither of which need be in the log, would change the live rows. It covers
// the whole log, so only ctx limits its time. It holds about maxBytes of rows in memory.
func (rd *Reader) Compare(ctx context.Context, c *projection.Catalog, next *projection.Generation, maxBytes int) (none api.RowComparison, err error) {
	live, _ := rd.m.Catalog().Find(next.Name)
	if live == nil {
		return none, ErrNoProjection
	}
	p := &preview{reader: rd, catalog: c, live: live, next: next, erasedThrough: rd.m.Erasures().NewestPosition()}
	if p.differences, err = newDifferences(ctx, rd.m, live, next); err != nil {
		return none, err
	}
	for !p.isDone {
		err := p.compareRange(ctx, maxBytes)
		if errors.Is(err, errOvertaken) {
			err = cmp.Or(ctx.Err(), rd.m.Err())
		}
		if err != nil {
			return none, asMachineError(err)
		}
	}
	return p.RowComparison, nil
}

// compareRange computes and counts as many of the remaining rows as fit into memory.
func (p *preview) compareRange(ctx context.Context, maxBytes int) error {
	p.isErased = map[string]bool{}
	_, position := p.reader.m.Applied()
	filling := p.reader.m.Folds().StartPastRows(p.catalog, p.next, position, fold.NewBuildTable(p.from, maxBytes))
	defer filling.Cancel()
	table, err := p.await(ctx, filling)
	if table == nil {
		return cmp.Or(err, errOvertaken)
	}

	keys, before := table.Keys()
	for isFirst := true; isFirst || p.from != before; isFirst = false {
		if err := p.step(ctx, p.reader, tableRows{table, keys}, position, before, p.findErased); err != nil {
			return err
		}
	}
	if p.isDone {
		return p.addUnkeyed(table.Unkeyed())
	}
	return nil
}

// await returns the table, or nil if the replay was interrupted.
func (p *preview) await(ctx context.Context, filling *fsm.PastRows) (*fold.RowTable, error) {
	for !filling.IsDone() && ctx.Err() == nil {
		if _, err := p.findErased(); err != nil {
			return nil, err
		}
		pause, cancel := context.WithTimeout(ctx, erasuresEvery)
		_, _ = filling.Await(pause) // the call below returns the same result
		cancel()
	}
	return filling.Await(ctx)
}

// findErased updates and returns p.isErased, and removes those rows from the examples.
func (p *preview) findErased() (map[string]bool, error) {
	v := p.reader.m.View(0)
	defer v.Close()
	after := p.erasedThrough
	if v.Erasures.NewestPosition() <= after {
		return p.isErased, nil
	}
	p.erasedThrough = v.Erasures.NewestPosition()
	for _, position := range v.Erasures.PositionsBetween(after, p.erasedThrough) {
		e, err := v.Log().ReadStored(position)
		if err != nil {
			return nil, err
		}
		for _, g := range []*projection.Generation{p.live, p.next} {
			switch {
			case !applies(g, &e):
			case g.ByStream():
				p.isErased[e.Stream] = true
			case e.Erased: // its rows are unknown
				p.Examples = nil
				return nil, errOvertaken
			default:
				for _, key := range p.catalog.KeysOf(g, &e) {
					p.isErased[key] = true
				}
			}
		}
	}
	p.Examples = slices.DeleteFunc(p.Examples, func(example api.RowDifference) bool { return p.isErased[example.Key] })
	return p.isErased, nil
}

// addUnkeyed counts the events for which only the new definition cannot compute a key.
func (p *preview) addUnkeyed(failures []projection.Failure) error {
	v := p.reader.m.View(0)
	defer v.Close()
	live, _ := p.reader.m.Catalog().Find(p.Projection) // an erasure may have replaced p.live
	for _, f := range failures {
		isKnown, err := HasFailed(v, cmp.Or(live, p.live), &api.FailedRow{Position: f.Position})
		if err != nil {
			return err
		}
		if !isKnown && !v.Erasures.Erased(f.Position) {
			p.addStopped("", &f)
		}
	}
	return nil
}

// tableRows implements comparedRows for a preview.
type tableRows struct {
	table *fold.RowTable
	keys  []string // sorted
}

func (t tableRows) keysFrom(from string) ([]string, error) {
	first, _ := slices.BinarySearch(t.keys, from)
	return t.keys[first:min(first+comparedTogether, len(t.keys))], nil
}

func (t tableRows) rowsOf(_ context.Context, keys []string) (rows []*projection.Row, err error) {
	for _, key := range keys {
		row, _ := t.table.Find(key) // the zero Row does not exist
		rows = append(rows, &row)
	}
	return rows, nil
}
