package request

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/internal/idempotency"
)

// A call is a request with an idempotency key, together with all of its retries, which are its attempts. It takes effect at most
// once, however late an attempt arrives:
//
//  1. Every command of an attempt carries the call's digest. Apply rejects the command if the log has recorded that digest.
//  2. An attempt gives no final response until the log has recorded the digest. Normally the call's own event does that. If
//     there is none, as after a rejection, the attempt first appends an event to $calls.
//  3. An attempt that finds the call recorded responds with the outcome of the attempt that recorded it.
//
// An attempt can fail between a command and the record. A handler therefore makes its change with the command that concludes the
// call. If it needs several commands, a retry must recognize the earlier ones (Exchange.CallID) or be limited (Node.BeginCall).
//
// Handlers run as they do without a key, so a repeat passes the same permission checks. A route only provides Route.Repeat.

const (
	// HeaderFirstAttempt declares that no other attempt of the call can have reached a node. If this one changes nothing, the
	// call needs no record, because any retry would write one.
	HeaderFirstAttempt = "Cairn-First-Attempt"
	// HeaderRepeated marks the response to a repeat. Its value is the position of the event that recorded the call.
	HeaderRepeated = "Cairn-Repeated"
)

// Earlier is the outcome of the attempt that has recorded a call. The zero value means that there is none.
type Earlier struct {
	Position uint64 // of the event that records the call
	Type     string // of that event

	// CallConcluded is the event's data if the event is only a record. Otherwise only Result is set, to Position.
	event.CallConcluded
}

// Changed reports whether the call was recorded by an event that made its change.
func (e *Earlier) Changed() bool { return e.Position > 0 && e.Type != event.TypeCallConcluded }

// Rejection returns the problem for the repeat of a rejected call, or nil if the call was not rejected.
func (e *Earlier) Rejection() error {
	if e.Code == "" {
		return nil
	}
	return &Problem{Code: Code(e.Code), Status: e.Status,
		Detail: "an earlier request with this Idempotency-Key was rejected with this error, which is final for the key; use a new key to try again"}
}

// attempt is the state of one attempt of a call. The goroutine that serves the request owns it.
type attempt struct {
	x        *Exchange
	identity []string // what distinguishes the call from others, including its key
	bodySum  []byte   // hash of the request's body, once the handler has read it; nil for a call that resumes
	resumes  bool     // see Exchange.Resume

	isRecorded bool   // this attempt has recorded the call, or resumes a recorded call
	hasSteps   bool   // this attempt has committed a step
	isRepeat   bool   // a command of this attempt was rejected, because another attempt has recorded the call
	result     uint64 // see event.CallConcluded.Result
	transient  error  // the handler's error, if another attempt may not get it

	isHolding bool         // the handler's response must wait for the record
	status    int          // the status of the held response
	respond   func() error // sends the held response; nil if the handler has failed
}

type (
	attemptKey struct{}
	stepKey    struct{}
)

// errRepeated stops a handler whose command Apply has rejected as a repeat. No client receives it.
var errRepeated = errors.New("another attempt has concluded the call")

// AsSteps returns a context whose commands do not conclude the request's call. A handler that commits several commands uses it
// for all except the last. If it cannot tell which one is the last, it uses it for all.
func AsSteps(ctx context.Context) context.Context { return context.WithValue(ctx, stepKey{}, true) }

// IsRepeat reports whether a command failed because another attempt has concluded its call.
func IsRepeat(err error) bool { return errors.Is(err, errRepeated) }

// RepeatNothing is the Route.Repeat of a route that responds with 204 No Content.
func RepeatNothing(x *Exchange, _ Earlier) error { return x.AnswerNothing() }

// RepeatOwn is the Route.Repeat of a route whose handler recognizes the effect of an earlier attempt, and responds accordingly.
func RepeatOwn(x *Exchange, earlier Earlier) error {
	if x.attempt.transient != nil {
		return x.attempt.transient
	}
	if x.attempt.respond == nil {
		return superseded(earlier)
	}
	return x.attempt.respond()
}

// superseded returns the problem for the repeat of a successful call whose result no longer exists.
func superseded(earlier Earlier) error {
	return Problemf(api.CodeAlreadySettled, "an earlier request with this Idempotency-Key succeeded at position %d, but a later change has "+
		"replaced its result; this request changed nothing", earlier.Position)
}

// NoteResult sets the number that a repeat of the request's call gets as Earlier.Result, unless the call is recorded by its own
// event. It defaults to the position of the event that already had the effect of the last command.
func (x *Exchange) NoteResult(result uint64) {
	if x.attempt != nil {
		x.attempt.result = result
	}
}

// StepKey returns the key for an append that the request makes on behalf of its call, given the key that it would have otherwise.
func (x *Exchange) StepKey(appendKey string) string {
	if x.attempt == nil || x.attempt.resumes {
		return appendKey
	}
	return idempotency.AsStep(appendKey, x.attempt.digest())
}

// CallID returns an ID that all attempts of the request's call share, or "" if the request belongs to no call.
func (x *Exchange) CallID() string {
	if x.attempt == nil {
		return ""
	}
	digest := x.attempt.digest()
	return hex.EncodeToString(digest[:])
}

// BeginCall returns a position that precedes the steps of every attempt of the call to which ctx belongs, or 0 if there is no
// call that has steps. A handler whose steps must not affect what is newer than the call limits them to that position.
func (n *Node) BeginCall(ctx context.Context) (uint64, error) {
	a := n.attemptOf(ctx)
	if a == nil || a.resumes {
		return 0, nil
	}
	concluded, err := a.findEarlier()
	if err != nil {
		return 0, err
	}
	if concluded.Position > 0 {
		a.isRepeat = true
		return 0, errRepeated
	}

	// The beginning is recorded like a call of its own, so Apply accepts only one.
	beginning := &attempt{x: a.x, identity: slices.Concat(a.identity, []string{"beginning"}), bodySum: a.bodySum}
	begun, err := beginning.findEarlier()
	if err != nil || begun.Position > 0 {
		return begun.Position, err
	}
	if err := beginning.record(event.CallConcluded{Status: http.StatusAccepted}); err != nil && !IsRepeat(err) {
		return 0, err
	}
	begun, err = beginning.findEarlier()
	return begun.Position, err
}

// serveCall serves a route that has a Repeat. The key is not validated, because these routes have always ignored an invalid one.
func (x *Exchange) serveCall(route *Route) error {
	key := idempotency.Unquote(strings.Join(x.Request.Header["Idempotency-Key"], ","))
	query := x.Request.URL.Query()
	if key == "" || query.Get("dry_run") == "true" {
		return route.Handle(x)
	}
	if isSupported, err := x.recordsCalls(); err != nil {
		return err
	} else if !isSupported {
		return route.Handle(x)
	}

	a := &attempt{x: x, identity: []string{key, route.Method, x.Request.URL.Path, query.Encode()}}
	x.Request = x.Request.WithContext(context.WithValue(x.Request.Context(), attemptKey{}, a))
	earlier, err := a.run(func() error { return route.Handle(x) })
	if earlier.Position == 0 {
		return err
	}

	x.markRepeated(earlier)
	if rejection := earlier.Rejection(); rejection != nil {
		if err != nil && !IsRepeat(err) && x.Node.ProblemOf(err).Code == Code(earlier.Code) {
			return err // the same rejection, with its details
		}
		return rejection
	}
	if a.hasSteps && a.respond != nil { // an overlapping attempt has found the work done, so its record describes none
		return a.respond()
	}
	err = route.Repeat(x, earlier)
	if HasCode(err, api.CodeNotFound) {
		return superseded(earlier)
	}
	return err
}

// Resume serves a call that selects events and removes them with any number of commands. Its first command records it, so that
// a later attempt can finish the work without selecting anything beyond that position: see Node.CallPosition. A recorded
// rejection is final.
//
// identity distinguishes the call from others, and is empty if the request has no key. remove does the work and responds. It is
// called a second time if another attempt records the call first.
func (x *Exchange) Resume(ctx context.Context, identity string, remove func(context.Context) error) error {
	if identity == "" {
		return remove(ctx)
	}
	if isSupported, err := x.recordsCalls(); err != nil {
		return err
	} else if !isSupported {
		return remove(ctx)
	}

	a := &attempt{x: x, identity: []string{identity}, resumes: true}
	ctx = context.WithValue(ctx, attemptKey{}, a)
	earlier, err := a.findEarlier()
	if earlier.Position == 0 && err == nil {
		earlier, err = a.run(func() error { return remove(ctx) })
	}
	if earlier.Position == 0 {
		return err
	}
	a.isRecorded = true
	x.markRepeated(earlier)
	if rejection := earlier.Rejection(); rejection != nil {
		return rejection
	}
	return remove(ctx)
}

// CallPosition returns the position of the event that records the call to which ctx belongs, or 0 if this node has applied none.
func (n *Node) CallPosition(ctx context.Context) (uint64, error) {
	a := n.attemptOf(ctx)
	if a == nil {
		return 0, nil
	}
	earlier, err := a.findEarlier()
	return earlier.Position, err
}

// attemptOf returns the attempt to which the commands in ctx belong, or nil. Those of a dry run's own Node belong to none.
func (n *Node) attemptOf(ctx context.Context) *attempt {
	a, _ := ctx.Value(attemptKey{}).(*attempt)
	if a == nil || a.x.Node != n {
		return nil
	}
	return a
}

// recordsCalls reports whether the cluster version supports calls. A node that has missed the upgrade must not send a command
// without its digest, so it confirms a lower version.
func (x *Exchange) recordsCalls() (bool, error) {
	isSupported := func() bool { return x.Node.Reads.ClusterVersion() >= event.ClusterVersionCalls }
	if isSupported() {
		return true, nil
	}
	err := x.Node.AwaitCurrent(x.Within(AppendTimeout))
	return isSupported(), err
}

func (x *Exchange) markRepeated(earlier Earlier) {
	x.Header()[HeaderRepeated] = []string{strconv.FormatUint(earlier.Position, 10)}
	x.SetPosition(x.Node.Applied())
}

// holds reports whether the handler's response must wait until the call is recorded. If so, it keeps respond for that time.
func (a *attempt) holds(status int, respond func() error) bool {
	if a == nil || !a.isHolding {
		return false
	}
	a.status = status
	a.respond = respond
	return true
}

// run calls handle, makes sure that the call is recorded, and only then sends handle's response or returns its error. If another
// attempt has recorded the call, run sends nothing, and returns that attempt's outcome together with handle's error.
func (a *attempt) run(handle func() error) (Earlier, error) {
	x := a.x
	x.attempt = a
	header := x.Header().Clone()
	a.isHolding = true
	handleErr := handle()
	a.isHolding = false
	if handleErr == nil && a.respond == nil {
		return Earlier{}, fmt.Errorf("%s has responded before its call was recorded", x.Route)
	}

	outcome := event.CallConcluded{Status: a.status, Result: a.result}
	if IsRepeat(handleErr) {
		outcome.Status = http.StatusGatewayTimeout
	} else if handleErr != nil {
		p := x.Node.ProblemOf(handleErr)
		handleErr = p
		outcome = event.CallConcluded{Status: p.StatusCode(), Code: string(p.Code)}
		if !isFinalStatus(outcome.Status) && !a.isRepeat { // a handler may report errRepeated as an unknown outcome
			a.transient = p
		}
	}
	earlier, err := a.conclude(outcome)
	if err != nil || earlier.Position > 0 {
		clear(x.Header()) // the handler has set them for a response that is not sent
		maps.Copy(x.Header(), header)
	}
	switch {
	case err != nil:
		return Earlier{}, err
	case earlier.Position > 0 || handleErr != nil:
		return earlier, handleErr
	}
	return Earlier{}, a.respond()
}

// isFinalStatus reports whether a client stops retrying after a response with this status.
func isFinalStatus(status int) bool {
	return status < http.StatusInternalServerError && status != http.StatusTooManyRequests
}

// conclude records the call with the outcome of this attempt, if that is final. It returns the outcome of another attempt that has
// recorded the call instead.
func (a *attempt) conclude(outcome event.CallConcluded) (Earlier, error) {
	// A caller without permission must neither conclude a call nor learn its outcome.
	isDenied := outcome.Status == http.StatusUnauthorized || outcome.Status == http.StatusForbidden
	if a.isRecorded || isDenied {
		return Earlier{}, nil
	}
	earlier, err := a.findEarlier()
	if err != nil || earlier.Position > 0 {
		return earlier, err
	}

	isFinal := isFinalStatus(outcome.Status)
	isOnlyAttempt := a.x.Request.Header.Get(HeaderFirstAttempt) == "true"
	if !isFinal || isOnlyAttempt && !a.hasSteps {
		return Earlier{}, nil
	}
	err = a.record(outcome)
	switch {
	case IsRepeat(err):
		return a.findEarlier()
	case err != nil && a.hasSteps: // the error of the record alone could claim that nothing was written
		return Earlier{}, Problemf(api.CodeOutcomeUnknown, "the change was made, but its Idempotency-Key was not recorded: %v; it is safe to retry", err)
	case err != nil:
		return Earlier{}, a.x.Node.ChangeError(err)
	}
	return Earlier{}, nil
}

// record appends the event to $calls that records the call. It fails with errRepeated if there is a record already.
func (a *attempt) record(outcome event.CallConcluded) error {
	command, err := event.SystemCommand(event.StreamCalls, event.TypeCallConcluded, outcome)
	if err != nil {
		return err
	}
	_, err = a.commit(a.x.Within(AppendTimeout), command)
	return err
}

// findEarlier returns the outcome of the attempt that has recorded the call, as far as this node has applied the log.
func (a *attempt) findEarlier() (Earlier, error) {
	v := a.x.Node.Reads.View(0)
	defer v.Close()
	position, err := v.RecordedCall(a.digest())
	if err != nil || position == 0 {
		return Earlier{}, err
	}
	e, err := v.Stored(position)
	if err != nil {
		return Earlier{}, err
	}

	earlier := Earlier{Position: position, Type: strings.Clone(e.Type)}
	if earlier.Changed() {
		earlier.Result = position
		return earlier, nil
	}
	if err := json.Unmarshal(e.Data, &earlier.CallConcluded); err != nil {
		return Earlier{}, fmt.Errorf("%s at position %d: %w", e.Type, position, err)
	}
	return earlier, nil
}

// noteBody makes the request's body part of the call's identity.
func (a *attempt) noteBody(body []byte) {
	if a != nil {
		sum := sha256.Sum256(body)
		a.bodySum = sum[:]
	}
}

// digest identifies the call in the log. It omits the caller, because a client may replace its token between two attempts.
func (a *attempt) digest() [idempotency.AnswerBytes]byte {
	// The quoting is in ASCII, because the set of printable characters changes with Go's version of Unicode.
	sum := sha256.Sum256(fmt.Appendf(nil, "call %+q %x", a.identity, a.bodySum))
	return [idempotency.AnswerBytes]byte(sum[:])
}

// commit is Node.Commit for a command of the call.
func (a *attempt) commit(ctx context.Context, c event.Command) (event.Outcome, error) {
	n := a.x.Node
	isStep := !a.resumes && ctx.Value(stepKey{}) != nil
	switch {
	case a.isRecorded && a.resumes:
		return n.commit(ctx, c)
	case a.isRecorded:
		return event.Outcome{}, fmt.Errorf("%s commits a command after the one that has concluded its call", a.x.Route)
	case isStep:
		c.Append.Key = idempotency.AsStep("", a.digest())
	default:
		c.Append.Key = idempotency.WithAnswer("", a.digest())
	}

	o, err := n.commit(ctx, c)
	switch o.Code {
	case event.IDReused:
		if err := n.awaitApplied(ctx, o.AsOf()); err != nil {
			return o, err
		}
		a.isRepeat = true
		return o, errRepeated
	case event.Accepted:
		a.hasSteps = a.hasSteps || isStep
		a.isRecorded = !isStep
	case event.Duplicate:
		a.result = o.First
	}
	return o, err
}
