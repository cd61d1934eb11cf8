package agents

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"cairn/client"
	"cairn/event"
)

type takeArguments struct {
	As      string `json:"as"`
	Group   string `json:"group"`
	Wait    int    `json:"wait"`
	Another bool   `json:"another"` // has no effect, but agents of release 0.10 pass it
}

func (b *toolset) takeWork(ctx context.Context, a takeArguments) (*answer, error) {
	wait, err := waiting(a.Wait)
	if err != nil {
		return nil, err
	}
	if err := b.checkGroup(ctx, a.Group); err != nil {
		return nil, err
	}
	all, held, err := b.lease(ctx, &a, wait)
	if err != nil {
		return nil, err
	}
	out := new(answer)
	if len(all) == 0 {
		out.printf("There is no work in group %s that you can take now.", word(a.Group))
		b.explainNoWork(ctx, out, a.Group)
		out.held(held)
		return out, nil
	}
	d := all[0]
	out.printf("This is yours, at attempt %d:", d.Attempt)
	if d.Redelivered {
		out.printf("Another worker may have started it. Check what was already done, so that nothing happens twice.")
	}
	if left := out.quoteText(head(&d.Event), whole(&d.Event), 0, maxAnswer/2); left > 0 {
		out.printf("%d bytes of the data are left: find_events with position=%d.", left, d.Event.Position)
	}
	if s, err := b.c.StreamState(ctx, d.Event.Stream, client.StateOptions{}); err == nil && s.Version > d.Event.Version { // optional: the worker may lack permission to read the stream
		out.printf("The current state of its stream, which has newer events:")
		if left := out.quoteText("", string(s.State), 0, maxAnswer); left > 0 {
			out.printf("%d bytes of the state are left: use read_state to read them.", left)
		}
	}
	out.printf("delivery: %s", reference(d))
	out.looked(logPosition{position: d.Event.Position, log: d.Log})
	out.printf("If your events depend on this event's stream, pass looked_at with them to settle_work, and name the stream in streams.")
	switch {
	case b.leases != nil:
		b.leases.extend(d)
		out.printf("It stays yours until settle_work, for up to an hour.")
	case b.remote && b.c.ExtendFor(ctx, d, maxLease) == nil:
		out.printf("It stays yours until settle_work, for up to an hour. If you can't finish it, give it back with retry.")
	default:
		left := time.Until(d.Expires).Round(time.Second)
		out.printf("It is yours until %s, in %s. For more time, call settle_work with extend before then.", d.Expires.UTC().Format(time.RFC3339), left)
	}
	out.held(held)
	return out, nil
}

// checkGroup rejects consumer groups that drive workflows. If an agent acknowledged one of their events, the workflow
// would never be woken for it.
func (b *toolset) checkGroup(ctx context.Context, name string) error {
	if g, err := b.c.Group(ctx, name); err == nil && wakesProcesses(&g) { // the following request reports any error
		return argumentErrorf("group %s drives workflows (processes), which run in applications. Its work is not for agents", word(name))
	}
	return nil
}

// wakesProcesses reports whether a consumer group delivers events to workflows.
func wakesProcesses(g *client.Group) bool {
	return strings.HasPrefix(g.Key, "tag:") && strings.Contains(string(g.Match), strconv.Quote(g.Name+".Woken"))
}

// explainNoWork adds the reason why a consumer group cannot deliver its pending events.
func (b *toolset) explainNoWork(ctx context.Context, out *answer, group string) {
	g, err := b.c.Group(ctx, group)
	switch {
	case err != nil: // the explanation is optional
	case g.Held:
		out.printf("The cluster was restored or recovered, and an operator must resume consumer groups: cairn resume.")
	case g.Paused:
		out.printf("The group is paused. An operator can resume it: cairn group resume.")
	case g.Parked > 0:
		out.printf("Parked events: %d. Waiting events: %d. Events behind a parked one are blocked until an operator retries or drops it: cairn group parked.", g.Parked, g.Waiting)
	case len(g.Delays) > 0:
		out.printf("Waiting events: %d. The next retry is due at %s.", g.Waiting, g.Delays[0].Until.UTC().Format(time.RFC3339))
	case g.UnderWay > 0:
		out.printf("Events leased to other workers: %d. Waiting events: %d.", g.UnderWay, g.Waiting)
	}
}

// reference encodes a delivery as GROUP:POSITION:FENCE@LOG.
func reference(d *client.Delivery) string {
	return fmt.Sprintf("%s:%d:%d@%s", d.Group, d.Event.Position, d.Fence, d.Log)
}

// delivery parses a string returned by reference.
func delivery(ref string) (*client.Delivery, error) {
	rest, log, _ := cutLast(ref, "@")
	rest, fence, _ := cutLast(rest, ":")
	group, position, _ := cutLast(rest, ":")
	d := &client.Delivery{Group: group, Log: log}
	var badPosition, badFence error
	d.Event.Position, badPosition = strconv.ParseUint(position, 10, 64)
	d.Fence, badFence = strconv.ParseUint(fence, 10, 64)
	if errors.Join(badPosition, badFence) != nil || group == "" || log == "" {
		return nil, argumentErrorf("delivery: must be the value returned by take_work")
	}
	return d, nil
}

func cutLast(s, sep string) (before, after string, found bool) {
	if i := strings.LastIndex(s, sep); i >= 0 {
		return s[:i], s[i+len(sep):], true
	}
	return s, "", false
}

type settleArguments struct {
	readArguments
	As       string     `json:"as"`
	Delivery string     `json:"delivery"`
	Result   string     `json:"result"`
	Reason   string     `json:"reason"`
	Events   []newEvent `json:"events"`
}

func (b *toolset) settleWork(ctx context.Context, a settleArguments) (*answer, error) {
	d, err := delivery(a.Delivery)
	if err != nil {
		return nil, err
	}
	if len(a.Events) > 0 && a.Result != "done" {
		return nil, argumentErrorf("events: allowed only with the result done")
	}
	hasSelection := len(a.Streams)+len(a.Tags) > 0
	if len(a.Events) == 0 && (a.LookedAt.given || hasSelection) { // only an append can have conditions
		return nil, argumentErrorf("looked_at, streams and tags are checked only together with events, so nothing was settled. " +
			"Omit them to settle without that check, or use the result done with an event that records your decision")
	}
	if hasSelection && !a.LookedAt.given {
		return nil, argumentErrorf("streams and tags require looked_at")
	}
	if err := b.checkGroup(ctx, d.Group); err != nil {
		return nil, err
	}
	out := new(answer)
	switch a.Result {
	case "done":
		if len(a.Events) > 0 {
			out, err = b.answerWork(ctx, d, &a)
		} else {
			err = b.c.Settle(ctx, d, nil)
		}
	case "retry":
		err = b.c.Settle(ctx, d, errors.New(a.Reason))
	case "park":
		err = b.c.Settle(ctx, d, client.Park(a.Reason))
	case "extend":
		err = b.renew(ctx, d)
	default:
		return nil, argumentErrorf("result: must be done, retry, park or extend")
	}
	switch {
	case client.IsLeaseLost(err) || client.IsAlreadySettled(err):
		b.leases.release(d)
		return b.answerLeaseLost(ctx, d, err), nil
	case errors.Is(err, errRefused):
		out.printf("The work is still yours.")
		return out, nil
	case err != nil:
		return nil, err
	case a.Result == "extend":
		b.leases.again(d)
		out.printf("Your lease was renewed for its original duration.")
		return out, nil
	}
	b.leases.release(d)
	out.printf("Settled.")
	return out, nil
}

// renew extends the lease of d. A remote agent gets maxLease if possible, because nothing renews its lease in the background.
func (b *toolset) renew(ctx context.Context, d *client.Delivery) error {
	if b.remote && b.c.ExtendFor(ctx, d, maxLease) == nil {
		return nil
	}
	return b.c.Extend(ctx, d)
}

// errRefused indicates that the append was rejected, and that the accompanying tool result explains why.
var errRefused = errors.New("refused")

// answerWork atomically appends events and acknowledges the delivery. With looked_at, it has the conditions of append_events.
func (b *toolset) answerWork(ctx context.Context, d *client.Delivery, a *settleArguments) (*answer, error) {
	var cause *event.Event
	if e, err := b.c.Event(ctx, d.Event.Position); err == nil { // the worker may lack permission to read the event
		cause = &e
	}
	events, tenant, err := b.newEvents(ctx, a.As, a.Events, cause)
	if err != nil {
		return nil, err
	}

	request := event.Append{Events: events, Settles: []event.Settlement{d.Settlement()}}
	var read *lastRead
	if a.LookedAt.given {
		if read, err = b.readOf(ctx, events, tenant, &a.readArguments); err != nil {
			return nil, err
		}
		if err := read.record(events); err != nil {
			return nil, err
		}
		request.Conditions = read.conditions()
	}

	r, err := b.append(ctx, a.As, request)
	var next marker
	switch {
	case client.IsLeaseLost(err) || client.IsAlreadySettled(err):
		return nil, err
	case read != nil && isConflict(err):
		if err := b.renew(ctx, d); err != nil { // the cluster checks conditions first, so the lease may be lost too
			return nil, err
		}
		b.leases.again(d)
		out, err := b.answerConflict(ctx, read)
		return out, cmp.Or(err, errRefused)
	case read != nil:
		next = read.at.afterAppend(read.digests(), r.First, r.Last)
	case err == nil:
		next = b.markerAfterWork(ctx, d, events, &r)
	}
	out, failed := answerAppend(&r, events, next, err)
	if failed == nil && err != nil {
		failed = errRefused
	}
	return out, failed
}

// markerAfterWork returns the looked_at of an agent that has answered a delivery with events but no looked_at. That append
// has no conditions, so it advances only the streams in which nobody else has appended since the delivered event.
func (b *toolset) markerAfterWork(ctx context.Context, d *client.Delivery, events []event.Event, r *client.Result) marker {
	delivered := readAt(logPosition{position: d.Event.Position, log: d.Log})
	var digests []string
	for i := range events {
		stream := events[i].Stream
		if slices.Contains(digests, streamDigest(stream)) {
			continue
		}
		before, err := b.streamPage(ctx, stream, client.ReadOptions{AtPosition: r.First - 1, Log: d.Log, Descending: true, Limit: 1})
		// If the stream cannot be read, it does not advance, and the next append to it reports the cause.
		if err == nil && (len(before.Events) == 0 || before.Events[0].Position <= d.Event.Position) {
			digests = append(digests, streamDigest(stream))
		}
	}
	return delivered.afterAppend(digests, r.First, r.Last)
}

// answerLeaseLost returns the tool result for a delivery whose lease was lost or that is already settled.
func (b *toolset) answerLeaseLost(ctx context.Context, d *client.Delivery, why error) *answer {
	out := new(answer)
	switch who := b.currentWorker(ctx, d); {
	case client.IsAlreadySettled(why):
		out.printf("Nothing was written: this work is settled already.")
	case who != "":
		out.printf("Nothing was written: %s has this work now, because your lease expired.", word(who))
	default:
		out.printf("Nothing was written: this is not your work any more, because your lease expired.")
	}
	return out
}

// currentWorker returns the worker that leased d's event after d. It returns "" if there is none or the caller may not
// read the group's stream.
func (b *toolset) currentWorker(ctx context.Context, d *client.Delivery) string {
	p, err := b.c.ReadStream(ctx, event.StreamGroupPrefix+d.Group, client.ReadOptions{Descending: true, Limit: 100})
	if err != nil {
		return ""
	}
	for i := range p.Events {
		e := &p.Events[i]
		var leased event.Leased
		if e.Type != event.TypeLeased || e.Position <= d.Fence || json.Unmarshal(e.Data, &leased) != nil {
			continue
		}
		if slices.ContainsFunc(leased.Keys, func(k event.KeyLeased) bool { return slices.Contains(k.Positions, d.Event.Position) }) {
			return leased.Worker
		}
	}
	return ""
}
