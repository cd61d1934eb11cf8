package request

import (
	"cmp"
	"errors"
	"maps"
	"mime"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"cairn/client/api"
	"cairn/event"
)

// Params parses a request's query parameters and records the first error in Err. If Err is set, the returned values
// must not be used.
//
// A handler can therefore parse all its parameters and check once:
//
//	p := x.Params()
//	force := p.Flag("force")
//	limit := p.Number("limit", 100, 1, 1000)
//	if p.Err != nil {
//		return p.Err
//	}
type Params struct {
	Values    url.Values
	Log       string     // default log ID for positions that specify none
	Positions []Position // all positions parsed so far
	Err       error

	session, shared bool   // see ReadOptions
	times           *times // the request's phase timings
}

// repeatable are the parameters that may occur more than once.
var repeatable = []string{"type", "tag", "schema", "append"}

// Params parses the query string. A parameter that the route does not declare is an error.
func (x *Exchange) Params() *Params {
	p := &Params{Log: x.Log, times: &x.Timer.times}
	if x.Request.URL.RawQuery == "" {
		return p
	}
	values, err := url.ParseQuery(x.Request.URL.RawQuery)
	if err != nil {
		p.Err = Problemf(api.CodeInvalidRequest, "query parameters: %v", err)
		return p
	}

	p.Values = values
	p.session = x.Request.Header.Get(HeaderSession) == "true"
	_, p.shared = x.Writer.(LimitedWriter)
	if _, log, ok := strings.Cut(values.Get("at_position"), "@"); ok {
		p.Log = log
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch {
		case !slices.Contains(x.takes, name):
			p.Fault(name, "is not a parameter of this route")
		case len(values[name]) > 1 && !slices.Contains(repeatable, name):
			p.Fault(name, "must appear only once")
		}
	}
	return p
}

// Fault records that a parameter is invalid, unless an earlier error is recorded.
func (p *Params) Fault(name, reason string) {
	if p.Err == nil {
		p.Err = Problemf(api.CodeInvalidRequest, "%s: %s", name, reason)
	}
}

func (p *Params) Has(name string) bool { return p.Values.Has(name) }

// Add sets a parameter from the request body. A value in the URL takes precedence, because next-page URLs override the
// body.
func (p *Params) Add(name, value string) {
	if value == "" || p.Has(name) {
		return
	}
	if p.Values == nil {
		p.Values = url.Values{}
	}
	p.Values.Set(name, value)
}

func (p *Params) Text(name string) string { return p.Values.Get(name) }

// Bounded returns a string parameter, and records an error if it exceeds most bytes or is not UTF-8.
func (p *Params) Bounded(name string, most int) string {
	v := p.Text(name)
	p.Err = cmp.Or(p.Err, CheckText(name, v, most))
	return v
}

// CheckText returns an error if text exceeds most bytes or is not UTF-8.
func CheckText(name, text string, most int) error {
	if !utf8.ValidString(text) {
		return Problemf(api.CodeInvalidRequest, "%s: must be UTF-8", name)
	}
	if len(text) > most {
		return OverLimit(name, len(text), most, "bytes")
	}
	return nil
}

// Number returns an integer parameter in the range [least, most]. If the parameter is absent, it returns fallback.
func (p *Params) Number(name string, fallback, least, most uint64) uint64 {
	if !p.Has(name) {
		return fallback
	}
	n, ok := parseNumber(p.Text(name))
	if !ok {
		n = 0
	}
	if !ok || n < least || n > most {
		p.Err = cmp.Or(p.Err, OutOfRange(name, n, least, most))
		return fallback
	}
	return n
}

// OutOfRange returns the problem for a value n outside [least, most]. Pass 0 for n if the value was not a number.
func OutOfRange(name string, n, least, most uint64) error {
	if most == MaxNumber {
		return Problemf(api.CodeInvalidRequest, "%s: must be a whole number, %d or more", name, least)
	}
	p := Problemf(api.CodeInvalidRequest, "%s: must be a whole number from %d to %d", name, least, most)
	if n > most {
		p.Number("limit", most).Number("actual", n)
	}
	return p
}

// Choice returns a parameter that must equal one of options. The first option is the default.
func (p *Params) Choice(name string, options ...string) string {
	if !p.Has(name) {
		return options[0]
	}
	v := p.Text(name)
	if slices.Contains(options, v) {
		return v
	}
	p.Fault(name, "must be "+strings.Join(options, " or "))
	return options[0]
}

// Flag returns a boolean parameter, which defaults to false.
func (p *Params) Flag(name string) bool { return p.Choice(name, "false", "true") == "true" }

// Moment returns a timestamp parameter in Unix nanoseconds, or 0 if it is absent.
func (p *Params) Moment(name string) int64 {
	if !p.Has(name) {
		return 0
	}
	text := p.Text(name)
	zone := len(text) - len("+01:00")
	if zone > len("2026-01-31T09:30") && text[zone] == ' ' {
		text = text[:zone] + "+" + text[zone+1:] // restore the + of the zone offset, which URL decoding turned into a space
	}
	t, err := event.ParseTime(text)
	if err != nil {
		p.Fault(name, err.Error())
	}
	return max(t, 1) // 0 means that the parameter is missing
}

// Duration returns a positive duration up to limit, or fallback if the parameter is absent.
func (p *Params) Duration(name string, fallback, limit time.Duration) time.Duration {
	if !p.Has(name) {
		return fallback
	}
	d, err := event.ParseDuration(p.Text(name))
	if err != nil || d <= 0 || d > limit {
		p.Fault(name, "must be a duration such as 500ms or 2s, up to "+limit.String())
		return fallback
	}
	return d
}

// parseNumber reads a whole number: only digits, without leading zeros.
func parseNumber(s string) (uint64, bool) {
	if s == "" || s[0] < '0' || s[0] > '9' || s[0] == '0' && len(s) > 1 {
		return 0, false
	}
	n, err := strconv.ParseUint(s, 10, 64)
	return n, err == nil
}

// Format is the format of a response with events.
type Format uint8

const (
	AsPage       Format = iota // one JSON document
	AsLines                    // NDJSON
	AsSSE                      // server-sent events
	AsBatch                    // CloudEvents, batched
	AsCloudEvent               // a CloudEvent, structured
	AsFrames                   // like AsPage, with the events as binary frames
)

// Previews records an error if the preview parameter is combined with a CloudEvents format.
func (p *Params) Previews(as Format) {
	if p.Has("preview") && (as == AsBatch || as == AsCloudEvent) {
		p.Fault("preview", "has no meaning for CloudEvents")
	}
}

var formats = map[string]Format{
	MediaJSON[0]: AsPage, MediaLines[0]: AsLines, MediaSSE[0]: AsSSE, MediaBatch[0]: AsBatch, MediaCloudEvent[0]: AsCloudEvent,
	MediaFrames[0]: AsFrames,
}

// Format negotiates the response format like Exchange.Accepted, and records an error if the accept parameter names a
// format that is not offered.
func (p *Params) Format(x *Exchange, offered ...Format) Format {
	format := x.Accepted(p.Values, offered...)
	named, known := formats[acceptText(p.Values)]
	if p.Has("accept") && (!known || named != format) {
		p.Fault("accept", "must be a media type that this route can return")
	}
	return format
}

// acceptText returns the parameter accept. A + that was not percent-encoded arrives as a space.
func acceptText(values url.Values) string { return strings.ReplaceAll(values.Get("accept"), " ", "+") }

// Accepted returns the offered format that the client prefers, or plain JSON by default. Among equal q-values the first
// one listed wins, and an explicit type wins over */*. The accept query parameter overrides the Accept header, for
// clients that cannot set headers.
func (x *Exchange) Accepted(query url.Values, offered ...Format) Format {
	headers := x.Request.Header["Accept"]
	if text := acceptText(query); text != "" {
		headers = []string{text}
	}
	if len(headers) == 1 && headers[0] == MediaFrames[0] && slices.Contains(offered, AsFrames) { // skip the parser for loads
		return AsFrames
	}

	best := AsPage
	bestWeight := 0.0
	wildcardWeight := 0.0
	for _, header := range headers {
		for part := range strings.SplitSeq(header, ",") {
			name, params, err := mime.ParseMediaType(strings.TrimSpace(part))
			if err != nil {
				continue
			}
			weight := 1.0
			if text, ok := params["q"]; ok {
				if given, err := strconv.ParseFloat(text, 64); err == nil {
					weight = given
				}
			}
			if format, ok := formats[name]; ok && slices.Contains(offered, format) && weight > bestWeight {
				best = format
				bestWeight = weight
			} else if name == "*/*" {
				wildcardWeight = weight
			}
		}
	}
	if wildcardWeight > bestWeight {
		return AsPage
	}
	return best
}

// Name returns a parameter that must be a valid stream name or stream name prefix.
func (p *Params) Name(name string) string {
	v := p.Text(name)
	if v != "" && v != "." && v != ".." { // "." and ".." are valid as prefixes, though not as stream names
		if err := event.CheckStreamName(v); err != nil {
			p.Err = cmp.Or(p.Err, NamedError(name, err))
		}
	}
	return v
}

// NamedError converts a validation error to a problem that cites the named parameter.
func NamedError(name string, err error) error {
	var invalid *event.InvalidError
	var large *event.TooLargeError
	switch {
	case errors.As(err, &invalid):
		return Problemf(api.CodeInvalidRequest, "%s: %s", name, invalid.Reason)
	case errors.As(err, &large):
		return OverLimit(name, large.Size, large.Limit, "bytes")
	}
	return err
}
