package check

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/history"
)

// The process workload runs a workflow per order, which charges, waits for a payment, and then ships or refunds. The
// checker joins the event types of each workflow into a string, such as "Begun Charged Waiting Waited Refunded Ended ",
// and matches it against a regular expression. It then checks keys and times. ordersstopped.go covers the orders that an
// operator has stopped.

var orders = checker{
	"orders",
	"Despite worker crashes and code upgrades, each workflow records each step once, with an idempotency key that survives restores, receives the first event that it waits for, honours its deadlines, and finishes. None needs intervention unless an operator stopped it. After a cancellation no new step starts and the charge is refunded. After termination nothing runs.",
	checkOrders,
}

// These constants must match the process workload.
const (
	orderGroup = "fulfil"        // name of the process definition
	orderWait  = 2 * time.Second // timeout for the payment
	orderPause = time.Second     // sleep between payment and shipment
)

// wholeOrder matches the event sequence of a completed order. Sleeping is a Waiting with no event types. Newer workflow
// versions also run addedSteps, at whichever point they take over.
var wholeOrder = regexp.MustCompile(`^Begun Charged( Waiting)* Waited (Refunded|(Sleeping )*Waited Shipped Begun Charged) Ended $`)

var addedSteps = []string{"Checked", "Thanked"}

// order is the workflow instance for one order.
type order struct {
	placed *history.Event
	events []*history.Event // events of the workflow's own stream
	heard  []*history.Event // events that it could wait for, and wake-ups

	cancelled, ended *history.Event // the first cancel and end commands, or nil
}

func checkOrders(v *evidence, _ Options, verdict *Verdict) {
	all := findOrders(v.log, verdict)
	for tag, o := range all {
		o.check(v.h, tag, v.h.WorkDone, verdict)
	}
	checkCommands(v.h, all, verdict)
	verdict.Detail = fmt.Sprintf("%s finished, %d of them shipped", count(int(verdict.Counts["ended"]), "order"), verdict.Counts["shipped"])
	stopped := verdict.Counts["stopped"]
	if stopped > 0 {
		verdict.Detail += fmt.Sprintf("; operators cancelled or terminated %d more", stopped)
	}
}

// findOrders returns the workflows in a log, by tag, and reports those that need intervention.
func findOrders(log []history.Event, verdict *Verdict) map[string]*order {
	byTag := map[string]*order{}
	defined := false
	for i := range log {
		e := &log[i]
		switch {
		case e.Stream == event.StreamGroups && e.Type == event.TypeGroupDefined:
			var body event.GroupDefined
			defined = defined || json.Unmarshal(e.Data, &body) == nil && body.Name == orderGroup
		case e.Stream == event.StreamGroupPrefix+orderGroup && e.Type == event.TypeSettled:
			var body event.Settled
			verdict.decode(e, &body)
			for _, r := range body.Results {
				o := byTag[r.Key]
				stuck := r.Result == event.ResultPark || r.Result == event.ResultExpired
				if stuck && (o == nil || !o.isStopped()) {
					verdict.problem("the process of %s needs intervention after the event at position %d; the reason is near position %d", r.Key, r.Position, e.Position)
				}
			}
		case isTold(e) && byTag[e.Tags[0]] != nil:
			byTag[e.Tags[0]].takeTold(e)
		case own(e.Stream) || len(e.Tags) != 1:
		case e.Type == "OrderPlaced" && defined && byTag[e.Tags[0]] == nil:
			byTag[e.Tags[0]] = &order{placed: e}
		case byTag[e.Tags[0]] == nil:
		case strings.HasPrefix(e.Stream, orderGroup+"-"):
			byTag[e.Tags[0]].events = append(byTag[e.Tags[0]].events, e)
		default:
			byTag[e.Tags[0]].heard = append(byTag[e.Tags[0]].heard, e)
		}
	}
	return byTag
}

// steps returns the events of the steps of a type.
func (o *order) steps(typ string) []*history.Event {
	return slices.DeleteFunc(slices.Clone(o.events), func(e *history.Event) bool { return e.Type != typ })
}

// wait is a completed wait of a workflow.
type wait struct {
	waiting *history.Event // the first Waiting event; nil if it never blocked, or the worker crashed after setting the timer
	waited  *history.Event
}

// check verifies the steps of one order. mustEnd means that the workers were drained, so the order must be complete.
func (o *order) check(h *history.History, tag string, mustEnd bool, verdict *Verdict) {
	sequence := ""
	added := map[string]int{}
	var waits []wait
	var waiting *history.Event
	for _, e := range o.events {
		name := strings.TrimPrefix(e.Type, orderGroup+".")
		switch {
		case slices.Contains(addedSteps, name):
			added[name]++
			continue
		case name == "Started" && o.isStopped():
			continue
		case name == "Waiting" && waiting == nil:
			waiting = e
		case name == "Waited":
			waits = append(waits, wait{waiting, e})
			waiting = nil
		}
		if name == "Waiting" && bytes.Contains(e.Data, []byte(`"for":[]`)) {
			name = "Sleeping"
		}
		sequence += name + " "
	}

	ended := strings.HasSuffix(sequence, "Ended ")
	checked := added["Checked"]
	validSequence := wholeOrder
	if o.isStopped() {
		validSequence = stoppedOrder
	}
	hasRepeatedStep := checked > 1 || added["Thanked"] > 1
	if (ended || mustEnd) && !validSequence.MatchString(sequence) || hasRepeatedStep {
		verdict.problem("the process of %s, placed at position %d, has an invalid step sequence (checked %d times, thanked %d times): %s", tag, o.placed.Position, checked, added["Thanked"], sequence)
		return
	}
	o.checkKeys(tag, verdict)
	if !ended {
		return
	}
	if o.isStopped() {
		o.checkUndone(tag, sequence, verdict)
		return
	}
	verdict.Counts["ended"]++
	if strings.Contains(sequence, "Shipped") {
		verdict.Counts["shipped"]++
	}
	o.checkWait(tag, sequence, waits[0], verdict)
	for _, sleep := range waits[1:] {
		sleep.checkTime(tag, sleep.waited, verdict)
	}

	// Clock faults make the log's time stall or jump, so durations cannot be checked.
	if !slices.ContainsFunc(h.Faults, func(f history.Fault) bool { return f.Nemesis == "clock" }) {
		o.checkDurations(tag, verdict)
	}
}

// checkDurations checks that no sleep or wait was skipped, using only the times of steps and received events. It
// accepts half the expected duration, because a machine's clock may be adjusted in between.
func (o *order) checkDurations(tag string, verdict *Verdict) {
	indexHeardBefore := func(step *history.Event, typ string) int {
		return slices.IndexFunc(o.heard, func(e *history.Event) bool { return e.Type == typ && e.Position < step.Position })
	}
	requireGap := func(from, step *history.Event, least time.Duration) {
		took := time.Duration(step.Time - from.Time)
		if took < least/2 {
			verdict.problem("%s of %s, at position %d, came %v after %s, and the process had to wait for %v", step.Type, tag, step.Position, took, from.Type, least)
		}
	}

	for _, shipped := range o.steps("Shipped") {
		paid := indexHeardBefore(shipped, "Paid")
		if paid >= 0 {
			requireGap(o.heard[paid], shipped, orderPause)
		} else {
			verdict.problem("%s was shipped at position %d, before it was paid", tag, shipped.Position)
		}
	}

	for _, refunded := range o.steps("Refunded") {
		if indexHeardBefore(refunded, "Cancelled") < 0 {
			requireGap(o.placed, refunded, orderWait)
		}
	}
}

// checkKeys checks that each step's idempotency key derives from the stream and ID of the event that started the
// workflow. Keys based on positions or randomness would change after a restore. The workload's steps return their keys.
func (o *order) checkKeys(tag string, verdict *Verdict) {
	begun := o.placed
	for i, e := range o.events {
		restarts := i > 0 && e.Type == orderGroup+".Begun"
		if strings.HasPrefix(e.Type, orderGroup+".") && !restarts {
			continue
		}
		key := client.ReactionID(&event.Event{Stream: begun.Stream, ID: begun.ID}, orderGroup+"/"+e.Type, 0)
		if e.ID != key || !restarts && string(e.Data) != strconv.Quote(key) {
			verdict.problem("%s of %s, at position %d, has the id %s and the data %s, and its key must be %s", e.Type, tag, e.Position, e.ID, e.Data, key)
			return
		}
		if restarts {
			begun = e
		}
	}
}

// checkWait checks what the wait for the payment has returned.
func (o *order) checkWait(tag, sequence string, w wait, verdict *Verdict) {
	waited := w.waited
	var result struct{ Heard uint64 }
	if !verdict.decode(waited, &result) {
		return
	}
	// The first matching event in the log wins. The old workflow version does not subscribe to cancellations.
	first := slices.IndexFunc(o.heard, func(e *history.Event) bool {
		return e.Position == result.Heard || e.Type == "Paid" || e.ID == waited.ID
	})
	if first < 0 {
		verdict.problem("%s received position %d, which is not one of its events", tag, result.Heard)
		return
	}

	winner := o.heard[first]
	timedOut := winner.ID == waited.ID
	switch {
	case timedOut != (result.Heard == 0) || !timedOut && winner.Position != result.Heard:
		verdict.problem("%s received position %d, but the event at position %d came first", tag, result.Heard, winner.Position)
	case strings.Contains(sequence, "Shipped") != (winner.Type == "Paid"):
		verdict.problem("%s received %s, but ran these steps: %s", tag, winner.Type, sequence)
	case timedOut:
		w.checkTime(tag, winner, verdict)
	}
}

// checkTime checks that the timeout event was not appended before the wait's deadline.
func (w wait) checkTime(tag string, timeout *history.Event, verdict *Verdict) {
	if w.waiting == nil {
		return
	}
	var until struct{ Until time.Time }
	if err := json.Unmarshal(w.waiting.Data, &until); err != nil || timeout.Time < until.Until.UnixNano() {
		verdict.problem("%s had the deadline %v, but timed out at %v %v", tag, until.Until, time.Unix(0, timeout.Time).UTC(), err)
	}
}
