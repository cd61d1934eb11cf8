package check

import (
	"strings"
	"testing"

	"cairn/jepsen-lite/history"
)

func TestRestore(t *testing.T) {
	const whole = "Begun Charged Waited Sleeping Waited Shipped Begun Charged Ended"
	for _, test := range []struct{ name, first, again, want string }{
		{"the same keys", whole, "Begun Charged Waited Sleeping Waited Restored Shipped Begun Thanked Charged Ended", ""},
		{"another key", strings.Replace(whole, "Begun Charged Ended", "Begun Charged:key Ended", 1), "Begun Charged Waited Sleeping Waited Restored Shipped Begun Charged Ended", `Charged of order:7 had the key "chance" at position 11, and after the restore "`},
		{"a process that does not go on", whole, "Begun Charged Waited Sleeping Waited Restored Shipped Begun", "invalid step sequence"},
		{"a step from before the moment again", whole, "Begun Charged Restored Charged Waited Sleeping Waited Shipped Begun Charged Ended", "invalid step sequence"},
		{"a restore of everything", whole, whole + " Restored", "no step was repeated"},
		{"no restore", whole, whole, "has no event of the type"},
	} {
		t.Run(test.name, func(t *testing.T) {
			paid := []history.Event{{Stream: "order-7", Type: "Paid"}}
			h := &history.History{Nodes: []history.Node{{Events: orderLog(t, paid, test.first, `{"heard":3}`)}}, Restored: orderLog(t, paid, test.again, `{"heard":3}`)}
			v := restore.run(newEvidence(h), Options{})
			if problems := strings.Join(v.Problems, "\n"); v.Valid != (test.want == "") || !strings.Contains(problems, test.want) {
				t.Errorf("valid: %v, %s, want %q", v.Valid, problems, test.want)
			}
			if want := "2 steps repeated after position 8; 1 order finished"; v.Valid && v.Detail != want {
				t.Errorf("got %q, want %q", v.Detail, want)
			}
		})
	}
}
