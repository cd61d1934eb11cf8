package cloudevent

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"cairn/event"
)

// binaryPrefix is the prefix of the HTTP headers that carry attributes in binary mode.
const binaryPrefix = "Ce-"

// IsBinary reports whether the headers indicate a CloudEvent in binary mode. A request with Ce-Id but no Ce-Specversion
// counts too, so that it is rejected for the missing attribute.
func IsBinary(h http.Header) bool {
	return (len(h["Ce-Specversion"]) > 0 || len(h["Ce-Id"]) > 0) && !IsMedia(h.Get("Content-Type"))
}

// IsMedia reports whether s is a CloudEvents media type for structured or batched mode, in which headers do not carry
// attributes.
func IsMedia(s string) bool {
	const prefix = "application/cloudevents"
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}

// cloudEvent is a CloudEvent as it was sent.
type cloudEvent struct {
	attributes attributes
	data       content
}

// content is the data of a CloudEvent.
type content struct {
	present bool // the CloudEvent has data
	binary  bool // value is the data itself; otherwise it is JSON, a string if the media type is not JSON
	value   []byte
}

// Decode decodes a CloudEvent in structured mode.
func Decode(raw []byte) (event.Event, error) {
	var c cloudEvent
	hasBothDataFields := false
	err := event.DecodeObject(raw, func(name string, d *event.Decoder) error {
		switch name {
		case "data", "data_base64":
			if name != "data" && d.Null() {
				return nil
			}
			hasBothDataFields = c.data.present
			c.data.present = true
			c.data.binary = name != "data"
			if c.data.binary {
				return d.Base64(&c.data.value)
			}
			return d.Value(&c.data.value)
		}
		value, err := d.Raw()
		if err != nil {
			return err
		}
		return c.attributes.add(name, value)
	})
	if err != nil {
		return event.Event{}, err
	}
	if hasBothDataFields {
		return event.Event{}, &event.InvalidError{Field: "data_base64", Reason: `can't be combined with "data": send only one of them`}
	}
	return c.event()
}

// DecodeBinary decodes a CloudEvent in binary mode: the attributes are in headers, and the body is
// the data.
func DecodeBinary(h http.Header, body []byte) (event.Event, error) {
	var c cloudEvent
	for name, values := range h {
		if !strings.HasPrefix(name, binaryPrefix) {
			continue
		}
		name = strings.ToLower(name[len(binaryPrefix):])
		if err := c.addHeader(name, values); err != nil {
			const maxShownName = 64
			return event.Event{}, &event.InvalidError{Field: name[:min(len(name), maxShownName)], Reason: err.Error()}
		}
	}

	media := h["Content-Type"]
	if len(media) > 1 {
		return event.Event{}, &event.InvalidError{Field: "datacontenttype", Reason: "Content-Type must appear only once"}
	}
	if len(media) == 1 {
		if err := c.attributes.addText("datacontenttype", media[0]); err != nil {
			return event.Event{}, &event.InvalidError{Field: "datacontenttype", Reason: err.Error()}
		}
	}

	slices.SortFunc(c.attributes, byName) // so that the same request always gets the same error
	c.data = content{present: len(body) > 0, binary: true, value: slices.Clone(body)}
	return c.event()
}

func (c *cloudEvent) addHeader(name string, values []string) error {
	if name == "datacontenttype" {
		return errors.New("is the header Content-Type in binary mode")
	}
	if len(values) > 1 {
		return errors.New("must appear only once")
	}
	return c.attributes.addText(name, headerText(values[0]))
}

// headerText decodes a header value: it removes the quoting that older senders use, and then percent-decodes. A percent
// sign that is not followed by two hex digits is kept literally, because many senders do not encode.
func headerText(s string) string {
	if len(s) >= 2 && s[0] == '"' && s[len(s)-1] == '"' {
		b := make([]byte, 0, len(s))
		for i := 1; i < len(s)-1; i++ {
			if s[i] == '\\' && i+1 < len(s)-1 {
				i++
			}
			b = append(b, s[i])
		}
		s = string(b)
	}
	return percentDecode(s)
}

// percentDecode replaces each valid escape, such as %20, with its byte.
func percentDecode(s string) string {
	if !strings.Contains(s, "%") {
		return s
	}

	b := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c == '%' && i+2 < len(s) {
			if n, err := strconv.ParseUint(s[i+1:i+3], 16, 8); err == nil {
				c = byte(n)
				i += 2
			}
		}
		b = append(b, c)
	}
	return string(b)
}

func byName(a, b attribute) int { return cmp.Compare(a.name, b.name) }

// event checks c and converts it to an event.
func (c *cloudEvent) event() (event.Event, error) {
	attrs := c.attributes
	version := attrs.text("specversion")
	if version != "" && version != specVersion { // other versions have other rules
		return event.Event{}, &event.InvalidError{Field: "specversion", Reason: `must be "1.0"`}
	}
	if err := attrs.check(); err != nil {
		return event.Event{}, err
	}

	for _, name := range [...]string{"specversion", "id", "source", "type"} {
		if attrs.text(name) == "" {
			return event.Event{}, &event.InvalidError{Field: name, Reason: "is missing"}
		}
	}

	e := event.Event{
		Type:          attrs.text("type"),
		ID:            ID(attrs.text("source"), attrs.text("id")),
		IDChosen:      true,
		CorrelationID: attrs.text("correlationid"),
		CausationID:   attrs.text("causationid"),
	}
	parent := attrs.text("traceparent")
	if event.CheckTrace(parent) {
		e.Trace = parent
		state := attrs.text("tracestate")
		if len(state) <= event.MaxTraceState {
			e.Trace = event.JoinTrace(parent, state)
		}
	}

	var err error
	if e.ContentType, e.Data, err = c.data.resolve(attrs.text("datacontenttype")); err != nil {
		return event.Event{}, err
	}
	e.Erased = attrs.isTrue(erased)
	e.History = attrs.isTrue(history)
	e.Meta = attrs.appendMeta(nil, c.data.present)
	if len(e.Meta) > event.MaxMeta {
		return event.Event{}, &event.TooLargeError{Field: "attributes", Size: len(e.Meta), Limit: event.MaxMeta}
	}
	return e, nil
}

// isTrue reports whether an attribute is true.
func (as attributes) isTrue(name string) bool {
	return slices.ContainsFunc(as, func(a attribute) bool { return a.name == name && (a.text == "true" || string(a.raw) == "true") })
}

// resolve returns the data of an event and its media type, which is "" for JSON.
func (d *content) resolve(media string) (contentType string, data []byte, err error) {
	isJSON := isJSONMedia(media)
	switch {
	case !d.present:
		return "", []byte("null"), nil
	case d.binary && isJSON:
		fault := faultOfJSON(d.value)
		switch {
		case fault == "":
			v := jsontext.Value(d.value)
			err := v.Compact(jsontext.PreserveRawStrings(true))
			return "", v, err
		case media == "": // the sender did not declare a content type
			return OpaqueContent, d.value, nil
		default:
			return "", nil, &event.InvalidError{Field: "data", Reason: fault}
		}
	case d.binary:
		return media, d.value, nil
	case isJSON:
		return "", d.value, nil
	case d.value[0] != '"':
		return "", nil, &event.InvalidError{Field: "data", Reason: "must be a string, or be replaced by data_base64, since datacontenttype is not JSON"}
	}
	data, err = jsontext.AppendUnquote(nil, d.value)
	return media, data, err
}

// faultOfJSON returns why bytes can't be the JSON data of an event, or "" if they can.
func faultOfJSON(b []byte) string {
	switch {
	case event.CheckDepth(slices.Concat([]byte{'{'}, b)) != nil: // the enclosing event adds one nesting level
		return "is nested deeper than " + strconv.Itoa(event.MaxDepth-1) + " levels"
	case !jsontext.Value(b).IsValid():
		return "is not the JSON that datacontenttype says it is"
	}
	return ""
}

// appendMeta appends the event metadata that stores the CloudEvent's attributes. It sorts them, so that the result does
// not depend on their input order.
func (as attributes) appendMeta(dst []byte, hasData bool) []byte {
	kept := slices.SortedFunc(slices.Values(as), byName)
	dst = append(dst, `{"`+metaMember+`":{`...)
	for i := range kept {
		a := &kept[i]
		if !slices.Contains(elsewhere, a.name) {
			dst = appendText(dst, a.name)
			dst = append(dst, ':')
			dst = append(dst, a.raw...)
			dst = append(dst, ',')
		}
	}
	if !hasData {
		return append(dst, `"`+noData+`":false}}`...)
	}
	return append(bytes.TrimSuffix(dst, []byte{','}), '}', '}')
}
