package check

import (
	"encoding/json"
	"strings"
	"testing"

	"cairn/event"
	"cairn/jepsen-lite/history"
)

// workLog builds the log that a run ends with, with one event per second.
type workLog struct {
	t      *testing.T
	events []history.Event
}

func (l *workLog) add(stream, typ string, body any, settles ...event.Settlement) uint64 {
	l.t.Helper()
	data, err := json.Marshal(body)
	if err != nil {
		l.t.Fatal(err)
	}
	n := uint64(len(l.events)) + 1
	l.events = append(l.events, history.Event{Position: n, Time: int64(n) * 1e9, Stream: stream, Type: typ, Data: data, Settles: settles})
	return n
}

func (l *workLog) lease(stream string, positions ...uint64) uint64 {
	return l.add("$group-jobs", event.TypeLeased, event.Leased{Keys: []event.KeyLeased{{Key: stream, Positions: positions, Attempt: 1}}})
}

func (l *workLog) answer(position, fence uint64) {
	l.add("answer", "Answered", nil, event.Settlement{Group: "jobs", Position: position, Fence: fence})
}

func TestWork(t *testing.T) {
	for _, test := range []struct {
		name, want string
		play       func(l *workLog, first, second uint64)
	}{
		{"in order", "", func(l *workLog, first, second uint64) {
			l.answer(first, l.lease("job-1", first))
			fence := l.lease("job-1", second)
			l.add("$group-jobs", event.TypeSettled, event.Settled{Results: []event.Result{{Key: "job-1", Position: second, Fence: fence, Result: event.ResultDone}}})
		}},
		{"the later one first", "delivers [3]", func(l *workLog, _, second uint64) { l.lease("job-1", second) }},
		{"two workers", "before another worker's lease expires", func(l *workLog, first, _ uint64) {
			l.lease("job-1", first)
			l.lease("job-1", first)
		}},
		{"a late worker", "settles event 2 by delivery 4", func(l *workLog, first, _ uint64) {
			late := l.lease("job-1", first)
			for range 3 {
				l.add("other", "T", nil)
			}
			l.lease("job-1", first)
			l.answer(first, late)
		}},
		{"forgotten", "was never settled", func(l *workLog, first, _ uint64) { l.answer(first, l.lease("job-1", first)) }},
		{"an early timer", "fires 5s early", func(l *workLog, _, _ uint64) {
			set := l.add(event.StreamTimers, event.TypeTimerSet, event.TimerSet{Due: 10e9})
			l.add("other", "T", nil, event.Settlement{Group: event.StreamTimers, Position: set})
		}},
		{"a timer that fires twice", "was no longer pending", func(l *workLog, _, _ uint64) {
			set := l.add(event.StreamTimers, event.TypeTimerSet, event.TimerSet{Due: 1e9})
			l.add("other", "T", nil, event.Settlement{Group: event.StreamTimers, Position: set})
			l.add("other", "T", nil, event.Settlement{Group: event.StreamTimers, Position: set})
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			l := &workLog{t: t}
			l.add(event.StreamGroups, event.TypeGroupDefined, event.GroupDefined{Name: "jobs", Definition: []byte(`{"lease":"2s"}`)})
			test.play(l, l.add("job-1", "Asked", nil), l.add("job-1", "Asked", nil))
			h := &history.History{WorkDone: true, Nodes: []history.Node{{Name: "n1", Events: l.events}}}
			v := work.run(newEvidence(h), Options{})
			problems := strings.Join(v.Problems, "\n")
			if v.Valid != (test.want == "") || !strings.Contains(problems, test.want) {
				t.Errorf("valid: %v, %s, want %q", v.Valid, problems, test.want)
			}
		})
	}
}
