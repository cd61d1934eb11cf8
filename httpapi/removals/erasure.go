package removals

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/appendjson"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

// maxErasureBodyBytes is the maximum body size of an erasure request, enough for about half a million positions.
const maxErasureBodyBytes = 4 << 20

// maxErasureNames is the maximum number of streams, and of tags, in one erasure request.
const maxErasureNames = 100

// erase handles POST /v1/erasures. x holds the request and writes the response.
func (s *Service) erase(x *request.Exchange) error {
	params := x.Params() // keeps the first invalid parameter in params.Err
	dryRun := params.Flag("dry_run")
	if params.Err != nil {
		return params.Err
	}
	body, err := x.Body.ReadJSON(maxErasureBodyBytes)
	if err != nil {
		return err
	}
	defer body.Release()

	req, lastPositions, err := decodeErasure(body.B, x.Log)
	if err != nil {
		return request.RequestError(err)
	}
	if req.Reason == "" && !dryRun {
		return request.RequestError(&event.InvalidError{Field: "reason", Reason: "is missing: give a reason; it stays in the log permanently"})
	}

	key, err := s.IdempotencyKey(x.Request.Header)
	if err != nil {
		return err
	}
	ctx := x.Within(request.RemovalTimeout)
	// A position from another log, such as the one from which this log was restored, must denote the same event here.
	if err := s.CheckPositions(ctx, lastPositions...); err != nil {
		return err
	}

	// Names are never patterns. Reject a prefix that looks like one, and warn about such a stream or tag, unless an event
	// really has it.
	names := event.Query{
		Streams: removal.MergeNames(req.Stream, req.Streams), StreamPrefix: req.StreamPrefix,
		Items: []event.QueryItem{{Tags: removal.MergeNames(req.Tag, req.Tags)}},
	}
	if err := x.RequireLiteralPrefix(names, nil); err != nil {
		return err
	}
	if err := x.CheckLiteral(names, nil); err != nil {
		return err
	}
	if dryRun {
		x.SetPosition(s.Applied()) // read the position first, because the plan may not reflect later events
		plan, err := s.remover.PreviewErasure(ctx, req)
		if err != nil {
			return erasureError(err)
		}
		return x.AnswerJSON(http.StatusOK, plan)
	}

	// The ID derives from the idempotency key, so a retry resumes the same erasure. ChangeError advises that retry if the
	// outcome is unknown.
	req.Key = key
	id, err := s.remover.ErasureID(ctx, key)
	if err != nil {
		return s.ChangeError(err)
	}
	// The log stores a hash of the identity. That lets nobody test guesses of a row's key, because the log lacks the idempotency key.
	// An erasure's ID is public, but a request that resumes by ID needs no record: the erasure's first part limits it.
	identity := ""
	if key != "" && key != id {
		encoded, err := request.Encode(&req)
		if err != nil {
			return err
		}
		identity = "erasure " + strconv.QuoteToASCII(key) + string(encoded) // independent of the version of Unicode
	}
	return x.Resume(ctx, identity, func(ctx context.Context) error { return s.performErasure(ctx, x, req, id) })
}

// performErasure performs the erasure with this ID, or what an earlier attempt has left of it, and responds.
func (s *Service) performErasure(ctx context.Context, x *request.Exchange, req api.ErasureRequest, id string) error {
	erasure, erasedAny, err := s.remover.Erase(ctx, req, id, s.workflowEnder(x, id))
	if err != nil {
		return s.eraseError(ctx, id, err)
	}

	status := http.StatusOK
	if erasedAny {
		status = http.StatusAccepted
	}
	x.Header()["Location"] = []string{x.Prefixed("/v1/erasures/" + erasure.ID)}
	return x.AnswerApplied(status, erasure)
}

// eraseError returns the problem for a failed attempt of the erasure with this ID. If the row can no longer be selected after
// an earlier attempt has erased events, the plain error would claim that nothing was erased.
func (s *Service) eraseError(ctx context.Context, id string, err error) error {
	problem := s.ChangeError(erasureError(err))
	isRowGone := s.ProblemOf(problem).Code == api.CodeNotFound || errors.Is(err, rows.ErrByStream)
	if !isRowGone {
		return problem
	}
	recordedAt, err := s.CallPosition(ctx)
	if err != nil {
		return err
	}
	begun, err := s.remover.ErasureStatus(ctx, id, true /* localOnly */)
	if recordedAt == 0 || err != nil {
		return problem
	}
	return request.Problemf(api.CodeAlreadySettled, "an earlier request with this Idempotency-Key has begun erasure %s, whose number of events is %d. "+
		"Its projection was deleted or redefined since, so this request changed nothing; GET /v1/erasures/%s shows the progress", id, begun.Events, id)
}

// erasureError converts a validation error to an invalid-request problem and returns other errors unchanged.
func erasureError(err error) error {
	if p := request.InvalidProblem(err); p != nil {
		return request.RequestError(err)
	}
	return err
}

// decodeErasure decodes and validates an erasure request. highestPerLog holds the highest requested position for each log
// ID. Positions without a log ID default to logID.
func decodeErasure(body []byte, logID string) (r api.ErasureRequest, highestPerLog []request.Position, err error) {
	err = event.DecodeObject(body, func(name string, d *event.Decoder) error {
		switch name {
		case "positions":
			raw, err := d.Raw()
			if err != nil {
				return err
			}
			return appendjson.EachElement("positions", raw, func(raw []byte) error {
				// A position is either a number, or a string that also names its log, such as "7@<log id>".
				text := strings.Trim(event.Digits(string(raw)), `"`)
				position, ok := request.ParsePosition(text, logID)
				isText := raw[0] == '"'
				hasLogID := bytes.Contains(raw, []byte{'@'})
				if !ok || position.N == 0 || isText != hasLogID {
					return &event.InvalidError{Field: "positions", Reason: "must be whole numbers from 1, or strings such as \"7@<log id>\""}
				}
				r.Positions = append(r.Positions, position.N)
				i := slices.IndexFunc(highestPerLog, func(p request.Position) bool { return p.Log == position.Log })
				if i >= 0 {
					highestPerLog[i].N = max(highestPerLog[i].N, position.N)
				} else {
					highestPerLog = append(highestPerLog, position)
				}
				return nil
			})
		case "stream":
			return d.Text(&r.Stream)
		case "stream_prefix":
			return d.Text(&r.StreamPrefix)
		case "tag":
			return d.Text(&r.Tag)
		case "streams":
			return d.Texts(&r.Streams, maxErasureNames)
		case "tags":
			return d.Texts(&r.Tags, maxErasureNames)
		case "projection":
			return d.Text(&r.Projection)
		case "row":
			return d.Text(&r.Row)
		case "whole_streams":
			return d.Bool(&r.WholeStreams)
		case "end_processes":
			return d.Bool(&r.EndProcesses)
		case "tenant":
			return d.Bool(&r.Tenant)
		case "reason":
			return d.Text(&r.Reason)
		case "by":
			return d.Text(&r.By)
		}
		return event.ErrUnknownMember
	})
	if err != nil {
		return r, highestPerLog, err
	}
	return r, highestPerLog, checkErasureSelection(&r)
}

// checkErasureSelection returns an error if r names nothing to erase, or has an invalid name.
func checkErasureSelection(r *api.ErasureRequest) error {
	hasList := len(r.Positions)+len(r.Streams)+len(r.Tags) > 0
	hasName := cmp.Or(r.Stream, r.StreamPrefix, r.Tag, r.Row) != ""
	switch {
	case (r.Projection == "") != (r.Row == ""):
		return &event.InvalidError{Field: "row", Reason: "and projection must be given together"}
	case !hasList && !hasName:
		return &event.InvalidError{Field: "body", Reason: "must have positions, a stream, a stream_prefix, a tag or a row"}
	case r.Tenant && (!access.IsTenantPrefix(r.StreamPrefix) || !r.EndProcesses):
		return &event.InvalidError{Field: "tenant", Reason: "requires end_processes, and a stream_prefix that ends with '.', ':' or '/'"}
	case slices.Contains(r.Streams, "") || slices.Contains(r.Tags, ""):
		return &event.InvalidError{Field: "body", Reason: "must have no empty name among its streams and tags"}
	}

	for _, stream := range removal.MergeNames(r.Stream, r.Streams) {
		if err := event.CheckStreamName(stream); err != nil {
			return err
		}
	}
	for _, tag := range removal.MergeNames(r.Tag, r.Tags) {
		if err := event.CheckTag(tag); err != nil {
			return err
		}
	}
	return event.Names{StreamPrefix: r.StreamPrefix}.Check()
}

// readErasure handles GET /v1/erasures/{id}.
func (s *Service) readErasure(x *request.Exchange) error {
	id, err := x.PathText("id")
	if err != nil {
		return err
	}
	params := x.Params()
	localOnly := params.Choice("nodes", "all", "self") == "self"
	if params.Err != nil {
		return params.Err
	}
	ctx := x.Within(request.DefaultTimeout)
	x.SetPosition(s.Applied()) // read the position first, because the status may not reflect later events
	erasure, err := s.remover.ErasureStatus(ctx, id, localOnly)
	if err != nil {
		return s.NotFound(err, "there is no erasure "+request.Clip(id))
	}
	return x.AnswerJSON(http.StatusOK, erasure)
}

// listErasures handles GET /v1/erasures.
func (s *Service) listErasures(x *request.Exchange) error {
	params := x.Params()
	position := params.Position("position", 1)
	after := params.Position("after", 0)
	limit := params.ListLimit()
	if _, err := x.AwaitRead(params); err != nil {
		return err
	}
	return x.AnswerList(ListErasuresJson{}, limit, func(add request.AddItem) error {
		return s.remover.EachErasure(position.N, after.N, func(e api.Erasure) error {
			return add(&e, strconv.FormatUint(e.Position, 10)+"@"+s.Reads.LogID())
		})
	})
}

// workflowEnder returns a function that ends workflows for the erasure with this ID, on behalf of x's caller.
func (s *Service) workflowEnder(x *request.Exchange, id string) removal.EndWorkflowFunc {
	return func(ctx context.Context, name, tag string) (bool, error) {
		return s.processes.End(ctx, x, name, &api.ProcessCommand{Process: tag, ID: id, Reason: "ended by erasure " + id})
	}
}
