package client

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"cairn/event"
)

// Problem is the error returned when a node rejects a request. It is an RFC 9457 problem document with Cairn's
// extension fields. Code identifies the kind of error, and predicates such as [IsConflict] test it. Detail is a
// human-readable explanation. Most other fields are set only for particular codes.
type Problem struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`

	Code string `json:"-"` // Type without CodePrefix; one of the Code constants
	Node string `json:"-"` // ID or address of the node that rejected the request
	// Position is the log position at which the node evaluated the request, for example at which a stream did not
	// exist. It is zero if the node did not report one.
	Position uint64 `json:"-"`

	Right string `json:"right"` // for CodeForbidden, the permission that the token lacks

	RetryAfter uint64 `json:"retry_after"` // for CodeRateLimited, the number of seconds to wait before retrying

	// These fields are set for [CodeConditionFailed].
	Condition           jsontext.Value `json:"condition"` // the append condition that failed
	Stream              string         `json:"stream"`
	Expected            jsontext.Value `json:"expected"` // expected version, or the condition's other requirement
	Actual              uint64         `json:"actual"`   // current version of the stream
	ConflictingPosition uint64         `json:"conflicting_position"`
	ConflictingType     string         `json:"conflicting_type"` // empty if the node had not yet applied the conflicting event
	Changed             event.Change   `json:"changed"`          // why an [event.UnchangedSince] condition failed

	// For [CodeNotFound], if a stream or a row was read, these fields are as in [Page].
	Basis    string `json:"basis"`
	Stale    bool   `json:"stale"`
	fallback fallbackHeaders

	// For [CodeNotFound], if [Client.EventByID] has found a deleted event, these fields hold its position, and the ID of the erasure
	// that has removed its data from this log, if any. Nodes before release 0.10 report neither.
	DeletedPosition uint64 `json:"deleted_position"`
	Erasure         string `json:"erasure"`

	// FirstVersion is set for [CodeDeleted]. It is the oldest remaining version of Stream, or zero if no events remain.
	FirstVersion uint64 `json:"first_version"`

	// IDs lists the affected event IDs for [CodeIDReused] and [CodeOutcomeUnknown].
	IDs []ProblemID `json:"ids"`

	// For [CodeGuardFailed] and [CodeFoldFailed], these fields identify the projection, event and row that caused the
	// rejection.
	Projection string `json:"projection"`
	Event      int    `json:"event"`   // zero-based index of the event in the append; also set for CodeSchemaViolation
	Key        string `json:"key"`     // key of the projection row
	Message    string `json:"message"` // reason for the rejection; also set for CodeBadDefinition
	// These fields are set for [CodeGuardFailed].
	Guard         string `json:"guard"`          // the guard expression that was violated
	StatePosition uint64 `json:"state_position"` // position of the last event in the state that the guard checked; zero if none

	// Group is the consumer group for [CodeAlreadySettled] and [CodeLeaseLost]. EventPosition identifies the event.
	Group string `json:"group"`

	// These fields are set for [CodeSchemaViolation] and [CodeSchemaUnknown].
	EventType string         `json:"event_type"`
	Schema    uint32         `json:"schema"` // schema version
	Errors    []ProblemPlace `json:"errors"` // for CodeSchemaViolation, the individual violations
	// EventPosition is, for [CodeSchemaUnknown], the position of the event that cannot be converted to the requested
	// schema version. It is zero if that version does not exist. See also Group.
	EventPosition uint64 `json:"position"`

	// For [CodeBadDefinition], these fields locate the error.
	Path   string `json:"path"`   // path within the definition, such as when.FundsDeposited
	Line   int    `json:"line"`   // 1-based line in the expression at Path; zero if the error is not in an expression
	Column int    `json:"column"` // column within Line

	Progress float64 `json:"progress"` // for CodeBuilding, the build progress from 0 to 1

	Newest uint32 `json:"newest"` // for CodeSchemaConflict, the type's latest schema version; zero if it has none

	Log string `json:"log"` // ID of the log that the response refers to; empty if the node did not report one
	// CommonPosition is set for [CodeLogChanged]. It is the last position that Log shares with the request's log, whose
	// later events are missing from Log. It is zero if Log does not descend from that log.
	CommonPosition uint64 `json:"common_position"`

	LastPosition uint64 `json:"last_position"` // for CodeBeyondEnd, the position of the last event in the log

	// For [CodeCorrupt], these fields locate the corruption.
	File   string `json:"file"`
	Offset int64  `json:"offset"`
}

// ProblemPlace describes one schema violation in an event's data.
type ProblemPlace struct {
	Path    string `json:"path"` // JSON pointer (RFC 6901)
	Message string `json:"message"`
}

// ProblemID is an event ID that a [Problem] refers to. Position is the position of the event with that ID, or zero if
// unknown.
type ProblemID struct {
	ID       string
	Stream   string
	Position uint64
}

// UnmarshalJSON accepts either a bare ID string or an object with all fields.
func (p *ProblemID) UnmarshalJSON(b []byte) error {
	if len(b) > 0 && b[0] == '"' {
		return json.Unmarshal(b, &p.ID)
	}
	var form struct {
		ID       string `json:"id"`
		Stream   string `json:"stream"`
		Position uint64 `json:"position"`
	}
	err := json.Unmarshal(b, &form)
	*p = ProblemID(form)
	return err
}

func (p *Problem) Error() string {
	what := cmp.Or(p.Detail, p.Title, http.StatusText(p.Status))
	if p.Code == "" {
		return fmt.Sprintf("status %d: %s", p.Status, what)
	}
	return p.Code + ": " + what
}

// decodeProblem builds a Problem from any error response, including a non-JSON one from a proxy.
func decodeProblem(status int, node string, body []byte) *Problem {
	p := &Problem{}
	if err := json.Unmarshal(body, p); err != nil {
		// A newer server may have changed the type of an extension field. Fall back to the standard fields.
		var core struct {
			Type   string `json:"type"`
			Title  string `json:"title"`
			Status int    `json:"status"`
			Detail string `json:"detail"`
		}
		if json.Unmarshal(body, &core) != nil {
			const maxExcerpt = 200
			excerpt := string(body[:min(len(body), maxExcerpt)])
			text := strings.Join(strings.Fields(excerpt), " ")
			core.Detail = strings.ToValidUTF8(text, "?")
		}
		*p = Problem{Type: core.Type, Title: core.Title, Status: core.Status, Detail: core.Detail}
	}

	p.Status = cmp.Or(p.Status, status)
	if code, ok := strings.CutPrefix(p.Type, CodePrefix); ok {
		p.Code = code
	}
	// With other codes, "position" is the log position of an NDJSON response line, not an event's.
	if !slices.Contains([]string{CodeSchemaUnknown, CodeAlreadySettled, CodeLeaseLost}, p.Code) {
		p.EventPosition = 0
	}
	p.Node = node
	return p
}

// transient reports whether the same request may succeed soon or on another node. Building a projection can take hours,
// so that is not considered transient. A problem without a code comes from a proxy.
func (p *Problem) transient() bool {
	isServerError := p.Status >= 500 && p.Code != CodeBuilding
	return p.Code == "" || isServerError || p.Code == CodeNotAttempted || p.Code == CodeRateLimited
}

// unknown reports whether an append may have committed despite the error p. Status 503 and a full disk guarantee that
// it has not.
func (p *Problem) unknown() bool {
	return p.Status >= 500 && p.Status != http.StatusServiceUnavailable && p.Code != CodeDiskFull
}

// isFinal reports whether p also applies to other attempts of the same request that may still be in flight. A failed
// basis never holds again, and a stream never returns to an earlier version. Other conditions can hold again after an
// append or a deletion, the state that a guard checks can change arbitrarily, and a token that is rejected now may have
// been valid for an earlier attempt.
func (p *Problem) isFinal() bool {
	switch p.Code {
	case CodeGuardFailed, CodeFoldFailed, CodeSchemaViolation, CodeDiskFull, CodeUnauthenticated, CodeForbidden:
		return false
	case CodeConditionFailed:
		var expected uint64
		isPassed := json.Unmarshal(p.Expected, &expected) == nil && expected < p.Actual
		mayReturn := expected == 0 && !event.IsSystem(p.Stream) // a deleted stream counts as version 0
		return p.Changed != "" || isPassed && !mayReturn
	}
	return !p.transient()
}

// isFinal reports whether err is a rejection that is final according to rule, which defaults to Problem.isFinal.
func isFinal(err error, rule func(*Problem) bool) bool {
	if rule == nil {
		rule = (*Problem).isFinal
	}
	p, ok := errors.AsType[*Problem](err)
	return ok && rule(p)
}

// staleProblem returns the conflict for a read that cannot continue because it is stale.
func staleProblem(when string) *Problem {
	return &Problem{Type: CodePrefix + CodeConditionFailed, Code: CodeConditionFailed, Status: http.StatusConflict,
		Detail: "the selected events were erased, deleted or upcast " + when}
}

// UnavailableError reports that no node could serve a request before Config.RetryFor elapsed or the context was done.
// Nothing was written.
type UnavailableError struct {
	Nodes    []string // addresses that were tried
	Attempts int
	Err      error // error from the last attempt
}

func (e *UnavailableError) Error() string {
	return fmt.Sprintf("no node could serve the request (%s at %s): %v", count(e.Attempts, "attempt"), strings.Join(e.Nodes, ", "), e.Err)
}

func (e *UnavailableError) Unwrap() error { return e.Err }

// UnknownError reports that an append may or may not have committed. Retry it with the same event IDs; the cluster
// stores the events only once.
type UnknownError struct {
	IDs []string // event IDs, in append order
	Err error    // why the outcome is unknown
}

func (e *UnknownError) Error() string {
	return fmt.Sprintf("it is not known whether the append happened (%s): %v", count(len(e.IDs), "event"), e.Err)
}

func (e *UnknownError) Unwrap() error { return e.Err }

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// IsConflict reports whether an append was rejected because of events already in the log: an append condition failed, a
// guard was violated, or an event ID is already in use. Reload the state and handle the command again.
func IsConflict(err error) bool {
	return isRefused(err, CodeConditionFailed) || isRefused(err, CodeGuardFailed) || isRefused(err, CodeIDReused)
}

// IsIDReused reports whether an append was rejected because a different append has used one of its event IDs in the
// same stream.
func IsIDReused(err error) bool { return isRefused(err, CodeIDReused) }

// IsUnknown reports whether the outcome of an append is unknown, meaning that it may have committed. Retry it with the
// same event IDs. IsUnknown also applies to [Client.ReportProcess].
func IsUnknown(err error) bool {
	return errors.As(err, new(*UnknownError)) || errors.As(err, new(*unknownReportError)) || codeOf(err) == CodeOutcomeUnknown
}

// IsGuardFailed reports whether an append was rejected by a guard, an invariant that a projection enforces at append
// time. The *[Problem] contains the guard and its message.
func IsGuardFailed(err error) bool { return isRefused(err, CodeGuardFailed) }

// IsBadDefinition reports whether the definition of a projection, schema or consumer group is invalid. The *[Problem]
// locates the error.
func IsBadDefinition(err error) bool { return codeOf(err) == CodeBadDefinition }

// IsBuilding reports whether a projection cannot be read yet because it is still being built. The *[Problem] contains
// the progress.
func IsBuilding(err error) bool { return codeOf(err) == CodeBuilding }

// IsNotFound reports whether the requested stream, event, row or other resource does not exist.
func IsNotFound(err error) bool { return codeOf(err) == CodeNotFound }

// IsDeleted reports whether a stream read cannot resume because the events that it resumes from have been deleted. Any
// state derived from them is stale: discard it and read the stream again without ReadOptions.From.
func IsDeleted(err error) bool { return codeOf(err) == CodeDeleted }

// IsLogChanged reports whether a position or version comes from before a restore or recovery and is not valid in the
// cluster's current log. The *[Problem] contains the last position that both logs share.
func IsLogChanged(err error) bool { return codeOf(err) == CodeLogChanged }

// IsDiskFull reports whether an append was rejected because too few nodes have free disk space. Nothing was written.
// Retry after an operator has freed space on the nodes that the *[Problem] lists.
func IsDiskFull(err error) bool { return isRefused(err, CodeDiskFull) }

// IsUnavailable reports whether no node could serve the request. Nothing was written.
func IsUnavailable(err error) bool { return errors.As(err, new(*UnavailableError)) && !IsUnknown(err) }

// isRefused reports whether a request was rejected with the given code and no earlier attempt can have succeeded.
func isRefused(err error, code string) bool { return codeOf(err) == code && !IsUnknown(err) }

func codeOf(err error) string {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p.Code
	}
	return ""
}
