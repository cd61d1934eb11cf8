package process

import (
	"cmp"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
)

// These two functions send the same report when the answer to a recorded wait arrives:
//
//	do("Authorised"); wait("approval")   a deploy has inserted a step, which must run
//	do("Paid")                           the code skips the wait, so the step must not run
//
// Only the rest of the function distinguishes them, so the node has it replayed in a dry run. The history of a dry run includes a
// placeholder result for the new step. No step runs, and no outcome is stored. If the function reaches the wait, the step was inserted.
//
// A new wait that would suspend the workflow before an answered one is checked in the same way.
//
// Strict replay needs no dry run, because its insertions are declared.
//
// Workers need no support for this. The request and the verdict are stored in Woken events. In a dry run, the value of `last` is the
// position of the request, so a node that does not know the request rejects the worker's reports as stale.

const (
	// maxPlaceholders limits a worker's requests, and the consecutive new waits of a dry run, because the function may be an endless loop.
	maxPlaceholders = 20
	// dryRunAttempts is the number of failed attempts after which a request lapses, because the function may throw on a placeholder.
	dryRunAttempts = 3

	// Placeholders have positions that no log reaches, and that JavaScript represents exactly.
	firstStepPlaceholder = uint64(1) << 52
	firstWaitPlaceholder = firstStepPlaceholder + 1<<32
)

// dryRunNote is a request for a dry run, or its verdict.
type dryRunNote struct {
	position uint64
	Worker   string `json:"worker"`

	// A request names the step that needs a placeholder or the ID of the new wait, the workflow time, and the attempt of the delivery.
	Wait    string    `json:"wait,omitempty"`
	Step    string    `json:"step,omitempty"`
	N       uint32    `json:"n,omitempty"`
	Now     time.Time `json:"now,omitzero"`
	Attempt uint32    `json:"attempt,omitempty"`

	// These are sorted names of markers; see branch.go. One note may refute a set and request the next.
	Assumes []string `json:"assumes,omitempty"` // the request is to replay the function with these being true
	Replays []string `json:"replays,omitempty"` // the verdict is that it then replays the whole history
	Refutes []string `json:"refutes,omitempty"` // the verdict is that it does not
	Called  []string `json:"called,omitempty"`  // the undecided markers that the refuted run has called

	Skips bool `json:"skips,omitempty"` // the verdict is that the function does not reach the history
	Threw bool `json:"threw,omitempty"` // the verdict is that the request has lapsed
}

func (n *dryRunNote) isRequest() bool { return n.Step != "" || n.Wait != "" || n.Assumes != nil }

func (n *dryRunNote) isAboutAssumption() bool { return n.Assumes != nil || n.Refutes != nil }

// currentDryRuns returns the requests and verdicts since the workflow last made progress. It omits the assumptions of other workers,
// because only the code that has failed to replay the history can show that a marker was the cause.
func (t *turn) currentDryRuns() []*dryRunNote {
	first, _ := slices.BinarySearchFunc(t.dryRuns, t.last, func(n *dryRunNote, position uint64) int { return cmp.Compare(n.position, position) })
	isForeignAssumption := func(n *dryRunNote) bool { return n.isAboutAssumption() && n.Worker != t.report.Worker }
	return slices.DeleteFunc(slices.Clone(t.dryRuns[first:]), isForeignAssumption)
}

// ownDryRuns returns those of the reporting worker.
func (t *turn) ownDryRuns() []*dryRunNote {
	return slices.DeleteFunc(t.currentDryRuns(), func(n *dryRunNote) bool { return n.Worker != t.report.Worker })
}

// openRequest returns the last of all if it is a request, and otherwise nil.
func openRequest(all []*dryRunNote) *dryRunNote {
	if len(all) == 0 || !all[len(all)-1].isRequest() {
		return nil
	}
	return all[len(all)-1]
}

func (t *turn) hasLapsed(request *dryRunNote) bool {
	return t.report.Attempt >= request.Attempt+dryRunAttempts
}

// findDryRun returns the request if the report belongs to a dry run, and otherwise nil.
func (t *turn) findDryRun() *dryRunNote {
	request := openRequest(t.currentDryRuns())
	if request == nil || t.report.Last == request.position {
		return request
	}
	own := t.ownDryRuns()
	hasVerdict := len(own) > 0 && openRequest(own) == nil // another worker's requests must not keep this one from working
	if !t.report.Opens || hasVerdict || t.hasLapsed(request) {
		return nil
	}
	return request
}

// verifyInsertion refuses a new call that precedes the missing parts, unless a dry run may still show that it was inserted.
func (t *turn) verifyInsertion(call dryRunNote, action string, missing []skipped) error {
	if len(missing) == 0 || t.isStrict() {
		return t.refuse(action, missing)
	}
	own := t.ownDryRuns()
	request := openRequest(t.currentDryRuns())
	threw := func(n *dryRunNote) bool { return n.Threw && n.position > own[0].position }
	switch {
	case len(own) > 0 && request != nil && request.Assumes == nil && t.hasLapsed(request):
		return t.storeDryRun(dryRunNote{Threw: true}, t.requestedWaits())
	case len(own) > 0 && call.Step != "" && slices.ContainsFunc(t.currentDryRuns(), threw):
		return t.otherVersion("%s. It threw an error in a dry run, in which new steps return null. If the step was inserted, "+
			"put it behind a version marker or use 'cairn workflow retry' with --inserted %s. Otherwise run matching code", mismatch(action, missing), Quote(call.Step))
	case t.mayRequestDryRun():
		return t.requestDryRun(call)
	}
	return t.refuse(action, missing)
}

func (t *turn) mayRequestDryRun() bool {
	own := slices.DeleteFunc(t.ownDryRuns(), (*dryRunNote).isAboutAssumption)
	return len(own) < maxPlaceholders && !slices.ContainsFunc(own, func(n *dryRunNote) bool { return n.Skips })
}

func (t *turn) requestDryRun(call dryRunNote) error {
	call.Now = t.report.Now
	call.Attempt = t.report.Attempt
	return t.storeDryRun(call, nil)
}

// requestedWaits returns the IDs of the new waits in this worker's code. Another worker's verdict proves nothing about them.
func (t *turn) requestedWaits() (ids []string) {
	for _, n := range t.ownDryRuns() {
		if n.Wait != "" {
			ids = appendNew(ids, n.Wait)
		}
	}
	return ids
}

// storeDryRun appends a request or verdict, and has the function replayed.
func (t *turn) storeDryRun(n dryRunNote, inserted []string) error {
	n.Worker = t.report.Worker
	woken := t.Woken(t.tag, "")
	woken.Meta = encode(notes{DryRun: &n, Inserted: inserted})
	_, err := t.mustStore(extras{}, woken)
	return cmp.Or(err, retry(0, "a dry run checks whether the changed function still reaches the workflow's history"))
}

// placeholders returns an outcome for each requested step.
func (t *turn) placeholders() (all []api.ProcessOutcome) {
	for _, n := range t.currentDryRuns() {
		isSame := func(o api.ProcessOutcome) bool { return o.Step == n.Step && o.N == n.N }
		if n.Step != "" && !slices.ContainsFunc(all, isSame) {
			all = append(all, api.ProcessOutcome{At: firstStepPlaceholder + uint64(len(all)), Time: n.Now, Step: n.Step, N: n.N, Data: []byte("null")})
		}
	}
	return all
}

// openDryRun turns the reply to the first report into that of a dry run. Workers detect nondeterminism by comparing the paths of runs
// whose start events have the same position. A placeholder may lead to another path than the real result, so the position must differ.
func (t *turn) openDryRun(reply api.ProcessReply) (api.ProcessReply, error) {
	begun, err := event.DecodeEvent(reply.Begun)
	if err != nil {
		return api.ProcessReply{}, err
	}
	begun.Position = t.dryRun.position
	reply.Begun = event.AppendJSON(nil, &begun)
	if t.dryRun.Assumes == nil {
		reply.Past = append(reply.Past, t.placeholders()...)
	}
	return reply, nil
}

// followDryRun answers the other reports of a dry run.
func (t *turn) followDryRun() (none api.ProcessReply, err error) {
	r := t.report
	missing := t.unreached()
	switch {
	case len(missing) == 0 && t.cancelled != nil: // the cancellation has made the dry run unnecessary
		return none, t.storeDryRun(dryRunNote{}, nil)
	case len(missing) == 0:
		return none, t.passDryRun()
	case r.Fails != nil: // a placeholder may be the cause, so waits, which have no side effect, are accepted
		return none, t.storeDryRun(dryRunNote{Skips: true}, t.requestedWaits())
	case r.Reaches != nil:
		return api.ProcessReply{Changes: t.inForce()}, nil
	case r.Starts != nil && t.mayRequestDryRun():
		return none, t.requestDryRun(dryRunNote{Step: r.Starts.Type, N: r.Starts.N})
	case r.Waits != nil && r.At < firstWaitPlaceholder+maxPlaceholders:
		return t.waitInDryRun()
	}
	return none, t.failDryRun()
}

func (t *turn) waitInDryRun() (none api.ProcessReply, err error) {
	q, err := t.questionOf(t.report.Waits)
	var replayed *api.ProcessOutcome
	if err == nil {
		replayed, err = t.past(q)
	}
	if isLeave(err) {
		return none, t.failDryRun()
	}
	if err != nil {
		return none, err
	}

	if replayed == nil && t.pending != nil && q.resembles(&t.pending.notes) {
		t.resumed = t.pending
	}
	missing := t.unreached()
	if replayed != nil {
		if at, found := t.find(replayed.At); found && q.replacesTypes(&t.outcomes[at].notes) {
			return none, t.failDryRun()
		}
		missing = without(missing, replayed.At)
	}
	for _, w := range t.unfinished {
		if replayed == nil && q.resembles(&w.notes) && !q.replacesTypes(&w.notes) && len(t.ignoredAnswer(q, w)) == 0 {
			missing = without(missing, w.since)
		}
	}
	if len(missing) == 0 {
		return none, t.passDryRun()
	}
	return api.ProcessReply{Outcome: cmp.Or(replayed, t.waitPlaceholder(q))}, nil
}

// waitPlaceholder completes a new wait in a dry run. Its position counts the consecutive new waits.
func (t *turn) waitPlaceholder(q *question) *api.ProcessOutcome {
	o := &api.ProcessOutcome{At: max(t.report.At+1, firstWaitPlaceholder), Time: t.report.Now}
	switch {
	case q.isSleep():
		o.TimedOut = true
	case q.Row != nil:
		o.Row = []byte("{}")
	default:
		e := t.begun
		e.Type = q.For[0]
		e.ContentType = ""
		e.Data = []byte("{}")
		o.Event = event.AppendJSON(nil, &e)
	}
	return o
}

// passDryRun records that the calls whose placeholders the function has received were inserted.
func (t *turn) passDryRun() error {
	inserted := t.requestedWaits()
	for _, o := range t.placeholders() {
		if !slices.Contains(t.report.Left, o.At) {
			inserted = append(inserted, t.id(o.Step, o.N))
		}
	}
	return t.storeDryRun(dryRunNote{}, inserted)
}

// failDryRun records that this worker's code skips the history. Its next replay is refused at the first new step or suspension.
func (t *turn) failDryRun() error { return t.storeDryRun(dryRunNote{Skips: true}, nil) }
