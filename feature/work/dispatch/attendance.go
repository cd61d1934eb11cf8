package dispatch

import (
	"context"
	"encoding/json"
	"time"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// Attendance describes a consumer group's worker activity. It is inferred from the log, because idle workers are not
// tracked across the cluster.
type Attendance struct {
	Worker string // last named worker that leased or settled an event, or ""
	At     int64  // time of that worker's last activity
	// Missing is true if events are deliverable but no worker has leased any for missingAfter.
	Missing bool
}

const (
	// missingAfter is the inactivity after which workers are reported missing. It exceeds a worker's own backoff.
	missingAfter = time.Minute
	// lookedAt limits the events scanned to find a worker's name or a deliverable event.
	lookedAt = 1000
)

// AttendanceOf returns a consumer group's worker activity as of the last applied entry. now is the current log time.
func AttendanceOf(ctx context.Context, m fsm.Reader, g *group.Group, now int64) (a Attendance, err error) {
	v := m.View(0)
	defer v.Close()
	activity, err := attended(ctx, m, v, g)
	a.Worker = activity.Worker
	a.At = activity.At
	workedLately := now-activity.Last < int64(missingAfter)
	handsOutNothing := g.Paused(now) || m.Groups().StoppedByRestore()
	if err != nil || workedLately || handsOutNothing {
		return a, err
	}
	since, err := readySince(ctx, m, v, g, now)
	a.Missing = since > 0 && now-since >= int64(missingAfter)
	return a, err
}

// attended finds the latest worker activity in the group's system stream. It caches the result and scans only new
// events, because group lists are polled, and unnamed workers may have written thousands of events.
func attended(ctx context.Context, m fsm.Reader, v *fsm.View, g *group.Group) (fsm.Attended, error) {
	cached := m.Idle(g).Attended
	if cached.Through >= v.Position() {
		return cached, nil
	}

	latest := cached
	scanned := 0
	isNamed := false
	latest.Through = v.Position()
	selection := fsm.Selection{Filter: event.Filter{Stream: event.StreamGroupPrefix + g.Name}, After: cached.Through, Backward: true}
	err := v.Each(ctx, selection, func(e *event.Event) (bool, error) {
		latest.Last = max(latest.Last, e.Time)
		if e.Type == event.TypeLeased || e.Type == event.TypeSettled {
			var body struct{ Worker string }
			if err := json.Unmarshal(e.Data, &body); err != nil {
				return false, err
			}
			isNamed = body.Worker != ""
			if isNamed {
				latest.Worker = body.Worker
				latest.At = e.Time
			}
		}
		scanned++
		return !isNamed && scanned < lookedAt, nil
	})
	if err != nil {
		return cached, err
	}

	m.NoteIdle(func(i *fsm.Idle) {
		if i.Attended.Through < latest.Through {
			i.Attended = latest
		}
	}, g)
	return latest, nil
}

// readySince returns the time since which an event has been deliverable, or 0 if none is.
func readySince(ctx context.Context, m fsm.Reader, v *fsm.View, g *group.Group, now int64) (since int64, err error) {
	def := withAllNames(m, g)
	rows := v.State()
	err = group.EachDue(rows, g, group.Span{Since: m.Idle(g).Since, Until: now + 1}, func(d group.Due) (bool, error) {
		row, err := group.RowOf(rows, g, d.ID)
		if err != nil || row == nil || row.Parked {
			return true, err
		}
		deliverable := len(row.Open) > 0 && !v.Deleted(row.Open[0])
		if len(row.Open) == 0 {
			first, err := firstOpen(ctx, v, def, d.ID, row.Done)
			if err != nil {
				return false, err
			}
			deliverable = first.Position > 0
		}
		if deliverable {
			since = max(d.At, 1)
		}
		return !deliverable, nil
	})
	if err != nil || since > 0 {
		return since, err
	}

	cursor, err := group.Cursor(rows, g)
	if err != nil {
		return 0, err
	}
	scanned := 0
	err = v.Each(ctx, fsm.Selection{Filter: def.Filter(), After: max(cursor, m.Idle(g).Searched(def))}, func(e *event.Event) (bool, error) {
		if !e.History || def.History { // a large import must not hide the live events behind it
			scanned++
		}
		if !def.Delivers(e) {
			return scanned < lookedAt, nil
		}
		row, err := group.RowOf(rows, g, def.IDOf(e))
		if err == nil && row == nil { // if e's key has a delivery record, e is queued behind an earlier event
			since = max(e.Time, 1)
		}
		return since == 0 && scanned < lookedAt, err
	})
	return since, err
}
