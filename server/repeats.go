package server

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"
)

// A recurring warning is logged again after repeatEvery, and the interval then doubles up to repeatMost. The backoff
// resets if the warning does not occur for problemGone.
const (
	repeatEvery = time.Minute
	repeatMost  = time.Hour
	problemGone = 2 * time.Minute
)

// repeats is a slog.Handler that rate-limits recurring warnings and errors. It demotes repeats to debug level and
// reports their count with the next one that it lets through. Callers can therefore log a problem every time they
// notice it.
type repeats struct {
	slog.Handler
	about  string          // the part of the deduplication key that comes from WithAttrs
	recent *recentWarnings // shared by all handlers derived from one logger
}

// recentWarnings tracks recent warnings and errors by deduplication key.
type recentWarnings struct {
	mu     sync.Mutex
	lines  map[string]*line // guarded by mu
	newest string           // guarded by mu; the latest warning or error, even if it was suppressed
	at     time.Time        // guarded by mu; when newest occurred
}

// newestSince returns the last warning or error as text, "" if it is older than problemGone.
func (t *recentWarnings) newestSince(now time.Time) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.at) > problemGone {
		return ""
	}
	return t.newest
}

type line struct {
	seen  time.Time     // when the warning last occurred
	until time.Time     // repeats are suppressed until this time
	pause time.Duration // current backoff interval
	more  int           // repeats suppressed since the warning was last logged
}

func newRepeats(h slog.Handler) *repeats {
	return &repeats{Handler: h, recent: &recentWarnings{lines: map[string]*line{}}}
}

// Handle logs r, demoting it to debug level if it repeats a recent warning or error.
func (h *repeats) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelWarn {
		return h.Handler.Handle(ctx, r)
	}
	var dedupKey, text strings.Builder
	dedupKey.WriteString(h.about + r.Message)
	text.WriteString(r.Message + h.about)
	r.Attrs(func(a slog.Attr) bool {
		dedupKey.WriteString(subject(a))
		fmt.Fprintf(&text, " %s=%s", a.Key, a.Value.Resolve())
		return true
	})
	suppress, skipped := h.recent.note(dedupKey.String(), text.String(), r.Time)
	if suppress {
		r.Level = slog.LevelDebug
		if !h.Enabled(ctx, r.Level) {
			return nil
		}
	}
	if skipped > 0 {
		r = r.Clone()
		r.AddAttrs(slog.Int("repeated", skipped))
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs returns a handler that adds attributes to each line.
func (h *repeats) WithAttrs(attrs []slog.Attr) slog.Handler {
	about := h.about
	for _, a := range attrs {
		about += subject(a)
	}
	return &repeats{h.Handler.WithAttrs(attrs), about, h.recent}
}

// WithGroup implements slog.Handler.
func (h *repeats) WithGroup(name string) slog.Handler {
	return &repeats{h.Handler.WithGroup(name), h.about, h.recent}
}

// subject returns an attribute's contribution to the deduplication key. It returns "" for numbers, times and errors
// (which contain port numbers), because those vary between repeats.
func subject(a slog.Attr) string {
	v := a.Value.Resolve()
	_, isError := v.Any().(error)
	isText := v.Kind() == slog.KindString || v.Kind() == slog.KindAny
	if isError || !isText {
		return ""
	}
	return fmt.Sprintf(" %s=%s", a.Key, v)
}

// note records a warning with the deduplication key dedupKey, and reports whether to suppress it. Otherwise skipped is the
// number of repeats suppressed since it was last logged.
func (t *recentWarnings) note(dedupKey, text string, now time.Time) (suppress bool, skipped int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.newest, t.at = text, now
	maps.DeleteFunc(t.lines, func(_ string, l *line) bool { return now.Sub(l.seen) > problemGone })
	known := t.lines[dedupKey]
	if known == nil {
		t.lines[dedupKey] = &line{seen: now, until: now.Add(repeatEvery), pause: repeatEvery}
		return false, 0
	}
	known.seen = now
	if now.Before(known.until) {
		known.more++
		return true, 0
	}
	skipped = known.more
	known.more = 0
	known.pause = min(2*known.pause, repeatMost)
	known.until = now.Add(known.pause)
	return false, skipped
}
