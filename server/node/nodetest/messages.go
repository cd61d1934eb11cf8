package nodetest

import (
	"bytes"
	"context"
	"log/slog"
	"maps"
	"sync"
	"testing"
)

// Messages is a slog.Handler that counts a node's log messages.
type Messages struct {
	slog.Handler
	mu    sync.Mutex
	seen  map[string]int
	lines *bytes.Buffer
}

// NewMessages returns a Messages that prints the captured log if the test fails.
func NewMessages(t *testing.T, id string) *Messages {
	var lines bytes.Buffer
	m := &Messages{Handler: slog.NewTextHandler(&lines, nil), seen: map[string]int{}, lines: &lines}
	t.Cleanup(func() {
		if t.Failed() {
			m.mu.Lock()
			defer m.mu.Unlock()
			t.Logf("%s:\n%s", id, &lines)
		}
	})
	return m
}

func (m *Messages) Enabled(context.Context, slog.Level) bool { return true }

func (m *Messages) WithAttrs([]slog.Attr) slog.Handler { return m }

func (m *Messages) WithGroup(string) slog.Handler { return m }

func (m *Messages) Handle(ctx context.Context, r slog.Record) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.seen[r.Message]++
	return m.Handler.Handle(ctx, r)
}

// Count returns how often a message was logged since the last Clear.
func (m *Messages) Count(message string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.seen[message]
}

// Contains reports whether the log output contains text, including the output from before a Clear.
func (m *Messages) Contains(text string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return bytes.Contains(m.lines.Bytes(), []byte(text))
}

// Clear resets the counts.
func (m *Messages) Clear() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.seen)
}

// Counts returns how often each message was logged since the last Clear.
func (m *Messages) Counts() map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.seen)
}

// Expect fails the test unless message was logged exactly want times.
func (w *Node) Expect(message string, want int) {
	w.T.Helper()
	if got := w.Log.Count(message); got != want {
		w.T.Errorf("%s: %q came %d times, want %d", w.Options.ID, message, got, want)
	}
}
