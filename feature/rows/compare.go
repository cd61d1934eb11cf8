package rows

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// A new definition is judged by its results: its rows are compared with the live ones, in batches in key order. Both sides of a batch
// are read as of one position and with the same erasures, so concurrent appends and removals cause no difference.
//
// The leader takes the new rows from their build, before it activates a release. A preview stores nothing, so it replays the log
// into memory, once for each range of keys that fits.

const (
	// comparedTogether is the size of a batch, in rows.
	comparedTogether = 128
	// PreviewBytes is the usual limit for the rows that a preview holds in memory.
	PreviewBytes = 64 << 20
)

// comparedRows is one side of a comparison.
type comparedRows interface {
	// keysFrom returns up to comparedTogether keys in ascending order. Their rows may not have existed at the compared position.
	keysFrom(from string) ([]string, error)
	// rowsOf returns one entry for each key. It is nil if the row's state at the compared position has been removed since.
	rowsOf(ctx context.Context, keys []string) ([]*projection.Row, error)
}

// readBatch returns the first rows with keys in [from, before), and the key at which the next batch begins. An empty before or
// next stands for the end.
func readBatch(ctx context.Context, live, proposed comparedRows, from, before string) (pairs []rowPair, next string, err error) {
	oldKeys, oldErr := live.keysFrom(from)
	newKeys, newErr := proposed.keysFrom(from)
	if err := cmp.Or(oldErr, newErr, ctx.Err()); err != nil {
		return nil, "", err
	}
	keys := slices.DeleteFunc(slices.Concat(oldKeys, newKeys), func(key string) bool { return before != "" && key >= before })
	slices.Sort(keys)
	keys = slices.Compact(keys)
	next = before
	if len(keys) >= comparedTogether {
		keys = keys[:comparedTogether]
		next = keys[len(keys)-1] + "\x00"
	}

	oldRows, oldErr := live.rowsOf(ctx, keys)
	newRows, newErr := proposed.rowsOf(ctx, keys)
	if err := cmp.Or(oldErr, newErr); err != nil {
		return nil, "", err
	}
	for i, key := range keys {
		if oldRows[i] != nil && newRows[i] != nil {
			pairs = append(pairs, rowPair{key, *oldRows[i], *newRows[i]})
		}
	}
	return pairs, next, nil
}

func (r *generationReader) keysFrom(from string) ([]string, error) {
	rows, err := r.read("", from, comparedTogether)
	return keysOfStates(rows), err
}

func (r *generationReader) rowsOf(ctx context.Context, keys []string) ([]*projection.Row, error) {
	states, err := r.findAll(keys)
	if err != nil {
		return nil, err
	}
	rows := make([]*projection.Row, len(states))
	for i := range states {
		s := &states[i]
		err := r.rewind(ctx, s)
		isRemoved := errors.Is(err, ErrDeletedPast)
		if err == nil && !fold.Exists(&s.Row) && r.gen.ByStream() {
			isRemoved, err = r.wasRemovedLater(s.Key)
		}
		if isRemoved {
			continue
		}
		if err != nil {
			return nil, err
		}
		rows[i] = &s.Row
	}
	return rows, nil
}

// wasRemovedLater reports whether a row was removed after the reader's view was opened. The stored rows reflect that, but the view
// does not.
func (r *generationReader) wasRemovedLater(key string) (bool, error) {
	for through := uint64(math.MaxUint64); ; {
		checkpoint, at, err := r.nearest(key, through)
		if err != nil || at <= r.view.Position() {
			return false, err
		}
		if !fold.Exists(&checkpoint) {
			return true, nil
		}
		through = at - 1
	}
}

// rowComparison is a comparison in progress. It is not safe for concurrent use.
type rowComparison struct {
	*differences
	from   string // the rows with smaller keys are counted
	isDone bool
}

// errOvertaken means that the two sides of a batch may not include the same events, so the batch must be repeated.
var errOvertaken = errors.New("an erasure or a snapshot has overtaken the comparison")

// step counts one batch as of a position. isCurrent runs after the reads, and reports whether proposed still has the live erasures.
func (c *rowComparison) step(ctx context.Context, rd *Reader, proposed comparedRows, position uint64, before string, isCurrent func() (bool, error)) error {
	var next string
	pairs, err := readRows(ctx, rd, c.Projection, rowScope{}, Moment{Position: position}, position, func(live *generationReader) (pairs []rowPair, err error) {
		pairs, next, err = readBatch(ctx, live, proposed, c.from, before)
		if errors.Is(err, errHidden) {
			err = errOvertaken // readRows would reopen only the live side
		}
		return pairs, err
	})
	if err != nil {
		return err
	}
	if current, err := isCurrent(); !current || err != nil {
		return cmp.Or(err, errOvertaken)
	}
	for i := range pairs {
		if err := c.add(&pairs[i]); err != nil {
			return err
		}
	}
	c.Through = cmp.Or(c.Through, position)
	c.from = next
	c.isDone = next == ""
	return nil
}

// stepBuilt counts one batch of the build g, as of the position that the build has reached. It returns errNotBuilt if that is
// before least, or if the batch must be repeated.
func (c *rowComparison) stepBuilt(ctx context.Context, rd *Reader, g *projection.Generation, least uint64) (err error) {
	m := rd.m
	m.Folds().Pin(g)
	built := &generationReader{m: m, view: m.View(0), gen: g, catalog: m.Catalog()}
	defer built.close()
	position := min(m.Folds().FoldedIn(built.view, g), built.view.Position())
	if !built.catalog.Has(g.ID) || position < least {
		return errNotBuilt
	}
	built.view.SeenBy(g)
	built.stored = fold.NewReader(built.view.State(), g)
	built.moment = asOf{position: position, final: true}
	if built.stale, err = rd.stale.forReader(built); err != nil {
		return err
	}
	err = c.step(ctx, rd, built, position, "", func() (bool, error) {
		return m.Erasures().NewestPosition() == built.view.Erasures.NewestPosition(), nil
	})
	if errors.Is(err, errOvertaken) {
		return errNotBuilt
	}
	return err
}

// Compare previews how the generation next of catalog c, neither of which need be in the log, would change the live rows. It covers
// the whole log, so only ctx limits its time. It holds about maxBytes of rows in memory.
func (rd *Reader) Compare(ctx context.Context, c *projection.Catalog, next *projection.Generation, maxBytes int) (none api.RowComparison, err error) {
	live, _ := rd.m.Catalog().Find(next.Name)
	if live == nil {
		return none, ErrNoProjection
	}
	var comparison rowComparison
	if comparison.differences, err = newDifferences(ctx, rd.m, live, next); err != nil {
		return none, err
	}
	for !comparison.isDone {
		erased := rd.m.Erasures().NewestPosition()
		err := comparison.replayRange(ctx, rd, c, live, next, maxBytes)
		if errors.Is(err, errOvertaken) {
			if rd.m.Erasures().NewestPosition() != erased { // the examples may quote erased values
				comparison.Examples, comparison.urgentExamples = nil, 0
			}
			err = cmp.Or(ctx.Err(), rd.m.Err())
		}
		if err != nil {
			return none, asMachineError(err)
		}
	}
	return comparison.RowComparison, nil
}

// replayRange computes and counts as many of the remaining rows as fit into memory.
func (c *rowComparison) replayRange(ctx context.Context, rd *Reader, catalog *projection.Catalog, live, next *projection.Generation, maxBytes int) error {
	erased := rd.m.Erasures().NewestPosition()
	_, position := rd.m.Applied()
	filling := rd.m.Folds().StartPastRows(catalog, next, position, fold.NewBuildTable(c.from, maxBytes))
	defer filling.Cancel()
	table, err := filling.Await(ctx)
	if table == nil {
		return cmp.Or(err, errOvertaken)
	}

	isCurrent := func() (bool, error) {
		v := rd.m.View(0)
		defer v.Close()
		isAffected, err := hasErased(v, erased, func(e *event.Event) bool { return live.Matches(e) || next.Matches(e) })
		erased = v.Erasures.NewestPosition()
		return !isAffected, err
	}
	keys, before := table.Keys()
	for {
		if err := c.step(ctx, rd, tableRows{table, keys}, position, before, isCurrent); err != nil || c.from == before {
			return err
		}
	}
}

// hasErased reports whether an erasure after a position includes a matching event.
func hasErased(v *fsm.View, after uint64, matches func(*event.Event) bool) (bool, error) {
	if v.Erasures.NewestPosition() == after {
		return false, nil
	}
	for _, position := range v.Erasures.PositionsBetween(after, v.Erasures.NewestPosition()) {
		e, err := v.Stored(position)
		if err != nil || matches(&e) {
			return true, err
		}
	}
	return false, nil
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
