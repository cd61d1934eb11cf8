package event

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

// AppendJSON appends e to dst in the JSON format that reads return (see httpapi/openapi.json).
func AppendJSON(dst []byte, e *Event) []byte {
	dst = append(dst, `{"position":`...)
	dst = strconv.AppendUint(dst, e.Position, 10)
	dst = append(dst, `,"stream":`...)
	dst = appendQuoted(dst, e.Stream)
	dst = append(dst, `,"version":`...)
	dst = strconv.AppendUint(dst, e.Version, 10)
	dst = append(dst, `,"time":"`...)
	dst = appendTime(dst, e.Time)
	return appendSent(append(dst, '"'), e)
}

// AppendWaiting is like AppendJSON for an event that is not in the log yet, such as that of a timer. It omits position,
// version and time.
func AppendWaiting(dst []byte, e *Event) []byte {
	dst = append(dst, `{"stream":`...)
	sent := *e
	if sent.Schema == BeforeSchemas {
		sent.Schema = 0
	}
	return appendSent(appendQuoted(dst, e.Stream), &sent)
}

// appendSent appends all JSON fields of e other than position, stream, version and time, and the closing brace.
func appendSent(dst []byte, e *Event) []byte {
	dst = appendMember(dst, "id", e.ID)
	dst = appendMember(dst, "type", e.Type)
	if e.Schema != 0 {
		dst = append(dst, `,"schema":`...)
		dst = strconv.AppendUint(dst, uint64(e.Schema), 10)
	}
	if len(e.Tags) > 0 {
		dst = append(dst, `,"tags":[`...)
		for i, tag := range e.Tags {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendQuoted(dst, tag)
		}
		dst = append(dst, ']')
	}
	for i, text := range e.Attributes() {
		dst = appendMember(dst, Attributes[i].Name, *text)
	}
	switch {
	case e.DataSize > 0:
		dst = appendMember(dst, "content_type", e.ContentType)
		dst = appendMember(dst, "data_preview", string(e.Data))
		dst = strconv.AppendUint(append(dst, `,"data_size":`...), uint64(e.DataSize), 10)
	case e.ContentType == "":
		dst = append(dst, `,"data":`...)
		dst = append(dst, e.Data...)
	default:
		dst = appendMember(dst, "content_type", e.ContentType)
		dst = append(dst, `,"data_base64":"`...)
		dst = base64.StdEncoding.AppendEncode(dst, e.Data)
		dst = append(dst, '"')
	}
	if len(e.Meta) > 0 {
		dst = append(dst, `,"meta":`...)
		dst = append(dst, e.Meta...)
	}
	if e.MetaSize > 0 {
		dst = strconv.AppendUint(append(dst, `,"meta_size":`...), uint64(e.MetaSize), 10)
	}
	if e.Trace != "" {
		parent, state := e.TraceContext()
		dst = appendMember(appendMember(dst, "traceparent", parent), "tracestate", state)
	}
	dst = appendMember(dst, "by", e.By)
	if e.Erased {
		dst = append(dst, `,"erased":true`...)
	}
	if e.History {
		dst = append(dst, `,"history":true`...)
	}
	dst = appendMember(dst, "upcast_error", e.UpcastError)
	if len(e.Settles) > 0 {
		dst = appendSettles(dst, e.Settles)
	}
	return append(dst, '}')
}

// JSONSize returns an upper bound on the size of AppendJSON's output, assuming that every character of every string
// needs escaping.
func (e *Event) JSONSize() int {
	const (
		escapedByte   = 6   // as in \u001f
		perTag        = 3   // two quotes and a comma
		perSettlement = 100 // everything but the group's name
		perEvent      = 512 // field names, numbers and the time
	)
	data := len(e.Data)
	switch {
	case e.DataSize > 0:
		data *= escapedByte
	case e.ContentType != "":
		data = base64.StdEncoding.EncodedLen(data)
	}
	return escapedByte*e.textSize() + perTag*len(e.Tags) + perSettlement*len(e.Settles) + data + len(e.Meta) + perEvent
}

// textSize returns the total length of the event's string fields. It excludes Data and Meta.
func (e *Event) textSize() int {
	n := len(e.Stream) + len(e.Type) + len(e.ID) + len(e.ContentType) + len(e.By) + len(e.UpcastError) + len(e.Trace)
	for _, text := range e.Attributes() {
		n += len(*text)
	}
	for _, tag := range e.Tags {
		n += len(tag)
	}
	for _, s := range e.Settles {
		n += len(s.Group)
	}
	return n
}

// appendMember appends a JSON string field, unless value is empty.
func appendMember(dst []byte, name, value string) []byte {
	if value == "" {
		return dst
	}
	dst = append(dst, ',', '"')
	dst = append(dst, name...)
	dst = append(dst, '"', ':')
	return appendQuoted(dst, value)
}

// appendQuoted appends s as a JSON string, with a fast path for strings that need no escaping.
func appendQuoted(dst []byte, s string) []byte {
	if !isPlain([]byte(s)) {
		quoted, err := jsontext.AppendQuote(dst, s)
		if err != nil { // s was checked to be UTF-8 before it was stored
			panic(fmt.Sprintf("quote %q: %v", s, err))
		}
		return quoted
	}
	dst = append(dst, '"')
	dst = append(dst, s...)
	return append(dst, '"')
}

// isPlain reports whether b is ASCII and needs no escaping in a JSON string. It checks eight bytes at a time, and the
// last word may overlap the previous one. If all bytes are below 0x80, subtracting a constant from each byte sets the
// top bit of the lowest byte that is smaller than the constant, and of no byte below it.
func isPlain(b []byte) bool {
	const each, top = 0x0101010101010101, 0x8080808080808080
	for len(b) >= 8 {
		w := binary.LittleEndian.Uint64(b)
		control := w - each*0x20
		quote := (w ^ each*'"') - each
		escape := (w ^ each*'\\') - each
		if (w|control|quote|escape)&top != 0 {
			return false
		}
		if len(b) == 8 {
			return true
		}
		b = b[min(8, len(b)-8):]
	}
	for _, c := range b {
		if c < 0x20 || c == '"' || c == '\\' || c >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

// timeForm is RFC 3339 in UTC with exactly nine fractional digits, so that timestamps sort correctly as strings.
const timeForm = "2006-01-02T15:04:05.000000000Z"

// appendTime appends a Unix time in nanoseconds in the timeForm layout. It avoids the slower time.AppendFormat, because
// it runs for every event that is read.
func appendTime(dst []byte, ns int64) []byte {
	t := time.Unix(0, ns).UTC()
	year, month, day := t.Date()
	hour, minute, second := t.Clock()
	dst = append(dst, timeForm...)
	b := dst[len(dst)-len(timeForm):]
	put2(b[0:], year/100)
	put2(b[2:], year%100)
	put2(b[5:], int(month))
	put2(b[8:], day)
	put2(b[11:], hour)
	put2(b[14:], minute)
	put2(b[17:], second)
	n := t.Nanosecond()
	put2(b[20:], n/1e7)
	put2(b[22:], n/1e5%100)
	put2(b[24:], n/1e3%100)
	put2(b[26:], n/10%100)
	b[28] = byte('0' + n%10)
	return dst
}

// put2 writes n, which has two digits, to the first two bytes of b.
func put2(b []byte, n int) { b[0], b[1] = byte('0'+n/10), byte('0'+n%10) }

// FormatTime formats a Unix time in nanoseconds in Cairn's timestamp format, such as 2026-01-31T09:30:00.000000000Z.
func FormatTime(ns int64) string { return string(appendTime(make([]byte, 0, len(timeForm)), ns)) }

// DecodeNew strictly decodes one event in the JSON format that appends use (see httpapi/openapi.json). It returns an
// *InvalidError for unknown or duplicate fields, nesting deeper than MaxDepth, invalid UTF-8 and trailing data. It does
// not assign an ID or check lengths; [Append.Check] does the latter. It accepts "stream", for multi-stream appends, and
// ignores "origin".
func DecodeNew(b []byte) (Event, error) {
	e, _, err := DecodeExported(b)
	return e, err
}

// DecodeExported is like DecodeNew for one line of an export. It also returns the optional "origin" field, which is the
// event's position in the exported log as POSITION@LOG.
func DecodeExported(b []byte) (e Event, origin string, err error) {
	var present struct{ data, base64 bool }
	var schema uint32
	var beforeSchemas bool
	err = DecodeObject(b, func(name string, d *Decoder) error {
		switch name {
		case "id":
			e.IDChosen = true
		case "data":
			present.data = true
		case "data_base64":
			present.base64 = true
		case "schema":
			return d.Uint32(&schema)
		case "before_schemas":
			return d.Bool(&beforeSchemas)
		case "origin":
			return d.Text(&origin)
		case "erased":
			return d.Bool(&e.Erased)
		}
		if known, err := e.member(name, d, MaxTags); known {
			return err
		}
		return ErrUnknownMember
	})
	if err != nil {
		return Event{}, "", err
	}
	switch {
	case schema == BeforeSchemas:
		return Event{}, "", &InvalidError{"schema", "must be less than 4294967295"}
	case beforeSchemas && schema != 0:
		return Event{}, "", &InvalidError{"before_schemas", `can't be combined with "schema": send only one of them`}
	}
	e.Schema = schema
	if beforeSchemas {
		e.Schema = BeforeSchemas
	}
	return e, origin, e.resolveContent(present.data, present.base64)
}

// resolveContent validates the combination of content fields that the client sent, and normalizes it: ContentType is
// empty for JSON, and missing data becomes null.
func (e *Event) resolveContent(hasData, hasBase64 bool) error {
	isJSON := e.ContentType == "" || e.ContentType == "application/json"
	switch {
	case hasData && hasBase64:
		return &InvalidError{"data_base64", `can't be combined with "data": send only one of them`}
	case hasBase64 && isJSON:
		return &InvalidError{"content_type", `must be the media type of "data_base64", such as image/png; send JSON as "data"`}
	case !hasBase64 && !isJSON:
		return &InvalidError{"data_base64", fmt.Sprintf("is missing: send content of type %q as base64", e.ContentType)}
	}
	if isJSON {
		e.ContentType = ""
		if !hasData {
			e.Data = []byte("null")
		}
	}
	return nil
}

// member decodes a JSON field that is common to the append and read formats. known is false for any other field.
func (e *Event) member(name string, d *Decoder, maxTags int) (known bool, err error) {
	switch name {
	case "stream":
		return true, d.Text(&e.Stream)
	case "type":
		return true, d.Text(&e.Type)
	case "id":
		return true, d.Text(&e.ID)
	case "tags":
		return true, d.Texts(&e.Tags, maxTags)
	case "traceparent", "tracestate":
		parent, state := e.TraceContext()
		part := &parent
		if name == "tracestate" {
			part = &state
		}
		err := d.Text(part)
		e.Trace = JoinTrace(parent, state)
		return true, err
	case "content_type":
		return true, d.Text(&e.ContentType)
	case "data":
		return true, d.Value(&e.Data)
	case "data_base64":
		return true, d.Base64(&e.Data)
	case "meta":
		return true, d.Object(&e.Meta)
	case "history":
		return true, d.Bool(&e.History)
	}
	for i, at := range e.Attributes() {
		if Attributes[i].Name == name {
			return true, d.Text(at)
		}
	}
	return false, nil
}

// DecodeEvent decodes the output of AppendJSON. It skips unknown fields, which newer servers may add.
func DecodeEvent(b []byte) (Event, error) {
	var e Event
	err := DecodeObject(b, func(name string, d *Decoder) (err error) {
		var text string
		switch name {
		case "position":
			return d.Uint64(&e.Position)
		case "version":
			return d.Uint64(&e.Version)
		case "time":
			if err := d.Text(&text); err != nil {
				return err
			}
			e.Time, err = ParseTime(text)
			return err
		case "schema":
			return d.Uint32(&e.Schema)
		case "by":
			return d.Text(&e.By)
		case "erased":
			return d.Bool(&e.Erased)
		case "upcast_error":
			return d.Text(&e.UpcastError)
		case "data_preview":
			err = d.Text(&text)
			e.Data = []byte(text)
			return err
		case "data_size":
			return d.Uint32(&e.DataSize)
		case "meta_size":
			return d.Uint32(&e.MetaSize)
		case "settles":
			e.Settles, err = d.settles()
			return err
		}
		if known, err := e.member(name, d, len(b)); known {
			return err
		}
		return d.Skip()
	})
	return e, err
}

// ErrUnknownMember is the error that a DecodeObject callback returns for an unknown field name.
var ErrUnknownMember = errors.New("is not a known member")

// Decoder reads the value of one JSON field in a DecodeObject callback. Its errors omit the field name, which
// DecodeObject adds.
type Decoder struct {
	buf bytes.Buffer
	dec *jsontext.Decoder
}

var decoders = sync.Pool{New: func() any {
	d := new(Decoder)
	d.dec = jsontext.NewDecoder(&d.buf)
	return d
}}

// DecodeObject decodes b, which must be a single JSON object. It calls member for each field, and member must consume
// the value with exactly one method call on d. Duplicate names at any depth, nesting deeper than MaxDepth, invalid
// UTF-8 and trailing data are errors. Every error is an *InvalidError, except for a *TooLargeError returned by member.
func DecodeObject(b []byte, member func(name string, d *Decoder) error) error {
	if err := CheckDepth(b); err != nil {
		return err
	}
	d := decoders.Get().(*Decoder)
	defer func() {
		d.buf = bytes.Buffer{} // do not let the pool retain the request's memory
		decoders.Put(d)
	}()
	d.buf = *bytes.NewBuffer(b)
	d.dec.Reset(&d.buf)
	if tok, err := d.dec.ReadToken(); err != nil {
		return syntaxError(err)
	} else if tok.Kind() != '{' {
		return &InvalidError{"body", "must be a JSON object"}
	}
	for d.dec.PeekKind() != '}' {
		tok, err := d.dec.ReadToken()
		if err != nil {
			return syntaxError(err)
		}
		name := tok.String()
		if err := member(name, d); err != nil {
			return memberError(name, err)
		}
	}
	if _, err := d.dec.ReadToken(); err != nil {
		return syntaxError(err)
	}
	if _, err := d.dec.ReadToken(); err != io.EOF {
		return &InvalidError{"body", "has more text after its JSON"}
	}
	return nil
}

func memberError(name string, err error) error {
	var inner *InvalidError
	var large *TooLargeError
	switch {
	case errors.As(err, new(*jsontext.SyntacticError)), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return syntaxError(err)
	case errors.As(err, &inner):
		return &InvalidError{name + "." + inner.Field, inner.Reason}
	case errors.As(err, &large):
		return &TooLargeError{strings.TrimSuffix(name+"."+large.Field, "."), large.Size, large.Limit}
	}
	return &InvalidError{name, err.Error()}
}

func syntaxError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return &InvalidError{"body", "ends before its JSON is complete"}
	}
	return &InvalidError{"body", "is not valid JSON: " + err.Error()}
}

// CheckDepth reports an *InvalidError when arrays and objects in b nest deeper than MaxDepth. b
// need not be valid JSON.
func CheckDepth(b []byte) error {
	if bytes.Count(b, []byte("{"))+bytes.Count(b, []byte("[")) <= MaxDepth {
		return nil // fast path: there are too few brackets to exceed the limit
	}
	if Depth(b) > MaxDepth {
		return &InvalidError{"body", fmt.Sprintf("is nested deeper than %d levels", MaxDepth)}
	}
	return nil
}

// Depth returns how deeply arrays and objects in b are nested.
func Depth(b []byte) int {
	depth := 0
	deepest := 0
	inText := false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case c == '"':
			inText = !inText
		case inText:
			if c == '\\' {
				i++
			}
		case c == '{' || c == '[':
			depth++
			deepest = max(deepest, depth)
		case c == '}' || c == ']':
			depth--
		}
	}
	return deepest
}
