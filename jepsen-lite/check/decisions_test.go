package check

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/fsm/projection"
	"cairn/jepsen-lite/history"
)

const ledgerA, ledgerB = "ledger-a", "ledger-b"

func entry(stream, note string) history.Event {
	e := sentEvent(stream, "Entered", note, 0, `{"note":"`+note+`"}`)
	e.Tags = []string{history.NoteTag + note, "account"}
	return e
}

// ledgerStory starts with a.0 and a.1 in ledgerA, and a.2 in ledgerB, at positions 2 to 4. It then applies the changes.
// No response has shown them, so they are concurrent with the next operation unless "observe" follows.
func ledgerStory(changes string) *story {
	s := &story{versions: map[string]uint64{}}
	s.put(history.Event{Stream: "$log", Type: "log-created", ID: "born"})
	s.append(0, entry(ledgerA, "a.0"), entry(ledgerA, "a.1"), entry(ledgerB, "a.2"))
	remove := func(positions ...uint64) {
		s.system(event.StreamDeletions, event.TypeStreamsDeleted, event.StreamsDeleted{Streams: []event.DeletedStream{
			{Stream: ledgerA, Through: uint64(len(positions)), Whole: len(positions) == 2, Positions: event.DeletedPositions(positions)},
		}})
	}
	for change := range strings.FieldsSeq(changes) {
		switch change {
		case "append":
			s.put(entry(ledgerA, "b.0"))
			s.put(entry(ledgerB, "b.1"))
		case "erase":
			s.system(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{Positions: []uint64{2, 4}})
		case "delete":
			remove(2, 3)
		case "truncate":
			remove(2)
		case "upcast":
			s.system(event.StreamTypes, event.TypeSchemaRegistered, event.SchemaRegistered{
				Type: "Entered", Number: 1, Engine: projection.Engine,
				Body: json.RawMessage(`{"schema":{},"upcast":"{'note': data.note + '+'}","examples":[{"old":{"note":""},"new":{"note":"+"}}]}`),
			})
		case "observe":
			s.op(history.Op{Read: &history.Read{Position: uint64(len(s.log))}})
		}
	}
	return s
}

// decide adds a call with one try, and its event if it has committed.
func (s *story) decide(call history.Call, result history.Result, state string) *history.Op {
	d := &history.Decision{Language: "go", Call: call, Return: history.Return{Result: result, State: strings.Fields(state)}}
	s.op(history.Op{Workload: decisionsWorkload, Decision: d})
	op := &s.h.Ops[len(s.h.Ops)-1]
	d.Tries = []history.Try{{At: op.Start, State: d.State}}
	if result == history.Committed || result == history.Unresolved {
		d.Tries[0].Events = []history.Event{entry(ledgerA, "c.0")}
	}
	if result == history.Committed {
		d.Position = s.put(d.Tries[0].Events[0]).Position
	}
	return op
}

func (s *story) checkDecisions() Verdict {
	s.h.Nodes = []history.Node{{Name: "n1", Events: s.log}}
	return decisions.alone(&s.h)
}

// wantViolation requires exactly this violation, or none if it is empty.
func (s *story) wantViolation(t *testing.T, violation string) {
	t.Helper()
	v := s.checkDecisions()
	if violation == "" && !v.Valid || violation != "" && (!v.Broken() || v.Counts[violation] != 1 || len(v.Problems) != 1) {
		t.Errorf("got %q, want the violation %q", v.Problems, violation)
	}
}

var (
	oneStream  = history.Call{Streams: []string{ledgerA}}
	twoStreams = history.Call{Streams: []string{ledgerB, ledgerA}}
	byQuery    = history.Call{Tag: "account"}
	byRow      = history.Call{Streams: []string{ledgerA}, Row: "ledger-0"}
)

func TestDecisions_States(t *testing.T) {
	for _, tt := range []struct {
		changes             string
		call                history.Call
		before, after, torn string
	}{
		{"append", twoStreams, "a.0 a.1 a.2", "a.0 a.1 a.2 b.0 b.1", "a.0 a.1 a.2 b.0"},
		{"append", oneStream, "a.0 a.1", "a.0 a.1 b.0", "a.0 b.0 a.1"},
		{"erase", byQuery, "a.0 a.1 a.2", "erased:a.0 a.1 erased:a.2", "a.0 a.1 erased:a.2"},
		{"delete", byQuery, "a.0 a.1 a.2", "a.2", "a.0 a.2"},
		{"truncate", oneStream, "a.0 a.1", "a.1", ""},
		{"upcast", twoStreams, "a.0 a.1 a.2", "a.0+ a.1+ a.2+", "a.0 a.1 a.2+"},
		{"erase", byRow, "a.0 a.1", "a.1", "erased:a.0 a.1"},
		{"delete", byRow, "a.0 a.1", "", "a.1"},
		{"truncate upcast", byRow, "a.0 a.1", "a.0 a.1+", "a.0"},
		{"truncate erase", byRow, "a.0 a.1", "a.1", "a.0"},
	} {
		for _, result := range []history.Result{history.Committed, history.Rejected, history.Empty, history.Loaded} {
			t.Run(tt.changes+"/"+string(result), func(t *testing.T) {
				violation, concurrent := "saw an impossible state", ""
				if result == history.Committed {
					violation, concurrent = "committed on another state", "committed on another state"
				}
				for _, c := range []struct{ observe, state, want string }{
					{"", tt.after, ""}, {"", tt.before, concurrent}, {"", tt.torn, violation}, {" observe", tt.before, violation},
				} {
					s := ledgerStory(tt.changes + c.observe)
					s.decide(tt.call, result, c.state)
					s.wantViolation(t, c.want)
				}
			})
		}
	}
}

func TestDecisions_FutureState(t *testing.T) {
	s := ledgerStory("")
	s.decide(oneStream, history.Loaded, "a.0 a.1 c.0")
	s.decide(oneStream, history.Committed, "a.0 a.1")
	s.wantViolation(t, "saw an impossible state")
}

func TestDecisions_FailOnErased(t *testing.T) {
	for changes, want := range map[string]string{"erase delete": "", "": "saw an impossible state", "erase delete observe": "saw an impossible state"} {
		s := ledgerStory(changes)
		s.decide(oneStream, history.SawErased, "").Decision.Position = 2
		s.wantViolation(t, want)
	}
}

func TestDecisions_DelayedAttemptCommitsToo(t *testing.T) {
	s := ledgerStory("")
	d := s.decide(history.Call{Streams: []string{ledgerB}}, history.Committed, "a.2").Decision
	d.Tries = slices.Insert(d.Tries, 0, history.Try{State: d.State, Events: []history.Event{entry(ledgerA, "late.0")}})
	s.wantViolation(t, "")
	s.put(entry(ledgerA, "late.0"))
	s.wantViolation(t, "committed twice")
}

func TestDecisions_MisreportedOutcomes(t *testing.T) {
	for name, spoil := range map[string]func(*story, *history.Decision){
		"failure that commits":   func(_ *story, d *history.Decision) { d.Result = history.NotWritten },
		"rejection that commits": func(_ *story, d *history.Decision) { d.Result = history.Rejected },
		"lost commit":            func(s *story, _ *history.Decision) { s.log = s.log[:5] },
		"dropped events":         func(s *story, d *history.Decision) { s.log, d.Result = s.log[:5], history.Empty },
		"crash":                  func(s *story, d *history.Decision) { s.log, d.Result, d.Error = s.log[:5], history.Crashed, "panic" },
		"wrong position":         func(_ *story, d *history.Decision) { d.Position-- },
		"wrong state":            func(_ *story, d *history.Decision) { d.State = nil },
		"missing settlement":     func(_ *story, d *history.Decision) { d.Settles = true },
		"ignored FailOnErased":   func(_ *story, d *history.Decision) { d.FailOnErased = true },
		"partial append": func(_ *story, d *history.Decision) {
			d.Tries[0].Events, d.Position = append(d.Tries[0].Events, entry(ledgerA, "c.1")), d.Position+1
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := ledgerStory("erase")
			d := s.decide(oneStream, history.Committed, "erased:a.0 a.1").Decision
			s.wantViolation(t, "")
			spoil(s, d)
			s.wantViolation(t, "misreported the outcome")
		})
	}
}

func TestDecisions_UnknownOutcomes(t *testing.T) {
	const knowable = "could have learned the outcome"
	for _, tt := range []struct {
		name, response string
		took           time.Duration
		want           string
	}{
		{"conflicts", "condition-failed", history.DecisionRetryFor, knowable},
		{"successes", history.Accepted, history.DecisionRetryFor, knowable},
		{"guard", "guard-failed", history.DecisionRetryFor, ""},
		{"outage", "no-leader", history.DecisionRetryFor, ""},
		{"gave up early", "no-leader", time.Second, knowable},
		{"every attempt may have timed out", history.Accepted, 8 * history.DecisionAttemptTimeout, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := ledgerStory("")
			op := s.decide(oneStream, history.Unresolved, "a.0 a.1")
			op.End, op.Decision.Tries[0].Responses = op.Start+tt.took, slices.Repeat([]string{tt.response}, 8)
			s.wantViolation(t, tt.want)
		})
	}
}

func TestDecisions_ReportsWhatWasNotExercised(t *testing.T) {
	s := ledgerStory("erase observe truncate")
	s.h.Workloads = []string{decisionsWorkload}
	s.decide(oneStream, history.Committed, "a.1").Decision.Faults = []string{history.LostResponse}
	v := s.checkDecisions()
	if !v.Undecided || len(v.Problems) != len(history.Languages)+1 {
		t.Fatalf("got %q, want an undecided verdict for each client, and one for the holds", v.Problems)
	}
	for name, exercised := range map[string]bool{
		"one stream": true, byTruncation: true, history.LostResponse: true, "query": false, byErasure: false, history.DelayedRequest: false,
	} {
		if strings.Contains(v.Problems[0], name) == exercised || !strings.Contains(v.Problems[1], name) {
			t.Errorf("%s: got %q, want exercised = %t for Go and false for Python", name, v.Problems, exercised)
		}
	}
}
