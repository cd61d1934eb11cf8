package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// rehearsal applies a file's events to copies of a cluster's rows, with the fold that nodes use for an append. It thereby finds the
// events that the schemas and guards would reject, and how the others change the rows. It is not safe for concurrent use.
type rehearsal struct {
	*rules
	c     *client.Client
	start uint64 // the log's last position when the rules were read
	step  fold.Append

	rows    map[rowName]*copiedRow   // rows with guards, and awaited ones
	awaited map[rowName]bool         // rows for which workflows have waited
	others  []*projection.Generation // the projections without guards that have an awaited row

	versions     map[string]uint64 // by stream; empty unless readsVersion is set
	deleted      map[string]uint64 // the last deleted version of each stream; nil until it is needed
	readsVersion bool              // a rule may read event.version
	size         int               // estimated memory of rows and versions, in bytes
}

type rowName struct {
	g   *projection.Generation
	key string
}

// copiedRow is a row of the cluster with the file's events so far.
type copiedRow struct {
	now projection.Row
	// present is the row before the file's first history for it. It equals now until hasHistory is set.
	present    projection.Row
	hasHistory bool
	isLive     bool // present includes a live event of the file
}

// rejection is the reason why the cluster would not append an event.
type rejection struct{ error }

const (
	maxRehearsalBytes = 512 << 20
	mapEntryBytes     = 128
)

var errManyRows = errors.New("the file changes too many rows: check and import it in parts")

func newRehearsal(ctx context.Context, existing *existingEvents) (*rehearsal, error) {
	all, err := loadRules(ctx, existing.c, existing.cluster.ClusterVersion)
	if err != nil {
		return nil, err
	}
	r := &rehearsal{rules: all, c: existing.c, start: all.head, rows: map[rowName]*copiedRow{}, awaited: map[rowName]bool{}, versions: map[string]uint64{}}
	r.readsVersion = slices.ContainsFunc(r.catalog.Guarding(), func(g *projection.Generation) bool { return g.ReadsEvent("version") })
	return r, nil
}

// await makes r keep a copy of a row even if its projection has no guards.
func (r *rehearsal) await(name rowName) {
	r.awaited[name] = true
	if !name.g.Guarding() && !slices.Contains(r.others, name.g) {
		r.others = append(r.others, name.g)
	}
}

// folded returns the projections of which r copies rows.
func (r *rehearsal) folded() []*projection.Generation {
	return slices.Concat(r.catalog.Guarding(), r.others)
}

func (r *rehearsal) keeps(name rowName) bool { return name.g.Guarding() || r.awaited[name] }

// wantedRow is a row to copy, as of a position or, if that is 0, as it is now.
type wantedRow struct {
	rowName
	position uint64
}

// prefetch copies the rows that a batch probably needs, which is much faster than reading them one after the other. An event has
// a position and a version only if it is stored already. Its rows are then read as they were before it.
func (r *rehearsal) prefetch(ctx context.Context, batch []event.Event) error {
	var missing []wantedRow
	for _, g := range r.folded() {
		for i := range batch {
			e := &batch[i]
			for _, key := range r.keysOf(g, e) {
				name := rowName{g, key}
				if r.rows[name] != nil || !r.keeps(name) {
					continue
				}
				r.addRow(name)
				if isNewStream := g.ByStream() && e.Version == 1; !isNewStream {
					missing = append(missing, wantedRow{name, max(e.Position, 1) - 1})
				}
			}
		}
	}
	for rows := range slices.Chunk(missing, 8*concurrentLookups) {
		if err := r.fetch(ctx, rows...); err != nil {
			return err
		}
	}
	return r.checkSize()
}

// keysOf returns the keys of the rows that e probably concerns. It ignores errors, which the fold reports.
func (r *rehearsal) keysOf(g *projection.Generation, e *event.Event) (keys []string) {
	if e.Erased || !g.Matches(e) {
		return nil
	}
	upcast, err := r.catalog.Upcast(g, e)
	if err != nil {
		return nil
	}
	if folds, guarded := g.Concerns(upcast.Type); !folds && !guarded {
		return nil
	}
	in := projection.NewInputWithin(upcast, projection.NewBudget())
	for more := true; more; more = in.NextPart() {
		if key, ok, _ := g.Key(in); ok {
			keys = append(keys, key)
		}
	}
	return keys
}

// addRow adds a row that does not exist, unless fetch finds it.
func (r *rehearsal) addRow(name rowName) {
	name.key = strings.Clone(name.key) // it shares the memory of its event
	r.rows[name] = &copiedRow{}
	r.size += 2*mapEntryBytes + len(name.key)
}

// fetch reads rows that addRow has added.
func (r *rehearsal) fetch(ctx context.Context, wanted ...wantedRow) error {
	err := concurrently(len(wanted), func(i int) error {
		row, err := r.c.Row(ctx, wanted[i].g.Name, wanted[i].key, client.StateOptions{AtPosition: wanted[i].position})
		if client.IsNotFound(err) {
			return nil
		}
		copied := r.rows[wanted[i].rowName]
		copied.now = projection.Row{State: row.State, Events: row.Events, Last: row.Position}
		if row.Failed != nil {
			copied.now.Failed = &projection.Failure{Position: row.Failed.Position, Reason: row.Failed.Reason}
		}
		copied.present = copied.now
		return err
	})
	for _, row := range wanted {
		r.size += 2 * len(r.rows[row.rowName].now.State) // now and present may diverge
	}
	return cmp.Or(err, r.checkSize())
}

func (r *rehearsal) checkSize() error {
	if r.size > maxRehearsalBytes {
		return errManyRows
	}
	return nil
}

// begin starts the fold of an event. A row that prefetch has missed is read as of position at, or as it is now if that is 0.
func (r *rehearsal) begin(ctx context.Context, e *event.Event, at uint64) {
	r.step.Reset(r.catalog, &fold.RowSource{
		Generations: r.generations,
		Unkeyed:     r.unkeyed,
		Find: func(g *projection.Generation, key string) (_ projection.Row, err error) {
			name := rowName{g, key}
			if !r.keeps(name) {
				return projection.Row{}, nil // commit discards the result
			}
			if r.rows[name] == nil {
				r.addRow(name)
				err = r.fetch(ctx, wantedRow{name, at})
			}
			return r.rows[name].now, err
		},
	}, e.Position)
}

// commit folds an accepted event into the projections that have not received it yet, and updates the copies.
func (r *rehearsal) commit(e *event.Event, remaining []*projection.Generation) error {
	for _, g := range remaining {
		if !g.Matches(e) {
			continue
		}
		if err := r.step.FoldAccepted(g, e); err != nil {
			return err
		}
	}
	err := r.step.EachRow(r.generations, func(g *projection.Generation, key string, row projection.Row) {
		copied := r.rows[rowName{g, key}]
		if copied == nil {
			return
		}
		r.size += len(row.State) - len(copied.now.State)
		copied.now = row
		copied.hasHistory = copied.hasHistory || e.History
		if !copied.hasHistory {
			copied.present = row
			copied.isLive = true
		}
	})
	return cmp.Or(err, r.checkSize())
}

// follow applies an event that the cluster has appended.
func (r *rehearsal) follow(ctx context.Context, e *event.Event) error {
	r.begin(ctx, e, e.Position-1)
	return r.commit(e, r.folded())
}

// try returns a rejection if the cluster would not append e after the events so far. Any other error ends the rehearsal.
func (r *rehearsal) try(ctx context.Context, e event.Event) error {
	if err := r.place(ctx, &e); err != nil {
		return err
	}
	if err := r.validate(&e); err != nil {
		return rejection{err}
	}
	r.begin(ctx, &e, 0)
	refusal, err := r.step.FoldGuarded(&e, 0)
	if err != nil {
		return err
	}
	if e.ErasedCopy && r.clusterVersion >= event.ClusterVersionErasedTags {
		refusal = r.step.CheckErased(&e, 0)
	}
	if refusal != nil {
		return rejectionOf(refusal)
	}

	r.head = e.Position
	if r.readsVersion {
		r.versions[e.Stream] = e.Version
	}
	return r.commit(&e, r.others)
}

// rejectionOf describes the outcome with which a projection rejects an append.
func rejectionOf(o *event.Outcome) rejection {
	f := o.Guard
	switch {
	case o.Code == event.GuardFailed:
		return rejection{fmt.Errorf("projection %s: a guard rejects the event for row %q: %s", f.Projection, f.Key, f.Message)}
	case f.Key == "":
		return rejection{fmt.Errorf("projection %s: %s", f.Projection, f.Message)}
	}
	return rejection{fmt.Errorf("projection %s: row %q: %s", f.Projection, f.Key, f.Message)}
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
	setAsStored(e, time.Now())
	return err
}

// setAsStored sets the fields that a node fills in when it appends e, except for its position and version.
func setAsStored(e *event.Event, now time.Time) {
	e.Time = now.UnixNano()
	e.ErasedCopy = e.Erased
	if len(e.Data) == 0 && e.ContentType == "" {
		e.Data = []byte("null")
	}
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
