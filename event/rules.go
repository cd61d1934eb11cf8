package event

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// These are the limits of an append. String lengths are in bytes of UTF-8.
const (
	MaxData         = 1 << 20  // bytes of data per event
	MaxMeta         = 64 << 10 // bytes of metadata per event
	MaxAppendEvents = 10_000
	MaxAppendBytes  = 2 << 20 // total size of an append's strings, data and metadata, excluding server-assigned IDs
	MaxStream       = 512
	MaxType         = 256
	MaxID           = 256 // also applies to each of Attributes, such as the correlation ID
	MaxTags         = 32
	MaxTag          = 256
	MaxContentType  = 256
	MaxConditions   = 64
	MaxSettles      = 1000
	MaxQueryTerms   = 256 // total number of items, types, tags and streams in one query
	MaxDepth        = 128 // how deeply arrays and objects in JSON may be nested
)

// InvalidError reports an invalid field in a request.
type InvalidError struct {
	Field  string // path of the field, such as `events[3].tags[0]`
	Reason string
}

func (e *InvalidError) Error() string { return e.Field + ": " + e.Reason }

// TooLargeError reports that a field exceeds its size or element limit.
type TooLargeError struct {
	Field string
	Size  int
	Limit int
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("%s: %d is over the limit of %d", e.Field, e.Size, e.Limit)
}

// Check validates a client's append without consulting the log. It returns an *InvalidError or a *TooLargeError for the
// first invalid field.
func (a *Append) Check() error {
	if len(a.Events) == 0 {
		return &InvalidError{"events", "must have at least one event"}
	}
	if err := within("events", len(a.Events), MaxAppendEvents); err != nil {
		return err
	}

	size := 0
	indexByID := make(map[streamID]int)
	for i := range a.Events {
		e := &a.Events[i]
		if err := e.check(); err != nil {
			return under(fieldOf(len(a.Events), i), err)
		}
		size += e.size()
		if e.IDChosen {
			key := streamID{e.Stream, e.ID}
			if first, ok := indexByID[key]; ok {
				return &InvalidError{fieldOf(len(a.Events), i) + "id", fmt.Sprintf("is also the id of events[%d]", first)}
			}
			indexByID[key] = i
		}
	}

	if err := cmp.Or(within("append", size, MaxAppendBytes), within("settles", len(a.Settles), MaxSettles)); err != nil {
		return err
	}
	for i := range a.Settles {
		if err := a.Settles[i].check(); err != nil {
			return under(fmt.Sprintf("settles[%d].", i), err)
		}
	}
	return CheckConditions(a.Conditions)
}

func (s *Settlement) check() error {
	switch {
	case s.Group == "":
		return &InvalidError{"group", "is missing"}
	case IsSystem(s.Group):
		return &InvalidError{"group", "must be the name of a group, which never begins with '$'"}
	case s.Position == 0 || s.Fence <= s.Position:
		return &InvalidError{"fence", "must be the fencing token of the delivery, and position must be that of the delivered event"}
	}
	return nil
}

type streamID struct{ stream, id string }

// fieldOf returns the field path prefix for errors in the i-th of n events. It is empty for a single event.
func fieldOf(n, i int) string {
	if n == 1 {
		return ""
	}
	return fmt.Sprintf("events[%d].", i)
}

// size returns the number of bytes that the event counts toward MaxAppendBytes.
func (e *Event) size() int {
	n := e.textSize() - len(e.By) - len(e.UpcastError) - len(e.Trace) + len(e.Data) + len(e.Meta)
	if !e.IDChosen {
		n -= len(e.ID)
	}
	return n
}

// under prepends prefix to the field path of a validation error. Paths are built only on failure, to keep the common
// case fast.
func under(prefix string, err error) error {
	switch e := err.(type) {
	case *InvalidError:
		return &InvalidError{prefix + e.Field, e.Reason}
	case *TooLargeError:
		return &TooLargeError{prefix + e.Field, e.Size, e.Limit}
	}
	return err
}

func (e *Event) check() error {
	if err := cmp.Or(checkStream("stream", e.Stream), checkText("type", e.Type, MaxType), checkID("id", e.ID)); err != nil {
		return err
	}
	for i, text := range e.Attributes() {
		if err := checkID(Attributes[i].Name, *text); err != nil {
			return err
		}
	}
	if e.ID == "" && e.IDChosen {
		return &InvalidError{"id", "must not be empty"}
	}
	if err := cmp.Or(checkTags(e.Tags), e.checkTrace()); err != nil {
		return err
	}

	hasPayload := len(e.Meta) > 0 || len(e.Data) > 0 && string(e.Data) != "null"
	if e.Erased && hasPayload {
		return &InvalidError{"erased", "can't be combined with data or meta: send only one of them"}
	}
	return cmp.Or(
		within("content_type", len(e.ContentType), MaxContentType),
		within("data", len(e.Data), MaxData),
		within("meta", len(e.Meta), MaxMeta),
	)
}

func (e *Event) checkTrace() error {
	parent, state := e.TraceContext()
	switch {
	case parent != "" && !CheckTrace(parent):
		return &InvalidError{"traceparent", "must be in W3C Trace Context format, such as 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"}
	case state != "" && parent == "":
		return &InvalidError{"tracestate", "needs a traceparent"}
	case !utf8.ValidString(state):
		return &InvalidError{"tracestate", "must be UTF-8"}
	}
	return within("tracestate", len(state), MaxTraceState)
}

func checkTags(tags []string) error {
	if err := within("tags", len(tags), MaxTags); err != nil {
		return err
	}
	for i, tag := range tags {
		err := checkText("", tag, MaxTag)
		if err == nil && slices.Contains(tags[:i], tag) {
			err = &InvalidError{"", "is a duplicate"}
		}
		if err != nil {
			return under(fmt.Sprintf("tags[%d]", i), err)
		}
	}
	return nil
}

// CheckConditions returns an error for the first condition that is not valid.
func CheckConditions(conditions []Condition) error {
	if err := within("conditions", len(conditions), MaxConditions); err != nil {
		return err
	}
	for i := range conditions {
		c := &conditions[i]
		path := fmt.Sprintf("conditions[%d].", i)
		switch c.Kind {
		case StreamAtVersion, StreamExists, StreamMissing:
			if err := checkStreamName(path+"stream", c.Stream); err != nil {
				return err
			}
		case NoMatch:
			if err := c.Query.check(path + "query."); err != nil {
				return err
			}
		case UnchangedSince, NoLaterEvents:
			if err := c.checkUnchanged(path); err != nil {
				return err
			}
		default:
			return &InvalidError{path + "kind", "is unknown"}
		}
	}
	return nil
}

// checkUnchanged validates an UnchangedSince or NoLaterEvents condition. The basis is the log position of the read on
// which the client based its append.
func (c *Condition) checkUnchanged(path string) error {
	switch {
	case c.Kind == UnchangedSince && c.After == 0:
		return &InvalidError{path + "basis", "must be the basis that a read returned"}
	case c.Stream == "" && c.Projection == "":
		return c.Query.check(path + "query.")
	case !c.Query.IsZero():
		return &InvalidError{path + "query", "cannot be combined with a stream; use two conditions"}
	}
	return cmp.Or(checkStreamName(path+"stream", c.Stream), within(path+"projection", len(c.Projection), MaxID))
}

// Check returns an error for the first part of a query that is not valid.
func (q Query) Check() error { return q.check("query.") }

func (q Query) check(path string) error {
	if err := q.checkStreams(path); err != nil {
		return err
	}

	terms := len(q.Items) + len(q.Streams)
	for i, item := range q.Items {
		terms += len(item.Types) + len(item.Tags)
		for j, typ := range item.Types {
			if err := checkText(fmt.Sprintf("%sitems[%d].types[%d]", path, i, j), typ, MaxType); err != nil {
				return err
			}
		}
		for j, tag := range item.Tags {
			if err := checkText(fmt.Sprintf("%sitems[%d].tags[%d]", path, i, j), tag, MaxTag); err != nil {
				return err
			}
		}
	}
	if err := within(path+"items", terms, MaxQueryTerms); err != nil {
		return err
	}

	for i, item := range q.Items {
		if err := checkAllTags("", item.Tags); err != nil {
			return under(fmt.Sprintf("%sitems[%d].tags", path, i), err)
		}
	}
	return nil
}

// checkStreams rejects a category, prefix or stream that no client event can have, because a condition that uses it could never
// fail.
func (q Query) checkStreams(path string) error {
	const system = "must not begin with '$': queries never match events of system streams"
	if IsSystem(q.Category) {
		return &InvalidError{path + "category", system}
	}
	if q.Category != "" {
		if err := checkCategory(path+"category", q.Category); err != nil {
			return err
		}
	}
	if IsSystem(q.StreamPrefix) {
		return &InvalidError{path + "stream_prefix", system}
	}
	names := Names{Category: q.Category, StreamPrefix: q.StreamPrefix}
	if err := names.Check(); err != nil {
		return under(path, err)
	}

	for i, name := range q.Streams {
		field := fmt.Sprintf("%sstreams[%d]", path, i)
		if err := checkStreamName(field, name); err != nil {
			return err
		}
		if IsSystem(name) {
			return &InvalidError{field, system}
		}
	}

	// A client may combine its token's category or prefix with arbitrary streams to select the ones that it may read, so
	// it is enough that one stream fits.
	fits := func(name string) bool { return names.checkStream("", name) == nil }
	if len(q.Streams) > 0 && !slices.ContainsFunc(q.Streams, fits) {
		return names.checkStream(path+"streams[0]", q.Streams[0])
	}
	return nil
}

// CheckStream returns an error if clients can't append to a stream with that name.
func CheckStream(name string) error { return checkStream("stream", name) }

// CheckStreamName returns an error if name is not a valid stream name. Unlike CheckStream, it accepts system streams.
func CheckStreamName(name string) error { return checkStreamName("stream", name) }

func checkStream(field, name string) error {
	if err := checkStreamName(field, name); err != nil {
		return err
	}
	if IsSystem(name) {
		return &InvalidError{field, "must not begin with '$': clients can read system streams, but not append to them"}
	}
	return nil
}

func checkStreamName(field, name string) error {
	if name == "." || name == ".." {
		return &InvalidError{field, "must not be '.' or '..'"}
	}
	return checkText(field, name, MaxStream)
}

// checkText checks a name. It must be UTF-8 without control characters, not empty, and within limit.
func checkText(field, s string, limit int) error {
	if s == "" {
		return &InvalidError{field, "must not be empty"}
	}
	if err := within(field, len(s), limit); err != nil {
		return err
	}
	if !utf8.ValidString(s) {
		return &InvalidError{field, "must be UTF-8"}
	}
	if strings.ContainsFunc(s, func(r rune) bool { return r < 0x20 || 0x7f <= r && r < 0xa0 }) {
		return &InvalidError{field, "must not contain control characters"}
	}
	return nil
}

// checkID validates an optional ID, which may be any UTF-8 string of up to MaxID bytes.
func checkID(field, id string) error {
	if !utf8.ValidString(id) {
		return &InvalidError{field, "must be UTF-8"}
	}
	return within(field, len(id), MaxID)
}

// within returns a *TooLargeError if size exceeds limit.
func within(field string, size, limit int) error {
	if size > limit {
		return &TooLargeError{field, size, limit}
	}
	return nil
}
