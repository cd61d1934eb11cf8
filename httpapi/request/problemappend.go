package request

import (
	"cmp"
	"fmt"
	"strconv"

	"cairn/client/api"
	"cairn/event"
)

// guardProblem returns the problem for an append that a projection rejected, because a guard (invariant) was violated
// or, if failed is true, because the projection could not apply an event. events is the number of events in the append.
func guardProblem(g *event.GuardFailure, failed bool, events int) *Problem {
	if failed {
		p := Problemf(api.CodeFoldFailed, "projection %q can't fold %s into row %q: %s", g.Projection, eventLabel(g.Event, events), Clip(g.Key), g.Message)
		return p.Text("projection", g.Projection).Number("event", uint64(g.Event)).Text("key", g.Key).Text("message", g.Message)
	}
	why := cmp.Or(g.Message, g.Rule)
	p := Problemf(api.CodeGuardFailed, "a guard of projection %q rejected %s for row %q: %s", g.Projection, eventLabel(g.Event, events), Clip(g.Key), why)
	p.Text("projection", g.Projection).Number("event", uint64(g.Event)).Text("key", g.Key)
	return p.Text("guard", g.Rule).Text("message", why).Number("state_position", g.StatePosition)
}

// violationProblem returns the problem for an event that violates its schema. events is the number of events in the
// append. The event's type is reported as "event_type", because "type" holds the problem type.
func violationProblem(v *event.Violation, events int) *Problem {
	p := Problemf(api.CodeSchemaViolation, "%s does not match schema %d of %q%s", eventLabel(v.Event, events), v.Schema, v.Type, violations(v.Errors))
	p.Number("event", uint64(v.Event)).Text("event_type", v.Type).Number("schema", uint64(v.Schema))
	p.Extra = append(p.Extra, `,"errors":[`...)
	for i, e := range v.Errors {
		if i > 0 {
			p.Extra = append(p.Extra, ',')
		}
		p.Extra = AppendText(append(p.Extra, `{"path":`...), e.Path)
		p.Extra = append(AppendText(append(p.Extra, `,"message":`...), e.Message), '}')
	}
	p.Extra = append(p.Extra, ']')
	return p
}

// violations formats the first few schema validation errors as a message suffix.
func violations(errors []event.ViolationError) string {
	const maxListed = 3
	text, separator := "", ": "
	for i, e := range errors {
		if i == maxListed {
			return text + fmt.Sprintf("; and %d more", len(errors)-maxListed)
		}
		text += separator
		if e.Path != "" { // an empty path means that the error applies to the whole payload
			text += e.Path + ": "
		}
		text += e.Message
		separator = "; "
	}
	return text
}

// eventLabel returns the name that error messages use for the event at index i of an append.
func eventLabel(i, total int) string {
	if i == 0 && total == 1 {
		return "the event"
	}
	return "events[" + strconv.Itoa(i) + "]"
}

// OutcomeProblem returns the problem for a rejected append. events is the number of events in the append, and refused
// is the HTTP status to use for a failed append condition.
func OutcomeProblem(o *event.Outcome, events, refused int) *Problem {
	switch o.Code {
	case event.GuardFailed, event.FoldFailed:
		return guardProblem(o.Guard, o.Code == event.FoldFailed, events)
	case event.SchemaViolation:
		return violationProblem(o.Violation, events)
	case event.NotAttempted:
		return Problemf(api.CodeNotAttempted, "an earlier line failed")
	case event.CallerUnknown:
		return unauthenticated("the token was revoked, or none was sent and the cluster now requires one")
	case event.SchemaChanged:
		return Problemf(api.CodeOverloaded, "schemas changed while the append was in flight; nothing was written")
	case event.ConditionFailed:
		c := o.Conflict
		p := Problemf(api.CodeConditionFailed, "%s", c.String()).Number("condition", uint64(c.Condition))
		p.Status = refused
		if c.Change != "" {
			p.Text("changed", string(c.Change))
		}
		if c.Stream == "" {
			if c.IsMatch() && c.Position != 0 {
				p.Number("conflicting_position", c.Position)
			}
			return p
		}
		p.Text("stream", c.Stream)
		if c.Kind != event.StreamExists { // StreamExists has no expected version to report
			p.Number("expected", c.Expected)
		}
		return p.Number("actual", c.Actual)
	case event.IDReused:
		return Problemf(api.CodeIDReused, "%s was appended before with other events, or only some of these events were", o.ReusedID()).IDs(o.Reused)
	case event.NotNow:
		return Problemf(api.CodeOverloaded, "%s; try again", o.Reason)
	}
	return Problemf(api.CodeInvalidEvent, "%s", o.Reason)
}
