package reads

import (
	"strconv"

	"cairn/event"
	"cairn/httpapi/request"
)

// framer writes the events for a subscriber, as server-sent events or as lines of NDJSON. A line
// that is not an event is an object with the member caught_up or heartbeat.
type framer struct {
	sse   bool
	logID string
}

// event appends an event.
func (f framer) event(dst []byte, a request.SentEvent) []byte {
	return f.end(event.AppendJSON(f.begin(dst, a.Position), a.Event))
}

// encoded appends an event from its JSON.
func (f framer) encoded(dst []byte, position uint64, json []byte) []byte {
	return f.end(append(f.begin(dst, position), json...))
}

func (f framer) begin(dst []byte, position uint64) []byte {
	if !f.sse {
		return dst
	}
	return append(f.id(dst, position), "data: "...)
}

// id appends the id line, from which a client that lost its connection resumes.
func (f framer) id(dst []byte, position uint64) []byte {
	dst = strconv.AppendUint(append(dst, "id: "...), position, 10)
	return append(append(append(dst, '@'), f.logID...), '\n')
}

func (f framer) end(dst []byte) []byte {
	dst = append(dst, '\n')
	if f.sse {
		dst = append(dst, '\n')
	}
	return dst
}

// caughtUp appends caught_up: all history up to a position was sent.
func (f framer) caughtUp(dst []byte, position uint64) []byte {
	if f.sse {
		dst = append(f.id(append(dst, "event: caught_up\n"...), position), `data: {"position":`...)
		return append(strconv.AppendUint(dst, position, 10), "}\n\n"...)
	}
	return append(strconv.AppendUint(append(dst, `{"caught_up":{"position":`...), position, 10), "}}\n"...)
}

// problem appends the reason why no more events come. In NDJSON it is in a heartbeat with a position
// that the client already has, so that clients that don't know problems read it as a heartbeat.
func (f framer) problem(dst []byte, p *request.Problem, position uint64) []byte {
	document := p.AppendJSON(nil)
	if f.sse {
		return request.AppendProblem(dst, request.Newline(document), p.StatusCode())
	}
	dst = append(strconv.AppendUint(append(dst, `{"heartbeat":{"position":`...), position, 10), `},"problem":`...)
	return append(append(dst, document...), "}\n"...)
}

// heartbeat appends a heartbeat. An EventSource remembers its position, and calls a handler only for
// the event type heartbeat. Other clients call one handler for everything, and many parse the data as
// JSON there. Released Go clients take only an event without data for a heartbeat.
func (f *subscriber) heartbeat(dst []byte, position uint64) []byte {
	if !f.frame.sse {
		return append(strconv.AppendUint(append(dst, `{"heartbeat":{"position":`...), position, 10), "}}\n"...)
	}
	dst = f.frame.id(append(dst, "event: heartbeat\n"...), position)
	if !f.x.IsGoClient() {
		dst = append(strconv.AppendUint(append(dst, `data: {"position":`...), position, 10), "}\n"...)
	}
	return append(dst, '\n')
}
