package check

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/jepsen-lite/history"
)

// stoppedOrder is what an order does that a person has cancelled or ended: the beginning of a wholeOrder, and an end. The person's end may
// come right after its own.
var stoppedOrder = regexp.MustCompile(`^Begun (Charged (Waiting )*(Waited (Sleeping )*(Waited (Shipped (Begun (Charged )?)?)?)?)?)?(Refunded )?(Ended )+$`)

// isTold reports whether a command has appended an event.
func isTold(e *history.Event) bool { return len(e.Tags) == 2 && e.Tags[1] == "told-by:person" }

func (o *order) isStopped() bool { return o.cancelled != nil || o.ended != nil }

// takeTold notes the event of a command.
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

// checkUndone checks the end of an order that was stopped. A restart leaves nothing to undo.
func (o *order) checkUndone(tag, story string, verdict *Verdict) {
	verdict.Counts["stopped"]++
	owes := strings.Contains(story, "Charged") && !strings.Contains(story, "Shipped Begun")
	if refunded := strings.Contains(story, "Refunded"); refunded && !owes || !refunded && owes && o.ended == nil {
		verdict.problem("%s was stopped, and has not refunded just what it had charged: %s", tag, story)
	}
}

// checkCommands checks that each command which was acknowledged is in the log, and that workers have obeyed it.
func checkCommands(h *history.History, all map[string]*order, verdict *Verdict) {
	steps := map[string][]*history.Op{}
	for i := range h.Ops {
		if op := &h.Ops[i]; op.Process != nil && op.Process.Step != "" {
			steps[op.Process.Tag] = append(steps[op.Process.Tag], op)
		}
	}
	for i := range h.Ops {
		op := &h.Ops[i]
		told := op.Process
		if told == nil || told.Command == "" || op.Outcome != history.OK {
			continue
		}
		o := all[told.Tag]
		switch cancels := told.Command == api.CommandCancel; {
		case strings.Contains(told.Answer, "has failed already"): // so nothing was appended
		case o == nil || cancels && o.cancelled == nil || !cancels && o.ended == nil:
			verdict.problem("operation %d was answered that %s %s, and the log has no such command", op.ID, told.Tag, told.Answer)
		case strings.Contains(told.Answer, "upgrade is not complete"): // older nodes let it go on
		default:
			checkObeyed(op, steps[told.Tag], verdict)
			if cancels {
				o.checkStored(told.Tag, verdict)
			}
		}
	}
}

// checkObeyed checks the steps that began after the answer to a command. A call of the function may have been allowed one before.
func checkObeyed(command *history.Op, steps []*history.Op, verdict *Verdict) {
	late := map[int]bool{} // by run
	for _, op := range steps {
		s := op.Process
		if op.Start <= command.End || s.Step == "Refunded" && command.Process.Command == api.CommandCancel {
			continue
		}
		if s.Worker > command.End || late[s.Run] {
			verdict.problem("operation %d began the step %s, after operation %d was answered that %s %s", op.ID, s.Step, command.ID, s.Tag, command.Process.Answer)
		}
		late[s.Run] = true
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
