package integrity_test

import (
	"bytes"
	"log/slog"
	"testing"

	"cairn/feature/integrity"
	"cairn/server/node/nodetest"
)

// A range of events that may have been modified stays marked for verification while it cannot be read.
func TestComparer_KeepsSuspect(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	w.Parts().Packer.Close() // compression would replace the file that is overwritten below
	w.Append(300)
	w.Compact()
	name := w.Durable()
	c := integrity.NewComparer(w.Machine(), slog.New(nodetest.NewMessages(t, "node")))
	confirm := func(what string, end, want uint64, fails bool) {
		t.Helper()
		c.Changed(end)
		if err := c.Confirm(t.Context()); (err != nil) != fails || c.Suspect() != want {
			t.Errorf("%s: %d is kept, %v", what, c.Suspect(), err)
		}
	}
	confirm("unchanged", 256, 0, false)
	confirm("no longer in the log", 1<<20, 0, false)
	sound := w.Read(name)
	w.Overwrite(name, bytes.Repeat([]byte{1}, len(sound)))
	confirm("unreadable", 256, 256, true)
	w.Overwrite(name, sound)
	confirm("readable again", 256, 0, false)
}
