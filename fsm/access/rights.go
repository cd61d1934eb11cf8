package access

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cairn/event"
	"cairn/internal/pattern"
)

// A token can have these permissions, which the log stores as event.Rights.
//
//	read         read streams, by name or pattern; '*' matches all but system streams
//	append       append to streams, by name or pattern, with expected versions; 'order-*:OrderPlaced'
//	             allows only events of that type
//	projections  read the rows of projections, by name; 'tasks:acme.*' allows only keys with that prefix
//	condition    use queries as append conditions; the response reveals only whether they are met
//	work         lease and acknowledge events of consumer groups, by name; appending a result also needs append
//	delete       delete streams, by name or pattern; not implied by append or read
//	define       define projections, groups, processes and schemas, by name or pattern, within the other permissions
//	metrics      only what every token may do, so that Prometheus needs no other permission
//	backup       copy the whole log, including system streams
//	admin        everything
//	tenants      read and append within a prefix, which also confines tags and timer keys; see tenant.go
//
// The route tables in httpapi and its subpackages specify the permission that each route requires.

// MayRead reports whether the caller may read a stream.
//
// Every caller may read $log, which reveals little more than GET /v1/cluster: Go clients of release 0.2 read a restored
// log's ancestors from it, and stop if that is denied. Callers with the define permission may read $types to validate
// events, and tenants to export them. It holds the same schemas as GET /v1/types/…, in registration order.
func (c *Caller) MayRead(stream string) bool {
	if stream == event.StreamTypes && (c.DefinesSome() || len(c.Rights.Tenants) > 0) {
		return true
	}
	return stream == event.StreamLog || c.Rights.Admin || pattern.AnyCovers(c.Rights.Read, stream)
}

// MayAppend reports whether the caller may append at least one event type to a stream. That also allows it to see the
// stream's version.
func (c *Caller) MayAppend(stream string) bool {
	return c.Rights.Admin || slices.ContainsFunc(c.Rights.Append, func(right string) bool {
		streams, _ := splitType(right)
		return pattern.Covers(streams, stream)
	})
}

// MayAppendType reports whether the caller may append events of a type to a stream.
func (c *Caller) MayAppendType(stream, typ string) bool {
	return c.Rights.Admin || slices.ContainsFunc(c.Rights.Append, func(right string) bool {
		streams, onlyType := splitType(right)
		return (onlyType == "" || onlyType == typ) && pattern.Covers(streams, stream)
	})
}

// MissingAppend returns the permission that the caller would need to append an event type to a stream. If the caller
// may append other types there, the result uses the same stream pattern.
func (c *Caller) MissingAppend(stream, typ string) string {
	closest := ""
	for _, right := range c.Rights.Append {
		streams, onlyType := splitType(right)
		if onlyType != "" && len(streams) > len(closest) && pattern.Covers(streams, stream) {
			closest = streams
		}
	}
	if closest == "" {
		return "append " + stream
	}
	return "append " + closest + ":" + typ
}

// splitType splits an append permission into its stream pattern and event type; typ is "" if all types are allowed. A
// colon is a separator only after a '*', because stream names may contain colons.
func splitType(right string) (streams, typ string) {
	star := strings.Index(right, "*:")
	if star < 0 {
		return right, ""
	}
	return right[:star+len("*")], right[star+len("*:"):]
}

// NamesTypes reports whether any append permission is restricted to one event type.
func NamesTypes(r *event.Rights) bool {
	return slices.ContainsFunc(r.Append, func(right string) bool { return strings.Contains(right, "*:") })
}

// MayReadAll reports whether the caller may read all streams except system streams.
func (c *Caller) MayReadAll() bool { return c.Rights.Admin || slices.Contains(c.Rights.Read, "*") }

// MayReadPrefix reports whether the caller may read every stream with a prefix.
func (c *Caller) MayReadPrefix(prefix string) bool {
	return c.Rights.Admin || slices.ContainsFunc(c.Rights.Read, func(pattern string) bool {
		begin, hasWildcard := strings.CutSuffix(pattern, "*")
		return hasWildcard && strings.HasPrefix(prefix, begin) && event.IsSystem(prefix) == event.IsSystem(pattern)
	})
}

// MayReadCategory reports whether the caller may read every stream of a category.
func (c *Caller) MayReadCategory(category string) bool {
	return c.MayRead(category) && c.MayReadPrefix(category+"-")
}

// MissingQuery returns a permission that the caller lacks to read every event that q can match, or "".
func (c *Caller) MissingQuery(q *event.Query) string {
	switch {
	case c.MayReadAll(), q.Category != "" && c.MayReadCategory(q.Category):
		return ""
	case q.StreamPrefix != "" && c.MayReadPrefix(q.StreamPrefix):
		return ""
	case len(q.Streams) > 0:
		for _, stream := range q.Streams {
			if !c.MayRead(stream) {
				return "read " + stream
			}
		}
		return ""
	case q.StreamPrefix != "":
		return "read " + q.StreamPrefix + "*"
	case q.Category != "":
		return "read " + q.Category + "-*"
	}
	return "read *"
}

// Names is the set of names with the prefix Begin or, if Alone is true, only the name Begin.
type Names struct {
	Begin string
	Alone bool
}

// Under intersects n with the names that start with prefix, and returns the prefix of the intersection. any is false if
// it is empty.
func (n Names) Under(prefix string) (both string, any bool) {
	if strings.HasPrefix(n.Begin, prefix) {
		return n.Begin, true
	}
	return prefix, !n.Alone && strings.HasPrefix(prefix, n.Begin)
}

// Categories returns sorted, disjoint name ranges that cover the categories the caller may read. The empty prefix also
// covers system categories, so filter the results with MayReadCategory.
func (c *Caller) Categories() []Names {
	if c.Rights.Admin {
		return []Names{{}}
	}

	var all []Names
	for _, pattern := range c.Rights.Read {
		begin, hasWildcard := strings.CutSuffix(pattern, "*")
		name, alone := strings.CutSuffix(begin, "-")
		if hasWildcard && !strings.Contains(name, "-") { // other patterns cover only part of a category
			all = append(all, Names{name, alone})
		}
	}

	slices.SortFunc(all, func(a, b Names) int { // a prefix sorts before the exact name with the same text
		return cmp.Or(strings.Compare(a.Begin, b.Begin), strings.Compare(strconv.FormatBool(a.Alone), strconv.FormatBool(b.Alone)))
	})

	var disjoint []Names
	for _, names := range all {
		if len(disjoint) > 0 {
			previous := disjoint[len(disjoint)-1]
			isCovered := !previous.Alone && strings.HasPrefix(names.Begin, previous.Begin)
			if names == previous || isCovered {
				continue
			}
		}
		disjoint = append(disjoint, names)
	}
	return disjoint
}

// MayReadProjection reports whether the caller may read all rows of a projection.
func (c *Caller) MayReadProjection(name string) bool {
	return c.MayReadAll() || slices.Contains(c.Rights.Projections, name) || slices.Contains(c.Rights.Projections, "*")
}

// MayDelete reports whether the caller may delete a stream. That also allows it to see the stream's size.
func (c *Caller) MayDelete(stream string) bool {
	return c.Rights.Admin || pattern.AnyCovers(c.Rights.Delete, stream)
}

// MayDeletePrefix reports whether the caller may delete every stream with a prefix.
func (c *Caller) MayDeletePrefix(prefix string) bool {
	return c.missing("delete", []string{prefix + "*"}, c.Rights.Delete) == ""
}

// MayWork reports whether the caller may lease and acknowledge the events of a consumer group.
func (c *Caller) MayWork(group string) bool {
	return c.Rights.Admin || slices.Contains(c.Rights.Work, group) || slices.Contains(c.Rights.Work, "*")
}

// MayWorkSome reports whether the caller may be the worker of any consumer group, including one that it owns.
func (c *Caller) MayWorkSome() bool {
	return c.Rights.Admin || len(c.Rights.Work) > 0 || c.DefinesSome()
}

// Limits of a token. Lengths are in bytes.
const (
	maxName     = 128
	MaxPatterns = 64 // patterns per permission
)

// CheckName returns why a name is not allowed for a token.
func CheckName(name string) error {
	switch {
	case name == OperatorName:
		return &event.InvalidError{Field: "name", Reason: "is reserved for callers that use the cluster's secret"}
	case len(name) > maxName:
		return &event.TooLargeError{Field: "name", Size: len(name), Limit: maxName}
	}
	return renamed("name", event.CheckStreamName(name)) // token names follow the rules for stream names
}

// Check validates a token's permissions and returns the first error.
func Check(r *event.Rights) error {
	if err := checkTenants(r); err != nil {
		return err
	}
	listedRights := len(r.Read) + len(r.Append) + len(r.Projections) + len(r.Work) + len(r.Delete) + len(r.Define)
	if listedRights == 0 && !r.Metrics && !r.Condition && !r.Backup && !r.Admin {
		return &event.InvalidError{Field: "body", Reason: "grants no permission; list tenants, streams in read, append or delete, projections, groups in work, names in define, or set metrics, backup or admin"}
	}
	errs := faults(r)
	if len(errs) > 0 {
		return errs[0]
	}
	return nil
}

// Warnings returns a message for each permission of a stored token that Check would now reject.
func Warnings(r *event.Rights) (warnings []string) {
	for _, err := range faults(r) {
		warnings = append(warnings, err.Error()+".")
	}
	return warnings
}

// faults returns an error for each pattern that is not valid, or can never match.
func faults(r *event.Rights) (all []error) {
	lists := []struct {
		name     string
		patterns []string
		check    func(pattern string) string
	}{
		{"read", r.Read, faultOfRead},
		{"append", r.Append, faultOfAppend},
		{"projections", r.Projections, faultOfProjection},
		{"work", r.Work, faultOfName},
		{"delete", r.Delete, faultOfDelete},
		{"define", r.Define, faultOfDefine},
	}

	for _, list := range lists {
		if len(list.patterns) > MaxPatterns {
			all = append(all, &event.TooLargeError{Field: list.name, Size: len(list.patterns), Limit: MaxPatterns})
		}
		for i, pattern := range list.patterns {
			field := fmt.Sprintf("%s[%d]", list.name, i)
			if err := event.CheckStreamName(pattern); err != nil {
				all = append(all, renamed(field, err))
				continue
			}
			reason := list.check(pattern)
			if reason != "" {
				all = append(all, &event.InvalidError{Field: field, Reason: reason})
			}
		}
	}
	return all
}

func faultOfRead(pattern string) string {
	if strings.Contains(pattern, "*:") {
		return "can't name a type: only append permissions can. Remove the text after the '*'"
	}
	return faultOfStreams(pattern)
}

func faultOfDelete(pattern string) string {
	if event.IsSystem(pattern) {
		return "is a system stream"
	}
	return faultOfRead(pattern)
}

func faultOfDefine(pattern string) string {
	if event.IsSystem(pattern) {
		return "can't begin with '$'"
	}
	return faultOfStreams(pattern)
}

func faultOfStreams(pattern string) string {
	switch {
	case strings.Contains(strings.TrimSuffix(pattern, "*"), "*"):
		return "may have a '*' only at its end"
	case pattern == event.StreamAccess:
		return "requires the admin permission"
	case event.IsSystem(pattern) && strings.HasSuffix(pattern, "*"):
		return "must name a system stream in full"
	}
	return ""
}

func faultOfAppend(right string) string {
	streams, typ := splitType(right)
	switch {
	case event.IsSystem(right):
		return "is a system stream"
	case streams != right && typ == "":
		return "must name a type after the colon, such as 'order-*:OrderPlaced'"
	case strings.Contains(typ, "*"):
		return "must name one type in full after the colon; add one permission for each type"
	}
	if err := event.CheckType(typ); typ != "" && err != nil {
		return "can never match: " + err.Error()
	}
	return faultOfStreams(streams)
}

func faultOfName(name string) string {
	switch {
	case name == "*":
		return ""
	case strings.Contains(name, "*"):
		return "must be a name, or '*'"
	}
	if err := event.CheckName(name); err != nil {
		return "can never match: " + err.Error()
	}
	return ""
}

// renamed returns the same error for another field.
func renamed(field string, err error) error {
	switch e := err.(type) {
	case *event.InvalidError:
		return &event.InvalidError{Field: field, Reason: e.Reason}
	case *event.TooLargeError:
		return &event.TooLargeError{Field: field, Size: e.Size, Limit: e.Limit}
	}
	return err
}
