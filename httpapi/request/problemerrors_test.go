package request

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/cluster"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	eventlog "cairn/log"
	"cairn/proof"
)

// The codes no-leader, overloaded and timeout guarantee that nothing was written, so an unknown outcome must never map to them.
func TestNodeProblem(t *testing.T) {
	damaged := &eventlog.CorruptError{File: "x.seg", Offset: 7, Reason: "crc"}
	for _, tt := range []struct {
		err  error
		code Code // "" if the error has no mapping
	}{
		{eventlog.ErrNotFound, api.CodeNotFound},
		{fmt.Errorf("remove: %w", cluster.ErrUnknownMember), api.CodeNotFound},
		{fmt.Errorf("remove: %w", cluster.ErrLastVoter), api.CodeClusterConflict},
		{fmt.Errorf("remove: %w", cluster.ErrNoQuorum), api.CodeClusterConflict},
		{fmt.Errorf("size: %w", cluster.ErrNotPossible), api.CodeClusterConflict},
		{cluster.ErrNoLeader, api.CodeNoLeader},
		{cluster.ErrOverloaded, api.CodeOverloaded},
		{cluster.ErrTimeout, api.CodeTimeout},
		{cluster.ErrClosed, api.CodeOverloaded},
		{fsm.ErrClosed, api.CodeOverloaded},
		{fmt.Errorf("read: %w", damaged), api.CodeCorrupt},
		{fsm.Refusal(&event.Outcome{Code: event.NotNow, Reason: "busy"}), api.CodeOverloaded},
		{&proof.ChangedError{Size: 7}, api.CodeCorrupt},
		{fsm.Refusal(&event.Outcome{Code: event.Refused, Reason: "there are too many"}), api.CodeInvalidRequest},
		{fsm.Refusal(&event.Outcome{Code: event.Accepted}), ""},
		{&index.CorruptError{Reason: "x"}, api.CodeCorrupt},
		{rows.ErrStateTooLarge, api.CodeTooLarge},
		{rows.ErrDeletedPast, api.CodeNotFound},
		{fmt.Errorf("%w (%w)", rows.ErrErasedRow, context.DeadlineExceeded), api.CodeTimeout},
		{fmt.Errorf("row: %w", projection.ErrRow), api.CodeCorrupt},
		{&cluster.UnknownError{Cause: cluster.ErrNoLeader}, ""},
		{&cluster.UnknownError{Cause: fsm.ErrClosed}, ""},
		{&cluster.UnknownError{Cause: damaged}, ""},
		{context.DeadlineExceeded, ""},
		{errors.New("anything"), ""},
	} {
		var got Code
		if p := NodeProblem(tt.err); p != nil {
			got = p.Code
		}
		if got != tt.code {
			t.Errorf("nodeProblem(%v) = %q, want %q", tt.err, got, tt.code)
		}
	}
	if got := fsm.Refusal(&event.Outcome{Code: event.NotNow, Reason: "busy"}).Error(); got != "busy; try again" {
		t.Errorf("a refusal that does not last reads %q", got)
	}
	if p := NodeProblem(rows.ErrErasedRow); !strings.Contains(p.Detail, "computed again") {
		t.Errorf("a row that takes long after an erasure: %v", p)
	}
	if p := NodeProblem(damaged); string(p.Extra) != `,"file":"x.seg","offset":7` {
		t.Errorf("damage is %s", p.Extra)
	}
}
