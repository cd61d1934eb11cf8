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
	// PreviewBytes is the usual limit for the rows that the previews of a release hold in memory.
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
	live, next *projection.Generation // live is nil for a first definition

	erasedThrough uint64          // position of the last erasure that findErased has read
	isErased      map[string]bool // the rows that erasures have changed since the current replay began
}

// Compare previews how generations of catalog c, none of which need be in the log, would change the live rows. It covers the whole
// log, so only ctx limits its time. The generations share each pass over the log, and about maxBytes of memory for rows.
func (rd *Reader) Compare(ctx context.Context, c *projection.Catalog, generations []*projection.Generation, maxBytes int) (results []api.RowComparison, err error) {
	var all []*preview
	for _, next := range generations {
		live, _ := rd.m.Catalog().Find(next.Name)
		p := &preview{reader: rd, catalog: c, live: live, next: next, erasedThrough: rd.m.Erasures().NewestPosition()}
		if p.differences, err = newDifferences(ctx, rd.m, live, next); err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	for unfinished := slices.Clone(all); len(unfinished) > 0; {
		err := rd.compareRanges(ctx, c, unfinished, maxBytes)
		if errors.Is(err, errOvertaken) {
			err = cmp.Or(ctx.Err(), rd.m.Err())
		}
		if err != nil {
			return nil, asMachineError(err)
		}
		unfinished = slices.DeleteFunc(unfinished, func(p *preview) bool { return p.isDone })
	}
	for _, p := range all {
		results = append(results, p.RowComparison)
	}
	return results, nil
}

// compareRanges computes and counts as many of the remaining rows of each preview as fit into memory.
func (rd *Reader) compareRanges(ctx context.Context, c *projection.Catalog, previews []*preview, maxBytes int) error {
	var targets []fold.Target
	for _, p := range previews {
		p.isErased = map[string]bool{}
		targets = append(targets, fold.Target{Generation: p.next, Table: fold.NewBuildTable(p.from, maxBytes/len(previews))})
	}
	_, position := rd.m.Applied()
	filling := rd.m.Folds().StartPastRows(c, position, targets...)
	defer filling.Cancel()
	if err := awaitTables(ctx, filling, previews); err != nil {
		return err
	}
	for i, p := range previews {
		if err := p.compareTable(ctx, targets[i].Table, position); err != nil {
			return err
		}
	}
	return nil
}

// awaitTables returns errOvertaken if the replay was interrupted.
func awaitTables(ctx context.Context, filling *fsm.PastRows, previews []*preview) error {
	for !filling.IsDone() && ctx.Err() == nil {
		for _, p := range previews {
			if _, err := p.findErased(); err != nil {
				return err
			}
		}
		pause, cancel := context.WithTimeout(ctx, erasuresEvery)
		_, _ = filling.Await(pause) // the call below returns the same result
		cancel()
	}
	if isComplete, err := filling.Await(ctx); !isComplete {
		return cmp.Or(err, errOvertaken)
	}
	return nil
}

// compareTable counts the rows of a table's range.
func (p *preview) compareTable(ctx context.Context, table *fold.RowTable, position uint64) error {
	keys, before := table.Keys()
	for isFirst := true; isFirst || p.from != before; isFirst = false {
		var err error
		if p.live == nil {
			err = p.stepFirst(ctx, tableRows{table, keys}, position, before, p.findErased)
		} else {
			err = p.step(ctx, p.reader, tableRows{table, keys}, position, before, p.findErased)
		}
		if err != nil {
			return err
		}
	}
	if p.isDone {
		return p.addUnkeyed(table.Unkeyed())
	}
	return nil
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
			case g == nil || !applies(g, &e):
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
func (p *preview) addUnkeyed(failures []projection.Failure) (err error) {
	v := p.reader.m.View(0)
	defer v.Close()
	live, _ := p.reader.m.Catalog().Find(p.Projection) // an erasure may have replaced p.live
	for _, f := range failures {
		isKnown := false
		if !p.addsGuards && p.live != nil {
			if isKnown, err = HasFailed(v, cmp.Or(live, p.live), &api.FailedRow{Position: f.Position}); err != nil {
				return err
			}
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
