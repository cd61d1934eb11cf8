package fsm_test

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	. "cairn/fsm/fsmtest"
	"cairn/internal/idempotency"
)

func TestRetry_AnswerKey(t *testing.T) {
	answer := func(stream string, key byte) event.Append {
		a := One(stream, "Answered", WithID("job/0"), func(e *event.Event) { e.Data = []byte(`"secret"`) })
		a.Key = idempotency.WithAnswer("", [idempotency.AnswerBytes]byte{key})
		return a
	}
	fs := vfs.NewMem()
	m, l := OpenMachine(t, fs, nil), NewLedger(t)
	defer func() { _ = m.Close() }()
	l.Add(Appended(answer("ticket-1", 1)), Appended(answer("payout-1", 1)))
	all := Outcomes(t, m, l.Logs)
	first, second := all[len(all)-2], all[len(all)-1]
	if first.Code != event.Accepted || second.Code != event.IDReused {
		t.Fatalf("two answers in one entry: got %+v and %+v, want only the first to be accepted", first, second)
	}
	check := func(when string) {
		t.Helper()
		if o := proposed(t, m, l, answer("payout-1", 1)); o.Code != event.IDReused || o.AsOf() != first.First {
			t.Errorf("another answer %s: got %+v, want a reused ID at position %d", when, o, first.First)
		}
		if o := proposed(t, m, l, answer("ticket-1", 1)); o.Code != event.Duplicate {
			t.Errorf("the same answer %s: got %+v, want a duplicate", when, o)
		}
	}

	Decided(t, m, l.Add(Erasing(t, m, first.First)))
	check("after an erasure")
	late := Appended(answer("payout-1", 1))
	commands := [][]byte{event.EncodeCommand(nil, &late)}
	if _, err := m.StripErased(commands, 0); err != nil || bytes.Contains(commands[0], []byte("secret")) {
		t.Errorf("got the command %q and %v, want it without the erased payload", commands[0], err)
	}
	Deleted(t, l, m, removal.DeleteTarget{Stream: "ticket-1"})
	check("after a deletion")

	for _, when := range []string{"after a restart", "after a rebuild"} {
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		if when == "after a rebuild" {
			const state = "logs/main/gen-000001/state"
			if err := fs.RemoveAll(state); err != nil {
				t.Fatal(err)
			}
			index, position := m.Durable()
			if _, err := FoldInto(fs, state, index, position); err != nil {
				t.Fatal(err)
			}
		}
		m = OpenMachine(t, fs, nil)
		Outcomes(t, m, l.Logs)
		check(when)
	}
	if o := proposed(t, m, l, answer("payout-1", 2)); o.Code != event.Accepted {
		t.Errorf("another key: got %+v, want it to be accepted", o)
	}
}
