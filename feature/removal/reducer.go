package removal

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
	"cairn/internal/watchdog"
)

// A retained field loses its last reader in two ways:
//
//   - A truncation retains the fields that the stream's own rows read. Once the whole stream is deleted and that has its wipe
//     permit, those rows cannot return.
//   - A projection is deleted, or redefined so that it reads less. That counts after a period (reducerreaders.go).
//
// The leader then replaces each extract by one that has only what the remaining rows read, and erases the '$extracts' events that
// had the larger ones.

const (
	reductionReason = "retained fields that no projection reads any more"
	// maxReducedExtracts ends a step of the ExtractReducer after the current '$extracts' event.
	maxReducedExtracts = 5_000
)

// ExtractReducer finds the extracts that can be reduced. The zero value examines all of them, because a new leader does not
// know what its predecessor has left. It is not safe for concurrent use.
type ExtractReducer struct {
	permitPosition   uint64 // the wipe permits up to this position are reflected in examinedPosition
	examinedPosition uint64 // the '$extracts' events up to this position have nothing to reduce
	isDone           bool   // there are no later ones
	readers          readers
	reducesAll       bool // see reduction.reducesAll; examinedPosition is valid for this value
}

// Observe must precede each Step. It notes the projections at the log time now. The fields of a generation stay for keepFor after
// it has left the catalog.
func (r *ExtractReducer) Observe(m fsm.Reader, now int64, keepFor time.Duration) error {
	v := m.View(0)
	defer v.Close()
	hasShrunk, err := r.readers.observe(v, m.Catalog(), now, keepFor)
	if hasShrunk {
		r.restart()
	}
	return err
}

// restart makes the next steps examine all extracts.
func (r *ExtractReducer) restart() {
	r.examinedPosition = 0
	r.isDone = false
}

// Step examines the next '$extracts' events, for about timeLimit. It passes the resulting commands to commit, which must
// propose them in order, and stop at the first rejection.
func (r *ExtractReducer) Step(ctx context.Context, m fsm.Reader, timeLimit time.Duration, commit func([]event.Command) error) error {
	v := m.View(0).WithDeleted()
	defer v.Close()
	catalog := m.Catalog()
	pending, _, _ := catalog.Pending() // the check of a pending schema may rely on any retained field
	isCatalogKnown := catalog == r.readers.observed && pending == nil
	reducesAll := r.readers.isComplete && m.ClusterVersion() >= event.ClusterVersionUnreadFields
	if reducesAll != r.reducesAll {
		r.reducesAll = reducesAll
		r.restart()
	}
	isIdle := r.isDone && r.permitPosition == v.Deletions.LastPermitPosition()
	if isIdle || !v.Deletions.AnyWipeable() || !isCatalogKnown || m.ClusterVersion() < event.ClusterVersionReducedExtracts {
		return nil
	}
	if err := r.rewind(ctx, v); err != nil {
		return err
	}

	found := reduction{view: v, readers: slices.Collect(maps.Values(r.readers.byRules)), reducesAll: reducesAll, wipedEnds: map[string]uint64{}}
	examinedPosition := r.examinedPosition
	batches := v.Index().Stream(event.StreamExtracts, 0, false)
	defer batches.Close()
	batches.Seek(examinedPosition + 1)
	startTime := time.Now()
	position, hasMore := batches.Next()
	for ; hasMore && !found.isFull() && time.Since(startTime) < timeLimit; position, hasMore = batches.Next() {
		if err := cmp.Or(watchdog.Check(ctx), found.addBatch(position)); err != nil {
			return err
		}
		examinedPosition = position
	}
	commands, err := found.commands()
	if err = cmp.Or(batches.Err(), err); err != nil {
		return err
	}
	if err := commit(commands); err != nil {
		return err
	}
	r.examinedPosition = examinedPosition
	r.isDone = !hasMore
	return nil
}

// rewind moves examinedPosition before the first event of each truncated stream whose removal a new wipe permit may complete.
func (r *ExtractReducer) rewind(ctx context.Context, v *fsm.View) error {
	rewindFor := func(deletion *event.StreamsDeleted) error {
		for i := range deletion.Streams {
			d := &deletion.Streams[i]
			isLast, err := completesTruncatedStream(v, d)
			if err != nil {
				return err
			}
			if !isLast {
				continue
			}
			first, _, err := v.Index().PositionOf(d.Stream, 1)
			if err != nil {
				return err
			}
			r.examinedPosition = min(r.examinedPosition, first)
		}
		return watchdog.Check(ctx)
	}
	r.isDone = false
	for position, ok := v.Deletions.NextPermit(r.permitPosition + 1); ok && r.examinedPosition > 0; position, ok = v.Deletions.NextPermit(position + 1) {
		permit, err := v.Event(position)
		if err != nil {
			return err
		}
		if err := removed.EachPermittedDeletion(v.Log(), &permit, rewindFor); err != nil {
			return err
		}
	}
	r.permitPosition = v.Deletions.LastPermitPosition()
	return nil
}

// completesTruncatedStream reports whether d belongs to a stream that took several deletions to delete entirely, all of which
// have their wipe permits. Permits are not ordered, so any of them can be the last.
func completesTruncatedStream(v *fsm.View, d *event.DeletedStream) (bool, error) {
	events, decodeErr := d.Events()
	last, _, indexErr := v.Index().PositionOf(d.Stream, d.Through)
	end, err := wipedEnd(v, d.Stream)
	isOnlyDeletion := d.Whole && d.Through == uint64(len(events)) && end == last
	return end >= last && !isOnlyDeletion, cmp.Or(decodeErr, indexErr, err)
}

// reduction collects the result of one step.
type reduction struct {
	view       *fsm.View
	readers    []*reader
	reducesAll bool              // otherwise only the extracts for the rows of deleted streams are examined
	wipedEnds  map[string]uint64 // caches wipedEnd

	oldBatches []uint64        // positions of the '$extracts' events to erase
	extracts   []event.Extract // what is still needed of them
	reduced    []uint64        // positions of the events whose extracts lose fields
}

func (r *reduction) isFull() bool {
	return len(r.oldBatches) >= maxRewrittenExtractEvents || len(r.reduced) >= maxReducedExtracts
}

// addBatch adds the '$extracts' event at a position, if it has an extract that can be reduced. That extract need not be the current
// one, because an earlier attempt may have ended before its erasure.
func (r *reduction) addBatch(position uint64) error {
	v := r.view
	e, err := v.Log().Read(position) // bypass the view, which hides the payload if it has the extract of an erased event
	if err != nil || !r.reducesAll && !bytes.Contains(e.Data, []byte(`"of_row":true`)) {
		return err
	}
	stored, err := event.DecodeExtraction(&e)
	if err != nil {
		return err
	}
	stored = slices.DeleteFunc(stored, func(x event.Extract) bool { return v.Erasures.Erased(x.Position) })
	replacements := slices.Clone(stored)
	countBefore := len(r.reduced)
	for i := range replacements {
		if err := r.reduce(&replacements[i]); err != nil {
			return err
		}
	}
	if len(r.reduced) == countBefore {
		return nil
	}

	r.oldBatches = append(r.oldBatches, position)
	for i := range stored {
		isCurrent, err := fold.IsCurrentExtract(v.State(), stored[i])
		if err != nil {
			return err
		}
		if isCurrent {
			r.extracts = append(r.extracts, replacements[i])
		}
	}
	return nil
}

// reduce replaces x by a smaller extract, if no remaining row needs some of its fields.
func (r *reduction) reduce(x *event.Extract) error {
	e, err := r.view.Log().Read(x.Position)
	if err != nil {
		return err
	}
	if _, isKnown := r.wipedEnds[e.Stream]; !isKnown && x.OfRow {
		r.wipedEnds[e.Stream], err = wipedEnd(r.view, e.Stream)
	}
	hasLostRow := x.OfRow && r.wipedEnds[e.Stream] >= e.Position
	if err != nil || !hasLostRow && !r.reducesAll {
		return err
	}
	hasRow := x.OfRow && !hasLostRow

	var dependents []*reader
	var generations []*projection.Generation
	for _, g := range r.readers {
		hasRule := !fold.ChangesNoRow(g.Generation, e.Type) || !fold.ChangesNoRow(g.Generation, g.Receives(e.Type).Type)
		if hasRule && g.Matches(&e) && !g.Unseen.Has(e.Position) && (hasRow || !g.ByStream()) {
			dependents = append(dependents, g)
			generations = append(generations, g.Generation)
		}
	}
	if !x.Described && len(dependents) > 0 { // later rules would take a removed field for one that the event never had
		return nil
	}
	if projection.ReadsAllOf(generations, e.Type, x) {
		return nil
	}

	smaller, err := withoutUnreadFields(*x, func(x *event.Extract) string { return inputs(dependents, &e, x) })
	if err == nil && smaller.Bytes() < x.Bytes() {
		smaller.OfRow = hasRow
		smaller.Described = true // a restore must not take the removed fields for absent ones either
		*x = smaller
		r.reduced = append(r.reduced, x.Position)
	}
	return err
}

// wipedEnd returns the last position at which a stream was deleted entirely with wipe permits for all its events, or 0.
func wipedEnd(v *fsm.View, stream string) (end uint64, err error) {
	deletions := v.Deletions
	events := v.Index().Stream(stream, 0, false)
	defer events.Close()
	for position, ok := events.Next(); ok && deletions.IsWipeable(position); position, ok = events.Next() {
		if deletions.EndsStream(position) {
			end = position
		}
	}
	return end, events.Err()
}

// inputs describes all that the generations read of e if x is its extract.
func inputs(generations []*reader, e *event.Event, x *event.Extract) string {
	var all []byte
	for _, g := range generations {
		fromExtract := g.FromExtract(e, x)
		if fromExtract.Erased {
			all = append(all, "skipped;"...)
			continue
		}
		received, err := g.catalog.Upcast(g.Generation, fromExtract)
		if err != nil { // the event stops its rows
			all = fmt.Appendf(all, "%q %q;", err, g.catalog.KeysOf(g.Generation, fromExtract))
			continue
		}
		data, meta, ok := projection.ReadsOf(received.Type, []*projection.Generation{g.Generation}).Extract(received)
		if !ok {
			data, meta = received.Data, received.Meta
		}
		all = fmt.Appendf(all, "%q %q %q;", received.Type, data, meta)
	}
	return string(all)
}

// commands returns the commands that store the extracts again, and then erase the old batches.
func (r *reduction) commands() ([]event.Command, error) {
	if len(r.oldBatches) == 0 {
		return nil, nil
	}
	commands, err := extractCommands(r.extracts, r.view.Position())
	if err != nil {
		return nil, err
	}
	erasure, err := event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
		Erasure: event.NewID(), Reason: reductionReason, Positions: r.oldBatches, Through: r.view.Position(), History: r.view.History(),
		Reduced: slices.Compact(slices.Sorted(slices.Values(r.reduced))),
	})
	return append(commands, erasure), err
}

// withoutUnreadFields returns x without the fields that make no difference to inputs. It also tries each form alone, and so keeps
// the stored values from which a schema has converted the fields that are read.
func withoutUnreadFields(x event.Extract, inputs func(*event.Extract) string) (event.Extract, error) {
	x.OtherForms = slices.Clone(x.OtherForms)
	forms := []*event.Extract{&x}
	for i := range x.OtherForms {
		forms = append(forms, &x.OtherForms[i])
	}
	for _, form := range forms {
		bothInputs := func() string {
			alone := *form
			alone.Described = x.Described
			alone.OfRow = x.OfRow
			alone.OtherForms = nil
			return inputs(&x) + inputs(&alone)
		}
		want := bothInputs()
		for _, object := range []*json.RawMessage{&form.Data, &form.Meta} {
			if err := removeMembers(object, func() bool { return bothInputs() == want }); err != nil {
				return x, fmt.Errorf("extract of the event at position %d: %w", x.Position, err)
			}
		}
	}
	return x, nil
}

// removeMembers removes each member of a JSON object in turn, and puts it back unless isAllowed then returns true. It leaves
// other kinds of values unchanged.
func removeMembers(object *json.RawMessage, isAllowed func() bool) error {
	if !bytes.HasPrefix(*object, []byte("{")) {
		return nil
	}
	var members [][]byte // the text of each name and value
	decoder := json.NewDecoder(bytes.NewReader(*object))
	if _, err := decoder.Token(); err != nil {
		return err
	}
	for start := decoder.InputOffset(); decoder.More(); start = decoder.InputOffset() {
		if _, err := decoder.Token(); err != nil {
			return err
		}
		if err := decoder.Decode(new(json.RawMessage)); err != nil {
			return err
		}
		members = append(members, bytes.TrimPrefix((*object)[start:decoder.InputOffset()], []byte(",")))
	}

	for i := len(members) - 1; i >= 0; i-- {
		before := *object
		others := slices.Concat(members[:i], members[i+1:])
		*object = slices.Concat([]byte("{"), bytes.Join(others, []byte(",")), []byte("}"))
		if isAllowed() {
			members = others
		} else {
			*object = before
		}
	}
	return nil
}
