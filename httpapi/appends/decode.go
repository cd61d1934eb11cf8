package appends

import (
	"bytes"
	"encoding/json/jsontext"

	"cairn/event"
	"cairn/event/appendjson"
	"cairn/event/cloudevent"
	"cairn/httpapi/request"
)

// eventDecoder selects the decoder for the body of a single-stream append, based on the request headers.
func eventDecoder(x *request.Exchange) (func(body []byte) ([]event.Event, error), error) {
	d := &appendjson.Decoder{Hold: x.Hold}
	single := func(body []byte) ([]event.Event, error) { return only(d.Event(body)) }
	if cloudevent.IsBinary(x.Request.Header) {
		d.Format = func(body []byte) (event.Event, error) { return cloudevent.DecodeBinary(x.Request.Header, body) }
		return single, x.Body.PlainEncoding()
	}
	media, err := x.Body.MediaType(request.MediaJSON[0], request.MediaLines[0], request.MediaCloudEvent[0], request.MediaBatch[0])
	switch media {
	case request.MediaCloudEvent[0]:
		d.Format = cloudevent.Decode
		return single, err
	case request.MediaBatch[0]:
		return func(body []byte) ([]event.Event, error) { return decodeBatch(d, body) }, err
	}
	return func(body []byte) ([]event.Event, error) { return decodeEvents(d, body, media == request.MediaLines[0]) }, err
}

// only wraps a single decoded event in a slice.
func only(e event.Event, err error) ([]event.Event, error) { return []event.Event{e}, err }

// decodeEvents decodes the body of an append to one stream: an event, an array of events, or NDJSON.
func decodeEvents(d *appendjson.Decoder, body []byte, lines bool) ([]event.Event, error) {
	if lines {
		return decodeEventLines(d, body)
	}
	if err := request.CheckDepth(body); err != nil {
		return nil, err
	}
	switch first := bytes.TrimLeft(body, appendjson.Space); {
	case len(first) > 0 && first[0] == '{':
		return only(d.Event(body))
	case len(first) > 0 && first[0] == '[':
		return d.Events("events", body)
	}
	return nil, &event.InvalidError{Field: "body", Reason: "must be an event or an array of events"}
}

func decodeEventLines(d *appendjson.Decoder, body []byte) ([]event.Event, error) {
	events := appendjson.List[event.Event]{Field: "events", Most: event.MaxAppendEvents, Decode: d.Event}
	for line := range bytes.SplitSeq(body, []byte{'\n'}) {
		if line = bytes.Trim(line, appendjson.Space); len(line) == 0 {
			continue
		}
		if err := events.Add(line); err != nil {
			return nil, err
		}
	}
	return events.All()
}

// keyMember is the JSON field of an NDJSON line that takes the place of the Idempotency-Key header.
const keyMember = "idempotency_key"

// decodeLine decodes one NDJSON append line. named is the raw JSON of its optional "request" field, which the client
// uses to match the response, and key is its optional idempotency key. If possible, named is returned even when
// decoding fails.
func decodeLine(line []byte) (a event.Append, named []byte, key *string, err error) {
	takeRequest := func(name string, raw []byte) error {
		switch {
		case named != nil:
			return appendjson.Twice(name)
		case len(raw) > request.MaxRequest:
			return &event.TooLargeError{Field: name, Size: len(raw), Limit: request.MaxRequest}
		case !isNumber(raw) && (raw[0] != '"' || !jsontext.Value(raw).IsValid()):
			return &event.InvalidError{Field: name, Reason: "must be a whole number or a string"}
		}
		named = bytes.Clone(raw)
		return nil
	}
	a, err = decodeMembers(line, func(name string, raw []byte) error {
		switch {
		case name == "request":
			return takeRequest(name, raw)
		case name == "timers", name == "cancel_timers":
			return &event.InvalidError{Field: name, Reason: "is not available in NDJSON, whose responses have no timer IDs: send this append as application/json"}
		case name != keyMember:
			return appendjson.Unknown(name, "events, conditions, settles, request and "+keyMember)
		case key != nil:
			return appendjson.Twice(name)
		}
		text, err := jsontext.AppendUnquote(nil, raw)
		if err != nil {
			return &event.InvalidError{Field: name, Reason: "must be a string"}
		}
		s := string(text)
		key = &s
		return nil
	})
	if err != nil && named == nil {
		_ = appendjson.EachMember(line, func(name string, raw []byte) error {
			if name == "request" {
				return takeRequest(name, raw)
			}
			return nil
		})
	}
	return a, named, key, err
}

// isNumber reports whether raw is a non-negative JSON integer.
func isNumber(raw []byte) bool {
	for _, c := range raw {
		if c < '0' || c > '9' {
			return false
		}
	}
	return len(raw) > 0 && (raw[0] != '0' || len(raw) == 1)
}

// decodeMembers decodes an append. It calls other for each JSON field that is not common to all appends.
func decodeMembers(body []byte, other func(name string, raw []byte) error) (event.Append, error) {
	if err := request.CheckDepth(body); err != nil {
		return event.Append{}, err
	}
	return appendjson.Decode(body, other)
}

// decodeBatch decodes CloudEvents in batched mode.
func decodeBatch(d *appendjson.Decoder, body []byte) ([]event.Event, error) {
	if err := request.CheckDepth(body); err != nil {
		return nil, err
	}
	d.Format = cloudevent.Decode
	return d.Events("events", body)
}
