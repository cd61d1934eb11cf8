package cloudevent

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"net/url"
	"slices"
	"strconv"

	"cairn/event"
)

// original is the CloudEvent from which an event was made.
type original struct {
	attributes attributes
	hasData    bool
}

var errNoCloudEvent = errors.New("no CloudEvent")

// originalOf reconstructs the original CloudEvent from e's metadata. Clients can write arbitrary metadata, so ok is
// true only if it describes a valid CloudEvent whose derived ID equals e.ID.
func originalOf(e *event.Event) (o original, ok bool) {
	if !bytes.Contains(e.Meta, []byte(`"`+metaMember+`"`)) {
		return o, false
	}
	var attributesJSON []byte
	err := event.DecodeObject(e.Meta, func(name string, d *event.Decoder) error {
		if name == metaMember {
			return d.Value(&attributesJSON)
		}
		return d.Skip()
	})
	if err != nil {
		return o, false
	}

	o.hasData = true
	err = event.DecodeObject(attributesJSON, func(name string, d *event.Decoder) error {
		if name == noData {
			return d.Bool(&o.hasData)
		}
		raw, err := d.Raw()
		if err != nil {
			return err
		}
		if slices.Contains(elsewhere, name) {
			return errNoCloudEvent
		}
		return o.attributes.add(name, raw)
	})
	if err != nil || o.attributes.check() != nil {
		return o, false
	}

	source := o.attributes.text("source")
	id := o.attributes.text("id")
	if source == "" || id == "" || ID(source, id) != e.ID {
		return o, false
	}
	hasJSONData := o.hasData && e.ContentType == ""
	return o, !hasJSONData || isJSONMedia(o.attributes.text("datacontenttype"))
}

// These extension attributes carry Event.UpcastError, Event.Erased and Event.History.
const (
	upcastError = "cairnupcasterror"
	erased      = "cairnerased"
	history     = "cairnhistory"
)

// Append appends e to dst as a CloudEvent in structured mode. converted indicates that e's data has been converted to
// another schema version since it was appended. The output fits in the space reserved for e's ordinary JSON.
func Append(dst []byte, e *event.Event, converted bool) []byte {
	dst = append(dst, `{"specversion":"`+specVersion+`"`...)
	dst = appendTextMember(dst, "type", e.Type)
	origin, wasCloudEvent := originalOf(e)
	if wasCloudEvent {
		for i := range origin.attributes {
			a := &origin.attributes[i]
			if converted && a.name == "dataschema" { // dataschema describes the unconverted data
				continue
			}
			dst = appendMemberName(dst, a.name)
			dst = append(dst, a.raw...)
		}
		if (origin.hasData || converted) && origin.attributes.text("datacontenttype") == "" { // some readers do not assume JSON
			dst = appendTextMember(dst, "datacontenttype", cmp.Or(e.ContentType, mediaJSON))
		}
	} else {
		origin.hasData = true
		dst = appendTextMember(dst, "id", e.ID)
		dst = appendTextMember(dst, "source", Source(e.Stream))
		dst = appendTextMember(dst, "time", event.FormatTime(e.Time))
		dst = appendTextMember(dst, "datacontenttype", cmp.Or(e.ContentType, mediaJSON))
	}

	dst = appendTextMember(dst, "correlationid", e.CorrelationID)
	dst = appendTextMember(dst, "causationid", e.CausationID)
	if origin.attributes.text("traceparent") == "" {
		parent, state := e.TraceContext()
		dst = appendTextMember(dst, "traceparent", parent)
		dst = appendTextMember(dst, "tracestate", state)
	}

	dst = appendTextMember(dst, "cairnposition", strconv.FormatUint(e.Position, 10)) // a string, because CloudEvents integers have only 32 bits
	dst = appendTextMember(dst, "cairnversion", strconv.FormatUint(e.Version, 10))
	dst = appendTextMember(dst, "cairnby", e.By)
	dst = appendTextMember(dst, upcastError, e.UpcastError)
	if e.History {
		dst = append(dst, `,"`+history+`":true`...)
	}
	switch {
	case e.Erased:
		dst = append(dst, `,"`+erased+`":true`...)
	case !origin.hasData && !converted: // the stored null stands for no data
	case e.ContentType == "":
		dst = append(dst, `,"data":`...)
		dst = append(dst, e.Data...)
	default:
		dst = append(dst, `,"data_base64":"`...)
		dst = base64.StdEncoding.AppendEncode(dst, e.Data)
		dst = append(dst, '"')
	}
	return append(dst, '}')
}

// appendTextMember appends a JSON string field, unless value is empty.
func appendTextMember(dst []byte, name, value string) []byte {
	if value == "" {
		return dst
	}
	dst = appendMemberName(dst, name)
	return appendText(dst, value)
}

// appendMemberName appends a comma, the quoted name and a colon. The name must need no escaping.
func appendMemberName(dst []byte, name string) []byte {
	dst = append(dst, ',', '"')
	dst = append(dst, name...)
	return append(dst, '"', ':')
}

// Source returns the CloudEvents source attribute for events in stream that were not appended as CloudEvents.
func Source(stream string) string { return "/streams/" + url.PathEscape(stream) }

// Origin returns the source and the id of the CloudEvent from which an event was made; ok is false if it was
// not made from one.
func Origin(e *event.Event) (source, id string, ok bool) {
	o, ok := originalOf(e)
	return o.attributes.text("source"), o.attributes.text("id"), ok
}
