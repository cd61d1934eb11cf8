package reads

import (
	"cairn/event"
	"cairn/event/cloudevent"
	"cairn/event/frames"
	"cairn/httpapi/request"
)

// encoder is the representation of the events in a response.
type encoder uint8

const (
	encodeJSON        encoder = iota // elements of the "events" array of a page
	encodeFrames                     // binary frames, which precede a page with an empty array
	encodeLines                      // NDJSON
	encodeCloudEvents                // elements of a CloudEvents batch
)

func encoderFor(as request.Format) encoder {
	switch as {
	case request.AsPage:
		return encodeJSON
	case request.AsFrames:
		return encodeFrames
	case request.AsBatch:
		return encodeCloudEvents
	}
	return encodeLines
}

// hasEnvelope reports whether the events come with the JSON object of a page.
func (enc encoder) hasEnvelope() bool { return enc == encodeJSON || enc == encodeFrames }

// appendEvent appends e and its separator to dst. index is the number of events that precede e in the page.
func (enc encoder) appendEvent(dst []byte, e request.SentEvent, index int) []byte {
	switch enc {
	case encodeFrames:
		return frames.Append(dst, e.Event)
	case encodeLines:
		return append(event.AppendJSON(dst, e.Event), '\n')
	}
	if index > 0 {
		dst = append(dst, ',')
	}
	if enc == encodeCloudEvents {
		return cloudevent.Append(dst, e.Event, e.Upcast)
	}
	return event.AppendJSON(dst, e.Event)
}
