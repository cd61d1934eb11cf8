package importer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/fsm/projection"
)

// rehearsal finds the events that a cluster's schemas and guards would reject. It applies the accepted ones to copies of
// the current rows, so that a guard sees the earlier lines. It is not safe for concurrent use.
type rehearsal struct {
	*rules       // only the projections with guards
	c            *client.Client
	rows         map[rowName]copiedRow
	versions     map[string]uint64 // by stream; empty unless readsVersion is set
	deleted      map[string]uint64 // the last deleted version of each stream; nil until it is needed
	readsVersion bool              // a rule may read event.version
	size         int               // estimated memory of rows and versions, in bytes
}

type rowName struct{ projection, key string }

type copiedRow struct {
	state  []byte // nil if the row does not exist
	failed *client.RowFailure
}

// rejection is the reason why the cluster would not append an event.
type rejection struct{ error }

const (
	maxRehearsalBytes = 512 << 20
	mapEntryBytes     = 128
)

var errManyRows = errors.New("the file changes too many rows: check and import it in parts")

func newRehearsal(c *client.Client, all rules) *rehearsal {
	r := &rehearsal{rules: &all, c: c, rows: map[rowName]copiedRow{}, versions: map[string]uint64{}}
	r.generations = slices.DeleteFunc(slices.Clone(r.generations), func(g *projection.Generation) bool { return !g.Guarding() })
	r.readsVersion = slices.ContainsFunc(r.generations, func(g *projection.Generation) bool {
		return bytes.Contains(g.Definition().Canonical(), []byte("version"))
	})
	return r
}

// prefetch copies the rows that a batch probably needs, which is much faster than reading them one after the other.
func (r *rehearsal) prefetch(ctx context.Context, batch []*comparedEvent) error {
	missing := map[rowName]bool{}
	for _, g := range r.generations {
		for _, line := range batch {
			if line.event.Erased || !g.Matches(&line.event) {
				continue
			}
			key, ok, _ := g.Key(projection.NewInput(&line.event)) // try reports an error
			name := rowName{g.Name, key}
			if _, isCopied := r.rows[name]; ok && !isCopied {
				missing[name] = true
			}
		}
	}
	for names := range slices.Chunk(slices.Collect(maps.Keys(missing)), 8*concurrentLookups) {
		if err := r.fetch(ctx, names...); err != nil {
			return err
		}
	}
	return nil
}

func (r *rehearsal) fetch(ctx context.Context, names ...rowName) error {
	rows := make([]copiedRow, len(names))
	err := concurrently(len(names), func(i int) error {
		row, err := r.c.Row(ctx, names[i].projection, names[i].key, client.StateOptions{})
		if client.IsNotFound(err) {
			return nil
		}
		rows[i] = copiedRow{row.State, row.Failed}
		return err
	})
	for i, name := range names {
		r.rows[name] = rows[i]
		r.size += mapEntryBytes + len(name.key) + len(rows[i].state)
	}
	return cmp.Or(err, r.checkSize())
}

func (r *rehearsal) checkSize() error {
	if r.size > maxRehearsalBytes {
		return errManyRows
	}
	return nil
}

// try returns a rejection if the cluster would not append e after the events so far. Any other error ends the rehearsal.
func (r *rehearsal) try(ctx context.Context, e event.Event) error {
	if err := r.place(ctx, &e); err != nil {
		return err
	}
	if err := r.validate(&e); err != nil {
		return rejection{err}
	}
	changes := map[rowName][]byte{}
	for _, g := range r.generations {
		if err := r.fold(ctx, g, &e, changes); err != nil {
			return fmt.Errorf("projection %s: %w", g.Name, err)
		}
	}

	for name, state := range changes {
		r.size += len(state) - len(r.rows[name].state)
		r.rows[name] = copiedRow{state: state}
	}
	r.head = e.Position
	if r.readsVersion {
		r.versions[e.Stream] = e.Version
	}
	return r.checkSize()
}

// place sets the fields that the cluster would assign.
func (r *rehearsal) place(ctx context.Context, e *event.Event) (err error) {
	version, isKnown := r.versions[e.Stream]
	if r.readsVersion && !isKnown {
		version, err = r.lastVersion(ctx, e.Stream)
		r.size += mapEntryBytes + len(e.Stream)
	}
	e.Position = r.head + 1
	e.Version = version + 1
	e.Time = time.Now().UnixNano()
	e.ErasedCopy = e.Erased
	if len(e.Data) == 0 && e.ContentType == "" {
		e.Data = []byte("null")
	}
	return err
}

// lastVersion returns the version that a stream's next event follows. A deleted stream has no head, but continues its versions.
func (r *rehearsal) lastVersion(ctx context.Context, stream string) (uint64, error) {
	version, err := r.c.Head(ctx, stream)
	if err != nil || version > 0 {
		return version, err
	}
	if r.deleted == nil {
		r.deleted = map[string]uint64{}
		err = eachDeletion(ctx, r.c, func(d event.DeletedStream, _ uint64) {
			r.deleted[d.Stream] = d.Through
			r.size += mapEntryBytes + len(d.Stream)
		})
	}
	if client.IsNotFound(err) || cli.IsForbidden(err) { // most streams are new, so the other checks remain useful
		err = nil
	}
	return r.deleted[stream], err
}

// fold evaluates the guards of g, and adds the new states of its rows to changes.
func (r *rehearsal) fold(ctx context.Context, g *projection.Generation, e *event.Event, changes map[rowName][]byte) error {
	if e.ErasedCopy {
		return rowRejection(g.ForbiddenTags(e, projection.NewBudget()))
	}
	if !g.Matches(e) {
		return nil
	}
	upcast, err := r.catalog.Upcast(g, e)
	if err != nil {
		return rejection{err}
	}
	if folds, guarded := g.Concerns(upcast.Type); !folds && !guarded {
		return nil
	}

	in := projection.NewInputWithin(upcast, projection.NewBudget())
	for more := true; more; more = in.NextPart() {
		key, ok, err := g.Key(in)
		if err != nil {
			return rejection{err}
		}
		if !ok {
			continue
		}
		name := rowName{g.Name, key}
		state, err := r.stateOf(ctx, name, changes)
		if err != nil {
			return err
		}
		next, _, violation, err := g.Step(state, in, true /* guards */)
		if err := rowRejection(key, violation, err); err != nil {
			return err
		}
		changes[name] = next
	}
	return nil
}

func (r *rehearsal) stateOf(ctx context.Context, name rowName, changes map[rowName][]byte) ([]byte, error) {
	if state, isChanged := changes[name]; isChanged {
		return state, nil
	}
	if _, isCopied := r.rows[name]; !isCopied {
		if err := r.fetch(ctx, name); err != nil {
			return nil, err
		}
	}
	row := r.rows[name]
	if row.failed != nil {
		return nil, rejection{fmt.Errorf("row %q stopped at position %d: %s", name.key, row.failed.Position, row.failed.Reason)}
	}
	return row.state, nil
}

// rowRejection converts the result of evaluating a row's rules. It returns nil if they accept the event.
func rowRejection(key string, v *projection.Violation, err error) error {
	switch {
	case err != nil:
		return rejection{fmt.Errorf("row %q: %w", key, err)}
	case v != nil:
		return rejection{fmt.Errorf("a guard rejects the event for row %q: %s", key, v.Message)}
	}
	return nil
}
