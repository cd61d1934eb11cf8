package client

import (
	"bytes"
	"math"

	"github.com/go-json-experiment/json/jsontext"

	"cairn/event"
)

// eventParser reads events in exactly the form that nodes write, with much less work than a JSON
// decoder. What it accepts, it reads as event.DecodeEvent would.
type eventParser struct {
	parser
	text   bytes.Buffer // of values
	values jsontext.Decoder

	// The names in the previous event. The next event shares their memory if its names are the same.
	stream, typ, by string
	attributes      []string

	day      string // of the previous event, such as 2026-01-31T
	midnight int64  // when that day began, in nanoseconds since 1970
}

// attributeNames are the beginnings of the members of event.Attributes, up to their values.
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
	begun := p.rest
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
		e.Schema, p.failed = uint32(n), p.failed || n > math.MaxUint32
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
	p.literal(`}`)
	p.failed = p.failed || event.CheckDepth(begun[:len(begun)-len(p.rest)]) != nil
}

// plain reads a string without escapes.
func (p *eventParser) plain() []byte {
	rest, escapes := afterString(p.rest)
	if p.failed = p.failed || rest == nil || escapes; p.failed {
		return nil
	}
	text := p.rest[1 : len(p.rest)-len(rest)-1]
	p.rest = rest
	return text
}

// name reads a string that is often the same as last, the previous one of its kind.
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
	if rest := afterValue(p.rest, 0); rest != nil {
		value := bytes.Clone(p.rest[:len(p.rest)-len(rest)])
		p.rest = rest
		return value
	}
	p.text = *bytes.NewBuffer(p.rest)
	p.values.Reset(&p.text)
	value, err := p.values.ReadValue()
	p.rest, value = p.rest[p.values.InputOffset():], bytes.Clone(value)
	for _, space := range []byte(" \t\r\n") {
		if err == nil && bytes.IndexByte(value, space) >= 0 { // perhaps only within strings
			err = value.Compact(jsontext.PreserveRawStrings(true))
			break
		}
	}
	p.failed = err != nil
	return value
}

// time reads a time in the form of event.FormatTime, with the quote after it. It calculates the date
// only for the first event of a day.
func (p *eventParser) time() int64 {
	const form = `2026-01-31T09:30:00.000000000Z"`
	if p.failed = p.failed || len(p.rest) < len(form); p.failed {
		return 0
	}
	b := p.rest
	if string(b[:11]) != p.day {
		day := string(b[:11])
		midnight, err := event.ParseTime(day + "00:00:00Z")
		if err != nil || event.FormatTime(midnight)[:11] != day { // ParseTime moves a time that events can't have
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
	hour, minute, second, nanosecond := number(11, 13, 24), number(14, 16, 60), number(17, 19, 60), number(20, 29, 1e9)
	p.failed = p.failed || b[13] != ':' || b[16] != ':' || b[19] != '.' || b[29] != 'Z' || b[30] != '"'
	p.rest = b[len(form):]
	return p.midnight + ((hour*60+minute)*60+second)*1e9 + nanosecond
}

// anyEvent reads an event in any JSON form.
func (p *eventParser) anyEvent(e *event.Event) {
	p.failed = false
	if b := p.value(); !p.failed {
		var err error
		*e, err = event.DecodeEvent(b)
		p.failed = err != nil
	}
}

// only reads a text that is one event, in any JSON form.
func (p *eventParser) only(b []byte) (e event.Event, err error) {
	p.parser = parser{rest: b}
	if p.event(&e); p.failed || len(p.rest) > 0 {
		return event.DecodeEvent(b)
	}
	return e, nil
}
