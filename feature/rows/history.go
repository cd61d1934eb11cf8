package rows

import (
	"context"
	"slices"

	"cairn/event"
	"cairn/fsm/fold"
)

// HistoryEntry is an event and the row after it.
type HistoryEntry struct {
	Position uint64
	Version  uint64
	Type     string // the event type's current name, after any renames
	Stream   string
	Time     int64
	By       string // name of the caller that appended it
	State    []byte // state after the event; nil if the event removed the row
	Before   []byte // state before the event; nil if it equals the previous entry's State
}

// HistoryPage is one page of a row's history.
type HistoryPage struct {
	Entries    []HistoryEntry
	More       bool
	AsOf       uint64
	Generation uint64
	RulesID    string // see projection.Catalog.RulesID
}

// History returns the row's state after each of its events beyond position after. limit caps the number of entries, and
// bytes their approximate total size. It returns the same errors as Row.
func (rd *Reader) History(ctx context.Context, name, key string, after uint64, limit, bytes int, least uint64) (HistoryPage, error) {
	return readRows(ctx, rd, name, rowScope{key: key}, Moment{}, least, func(r *generationReader) (HistoryPage, error) {
		return buildPage(ctx, rd, func() (HistoryPage, error) { return r.history(ctx, key, after, limit, bytes) })
	})
}

// history is Reader.History for one generation.
func (r *generationReader) history(ctx context.Context, key string, after uint64, limit, bytes int) (HistoryPage, error) {
	last, err := r.findAtMoment(ctx, key)
	page := HistoryPage{AsOf: r.moment.position, Generation: last.Generation, RulesID: r.catalog.RulesID(r.gen)}
	if err == nil && !fold.Exists(&last.Row) && last.Row.Last == 0 {
		err = ErrNoRow
	}
	if err != nil {
		return page, err
	}

	deleted, err := r.deletedAt(key, after, newestEnd) // the history begins after the last deletion
	if err != nil {
		return HistoryPage{}, err
	}
	after = max(after, deleted)
	row, _, err := r.rowAt(ctx, key, last.Row, after)
	if err != nil {
		return HistoryPage{}, err
	}

	stateOrInitial := func() []byte {
		if row.State == nil {
			return r.gen.Definition().Init
		}
		return slices.Clone(row.State)
	}
	before := stateOrInitial()
	size := 0
	types := r.m.Catalog().Types()
	names := r.m.Access()
	err = r.replay(ctx, key, &row, max(after, row.Last), newest(&last.Row), func(e *event.Event) bool {
		if r.view.Deletions.Deleted(e.Position) {
			before = stateOrInitial()
			return true
		}
		overBudget := len(page.Entries) > 0 && size+len(row.State) > bytes // the first entry may have any size
		if len(page.Entries) == limit || overBudget {
			page.More = true
			return false
		}
		size += len(row.State) + len(before)
		page.Entries = append(page.Entries, HistoryEntry{
			Position: e.Position, Version: e.Version, Type: types.Current(e.Type), Stream: e.Stream, Time: e.Time,
			By: names.Name(e.ByNumber), State: slices.Clone(row.State), Before: before,
		})
		before = nil
		if row.State == nil {
			before = stateOrInitial()
		}
		return true
	})
	return page, err
}
