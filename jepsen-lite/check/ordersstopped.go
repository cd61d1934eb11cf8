package check

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/jepsen-lite/history"
)

// stoppedOrder matches the events of an order that an operator cancelled or terminated: a prefix of wholeOrder, an
// optional refund, and Ended. The operator's Ended event may directly follow the workflow's own.
var stoppedOrder = regexp.MustCompile(`^Begun (Charged (Waiting )*(Waited (Sleeping )*(Waited (Shipped (Begun (Charged )?)?)?)?)?)?(Refunded )?(Ended )+$`)

// isTold reports whether e was appended by an operator command.
func isTold(e *history.Event) bool { return len(e.Tags) == 2 && e.Tags[1] == "told-by:person" }

func (o *order) isStopped() bool { return o.cancelled != nil || o.ended != nil }

// takeTold records the event of an operator command.
func (o *order) takeTold(e *history.Event) {
	if e.Stream != orderGroup {
		o.events = append(o.events, e)
	}
	switch {
	case e.Type == orderGroup+".Ended":
		o.ended = cmp.Or(o.ended, e)
	case e.Stream == orderGroup && strings.Contains(string(e.Data), `"cancel"`):
		o.cancelled = cmp.Or(o.cancelled, e)
	}
}

// checkUndone checks the compensation of a stopped order. A workflow that has restarted has nothing to compensate.
func (o *order) checkUndone(tag, sequence string, verdict *Verdict) {
	verdict.Counts["stopped"]++
	owesRefund := strings.Contains(sequence, "Charged") && !strings.Contains(sequence, "Shipped Begun")
	refunded := strings.Contains(sequence, "Refunded")
	extraRefund := refunded && !owesRefund
	missingRefund := !refunded && owesRefund && o.ended == nil
	if extraRefund || missingRefund {
		verdict.problem("%s was stopped, but its refunds do not match its charges: %s", tag, sequence)
	}
}

// checkCommands checks that each command which was acknowledged is in the log, and that workers have obeyed it.
func checkCommands(h *history.History, byTag map[string]*order, verdict *Verdict) {
	steps := map[string][]*history.Op{}
	for i := range h.Ops {
		op := &h.Ops[i]
		if op.Process != nil && op.Process.Step != "" {
			steps[op.Process.Tag] = append(steps[op.Process.Tag], op)
		}
	}

	for i := range h.Ops {
		op := &h.Ops[i]
		request := op.Process
		if request == nil || request.Command == "" || op.Outcome != history.OK {
			continue
		}
		o := byTag[request.Tag]
		cancels := request.Command == api.CommandCancel
		switch {
		case strings.Contains(request.Answer, "has failed already"): // so nothing was appended
		case o == nil || cancels && o.cancelled == nil || !cancels && o.ended == nil:
			verdict.problem("operation %d got the response that %s %s, but the log has no such command", op.ID, request.Tag, request.Answer)
		case strings.Contains(request.Answer, "upgrade is not complete"): // older nodes let the workflow continue
		default:
			checkObeyed(op, steps[request.Tag], verdict)
			if cancels {
				o.checkStored(request.Tag, verdict)
			}
		}
	}
}

// checkObeyed checks the steps that started after a command was acknowledged. Each run of the workflow function may
// start one, because that step may have been authorized earlier.
func checkObeyed(command *history.Op, steps []*history.Op, verdict *Verdict) {
	lateRuns := map[int]bool{} // runs that have started such a step
	for _, op := range steps {
		s := op.Process
		compensates := s.Step == "Refunded" && command.Process.Command == api.CommandCancel
		if op.Start <= command.End || compensates {
			continue
		}
		if s.Worker > command.End || lateRuns[s.Run] {
			verdict.problem("operation %d began the step %s, after operation %d got the response that %s %s", op.ID, s.Step, command.ID, s.Tag, command.Process.Answer)
		}
		lateRuns[s.Run] = true
	}
}

// checkStored checks that workers have stored at most one step after a cancellation, other than the refund.
func (o *order) checkStored(tag string, verdict *Verdict) {
	after := slices.DeleteFunc(slices.Clone(o.events), func(e *history.Event) bool {
		return e.Position < o.cancelled.Position || isTold(e) || e.Type == "Refunded" || strings.HasPrefix(e.Type, orderGroup+".")
	})
	if len(after) > 1 {
		verdict.problem("%s was cancelled at position %d, and then did %s and %s", tag, o.cancelled.Position, after[0].Type, after[1].Type)
	}
}
