package fsm

import (
	"cmp"
	"context"
	"fmt"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/group"
	"cairn/fsm/index"
	eventlog "cairn/log"
)

// compareWork replays all consumer group and timer events into an empty scratch index, and returns how the stored
// records differ from the result.
func (s *StateCheck) compareWork(
	ctx context.Context,
	log *eventlog.Log,
	rebuilt *index.Index,
	progress func(stage string, done, total uint64),
) (differences []string, err error) {
	groups := s.state.groups
	if len(groups.All()) == 0 && !groups.Timers() {
		return nil, nil
	}
	var work group.Rules
	st := newState()
	replay := func(st *state, e *event.Event) error { return foldWork(&work, st, e, rebuilt, rebuilt.WriteRows) }
	reportPosition := func(position uint64) { progress("folding groups and timers", position, s.state.position) }
	err = foldFrames(ctx, log, &st, discard{}, replay, reportPosition, func() error { return nil })
	if err != nil {
		return nil, err
	}
	compare := func(name string, begin uint64) error {
		reported := 0
		return fold.CompareRecords(ctx, s.index, rebuilt, fold.Keys{Generation: begin}, func(byte) bool { return true }, func(stored, replayed *index.Pair) bool {
			record := cmp.Or(stored, replayed)
			differences = append(differences, fmt.Sprintf("%s: the record %q differs from the result of replaying the log", name, record.Key[8:]))
			reported++
			return reported < fold.MaxRowDifferences
		})
	}
	for _, g := range groups.All() {
		if err := compare("group "+g.Name, g.Begin); err != nil {
			return differences, err
		}
	}
	return differences, compare("timers", group.TimersBegin)
}

// foldWork replays one event into the consumer group and timer records, which put stores in x. st holds the groups as
// of that event, so events of a group that was later deleted or reset still apply, to records that are now unused. An
// event that does not apply is an error: Apply must have accepted it against different records.
func foldWork(work *group.Rules, st *state, e *event.Event, x *index.Index, put func([]index.Pair) error) error {
	if !event.IsWork(e.Stream) && len(e.Settles) == 0 {
		return nil
	}
	work.Next(st.groups, st.version, x)
	statuses, ok, err := workOf(work, e)
	switch {
	case err != nil:
		return err
	case !ok || len(statuses) > 0 && !anyOpen(statuses): // Apply rejects worker results if all of them are stale
		return fmt.Errorf("the event %s of stream %s was accepted, but the delivery or timer that it refers to is not open after replaying the earlier events", e.Type, e.Stream)
	}
	return put(work.Changes.Pairs)
}

// discard is a sink that keeps nothing.
type discard struct{}

func (discard) Add(*event.Event)   {}
func (discard) Put([]byte, []byte) {}
