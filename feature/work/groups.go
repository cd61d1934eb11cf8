package work

import (
	"context"
	"encoding/json/v2"
	"log/slog"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/feature/task"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/group"
)

// Leaser leases the events of consumer groups to workers.
type Leaser interface {
	// Lease leases events from a group. If none are available, it blocks for up to wait and then returns nil. After an
	// error, events may or may not have been leased; a request with the same ID returns any that were.
	Lease(ctx context.Context, group string, want dispatch.Request, wait time.Duration) (*dispatch.Lease, error)
}

// Groups leases, settles, moves and describes consumer groups for clients. It does not check permissions. It is safe for
// concurrent use.
type Groups struct {
	task.Requests
	Reads   fsm.Reader
	Queue   Leaser
	LogTime func() int64 // returns the timestamp that a new event would get
	Logger  *slog.Logger

	waits waits
}

// Describe converts a consumer group and its state to the API representation.
func (s *Groups) Describe(ctx context.Context, g *dispatch.Counted) (api.Group, error) {
	state := &g.State
	described := api.Group{
		Name: g.Name, Defined: g.Defined, After: g.After, Cursor: state.Cursor, Paused: g.Paused(s.LogTime()), Held: s.Reads.Groups().StoppedByRestore(),
		UnderWay: state.UnderWay, Waiting: state.Waiting, Parked: state.Parked, Delayed: state.Delayed, First: state.First,
		Warnings: g.Warnings(), Begins: g.StartType,
	}
	if err := json.Unmarshal(g.Canonical(), &described.GroupDefinition); err != nil {
		return described, err
	}
	if state.Oldest > 0 {
		described.Oldest = time.Unix(0, state.Oldest).UTC()
	}
	attendance, err := dispatch.AttendanceOf(ctx, s.Reads, g.Group, s.LogTime())
	if attendance.Worker != "" {
		described.LastWorker = &api.LastWorker{Name: attendance.Worker, Time: time.Unix(0, attendance.At).UTC()}
	}
	described.Unattended = attendance.Missing && state.UnderWay == 0
	return described, err
}

// DelayedPage returns a page of the events whose redelivery time is later than after, and whether there are more.
// Events with the same redelivery time are never split across pages, even if that exceeds limit.
func (s *Groups) DelayedPage(ctx context.Context, g *group.Group, after int64, limit int) (page []api.DelayedEvent, more bool, err error) {
	for fetchLimit := limit + 1; ; fetchLimit *= 2 {
		page, err = dispatch.Delayed(ctx, s.Reads, g, max(after, s.LogTime()), fetchLimit)
		if err != nil || len(page) < fetchLimit {
			return page, false, err
		}
		last := page[fetchLimit-1].Until
		end := slices.IndexFunc(page, func(e api.DelayedEvent) bool { return e.Until.Equal(last) })
		if end > 0 {
			return page[:end], true, nil
		}
	}
}
