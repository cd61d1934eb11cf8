package rows

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// A new definition is judged by its results: its rows are compared with the live ones, in batches in key order. Both sides of a batch
// are read as of one position and with the same erasures, so concurrent appends and removals cause no difference.
//
// The leader takes the new rows from their build, before it activates a release. A preview stores nothing, so it replays the log
// into memory, once for each range of keys that fits (preview.go).

// comparedTogether is the size of a batch, in rows.
const comparedTogether = 128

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
	if errors.Is(newErr, errHidden) {
		return nil, "", errOvertaken // readRows would reopen only the live side
	}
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

// noRows implements comparedRows for a projection that does not exist.
type noRows struct{}

func (noRows) keysFrom(string) ([]string, error) { return nil, nil }

func (noRows) rowsOf(_ context.Context, keys []string) ([]*projection.Row, error) {
	return slices.Repeat([]*projection.Row{{}}, len(keys)), nil
}

// rowComparison is a comparison in progress. It is not safe for concurrent use.
type rowComparison struct {
	*differences
	from   string // the rows with smaller keys are counted
	isDone bool
}

// errOvertaken means that the two sides of a batch may not include the same events, so the batch must be repeated.
var errOvertaken = errors.New("an erasure or a snapshot has overtaken the comparison")

// step counts one batch as of a position. erasedKeys runs after the reads, and returns the rows for which proposed lacks
// an erasure, or errOvertaken.
func (c *rowComparison) step(ctx context.Context, rd *Reader, proposed comparedRows, position uint64, before string, erasedKeys func() (map[string]bool, error)) error {
	var next string
	pairs, err := readRows(ctx, rd, c.Projection, rowScope{}, Moment{Position: position}, position, func(live *generationReader) (pairs []rowPair, err error) {
		pairs, next, err = readBatch(ctx, live, proposed, c.from, before)
		return pairs, err
	})
	if err != nil {
		return err
	}
	return c.addBatch(pairs, next, position, erasedKeys)
}

// stepFirst is like step for a first definition, which has no live rows.
func (c *rowComparison) stepFirst(ctx context.Context, proposed comparedRows, position uint64, before string, erasedKeys func() (map[string]bool, error)) error {
	pairs, next, err := readBatch(ctx, noRows{}, proposed, c.from, before)
	if err != nil {
		return err
	}
	return c.addBatch(pairs, next, position, erasedKeys)
}

// addBatch counts a result of readBatch.
func (c *rowComparison) addBatch(pairs []rowPair, next string, position uint64, erasedKeys func() (map[string]bool, error)) error {
	isErased, err := erasedKeys()
	if err != nil {
		return err
	}
	for i := range pairs {
		if isErased[pairs[i].key] {
			c.Skipped++
		} else if err := c.add(&pairs[i]); err != nil {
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
	built := &generationReader{m: m, view: m.View(0), catalog: m.Catalog(), gen: g}
	defer built.close()
	position := min(m.Folds().FoldedIn(built.view, g), built.view.Position())
	if !built.catalog.Has(g.ID) || position < least {
		return errNotBuilt
	}
	built.view.SeenBy(g)
	built.stored = fold.NewReader(built.view.State(), g)
	built.moment = asOf{position: position, final: true}
	built.stale, err = rd.stale.forReader(ctx, built)
	if errors.Is(err, fsm.ErrSuperseded) {
		return errNotBuilt
	}
	if err != nil {
		return err
	}
	err = c.step(ctx, rd, built, position, "", func() (map[string]bool, error) {
		if m.Erasures().NewestPosition() != built.view.Erasures.NewestPosition() {
			return nil, errOvertaken
		}
		return nil, nil
	})
	if errors.Is(err, errOvertaken) {
		return errNotBuilt
	}
	return err
}
