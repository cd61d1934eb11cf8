package check

import (
	"strings"
	"testing"

	"cairn/jepsen-lite/history"
)

func TestSessions(t *testing.T) {
	read := func(position uint64) history.Op {
		return history.Op{Outcome: history.OK, Read: &history.Read{Position: position}}
	}
	conflict := func(version uint64) history.Op {
		conditions := []history.Condition{{Stream: "a", Version: version}}
		return history.Op{Outcome: history.Refused, Code: conditionFailed, Append: &history.Append{Conditions: conditions}}
	}
	appended := history.Op{Outcome: history.OK, Append: &history.Append{Last: 3}}
	deleted := history.Op{Outcome: history.OK, Delete: &history.Delete{Stream: "a", Events: 2, First: 3}}
	missingRow := history.Op{Outcome: history.OK, State: &history.StateRead{Missing: true, AsOf: 4}}
	otherClient := appended
	otherClient.Client = 2
	for name, test := range map[string]struct {
		first history.Op
		least uint64 // the lowest valid position of the next read
		rule  string
	}{
		"append":                   {appended, 3, "read-your-writes"},
		"deletion":                 {deleted, 4, "read-your-writes"},
		"conflict with an append":  {conflict(1), 3, "read-your-writes"},
		"conflict with a deletion": {conflict(2), 4, "read-your-writes"},
		"read":                     {read(3), 3, "monotonic reads"},
		"missing row":              {missingRow, 4, "monotonic reads"},
		"another session":          {otherClient, 1, ""},
	} {
		for position := uint64(1); position <= 4; position++ {
			ops := []history.Op{test.first, read(position)}
			for i := range ops {
				ops[i].Workload = sessionWorkload
			}
			// Stream a has events at positions 2 and 3, and is deleted at 4.
			v := &evidence{h: &history.History{Ops: ops, Nodes: []history.Node{{}}}, byStream: map[string][]int{"a": {1, 2}}}
			v.deleted = []uint64{0, 4, 4, 0}
			want := ""
			if position < test.least {
				want = test.rule
			}
			got, _, _ := strings.Cut(strings.Join(sessions.run(v, Options{}).Problems, "\n"), ":")
			if got != want {
				t.Errorf("%s, then a read at %d: violated rule = %q, want %q", name, position, got, want)
			}
		}
	}
}
