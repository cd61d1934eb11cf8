package check

import (
	"strings"
	"testing"
	"time"

	"cairn/jepsen-lite/history"
)

// An operator's command to stop an order's workflow returns at time 10. In each event sequence, * marks the event that records
// the command.
func TestOrders_Stopped(t *testing.T) {
	step := func(typ string, run int, worker time.Duration) history.Op {
		return history.Op{Start: 20, Outcome: history.OK, Process: &history.Process{Tag: "order:7", Step: typ, Run: run, Worker: worker}}
	}
	const before, after = 5, 15
	for _, test := range []struct {
		name, want, command, story string
		steps                      []history.Op
	}{
		{"cancelled", "", "cancel", "Begun Charged Waiting * Refunded Ended", []history.Op{step("Refunded", 1, after)}},
		{"cancelled in a step", "", "cancel", "Begun * Charged Refunded Ended", []history.Op{step("Charged", 1, before), step("Charged", 2, before)}},
		{"cancelled before it began", "", "cancel", "Begun * Ended", nil},
		{"ended", "", "end", "Begun Charged Waiting *", []history.Op{step("Checked", 1, before)}},
		{"no refund", "its refunds do not match its charges", "cancel", "Begun Charged Waiting * Ended", nil},
		{"a refund without a charge", "its refunds do not match its charges", "cancel", "Begun * Refunded Ended", nil},
		{"no end", "invalid step sequence", "cancel", "Begun Charged Waiting *", nil},
		{"two steps are stored", "and then did Charged and Checked", "cancel", "Begun * Charged Checked Refunded Ended", nil},
		{"two steps begin", "began the step Checked", "cancel", "Begun * Charged Refunded Ended", []history.Op{step("Charged", 1, before), step("Checked", 1, before)}},
		{"a later worker begins a step", "began the step Charged", "cancel", "Begun * Ended", []history.Op{step("Charged", 1, after)}},
		{"a refund begins after the end", "began the step Refunded", "end", "Begun Charged *", []history.Op{step("Refunded", 1, after)}},
		{"a step is stored after the end", "invalid step sequence", "end", "Begun * Charged", nil},
		{"a command is lost", "the log has no such command", "end", "Begun Charged Waiting", nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			log := orderLog(t, nil, strings.ReplaceAll(test.story, "*", "Told"), "")
			for i := range log {
				if e := &log[i]; e.Type == "fulfil.Told" {
					if e.Type, e.Tags = "fulfil.Ended", append(e.Tags, "told-by:person"); test.command == "cancel" {
						e.Stream, e.Type, e.Data = "fulfil", "fulfil.Woken", []byte(`{"cancel":"no"}`)
					}
				}
			}
			ops := append(test.steps, history.Op{End: 10, Outcome: history.OK, Process: &history.Process{Tag: "order:7", Command: test.command}})
			v := orders.run(newEvidence(&history.History{WorkDone: true, Ops: ops, Nodes: []history.Node{{Name: "n1", Events: log}}}), Options{})
			if problems := strings.Join(v.Problems, "\n"); v.Valid != (test.want == "") || !strings.Contains(problems, test.want) {
				t.Errorf("valid: %v, %s, want %q", v.Valid, problems, test.want)
			}
		})
	}
}
