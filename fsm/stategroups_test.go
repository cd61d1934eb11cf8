package fsm_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
)

// rebuild closes the machine, computes a new state from its log, and checks the stored state against the log.
func rebuild(w *GroupModel) (differences []string, err error) {
	w.T.Helper()
	if err := w.M.Close(); err != nil {
		w.T.Fatalf("close: %v", err)
	}
	fs := w.M.FS
	index, position := w.M.Durable()
	if _, err := FoldInto(fs, "folded", index, position); err != nil {
		return nil, err
	}
	s, err := fsm.OpenState(fs, "folded")
	if err != nil {
		w.T.Fatalf("open the state: %v", err)
	}
	defer s.Close()
	return s.CompareRows(context.Background(), "logs/main/gen-000001/log", "scratch", func(string, uint64, uint64) {})
}

// move moves the consumer group to a position.
func move(w *GroupModel, after uint64) {
	w.T.Helper()
	if o := moved(w, after, pause(w, time.Minute)); !o.OK() {
		w.T.Fatalf("move the group: %+v", o)
	}
}

// pause pauses the group for a duration, or indefinitely if it is zero, and returns the position of the pause event.
func pause(w *GroupModel, last time.Duration) uint64 {
	w.T.Helper()
	o := w.Apply(SystemCommand(w.T, event.StreamGroups, event.TypeGroupPaused, event.GroupPaused{Name: "mailer", Paused: true, For: int64(last)}))
	if !o.OK() {
		w.T.Fatalf("pause the group: %+v", o)
	}
	return o.First
}

// moved tries to move the consumer group during the pause that began at position paused, and returns the outcome.
func moved(w *GroupModel, after, paused uint64) event.Outcome {
	w.T.Helper()
	return w.Apply(SystemCommand(w.T, event.StreamGroups, event.TypeGroupMoved, event.GroupMoved{Name: "mailer", After: after, Paused: paused}))
}

// A rebuild can replay a group's events from before it was deleted, redefined or moved.
func TestFold_WorkOfFormerGroups(t *testing.T) {
	w := NewGroupModel(t, SeededRand())
	definition := event.GroupDefined{Name: "mailer", Definition: []byte(`{"match":{"category":"k"}}`)}
	for range 3 {
		w.Apply(Appended(One("k-1", "T")))
		w.Apply(Appended(One("k-2", "T")))
		answer := One("answers", "Answered")
		answer.Settles = []event.Settlement{LeaseNext(w)}
		if o := w.Apply(Appended(answer)); o.Code != event.Accepted {
			t.Fatalf("settle: %+v", o)
		}
		w.Apply(Appended(One("k-1", "T")))
		open, lost := LeaseNext(w), event.Result{Key: "k-2", Position: 3, Fence: 4, Result: event.ResultDone}
		results := []event.Result{lost, {Key: open.Key, Position: open.Position, Fence: open.Fence, Result: event.ResultRetry}}
		if o := w.Apply(SystemCommand(t, WorkStream, event.TypeSettled, event.Settled{Begin: w.Group().Begin, Results: results})); !o.OK() {
			t.Fatalf("one result of two counts: %+v", o)
		}
		move(w, 2)
		LeaseNext(w)
		w.Apply(SystemCommand(t, event.StreamGroups, event.TypeGroupDeleted, event.GroupDeleted{Name: "mailer"}))
		w.Apply(SystemCommand(t, event.StreamGroups, event.TypeGroupDefined, definition))
	}
	if found, err := rebuild(w); err != nil || len(found) > 0 {
		t.Errorf("rebuild: %q, %v", found, err)
	}
}

// A rebuild fails if it rejects a stored consumer group or timer event. Otherwise the new state would silently differ from that
// of the other nodes.
func TestFold_WorkThatDoesNotApply(t *testing.T) {
	for name, accepted := range map[string]func(*GroupModel) event.Command{
		"handed out": func(w *GroupModel) event.Command {
			l := event.Leased{Begin: w.Group().Begin, From: 1, To: 2, Keys: []event.KeyLeased{{Key: "k-1", Positions: []uint64{2}, Attempt: 1}}}
			return SystemCommand(w.T, WorkStream, event.TypeLeased, l)
		},
		"result of a deleted group": func(w *GroupModel) event.Command {
			body := event.Settled{Begin: 2, Results: []event.Result{{Key: "k-1", Position: 3, Fence: 4, Result: event.ResultDone}}}
			return SystemCommand(w.T, event.StreamGroupPrefix+"deleted", event.TypeSettled, body)
		},
		"results that are all too late": func(w *GroupModel) event.Command {
			body := event.Settled{Begin: w.Group().Begin, Results: []event.Result{{Key: "k-1", Position: 3, Fence: 4, Result: event.ResultDone}}}
			return SystemCommand(w.T, WorkStream, event.TypeSettled, body)
		},
		"answer": func(*GroupModel) event.Command {
			answer := One("answers", "Answered")
			answer.Settles = []event.Settlement{{Group: "mailer", Key: "k-1", Position: 3, Fence: 4}}
			return Appended(answer)
		},
		"timer": func(w *GroupModel) event.Command {
			return SystemCommand(w.T, event.StreamTimers, event.TypeTimerEnded, event.TimerEnded{Position: 3, Result: event.TimerFired})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := NewGroupModel(t, SeededRand())
			w.Apply(Appended(One("k-1", "T")))
			c := accepted(w)
			acceptUnseen(w, &c)
			if found, err := rebuild(w); err == nil || !strings.Contains(err.Error(), "was accepted") {
				t.Errorf("rebuild: %q, %v", found, err)
			}
		})
	}
}

// acceptUnseen appends a command's events without validating them.
func acceptUnseen(w *GroupModel, c *event.Command) {
	w.T.Helper()
	w.L.Index++
	entry := *w.L.Logs[len(w.L.Logs)-1]
	entry.Index = w.L.Index
	if err := w.M.AcceptUnseen(&entry, c, int64(w.Now+time.Second)); err != nil {
		w.T.Fatalf("accept: %v", err)
	}
}
