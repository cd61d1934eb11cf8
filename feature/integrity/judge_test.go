package integrity

import "testing"

func TestJudge(t *testing.T) {
	say := func(root string, program uint32) opinion {
		return opinion{Root: []byte(root), Program: program, server: root}
	}
	rows := func(o opinion, sum uint32) opinion { o.Rows = &sum; return o }
	reduced := func(o opinion, sum uint32) opinion { o.RowsWithoutCadence = &sum; return o }
	a, b, c := say("a", 3), say("b", 3), say("c", 3)
	for name, test := range map[string]struct {
		said   []opinion
		voters int
		votes  bool
		right  string // the correct root; empty if this node is correct or there is no verdict
		enough bool
	}{
		"all the same":                         {[]opinion{a, a, a}, 3, true, "", true},
		"this one differs":                     {[]opinion{a, b, b}, 3, true, "b", true},
		"another one differs":                  {[]opinion{a, a, b}, 3, true, "", true},
		"all differ":                           {[]opinion{a, b, c}, 3, true, "", false},
		"one other is no majority":             {[]opinion{a, b}, 3, true, "", false},
		"two nodes can't tell":                 {[]opinion{a, b}, 2, true, "", false},
		"alone":                                {[]opinion{a}, 1, true, "", true},
		"without a vote":                       {[]opinion{a, b, b}, 3, false, "b", true},
		"without a vote, alone with a voter":   {[]opinion{a, a, b, b}, 3, false, "b", true},
		"other rows":                           {[]opinion{rows(a, 1), rows(a, 2), rows(a, 2)}, 3, true, "a", true},
		"other rows without their cadence":     {[]opinion{reduced(a, 1), reduced(a, 2), reduced(a, 2)}, 3, true, "a", true},
		"old programs sum the cadence too":     {[]opinion{reduced(say("a", 4), 1), rows(a, 2), rows(a, 2)}, 3, true, "", true},
		"rows that nobody knows":               {[]opinion{rows(a, 1), a, a}, 3, true, "", true},
		"a new program differs from the old":   {[]opinion{say("a", 4), say("a", 4), b}, 3, true, "b", true},
		"an old program differs from the new":  {[]opinion{b, say("a", 4), say("a", 4)}, 3, true, "", true},
		"a new program, and the old ones part": {[]opinion{say("a", 4), b, c}, 3, true, "", false},
	} {
		right, enough := judge(test.said, test.voters, test.votes)
		if got := right != nil; got != (test.right != "") || got && string(right.Root) != test.right || enough != test.enough {
			t.Errorf("%s: %+v, %v", name, right, enough)
		}
	}
}
