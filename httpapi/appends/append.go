package appends

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/appendjson"
	"cairn/event/cloudevent"
	"cairn/fsm/access"
	"cairn/httpapi/request"
	"cairn/httpapi/timers"
	"cairn/internal/idempotency"
)

// keyBytes is the number of bytes of an idempotency key's SHA-256 hash that are stored.
const keyBytes = 16

// appendToStream handles POST /v1/streams/{stream}/events.
func (s *Service) appendToStream(x *request.Exchange) error {
	name, err := x.PathStream()
	if err != nil {
		return err
	}
	if err := event.CheckStream(name); err != nil {
		return request.RequestError(err)
	}
	if err := appendParams(x); err != nil {
		return err
	}
	decode, err := eventDecoder(x)
	if err != nil {
		return err
	}
	var a event.Append
	if a.Conditions, err = headerConditions(x, name); err != nil {
		return err
	}
	key, err := s.IdempotencyKey(x.Request.Header)
	if err != nil {
		return err
	}
	body, err := x.Body.ReadAll(request.MaxBody)
	if err != nil {
		return err
	}
	defer body.Release()
	if a.Events, err = decode(body.B); err != nil {
		return err
	}
	if len(a.Events) == 0 && cloudevent.IsMedia(x.Request.Header.Get("Content-Type")) {
		return s.appendNothing(x, a.Conditions)
	}
	for i := range a.Events {
		e := &a.Events[i]
		if e.Stream != "" {
			return request.Problemf(api.CodeInvalidEvent, "%sstream: the path names the stream; use POST /v1/append for events of several streams", eventPrefix(len(a.Events), i))
		}
		e.Stream = name
	}
	if err := restoreOriginals(x, x.Request.Context(), a.Events); err != nil {
		return err
	}
	return s.appendOne(x, &appendjson.Write{Append: a}, key, http.StatusPreconditionFailed)
}

// appendParams parses and validates the schema pins and the "receipt" parameter of a single append.
func appendParams(x *request.Exchange) error {
	p := x.Params()
	x.WithReceipt = p.Flag("receipt")
	for _, name := range [...]string{"on_error", "ordered", "duplex"} {
		if p.Has(name) {
			p.Fault(name, "applies only to NDJSON requests with one append per line")
		}
	}
	return readPins(x, p)
}

// appendNothing handles an empty CloudEvents batch, which is valid and writes nothing. The If-Match and If-None-Match
// conditions are still checked.
func (s *Service) appendNothing(x *request.Exchange, conditions []event.Condition) error {
	if err := checkConditions(x, x.Request.Context(), conditions); err != nil {
		return err
	}
	if err := s.AwaitCurrent(x.Request.Context()); err != nil {
		return err
	}
	v := s.Reads.View(0)
	defer v.Close()
	x.SetPosition(v.Position())
	for i, c := range conditions {
		version, err := v.Version(c.Stream)
		if err != nil {
			return err
		}
		wrongVersion := c.Kind == event.StreamAtVersion && version != c.Version
		notCreated := c.Kind == event.StreamExists && version == 0
		alreadyCreated := c.Kind == event.StreamMissing && version > 0
		if wrongVersion || notCreated || alreadyCreated {
			conflict := event.Conflict{Condition: i, Kind: c.Kind, Stream: c.Stream, Expected: c.Version, Actual: version, Position: v.Position()}
			return request.OutcomeProblem(&event.Outcome{Code: event.ConditionFailed, Conflict: &conflict}, 0, http.StatusPreconditionFailed)
		}
	}
	return x.AnswerNothing()
}

// appendToStreams handles POST /v1/append.
func (s *Service) appendToStreams(x *request.Exchange) error {
	media, err := x.Body.MediaType(request.MediaJSON[0], request.MediaLines[0])
	if err != nil {
		return err
	}
	for _, name := range [...]string{"If-Match", "If-None-Match"} {
		if len(x.Request.Header[name]) > 0 {
			return request.Problemf(api.CodeInvalidRequest, "%s: has no meaning for several streams; use conditions", name)
		}
	}
	if media == request.MediaLines[0] {
		if err := x.Meter.Admit(false); err != nil {
			return err
		}
		return s.appendLines(x)
	}
	if err := appendParams(x); err != nil {
		return err
	}
	key, err := s.IdempotencyKey(x.Request.Header)
	if err != nil {
		return err
	}
	body, err := x.Body.ReadAll(request.MaxBody)
	if err != nil {
		return err
	}
	defer body.Release()
	t, err := decodeTimed(&appendjson.Decoder{Hold: x.Hold}, body.B)
	if err != nil {
		return err
	}
	if err := x.Meter.Admit(!t.due.Given && len(t.Append.Settles) > 0); err != nil {
		return err
	}
	if t.due.Given {
		if err := refuseAnswerKey(x); err != nil {
			return err
		}
		return s.appendLater(x, t, key)
	}
	return s.appendOne(x, &t.Write, key, http.StatusConflict)
}

// eventPrefix returns the field path prefix, such as "events[2].", for errors about event i of n.
func eventPrefix(n, i int) string {
	if n == 1 {
		return ""
	}
	return "events[" + strconv.Itoa(i) + "]."
}

// Append performs an append on behalf of x's caller without writing a response. Permissions, schemas, conditions and
// guards are all enforced. key is an optional idempotency key, and conflictStatus is the HTTP status for a failed
// condition. If the append is rejected, the outcome gives the reason and the error is the problem to send to the
// client.
func (s *Service) Append(ctx context.Context, x *request.Exchange, a *event.Append, changes timers.Attachment, key string, conflictStatus int) (event.Outcome, error) {
	if err := prepare(x, a, key); err != nil {
		return event.Outcome{}, err
	}
	x.Meter.Charge(len(a.Events) - 1) // charge the rate limit without rejecting, because the request may already have written events
	return s.appendPrepared(ctx, x, a, changes, conflictStatus)
}

// appendPrepared proposes an append that has already been validated, authorized and charged to the rate limit, together
// with its timers.
func (s *Service) appendPrepared(ctx context.Context, x *request.Exchange, a *event.Append, changes timers.Attachment, conflictStatus int) (event.Outcome, error) {
	if err := s.prepareTimers(ctx, x, changes.Set); err != nil {
		return event.Outcome{}, err
	}
	x.Meter.Charge(len(changes.Cancel))
	o, p := s.propose(ctx, x, a, changes, conflictStatus)
	if p != nil {
		x.SetPosition(max(s.Applied(), o.AsOf()))
		return o, p
	}
	return o, nil
}

// appendOne performs a single append with its timers, and responds with its outcome.
func (s *Service) appendOne(x *request.Exchange, w *appendjson.Write, key string, conflictStatus int) error {
	a := &w.Append
	if err := prepare(x, a, key); err != nil {
		return err
	}
	if err := addAnswerKey(x, a); err != nil {
		return err
	}
	if len(a.Settles) > 0 {
		x.Meter.Charge(len(a.Events) - 1) // a rejection would cause a redelivery
	} else if err := x.Meter.AdmitEvents(len(a.Events)); err != nil {
		return err
	}
	o, err := s.appendPrepared(x.Request.Context(), x, a, attachmentOf(w), conflictStatus)
	if err != nil {
		return err
	}
	status := http.StatusCreated
	if o.Code == event.Duplicate {
		status = http.StatusOK
	}
	h := x.Header()
	h["Location"] = []string{x.Prefixed(location(x, a, &o))}
	if len(o.Versions) == 1 {
		h["Etag"] = []string{request.ETag(o.Versions[0].Version)}
	}
	x.SetPosition(o.Last)
	body := x.Budget().NewBuffer()
	defer body.Release()
	body.B = appendOutcome(body.B, &o, 0)
	if w.HasTimers() {
		if body.B, err = s.encodeTimers(x, body.B, &o); err != nil {
			return err
		}
	}
	if x.WithReceipt {
		s.proofs.AppendReceipts(x.Request.Context(), body, &o)
	}
	return x.Answer(status, body.B)
}

// prepare is prepareLine for an append that has a response of its own, whose headers can carry a warning.
func prepare(x *request.Exchange, a *event.Append, key string) error {
	if err := prepareLine(x, a, key); err != nil {
		return err
	}
	warning, err := literalWarning(x, a)
	if warning != "" {
		x.Header().Set(request.HeaderWarning, warning)
	}
	return err
}

// prepareLine fills in event IDs, schema versions and trace context from the request, and then validates and authorizes the
// append.
func prepareLine(x *request.Exchange, a *event.Append, key string) error {
	if err := checkTenant(x.Caller, a); err != nil {
		return err
	}
	keyIDs(a, key)
	x.Schemas.Stamp(x.Node.Reads, a.Events)
	addTrace(x, a.Events)
	if err := a.Check(); err != nil {
		return err
	}
	return authorizeAppend(x, a)
}

// location returns the URL path of the append's first event, for the Location header.
func location(x *request.Exchange, a *event.Append, o *event.Outcome) string {
	if x.Route == request.PathStreamEvents && len(o.Versions) == 1 {
		v := o.Versions[0]
		return "/v1/streams/" + url.PathEscape(v.Stream) + "/events/" + strconv.FormatUint(v.Version+1-uint64(len(a.Events)), 10)
	}
	return "/v1/events/" + strconv.FormatUint(o.First, 10)
}

// keyIDs gives each event without an ID one derived from the idempotency key and the event's index, so that retries are
// deduplicated. Without a key, such events get random IDs when they are accepted. If all events already have IDs,
// keyIDs stores a hash of the key, which distinguishes a retry from a different append of the same events.
func keyIDs(a *event.Append, key string) {
	if key == "" {
		return
	}
	allHaveIDs := true
	for i := range a.Events {
		if e := &a.Events[i]; !e.IDChosen {
			e.ID = idempotency.ID(key, i)
			e.IDChosen = true
			allHaveIDs = false
		}
	}
	if allHaveIDs {
		sum := sha256.Sum256([]byte(idempotency.Unquote(key)))
		a.Key = string(sum[:keyBytes])
	}
}

// propose submits an append to Raft and waits for its outcome. The problem is nil if the append was accepted or is a
// duplicate.
func (s *Service) propose(ctx context.Context, x *request.Exchange, a *event.Append, changes timers.Attachment, conflictStatus int) (event.Outcome, *request.Problem) {
	ctx, cancel := context.WithTimeout(ctx, request.AppendTimeout)
	defer cancel()
	defer x.Timer.NoteDecided(time.Now(), 1)
	for {
		applied := s.Applied()
		if err := s.complete(ctx, x, a, changes); err != nil {
			return event.Outcome{}, s.reject(ctx, a, err)
		}
		o, err := s.submit(ctx, x, a)
		obstacle := timers.Obstacle(&o)
		if err != nil || obstacle <= applied {
			return o, s.recordOutcome(ctx, x, a, &o, err, conflictStatus)
		}
		// Nothing was written, because the changes overlooked a timer that this node had not applied.
		if err := s.Reads.WaitPosition(ctx, obstacle); err != nil {
			return event.Outcome{}, s.reject(ctx, a, err)
		}
	}
}

// complete makes the checks and the additions to a that depend on this node's state.
func (s *Service) complete(ctx context.Context, x *request.Exchange, a *event.Append, changes timers.Attachment) error {
	if err := s.timers.Attach(ctx, x, a, changes); err != nil {
		return err
	}
	if err := checkImmediate(x, ctx, a.Conditions); err != nil {
		return err
	}
	if err := checkRowUnits(ctx, x, a); err != nil {
		return err
	}
	if err := checkReadBack(ctx, x, a); err != nil || len(a.Settles) == 0 {
		return err
	}
	return s.groups.SetSettledKeys(ctx, a, x.Log)
}

// reject records that this node has rejected a, and returns the problem for the client.
func (s *Service) reject(ctx context.Context, a *event.Append, err error) *request.Problem {
	a.Events, _ = a.SplitTimers()
	p := s.ProblemOf(err)
	s.Metrics.Appends.WithLabelValues(string(p.Code)).Inc()
	s.refused(ctx, a, &event.Outcome{}, p)
	return p
}

// submit returns the cluster's outcome for a completed append, and detaches its timers again.
func (s *Service) submit(ctx context.Context, x *request.Exchange, a *event.Append) (event.Outcome, error) {
	key := a.Key
	a.Key = x.StepKey(key)
	o, err := s.Cluster.Propose(ctx, a)
	if err == nil && (o.Code == event.IDReused || o.Code == event.ConditionFailed) {
		var again bool
		if again, err = useStoredForm(x, ctx, a, &o); again {
			o, err = s.Cluster.Propose(ctx, a)
		}
	}
	a.Key = key
	a.Events, _ = a.SplitTimers()
	return o, err
}

// recordOutcome updates the metrics and the list of rejections for a proposed append. It returns the problem for the
// client, or nil if the append succeeded. ctx bounds the lookup of a conflicting event.
func (s *Service) recordOutcome(ctx context.Context, x *request.Exchange, a *event.Append, o *event.Outcome, err error, conflictStatus int) *request.Problem {
	x.Meter.Charge(int(o.GuardCost)) // guards block all other appends, so charge one request per 1,000 evaluation steps, which take about as long
	var p *request.Problem
	switch {
	case err != nil:
		p = s.appendProblem(a, err)
	case o.Code == event.NotOpen:
		p = s.groups.SettleProblem(ctx, a, o)
	case o.Code == event.CallerUnknown:
		p = cmp.Or(request.CallerChanged(access.Of(ctx)), request.OutcomeProblem(o, len(a.Events), conflictStatus))
	case timers.Obstacle(o) > 0:
		p = request.Problemf(api.CodeIDReused, "timer %s already exists, so nothing was written. "+
			"If this repeats a request, there is nothing to do; another timer needs another key", o.Reused[0].ID)
	case isSecondAnswer(o):
		p = request.Problemf(api.CodeIDReused, "this key has already stored an answer, at position %d, so nothing was written. "+
			"If this repeats a job, there is nothing to do; another job needs another key", o.AsOf()).IDs(nil)
	case o.Code == event.IDReused && s.reusesRemoved(o):
		p = request.Problemf(api.CodeIDReused, "%s belongs to an append that was since deleted or erased, so nothing was written. "+
			"If this repeats a message, acknowledge it, because another ID would store it twice; only a new event needs another ID", o.ReusedID()).IDs(o.Reused)
	case !o.OK():
		mayRead := o.Conflict != nil && access.Of(ctx).MissingQuery(&a.Conditions[o.Conflict.Condition].Query) == ""
		if c := o.Conflict; c != nil && c.IsMatch() && !mayRead {
			c.Position = 0 // the caller may not read the conflicting event, so hide its position
		}
		if c := o.Conflict; c != nil && c.Kind == event.UnchangedSince && !mayKnowVersion(x.Caller, c.Stream) {
			c.Expected, c.Actual = 0, 0
		}
		p = request.OutcomeProblem(o, len(a.Events), conflictStatus)
		if c := o.Conflict; c != nil && c.IsMatch() && mayRead {
			if typ := s.typeAt(ctx, c.Position); typ != "" {
				typ = x.TypeName(typ)
				p.Text("conflicting_type", typ)
				p.Detail += fmt.Sprintf(", of type %q", typ)
			}
		}
	}
	switch {
	case p != nil:
		s.Metrics.Appends.WithLabelValues(string(p.Code)).Inc()
		if o.Conflict == nil || !rewritesEvents(o.Conflict.Stream) { // such a conflict is routine: the client rereads and retries
			s.refused(ctx, a, o, p)
		}
	case o.Code == event.Duplicate:
		s.Metrics.Appends.WithLabelValues("duplicate").Inc()
	default:
		s.Metrics.Appends.WithLabelValues("accepted").Inc()
		x.Meter.CountAppended(len(a.Events))
	}
	return p
}

// reusesRemoved reports whether this node knows that the first ID in use, which o.ReusedID names, belongs to a deleted or erased event.
func (s *Service) reusesRemoved(o *event.Outcome) bool {
	for _, id := range o.Reused {
		if id.Position > 0 {
			return s.Reads.Deletions().Deleted(id.Position) || s.Reads.Erasures().Erased(id.Position)
		}
	}
	return false
}

// appendProblem converts a proposal error to a problem. It reports outcome-unknown unless the error guarantees that
// nothing was written.
func (s *Service) appendProblem(a *event.Append, err error) *request.Problem {
	if p := request.NodeProblem(err); p != nil {
		switch p.Code {
		case api.CodeNoLeader, api.CodeOverloaded, api.CodeDiskFull, api.CodeTimeout, api.CodeCorrupt, api.CodeInvalidRequest, api.CodeInvalidEvent, api.CodeTooLarge:
			return s.ProblemOf(err)
		}
	}
	p := request.Problemf(api.CodeOutcomeUnknown, "%v", err)
	var chosen []event.IDAt
	for i := range a.Events {
		if e := &a.Events[i]; e.IDChosen {
			chosen = append(chosen, event.IDAt{ID: e.ID, Stream: e.Stream})
		}
	}
	if len(chosen) == 0 {
		p.Detail += "; no event has a client-supplied id: read before you retry"
	}
	return p.IDs(chosen)
}

// conflictWait is how long an error response waits for this node to apply the conflicting event, in order to report its
// type. It never delays a batch of NDJSON lines, because batched appends have no conditions.
const conflictWait = 100 * time.Millisecond

// typeAt returns the type of a committed event, or "" if this node does not apply it in time.
func (s *Service) typeAt(ctx context.Context, position uint64) string {
	ctx, cancel := context.WithTimeout(ctx, conflictWait)
	defer cancel()
	if s.Reads.WaitPosition(ctx, position) != nil {
		return ""
	}
	v := s.Reads.View(0)
	defer v.Close()
	e, err := v.Event(position)
	if err != nil {
		return "" // the type is optional; the client sees the error if it reads the event
	}
	return e.Type
}

// appendOutcome encodes the JSON response of a successful append onto dst. A nonzero status is included as the "status"
// field.
func appendOutcome(dst []byte, o *event.Outcome, status int) []byte {
	dst = append(dst, '{')
	if status != 0 {
		dst = strconv.AppendInt(append(dst, `"status":`...), int64(status), 10)
		dst = append(dst, ',')
	}
	dst = strconv.AppendUint(append(dst, `"first_position":`...), o.First, 10)
	dst = strconv.AppendUint(append(dst, `,"last_position":`...), o.Last, 10)
	if len(o.Versions) == 1 {
		dst = strconv.AppendUint(append(dst, `,"version":`...), o.Versions[0].Version, 10)
	}
	dst = append(dst, `,"versions":{`...)
	for i, v := range o.Versions {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(request.AppendText(dst, v.Stream), ':')
		dst = strconv.AppendUint(dst, v.Version, 10)
	}
	dst = append(dst, `},"time":"`...)
	dst = append(dst, event.FormatTime(o.Time)...)
	dst = append(dst, `","duplicate":`...)
	dst = strconv.AppendBool(dst, o.Code == event.Duplicate)
	if o.Erased {
		dst = append(dst, `,"erased":true`...)
	}
	if o.Deleted {
		dst = append(dst, `,"deleted":true`...)
	}
	return append(dst, '}')
}
