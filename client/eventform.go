package client

import (
	"bytes"
	"encoding/json/jsontext"
	"math"

	"cairn/event"
)

// eventParser is a fast path for decoding events in the exact JSON layout that nodes write. For any input that it
// accepts, it produces the same result as event.DecodeEvent.
//
// Pages arrive as binary frames, but subscriptions and leases receive JSON. In BenchmarkEventDecoders, this parser needs
// less than half the CPU time of event.DecodeEvent, and frames need about an eighth. About half of the parser's gain comes
// from scanning the payload with afterValue instead of the general JSON decoder.
type eventParser struct {
	parser
	text   bytes.Buffer // input buffer of the values decoder
	values jsontext.Decoder

	// These strings come from the previous event. The next event reuses them if they are equal, to avoid allocations.
	stream, typ, by string
	attributes      []string

	day      string // date prefix of the previous event's time, such as 2026-01-31T
	midnight int64  // start of the previous event's day, in Unix nanoseconds
}

// attributeNames holds the JSON prefix `,"name":` for each of event.Attributes.
var attributeNames = func() (names []string) {
	for _, a := range event.Attributes {
		names = append(names, `,"`+a.Name+`":`)
	}
	return names
}()

// event reads an event into e, which must be zero.
func (p *eventParser) event(e *event.Event) {
	if p.attributes == nil {
		p.attributes = make([]string, len(event.Attributes))
	}
	p.literal(`{"position":`)
	e.Position = p.number()
	p.literal(`,"stream":`)
	e.Stream = p.name(&p.stream)
	p.literal(`,"version":`)
	e.Version = p.number()
	p.literal(`,"time":"`)
	e.Time = p.time()
	if p.optional(`,"id":`) {
		e.ID = string(p.plain())
	}
	if p.optional(`,"type":`) {
		e.Type = p.name(&p.typ)
	}
	if p.optional(`,"schema":`) {
		n := p.number()
		e.Schema = uint32(n)
		p.failed = p.failed || n > math.MaxUint32
	}
	if p.optional(`,"tags":[`) {
		e.Tags = append(e.Tags, string(p.plain()))
		for p.optional(`,`) {
			e.Tags = append(e.Tags, string(p.plain()))
		}
		p.literal(`]`)
	}
	for i, text := range e.Attributes() {
		if p.optional(attributeNames[i]) {
			*text = p.name(&p.attributes[i])
		}
	}
	p.literal(`,"data":`)
	e.Data = p.value()
	if p.optional(`,"meta":`) {
		p.failed = p.failed || len(p.rest) == 0 || p.rest[0] != '{'
		e.Meta = p.value()
	}
	if p.optional(`,"traceparent":`) {
		e.Trace = string(p.plain())
	}
	if p.optional(`,"tracestate":`) {
		e.Trace = event.JoinTrace(e.Trace, string(p.plain()))
	}
	if p.optional(`,"by":`) {
		e.By = p.name(&p.by)
	}
	e.Erased = p.optional(`,"erased":true`)
	e.History = p.optional(`,"history":true`)
	p.literal(`}`)
}

// plain reads a string without escapes.
func (p *eventParser) plain() []byte {
	rest, escapes := afterString(p.rest)
	if p.failed || rest == nil || escapes {
		p.failed = true
		return nil
	}
	text := p.rest[1 : len(p.rest)-len(rest)-1]
	p.rest = rest
	return text
}

// name reads a string and stores it in *last. It does not allocate if *last already has that value.
func (p *eventParser) name(last *string) string {
	if text := p.plain(); string(text) != *last {
		*last = string(text)
	}
	return *last
}

// value reads any JSON value, and returns a copy without white space between its tokens.
func (p *eventParser) value() []byte {
	if p.failed {
		return nil
	}
	if rest := afterValue(p.rest, 2); rest != nil { // the event is the first level of nesting
		value := bytes.Clone(p.rest[:len(p.rest)-len(rest)])
		p.rest = rest
		return value
	}

	p.text = *bytes.NewBuffer(p.rest)
	p.values.Reset(&p.text)
	value, err := p.values.ReadValue()
	p.rest = p.rest[p.values.InputOffset():]
	value = bytes.Clone(value)
	for _, space := range []byte(" \t\r\n") {
		if err == nil && bytes.IndexByte(value, space) >= 0 { // the white space may be inside strings, which Compact preserves
			err = value.Compact(jsontext.PreserveRawStrings(true))
			break
		}
	}
	p.failed = err != nil || event.Depth(value) >= event.MaxDepth
	return value
}

// time reads a timestamp in the format of event.FormatTime, and its closing quote. It parses the date only if it
// differs from that of the previous event.
func (p *eventParser) time() int64 {
	const form = `2026-01-31T09:30:00.000000000Z"`
	const ( // offsets in form
		hourAt     = 11
		minuteAt   = 14
		secondAt   = 17
		fractionAt = 20
		zoneAt     = 29
	)
	if p.failed || len(p.rest) < len(form) {
		p.failed = true
		return 0
	}

	b := p.rest
	if string(b[:hourAt]) != p.day {
		day := string(b[:hourAt])
		midnight, err := event.ParseTime(day + "00:00:00Z")
		if err != nil || event.FormatTime(midnight)[:hourAt] != day { // ParseTime clamps out-of-range times
			p.failed = true
			return 0
		}
		p.day, p.midnight = day, midnight
	}

	number := func(from, to int, below int64) (n int64) {
		for _, digit := range b[from:to] {
			n = 10*n + int64(digit-'0')
			p.failed = p.failed || digit < '0' || digit > '9'
		}
		p.failed = p.failed || n >= below
		return n
	}
	hour := number(hourAt, hourAt+2, 24)
	minute := number(minuteAt, minuteAt+2, 60)
	second := number(secondAt, secondAt+2, 60)
	nanosecond := number(fractionAt, zoneAt, 1e9)
	hasSeparators := b[minuteAt-1] == ':' && b[secondAt-1] == ':' && b[fractionAt-1] == '.'
	p.failed = p.failed || !hasSeparators || b[zoneAt] != 'Z' || b[zoneAt+1] != '"'
	p.rest = b[len(form):]
	return p.midnight + ((hour*60+minute)*60+second)*1e9 + nanosecond
}

// anyEvent is the slow path, which reads an event in any valid JSON layout.
func (p *eventParser) anyEvent(e *event.Event) {
	p.failed = false
	text := p.value()
	if p.failed {
		return
	}
	var err error
	*e, err = event.DecodeEvent(text)
	p.failed = err != nil
}

// only decodes b, which must contain exactly one event. It tries the fast path first.
func (p *eventParser) only(b []byte) (e event.Event, err error) {
	p.parser = parser{rest: b}
	p.event(&e)
	if p.failed || len(p.rest) > 0 {
		return event.DecodeEvent(b)
	}
	return e, nil
}
