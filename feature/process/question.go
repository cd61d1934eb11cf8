package process

import (
	"cmp"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
)

// limit is a wait's optional timeout: a duration or a date. Both are set if the workflow computed the date as "now plus a duration".
type limit struct {
	given bool
	in    time.Duration
	date  time.Time
}

// parseLimit parses a wait's timeout. It returns false unless text is empty, a duration or a timestamp.
func parseLimit(text string) (limit, bool) {
	if text == "" {
		return limit{}, true
	}
	if date, ok := event.RFC3339(text); ok {
		return limit{given: true, date: date.UTC()}, true
	}
	in, err := event.ParseDuration(text)
	return limit{given: true, in: in}, err == nil
}

func limitOf(n *notes) limit {
	l, _ := parseLimit(n.Limit) // validated before it was stored
	l.in = cmp.Or(l.in, n.Offset)
	return l
}

// offsetOf returns d if date appears to have been computed as now+d, and otherwise 0. The workflow's clock, now, has an arbitrary fraction
// of a second, so a round difference such as exactly one hour is almost never a coincidence.
func offsetOf(date, now time.Time) time.Duration {
	for _, precision := range [...]time.Duration{time.Nanosecond, time.Microsecond, time.Millisecond} { // clock precisions of Go, Python and JavaScript
		l := limit{in: date.Sub(now.Truncate(precision))}
		if l.isRound() {
			return l.in
		}
		if date.Equal(date.Truncate(time.Minute)) {
			// A date on a whole minute is probably fixed rather than computed. Do not try coarser precisions for it: truncated to
			// milliseconds, now is a whole second once in 1,000 times, and the difference would then look round by chance.
			break
		}
	}
	return 0
}

// same reports whether both timeouts are given and have the same duration or the same date.
func (l limit) same(other limit) bool {
	sameDate := l.date.Equal(other.date)
	sameDuration := l.in == other.in && (l.in != 0 || sameDate)
	return l.given && other.given && (sameDuration || sameDate && !l.date.IsZero())
}

// takesNoTime reports whether l is a duration of zero or less. It assumes that l.given is true.
func (l limit) takesNoTime() bool { return l.date.IsZero() && l.in <= 0 }

// isRound reports whether the duration looks like a constant in the workflow code. Other durations were probably
// computed from a clock and differ on each replay. This heuristic distinguishes only unnamed sleeps. It is needed
// because existing applications do not name their sleeps, and some compute their durations.
func (l limit) isRound() bool {
	wholeSeconds := l.in%time.Second == 0
	shortAndRound := l.in < 10*time.Second && l.in%(50*time.Millisecond) == 0
	return l.in > 0 && (wholeSeconds || shortAndRound)
}

// isShorter reports whether l is shorter than other. It compares only durations that look like constants in the code, because computed ones
// differ in each replay.
func (l limit) isShorter(other limit) bool { return l.isRound() && other.isRound() && l.in < other.in }

// question is a wait that the workflow function has reached, with its parsed timeout.
type question struct {
	*api.ProcessWait
	limit
	group *Group
}

func (q *question) isSleep() bool { return len(q.For) == 0 && q.Row == nil }

// idName returns the string that is hashed, with a sequence number, into the event ID of the wait's result.
func (q *question) idName() string {
	if len(q.For) == 0 {
		return "wait/"
	}
	return "wait/" + q.For[0]
}

func (q *question) notes() notes {
	n := notes{For: q.For, Limit: q.Limit, Row: q.Row, Name: q.Name}
	if !q.date.IsZero() {
		n.Offset = q.in
	}
	return n
}

// isOther reports whether q and the stored wait n have different names. Names count only if both have one, because a
// deploy may add or remove a name.
func (q *question) isOther(n *notes) bool { return q.Name != "" && n.Name != "" && q.Name != n.Name }

// is reports whether q and the stored wait n have the same name or timeout. If both await the same thing, they are then the same wait.
func (q *question) is(n *notes) bool {
	sameName := q.Name != "" && q.Name == n.Name
	return sameName || q.same(limitOf(n))
}

// resembles reports whether q and the stored wait n await the same row, a common event type, or only time, and have no conflicting names.
func (q *question) resembles(n *notes) bool {
	switch {
	case q.isOther(n):
		return false
	case q.Row != nil || n.Row != nil:
		return q.Row != nil && n.Row != nil && q.Row.Projection == n.Row.Projection && q.Row.Key == n.Row.Key
	case len(q.For) == 0:
		return len(n.For) == 0
	}
	return slices.ContainsFunc(q.For, func(typ string) bool { return q.group.isAmong(typ, n.For...) })
}

// replacesTypes reports whether q and the stored wait n each await a type that the other lacks, and no name identifies them. They may
// then be different waits that share a type, such as a cancellation.
func (q *question) replacesTypes(n *notes) bool {
	exceeds := func(a, b []string) bool {
		return slices.ContainsFunc(a, func(typ string) bool { return !q.group.isAmong(typ, b...) })
	}
	sameName := q.Name != "" && q.Name == n.Name
	return !sameName && exceeds(q.For, n.For) && exceeds(n.For, q.For)
}
