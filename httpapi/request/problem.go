package request

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm/projection/schema"
	eventlog "cairn/log"
)

// Code is the machine-readable error code of a Problem. Clients branch on it.
type Code string

// Problems maps each error code to its HTTP status and title.
var Problems = map[Code]struct {
	status int // default HTTP status
	title  string
}{
	api.CodeInvalidRequest:   {http.StatusBadRequest, "The request is invalid"},
	api.CodeInvalidEvent:     {http.StatusBadRequest, "An event is invalid"},
	api.CodeUnauthenticated:  {http.StatusUnauthorized, "The caller is not authenticated"},
	api.CodeForbidden:        {http.StatusForbidden, "Permission denied"},
	api.CodeNotFound:         {http.StatusNotFound, "The resource was not found"},
	api.CodeDeleted:          {http.StatusGone, "The read resumes from events that were deleted"},
	api.CodeMethodNotAllowed: {http.StatusMethodNotAllowed, "The route does not support this method"},
	api.CodeConditionFailed:  {http.StatusConflict, "An append condition failed"}, // 412 if the condition came from a header
	api.CodeIDReused:         {http.StatusConflict, "The event ID was already used by a different append"},
	api.CodeGuardFailed:      {http.StatusConflict, "A projection guard rejected the append"},
	api.CodeAlreadySettled:   {http.StatusConflict, "The delivered event is already settled"},
	api.CodeLeaseLost:        {http.StatusConflict, "The worker no longer holds the lease on the event"},
	api.CodeDropsDeleted:     {http.StatusConflict, "The change would permanently remove the effects of deleted events from a projection"},
	api.CodeReleasePending:   {http.StatusConflict, "Another change of definitions is in progress"},
	api.CodeSchemaConflict:   {http.StatusConflict, "The schema version already exists with different content, or skips a version"},
	api.CodeSchemaUnknown:    {http.StatusConflict, "The schema version does not exist, or the client does not support it"},
	api.CodeClusterConflict:  {http.StatusConflict, "The cluster's current state does not allow this change"},
	api.CodeLogChanged:       {http.StatusConflict, "The position belongs to another log"},
	api.CodeBeyondEnd:        {http.StatusConflict, "The position is beyond the end of the log"},
	api.CodeTooLarge:         {http.StatusRequestEntityTooLarge, "A size or count limit was exceeded"},
	api.CodeMediaType:        {http.StatusUnsupportedMediaType, "The route does not support this media type"},
	api.CodeSchemaViolation:  {http.StatusUnprocessableEntity, "The event data violates its schema"},
	api.CodeFoldFailed:       {http.StatusUnprocessableEntity, "A projection with guards failed to apply an event"},
	api.CodeBadDefinition:    {http.StatusUnprocessableEntity, "The projection or schema definition is invalid"},
	api.CodeOverloaded:       {http.StatusServiceUnavailable, "The server is overloaded"},
	api.CodeRateLimited:      {http.StatusTooManyRequests, "The token exceeded its rate limit or is paused"},
	api.CodeDiskFull:         {http.StatusInsufficientStorage, "Too few nodes have free disk space"},
	api.CodeNoLeader:         {http.StatusServiceUnavailable, "The cluster has no leader at the moment"},
	api.CodeTimeout:          {http.StatusServiceUnavailable, "The request timed out"},
	api.CodeBuilding:         {http.StatusServiceUnavailable, "The projection is being built"},
	api.CodeNotAttempted:     {http.StatusFailedDependency, "The line was not attempted"},
	api.CodeOutcomeUnknown:   {http.StatusGatewayTimeout, "The change may or may not have happened"},
	api.CodeCorrupt:          {http.StatusInternalServerError, "Data on this node is corrupt"},
	api.CodeInternal:         {http.StatusInternalServerError, "Internal server error"},
}

// IsRetryable reports whether the same append may be accepted if it is sent again.
func (c Code) IsRetryable() bool {
	switch c {
	case api.CodeOverloaded, api.CodeRateLimited, api.CodeDiskFull, api.CodeNoLeader, api.CodeTimeout, api.CodeNotAttempted, api.CodeOutcomeUnknown:
		return true
	}
	return false
}

// Problem is an error response (an RFC 9457 problem document). Handlers return it as an error.
type Problem struct {
	Code   Code
	Status int       // HTTP status; 0 means the default for Code
	Detail string    // human-readable explanation
	Extra  []byte    // additional JSON fields, each encoded as `,"name":value`
	header [2]string // name and value of an optional response header
}

func Problemf(code Code, format string, args ...any) *Problem {
	return &Problem{Code: code, Detail: fmt.Sprintf(format, args...)}
}

// HasCode reports whether err is a Problem with the given code.
func HasCode(err error, code Code) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Code == code
}

// Error returns the code and the detail.
func (p *Problem) Error() string { return string(p.Code) + ": " + p.Detail }

func (p *Problem) StatusCode() int {
	if p.Status != 0 {
		return p.Status
	}
	return Problems[p.Code].status
}

// Text adds a string field to the problem document, and returns p.
func (p *Problem) Text(name, value string) *Problem {
	p.Extra = append(append(append(p.Extra, ',', '"'), name...), '"', ':')
	p.Extra = AppendText(p.Extra, value)
	return p
}

// Number adds a numeric field to the problem document, and returns p.
func (p *Problem) Number(name string, value uint64) *Problem {
	p.Extra = append(append(append(p.Extra, ',', '"'), name...), '"', ':')
	p.Extra = strconv.AppendUint(p.Extra, value, 10)
	return p
}

// IDs adds the JSON field "ids" to the problem. Unknown positions are omitted.
func (p *Problem) IDs(ids []event.IDAt) *Problem {
	p.Extra = append(p.Extra, `,"ids":[`...)
	for i, id := range ids {
		if i > 0 {
			p.Extra = append(p.Extra, ',')
		}
		p.Extra = AppendText(append(p.Extra, `{"id":`...), id.ID)
		p.Extra = AppendText(append(p.Extra, `,"stream":`...), id.Stream)
		if id.Position != 0 {
			p.Extra = strconv.AppendUint(append(p.Extra, `,"position":`...), id.Position, 10)
		}
		p.Extra = append(p.Extra, '}')
	}
	p.Extra = append(p.Extra, ']')
	return p
}

// AppendJSON appends the problem document.
func (p *Problem) AppendJSON(dst []byte) []byte {
	dst = append(append(dst, `{"type":"`...), api.CodePrefix...)
	dst = append(dst, p.Code...)
	dst = AppendText(append(dst, `","title":`...), Problems[p.Code].title)
	dst = strconv.AppendInt(append(dst, `,"status":`...), int64(p.StatusCode()), 10)
	if p.Detail != "" {
		dst = AppendText(append(dst, `,"detail":`...), p.Detail)
	}
	return append(append(dst, p.Extra...), '}')
}

// AppendText appends s as a JSON string. Bytes that are not UTF-8 are replaced.
func AppendText(dst []byte, s string) []byte {
	quoted, _ := jsontext.AppendQuote(dst, s) // the error only reports that invalid UTF-8 was replaced
	return quoted
}

// ProblemOf converts err to a problem document. It logs unexpected errors and calls OnCorrupt for the first corruption
// of the state.
func (n *Node) ProblemOf(err error) *Problem {
	var p *Problem
	if errors.As(err, &p) {
		return p
	}
	if p := InvalidProblem(err); p != nil {
		return p
	}
	if p := NodeProblem(err); p != nil {
		if p.Code == api.CodeCorrupt && !errors.As(err, new(*eventlog.CorruptError)) {
			n.corrupt.Do(func() { n.OnCorrupt(err) })
		}
		return p
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return Problemf(api.CodeTimeout, "the node could not respond in time")
	}
	n.Logger.Error("request failed", "error", err)
	return Problemf(api.CodeInternal, "see the node's log for details")
}

// InvalidProblem converts a validation error for an event, append or query to a problem. It returns nil for other
// errors.
func InvalidProblem(err error) *Problem {
	var invalid *event.InvalidError
	var large *event.TooLargeError
	switch {
	case errors.As(err, &large):
		return OverLimit(large.Field, large.Size, large.Limit, "")
	case errors.As(err, &invalid):
		code := Code(api.CodeInvalidEvent)
		part, _, inner := strings.Cut(invalid.Field, ".")
		isEventList := strings.HasPrefix(part, "events") && !inner
		isOutsideEvents := part == "body" || part == "query" || strings.HasPrefix(part, "conditions") || strings.HasPrefix(part, "settles")
		if isEventList || isOutsideEvents {
			code = api.CodeInvalidRequest
		}
		return Problemf(code, "%s", invalid.Error())
	}
	return nil
}

// problem sends p as the response and counts it in the metrics.
func (x *Exchange) problem(p *Problem) {
	if !slices.Contains(Probes, x.Route) {
		x.Node.Metrics.refusals.WithLabelValues(string(p.Code)).Inc()
	}
	x.Meter.CountProblem(p)
	h := x.Header()
	h["Content-Type"] = MediaProblem
	if p.header[0] != "" {
		h.Set(p.header[0], p.header[1])
	}
	status := p.StatusCode()
	switch status {
	case http.StatusServiceUnavailable:
		h["Retry-After"] = retryAfter
		if p.Code == api.CodeTimeout && x.Node.Cluster.Established() != nil {
			h["Connection"] = []string{"close"} // load balancers move only new connections away from an unready node
		}
	case http.StatusInsufficientStorage:
		h["Retry-After"] = retrySpace
	case http.StatusUnauthorized:
		h["Www-Authenticate"] = takesBearer
	}
	body := Newline(p.AppendJSON(nil))
	if p.Code != api.CodeForbidden && p.Code != api.CodeUnauthenticated && x.isEventSource() {
		x.SetPosition(x.Node.Applied())
		x.Stream(MediaSSE)
		body, status = AppendProblem(nil, body, status), http.StatusOK
	}
	h["Content-Length"] = []string{strconv.Itoa(len(body))}
	x.WriteHeader(status)
	_, _ = x.Write(body) // an error means that the client has disconnected
}

// badDefinition returns the problem for an invalid projection definition or schema, including the error's location.
func badDefinition(e *schema.Error) *Problem {
	p := Problemf(api.CodeBadDefinition, "%v", e).Text("message", e.Message)
	if e.Path != "" {
		p.Text("path", e.Path)
	}
	if e.Line > 0 {
		p.Number("line", uint64(e.Line)).Number("column", uint64(max(e.Column, 0)))
	}
	return p
}

// Clip truncates client-supplied text for use in a message.
func Clip(s string) string {
	if len(s) > 64 {
		return s[:64] + "…"
	}
	return s
}
