package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"cairn/client"
	eventlog "cairn/log"
)

// Each error is reported on one line, with advice on what to do next.
func TestReport(t *testing.T) {
	problem := func(code string, status int) *client.Problem {
		return &client.Problem{Code: code, Status: status, Detail: "details", Node: "node-1"}
	}
	tests := []struct {
		err  error
		code int
		want string
	}{
		{nil, 0, ""},
		{errors.New("two\nlines \x1b[31m"), 1, `cairn: two lines \u001b[31m`},
		{problem(client.CodeConditionFailed, 412), 3, "cairn: conflict: details; reread the stream before you retry"},
		{problem(client.CodeIDReused, 409), 3, "cairn: conflict: details; choose another id for a new event"},
		{&client.Problem{Code: client.CodeGuardFailed, Status: 409, Projection: "account", Key: "account-42", Guard: "state.balance >= 0", Message: "insufficient funds"}, 3,
			"cairn: rejected by projection account for account-42: insufficient funds (not true: state.balance >= 0)"},
		{fmt.Errorf("line 3: %w", problem(client.CodeInvalidEvent, 400)), 1, "cairn: line 3: details"},
		{problem(client.CodeLogChanged, 409), 1, "cairn: details; start again with --from-start"},
		{&client.Problem{Code: client.CodeLogChanged, Detail: "details", CommonPosition: 12}, 1,
			"cairn: details; continue with --after 12 if you can undo everything after that position, or start again with --from-start"},
		{problem("", 418), 1, "cairn: node-1 responded with status 418: details; it may not be a Cairn node"},
		{&client.UnavailableError{Err: problem(client.CodeNoLeader, 503)}, 1,
			"cairn: nothing was written: details"},
		{&client.UnavailableError{Err: &client.Problem{Code: client.CodeNoLeader, Detail: "no leader: context deadline exceeded"}}, 1, "cairn: nothing was written: " + NoLeader},
		{&timeoutError{outage: outageOf(&client.Cluster{Leader: "a", Reason: "superseded"}), err: context.DeadlineExceeded}, 1, "cairn: superseded"},
		{&unreachableError{context: "shop", err: &client.UnavailableError{Err: problem(client.CodeNoLeader, 503)}}, 1, "cairn: node node-1 can't serve requests: details"},
		{&client.UnavailableError{Err: &client.Problem{Code: client.CodeNoLeader, Detail: "this restored log waits"}}, 1, "cairn: nothing was written: this restored log waits"},
		{&client.UnavailableError{Err: problem(client.CodeOverloaded, 503)}, 1, "cairn: nothing was written: details; try again later"},
		{problem(client.CodeDiskFull, 507), 1, "cairn: disk full: details"},
		{&client.UnavailableError{Err: problem(client.CodeDiskFull, 507)}, 1, "cairn: disk full: details"},
		{&client.UnavailableError{Err: errors.New("EOF")}, 1, "cairn: no node could serve this request (EOF); see 'cairn cluster status'"},
		{&client.UnknownError{IDs: []string{"x"}, Err: problem(client.CodeOutcomeUnknown, 504)}, 1,
			"cairn: it is unknown whether this was written (details); repeat it with --id x: it is not appended twice"},
		{&client.UnknownError{IDs: []string{"x", "y"}, Err: errors.New("EOF")}, 1,
			"cairn: it is unknown whether this was written (EOF); repeat it with the same ids: events that exist are not appended again"},
		{&client.UnavailableError{Err: context.Canceled}, 1, "cairn: interrupted"},
		{&timeoutError{after: time.Second, err: context.DeadlineExceeded}, 1, "cairn: no response within 1s; allow more time with --timeout, or see 'cairn cluster status'"},
		{&timeoutError{after: time.Second, err: &client.UnavailableError{Err: fmt.Errorf("%w, while: %w", context.DeadlineExceeded, problem(client.CodeNoLeader, 503))}}, 1,
			"cairn: nothing was written: details"},
		{fmt.Errorf("segment version 2: %w", eventlog.ErrFormat), 1,
			"cairn: segment version 2: written by a newer version of Cairn; use that version"},
		{fmt.Errorf("write /dev/stdout: %w", syscall.ENOSPC), 1, "cairn: write /dev/stdout: no space left on device; free some space, and start again"},
		{&ReportedError{problem(client.CodeConditionFailed, 412)}, 3, ""},
		{&PartialError{Done: "import ended after line 7", Err: &client.UnknownError{Err: errors.New("EOF")}, Next: "repeat it"}, 1,
			"cairn: import ended after line 7 (some of the following lines may have been appended, too: EOF); repeat it"},
		{&PartialError{Done: "export ended after 7 events", Err: context.Canceled, Next: "go on"}, 1, "cairn: export ended after 7 events (interrupted); go on"},
	}
	for _, test := range tests {
		var out bytes.Buffer
		code := Report(test.err, &out)
		if test.want != "" {
			test.want += "\n"
		}
		if code != test.code || out.String() != test.want {
			t.Errorf("exit %d, want %d\ngot  %swant %s", code, test.code, out.String(), test.want)
		}
	}
}

// The error names the flag that grants the missing permission.
func TestExplain_MissingPermission(t *testing.T) {
	for right, want := range map[string]string{"projection orders": "--projection 'orders'", "read order-*": "--read 'order-*'", "backup": "--backup", "admin": "--admin"} {
		p := &client.Problem{Status: http.StatusForbidden, Code: client.CodeForbidden, Detail: "it lacks a right", Right: right}
		if got := explainProblem(p, p); !strings.HasSuffix(got, "with "+want) {
			t.Errorf("%s: %s", right, got)
		}
	}
}
