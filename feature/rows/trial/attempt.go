package trial

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// Attempt previews a projection definition by applying it to a range of the log in memory. It stores nothing, and is
// not safe for concurrent use.
type Attempt struct {
	*trial
	m       fsm.Reader
	body    []byte
	at      uint64
	Through uint64  // last position processed
	checked *Result // the result of Check, or nil
	midway  bool    // the range starts mid-log, so rows may lack earlier events
}

// NameOf returns the name in a definition, or a default if it has no valid one.
func NameOf(body []byte) string {
	var named struct{ Name string }
	if json.Unmarshal(body, &named) != nil || !projection.ValidName(named.Name) {
		return "trial" // ParseDefinition reports any error
	}
	return named.Name
}

// Begin starts an Attempt over the positions in (after, at]. It returns a *projection.Error if the definition is
// invalid. If seesDeleted is true, the rows include the deleted events that a build would keep. Rules can reveal their retained
// fields, so that is only for a caller who could also define and read the projection.
func Begin(ctx context.Context, m fsm.Reader, body []byte, after, at uint64, seesDeleted bool) (*Attempt, error) {
	catalog := m.Catalog()
	definition, err := catalog.Parse(NameOf(body), body)
	if err != nil {
		return nil, err
	}
	g, err := defined(m, catalog, definition)
	if err != nil {
		return nil, err
	}
	a := &Attempt{trial: newTrial(catalog, g), m: m, body: body, at: at, Through: min(after, at), midway: after > 0}
	a.Guarding = g.Guarding()
	a.Result.Examples = tryExamples(m, catalog, g)
	a.seesDeleted = seesDeleted
	if err := a.inherit(ctx, m); err != nil {
		return nil, err
	}
	return a, nil
}

// Check runs the dry run that defining the projection would run, which also covers the newest events.
func (a *Attempt) Check(ctx context.Context) (Result, error) {
	result, err := tryDefinition(ctx, a.m, a.gen.Name, a.body, a.seesDeleted)
	a.checked = &result
	return result, err
}

// Warnings returns the likely mistakes in the definition, and the number of rejected events if GuardRefusals omits some.
func (a *Attempt) Warnings() []string {
	indexFaults := a.indexWarnings()
	if a.checked != nil && a.checked.Tried > 0 && len(a.checked.indexFaults) == 0 && !a.Complete() {
		indexFaults = nil // the newest events set the fields
	}
	warnings := append(a.catalog.Warnings(a.gen), indexFaults...)
	if !a.seesDeleted && a.gen.Unseen.Len() < a.m.Deletions().Events().Len() {
		warnings = append(warnings, "the rows omit any deleted events that a build would keep, because the token may not both define and read this projection")
	}
	if a.hasGivenUp() {
		warnings = append(warnings, "the rows of truncated streams may omit deleted events that a build would keep, because the log has too many deleted streams to search")
	}
	if a.refusals > ShownFailures {
		warnings = append(warnings, fmt.Sprintf("guards would reject %d of the tested events; only the newest %d are listed", a.refusals, ShownFailures))
	}
	return warnings
}

// Fold processes events for roughly the duration most. It returns false at the end of the range, at the Limit, or when
// the rows exceed the memory limit.
func (a *Attempt) Fold(ctx context.Context, most time.Duration) (more bool, err error) {
	v := a.m.View(a.at)
	defer v.Close()
	a.Through, err = a.fold(ctx, v, a.Through, a.midway, most)
	return a.Through < a.at && !a.full(), err
}

// Limit ends the attempt after a number of events. Zero means no limit.
func (a *Attempt) Limit(events int) { a.maxEvents = events }

// Complete reports whether the entire range has been processed.
func (a *Attempt) Complete() bool { return a.Through >= a.at }

// Rows returns the first rows with the given key prefix, sorted by key. limit caps their number, and bytes the
// approximate total size of their states.
func (a *Attempt) Rows(prefix string, limit, bytes int) (page []rows.State, more bool) {
	for _, key := range slices.Sorted(maps.Keys(a.rows)) {
		row := a.rows[key].shown()
		if !strings.HasPrefix(key, prefix) || !fold.Exists(&row) {
			continue
		}
		bytes -= len(row.State)
		if len(page) == limit || len(page) > 0 && bytes < 0 {
			return page, true
		}
		page = append(page, rows.State{Key: key, Row: row, Init: a.gen.Definition().Init})
	}
	return page, false
}
