package removals

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/appendjson"
	"cairn/feature/removal"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/removed"
	"cairn/httpapi/request"
)

// maxErasure is the maximum body size of an erasure request, enough for about half a million positions.
const maxErasure = 4 << 20

// maxErased is the maximum number of streams, and of tags, in one erasure request.
const maxErased = 100

// erase handles POST /v1/erasures.
func (s *Service) erase(x *request.Exchange) error {
	p := x.Params()
	dry := p.Flag("dry_run")
	if p.Err != nil {
		return p.Err
	}
	body, err := x.Body.ReadJSON(maxErasure)
	if err != nil {
		return err
	}
	defer body.Release()
	r, last, err := decodeErasure(body.B, x.Log)
	if err == nil && r.Reason == "" && !dry {
		err = &event.InvalidError{Field: "reason", Reason: "is missing: give a reason; it stays in the log permanently"}
	}
	if err != nil {
		return request.RequestError(err)
	}
	id := event.NewID()
	if key, err := s.IdempotencyKey(x.Request.Header); err != nil {
		return err
	} else if key != "" { // hash the key, because the ID is stored permanently and the key may contain personal data
		id = uuid.NewSHA1(uuid.NameSpaceOID, []byte(key)).String()
	}
	ctx := x.Within(request.RemovalTimeout)
	if err := s.CheckPositions(ctx, last...); err != nil {
		return err
	}
	if dry {
		x.SetPosition(s.Applied()) // read the position first, because the plan may not reflect later events
		plan, err := s.tryErasure(ctx, r)
		if err != nil {
			return erasureError(err)
		}
		return x.AnswerJSON(http.StatusOK, plan)
	}
	e, done, err := s.erasePayloads(ctx, r, id, s.ender(x, id))
	if err != nil {
		return s.ChangeError(erasureError(err))
	}
	status := http.StatusOK
	if done {
		status = http.StatusAccepted
	}
	x.Header()["Location"] = []string{x.Prefixed("/v1/erasures/" + e.ID)}
	x.SetPosition(s.Applied())
	return x.AnswerJSON(status, e)
}

// erasureError converts a validation error to an invalid-request problem and returns other errors unchanged.
func erasureError(err error) error {
	if p := request.InvalidProblem(err); p != nil {
		return request.RequestError(err)
	}
	return err
}

// decodeErasure decodes and validates an erasure request. last holds the highest requested position per log ID.
// Positions without a log ID default to log.
func decodeErasure(body []byte, log string) (r api.ErasureRequest, last []request.Position, err error) {
	err = event.DecodeObject(body, func(name string, d *event.Decoder) error {
		switch name {
		case "positions":
			raw, err := d.Raw()
			if err != nil {
				return err
			}
			return appendjson.EachElement("positions", raw, func(raw []byte) error {
				at, ok := request.ParsePosition(strings.Trim(event.Digits(string(raw)), `"`), log)
				if isText := raw[0] == '"'; !ok || at.N == 0 || isText != bytes.Contains(raw, []byte{'@'}) {
					return &event.InvalidError{Field: "positions", Reason: "must be whole numbers from 1, or strings such as \"7@<log id>\""}
				}
				r.Positions = append(r.Positions, at.N)
				if i := slices.IndexFunc(last, func(p request.Position) bool { return p.Log == at.Log }); i >= 0 {
					last[i].N = max(last[i].N, at.N)
				} else {
					last = append(last, at)
				}
				return nil
			})
		case "stream":
			return d.Text(&r.Stream)
		case "tag":
			return d.Text(&r.Tag)
		case "streams":
			return d.Texts(&r.Streams, maxErased)
		case "tags":
			return d.Texts(&r.Tags, maxErased)
		case "projection":
			return d.Text(&r.Projection)
		case "row":
			return d.Text(&r.Row)
		case "whole_streams":
			return d.Bool(&r.WholeStreams)
		case "end_processes":
			return d.Bool(&r.EndProcesses)
		case "reason":
			return d.Text(&r.Reason)
		case "by":
			return d.Text(&r.By)
		}
		return event.ErrUnknownMember
	})
	if err == nil && (r.Projection == "") != (r.Row == "") {
		err = &event.InvalidError{Field: "row", Reason: "and projection must be given together"}
	}
	if err == nil && len(r.Positions)+len(r.Streams)+len(r.Tags) == 0 && r.Stream+r.Tag+r.Row == "" {
		err = &event.InvalidError{Field: "body", Reason: "must have positions, a stream, a tag or a row"}
	}
	if err == nil && (slices.Contains(r.Streams, "") || slices.Contains(r.Tags, "")) {
		err = &event.InvalidError{Field: "body", Reason: "must have no empty name among its streams and tags"}
	}
	for _, stream := range askedFor(r.Stream, r.Streams) {
		err = cmp.Or(err, event.CheckStreamName(stream))
	}
	for _, tag := range askedFor(r.Tag, r.Tags) {
		err = cmp.Or(err, event.CheckTag(tag))
	}
	return r, last, err
}

// readErasure handles GET /v1/erasures/{id}.
func (s *Service) readErasure(x *request.Exchange) error {
	id, err := x.PathText("id")
	if err != nil {
		return err
	}
	p := x.Params()
	self := p.Choice("nodes", "all", "self") == "self"
	if p.Err != nil {
		return p.Err
	}
	ctx := x.Within(request.DefaultTimeout)
	x.SetPosition(s.Applied()) // read the position first, because the status may not reflect later events
	e, err := s.erasure(ctx, id, self)
	if err != nil {
		return s.NotFound(err, "there is no erasure "+request.Clip(id))
	}
	return x.AnswerJSON(http.StatusOK, e)
}

// listErasures handles GET /v1/erasures.
func (s *Service) listErasures(x *request.Exchange) error {
	p := x.Params()
	of := p.Position("position", 1)
	if _, err := x.AwaitRead(p); err != nil {
		return err
	}
	all, err := s.erasures(s.erasing(of.N))
	if err != nil {
		return err
	}
	return x.AnswerJSON(http.StatusOK, struct {
		Erasures []api.Erasure `json:"erasures"`
	}{append([]api.Erasure{}, all...)})
}

// erasing returns a predicate that selects the first erasure of the event at position, or all erasures if position is
// 0.
func (s *Service) erasing(position uint64) func(removed.ErasedPart) bool {
	marks, found := s.Reads.Erasures(), false
	return func(part removed.ErasedPart) bool {
		if position == 0 {
			return true
		}
		if found || !marks.ErasedBy(position, part.Position) {
			return false
		}
		found = true
		return true
	}
}

// planErasure finds the committed events whose payloads an erasure would remove.
func (s *Service) planErasure(ctx context.Context, r api.ErasureRequest) (removal.ErasePlan, error) {
	if err := s.AwaitCurrent(ctx); err != nil {
		return removal.ErasePlan{}, err
	}
	if version := s.Reads.ClusterVersion(); version < event.ClusterVersionErasure {
		return removal.ErasePlan{}, &fsm.RefusedError{Reason: fsm.TooOldToErase(version)}
	}
	return s.Planner.PlanErasure(ctx, targetOf(&r))
}

func targetOf(r *api.ErasureRequest) removal.EraseTarget {
	return removal.EraseTarget{
		Positions: r.Positions, Streams: askedFor(r.Stream, r.Streams), Tags: askedFor(r.Tag, r.Tags), Projection: r.Projection, Row: r.Row,
		WholeStreams: r.WholeStreams, Processes: r.EndProcesses,
	}
}

// askedFor merges a singular request field, such as "tag", with its plural counterpart.
func askedFor(one string, more []string) []string {
	if one == "" {
		return more
	}
	return append([]string{one}, more...)
}

// tryErasure performs a dry run of an erasure.
func (s *Service) tryErasure(ctx context.Context, r api.ErasureRequest) (api.ErasurePlan, error) {
	p, err := s.planErasure(ctx, r)
	if err != nil {
		return api.ErasurePlan{}, err
	}
	plan := api.ErasurePlan{
		Log:    s.Reads.LogID(),
		Events: len(p.Positions), Erased: p.Erased, Bytes: p.Bytes, Streams: len(p.Streams), Projections: p.Projections,
		Identifying: identifying(p.Streams, p.Tags, p.IDs), Whole: p.Whole, Started: namedStarted(p.Unfinished()),
	}
	if n := len(p.Positions); n > 0 {
		plan.First, plan.Last = p.Positions[0], p.Positions[n-1]
	}
	if plan.Groups, err = dispatch.GroupsWith(ctx, s.Reads, p.Positions); err != nil {
		return plan, err
	}
	needing, err := removal.NeedingErased(ctx, s.Reads, p.Positions)
	if err != nil {
		return plan, err
	}
	plan.Processes = named(p.Continuing(needing))
	tried, err := s.Planner.TryErasure(ctx, &p)
	plan.Mixed, plan.Related, plan.Tagged, plan.MoreLeft = tried.Mixed, tried.Related, tried.Tagged, tried.More
	if row := tried.Changed; row != nil {
		plan.Changed = &api.ChangedRow{Projection: row.Projection, Key: row.Key, Before: row.Before, After: row.After}
	}
	for _, row := range tried.Stops {
		plan.Stops = append(plan.Stops, api.StoppedRow{
			Projection: row.Projection, Guarding: row.Guarding, FailedRow: api.FailedRow(row.FailedRow),
		})
	}
	return plan, err
}

// erasePayloads commits an erasure and waits until this node hides the payloads. done is false if nothing was left to
// erase. It can be retried after any error.
func (s *Service) erasePayloads(ctx context.Context, r api.ErasureRequest, id string, end removal.EndProcess) (e api.Erasure, done bool, err error) {
	p, err := s.planErasure(ctx, r)
	if err == nil && len(p.Started) > 0 { // an invalid request must not end any workflow
		_, err = s.erasurePart(&r, &p, id, []uint64{p.Through})
	}
	if err != nil {
		return api.Erasure{}, false, err
	}
	earlier, err := s.resumed(id, r.Reason, &p)
	if err != nil {
		return api.Erasure{}, false, err
	}
	ended, err := s.Planner.EndProcesses(ctx, &p, end)
	if err != nil {
		return api.Erasure{}, false, err
	}
	if len(p.Positions) == 0 {
		if e, err = s.erasure(ctx, id, true); err != nil { // not a retry of an erasure with this ID, so report the one that already covers the events
			e, err = s.erasureAt(p.Last)
		}
		if err == nil {
			e.Whole, e.Processes = p.WholeStreams(), named(p.Continuing(nil))
			err = s.addRemaining(ctx, &e, &r, &p, earlier)
		}
		return e, false, err
	}
	needing, err := removal.NeedingErased(ctx, s.Reads, p.Positions)
	if err != nil {
		return api.Erasure{}, false, err
	}
	defer s.wake(ctx, needing) // even after an error, because a retry would not find the events that were already erased
	at, err := s.eraseAll(ctx, &r, &p, id)
	if err != nil {
		return api.Erasure{}, false, err
	}
	// Matching events may have been appended during planning, for example by an agent that repeats earlier data. Erase
	// those too.
	meanwhile, err := s.Planner.PlanErasure(ctx, p.Meanwhile(at))
	if err != nil {
		return api.Erasure{}, false, err
	}
	endedMeanwhile, err := s.Planner.EndProcesses(ctx, &meanwhile, end)
	if err == nil && len(meanwhile.Positions) > 0 {
		_, err = s.eraseAll(ctx, &r, &meanwhile, id)
	}
	if err != nil {
		return api.Erasure{}, false, err
	}
	if e, err = s.erasure(ctx, id, true); err != nil {
		return api.Erasure{}, false, err
	}
	e.Identifying = identifying(p.Streams, p.Tags, p.IDs)
	e.Whole, e.Processes = meanwhile.WholeStreams(), named(meanwhile.Continuing(p.Continuing(needing)))
	if r.EndProcesses {
		e.Ended = namedStarted(append(ended, endedMeanwhile...))
	}
	err = s.addRemaining(ctx, &e, &r, &p, earlier)
	return e, true, err
}

// eraseAll commits the planned erasure as one or more system events and returns the position of the last one.
func (s *Service) eraseAll(ctx context.Context, r *api.ErasureRequest, p *removal.ErasePlan, id string) (at uint64, err error) {
	for _, positions := range p.Parts() {
		body, err := s.erasurePart(r, p, id, positions)
		if err != nil {
			return 0, err
		}
		o, err := s.Change(ctx, event.StreamErasures, event.TypePayloadsErased, body)
		if err != nil {
			return 0, err
		}
		at = o.Last
	}
	return at, nil
}

// erasurePart builds and validates the system event that erases positions.
func (s *Service) erasurePart(r *api.ErasureRequest, p *removal.ErasePlan, id string, positions []uint64) (event.PayloadsErased, error) {
	body := event.PayloadsErased{
		Erasure: id, Reason: r.Reason, By: r.By, Stream: r.Stream, Tag: r.Tag, Streams: r.Streams, Tags: r.Tags,
		Positions: positions, Projections: p.Projections, Through: p.Through,
	}
	if s.Reads.ClusterVersion() >= event.ClusterVersionNamedErasures {
		body.History = event.History{Log: s.Reads.LogID(), Ancestors: s.Reads.Ancestors()}
	}
	return body, body.Check()
}

// erasureAt returns the erasure recorded by the system event at position.
func (s *Service) erasureAt(position uint64) (api.Erasure, error) {
	for part := range s.Reads.Erasures().Parts(position - 1) {
		if part.Position == position {
			found, err := s.erasures(func(other removed.ErasedPart) bool { return other.ID == part.ID })
			if err != nil || len(found) == 0 {
				return api.Erasure{}, errors.Join(request.ErrNoErasure, err)
			}
			return found[0], nil
		}
	}
	return api.Erasure{}, request.ErrNoEvent
}

// erasures returns the erasures that have a part for which wanted returns true, without per-node progress.
func (s *Service) erasures(wanted func(removed.ErasedPart) bool) ([]api.Erasure, error) {
	v := s.Reads.View(0)
	defer v.Close()
	var all []api.Erasure
	for part := range s.Reads.Erasures().Parts(0) {
		if !wanted(part) || part.Position > v.Position() {
			continue
		}
		if n := len(all); n > 0 && all[n-1].ID == part.ID {
			all[n-1].Position = part.Position
			all[n-1].Events += part.Events
			continue
		}
		e, err := v.Event(part.Position)
		if err != nil {
			return nil, err
		}
		body, err := event.DecodeErasure(&e)
		if err != nil {
			return nil, err
		}
		all = append(all, api.Erasure{
			ID: part.ID, Position: part.Position, Time: time.Unix(0, part.Time).UTC(), Events: part.Events,
			Reason: body.Reason, By: body.By, Caller: e.By, Stream: body.Stream, Tag: body.Tag, Streams: body.Streams, Tags: body.Tags, Nodes: []api.ErasureNode{},
		})
	}
	return all, nil
}

// erasure returns an erasure with its progress on all nodes. If self is true, it reports only on this node and skips
// the read barrier, so the result may be stale.
func (s *Service) erasure(ctx context.Context, id string, self bool) (api.Erasure, error) {
	if !self {
		if err := s.AwaitCurrent(ctx); err != nil {
			return api.Erasure{}, err
		}
	}
	found, err := s.erasures(func(part removed.ErasedPart) bool { return part.ID == id })
	if err != nil {
		return api.Erasure{}, err
	}
	if len(found) == 0 {
		return api.Erasure{}, request.ErrNoErasure
	}
	e := found[0]
	e.Nodes = []api.ErasureNode{s.eraser.Progress(e.Position)}
	if !self {
		e.Nodes = append(e.Nodes, s.eraser.Others(ctx, e.ID)...)
	}
	e.Gone = !slices.ContainsFunc(e.Nodes, func(n api.ErasureNode) bool { return !n.Gone || !goneFrom(n.Archive) })
	if !self {
		e.Statement, err = s.signer.Attest(statement(s.Reads.LogID(), &e, s.ClusterTime()))
	}
	return e, err
}

// goneFrom reports whether the erased payloads are gone from the archive and from the archives of earlier logs. It
// returns true if a is nil, meaning that there is no archive.
func goneFrom(a *api.ErasureArchive) bool {
	return a == nil || a.Gone && !slices.ContainsFunc(a.EarlierLogs(), func(e api.ErasureEarlier) bool { return !e.Gone })
}

// statement returns the attestation text that this node signs for an erasure.
func statement(log string, e *api.Erasure, now time.Time) string {
	var b strings.Builder
	fmt.Fprintf(&b, "cairn erasure of log %s\nerasure %s\ndecided %s, position %d\nevents %d\n", log, e.ID, e.Time.Format(time.RFC3339), e.Position, e.Events)
	for _, line := range []struct {
		what  string
		texts []string
	}{
		{"tag", askedFor(e.Tag, e.Tags)}, {"stream", askedFor(e.Stream, e.Streams)}, {"reason", askedFor(e.Reason, nil)}, {"by", askedFor(e.By, nil)}, {"caller", askedFor(e.Caller, nil)},
	} {
		for _, text := range line.texts {
			fmt.Fprintf(&b, "%s %q\n", line.what, text)
		}
	}
	fmt.Fprintf(&b, "as of %s\n", now.UTC().Format(time.RFC3339))
	for _, n := range e.Nodes {
		state := "not known"
		switch {
		case n.Gone:
			state = "no file has the payloads"
		case n.Error == "":
			state = "not done"
		}
		fmt.Fprintf(&b, "%s: %s\n", n.Node, state)
		if a := n.Archive; a != nil {
			fmt.Fprintf(&b, "archive %s, as %s sees it: %s\n", a.Place, n.Node, archiveState(a.Gone, a.KeptUntil, ""))
			for _, e := range a.EarlierLogs() {
				fmt.Fprintf(&b, "archive %s of another log, as %s sees it: %s\n", e.Place, n.Node, archiveState(e.Gone, e.KeptUntil, e.Reason))
				if e.Last > e.Common {
					fmt.Fprintf(&b, "archive %s: not covered are its events after position %d, which this log never had\n", e.Place, e.Common)
				}
			}
		}
	}
	return b.String()
}

// archiveState describes an erasure's progress in an archive, for the signed statement.
func archiveState(gone bool, kept time.Time, reason string) string {
	switch {
	case gone:
		return "no file has the payloads"
	case !kept.IsZero():
		return "a lock keeps old versions until " + kept.UTC().Format(time.RFC3339)
	case reason != "":
		return fmt.Sprintf("not done: %q", reason)
	}
	return "not done"
}
