package reads

import (
	"strconv"

	"cairn/event"
	"cairn/httpapi/request"
)

// framer encodes subscription messages as server-sent events or NDJSON. In NDJSON, a control message is an object with
// the field caught_up or heartbeat.
type framer struct {
	sse   bool
	logID string
}

// frameBytes is an upper bound for what a frame adds to the JSON of an event.
const frameBytes = 128

// event appends the framed JSON encoding of a to dst.
func (f framer) event(dst []byte, a request.SentEvent) []byte {
	return f.end(event.AppendJSON(f.begin(dst, a.Position), a.Event))
}

// encoded appends a frame for an event that is already encoded as JSON.
func (f framer) encoded(dst []byte, position uint64, json []byte) []byte {
	return f.end(append(f.begin(dst, position), json...))
}

func (f framer) begin(dst []byte, position uint64) []byte {
	if !f.sse {
		return dst
	}
	return append(f.id(dst, position), "data: "...)
}

// id appends the server-sent event ID, which a client uses to resume after a disconnect.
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

// caughtUp appends a caught_up message, which means that all history up to position has been sent.
func (f framer) caughtUp(dst []byte, position uint64) []byte {
	if f.sse {
		dst = append(f.id(append(dst, "event: caught_up\n"...), position), `data: {"position":`...)
		return append(strconv.AppendUint(dst, position, 10), "}\n\n"...)
	}
	return append(strconv.AppendUint(append(dst, `{"caught_up":{"position":`...), position, 10), "}}\n"...)
}

// problem appends the error that terminates a subscription. In NDJSON it is attached to a heartbeat for a position that
// the client already has, so that older clients treat it as a harmless heartbeat.
func (f framer) problem(dst []byte, p *request.Problem, position uint64) []byte {
	document := p.AppendJSON(nil)
	if f.sse {
		return request.AppendProblem(dst, request.Newline(document), p.StatusCode())
	}
	dst = append(strconv.AppendUint(append(dst, `{"heartbeat":{"position":`...), position, 10), `},"problem":`...)
	return append(append(dst, document...), "}\n"...)
}

// heartbeat appends a heartbeat message. An EventSource records its ID and dispatches it only to "heartbeat" listeners.
// Many other clients parse every message's data as JSON, so the heartbeat carries JSON data. Go clients get no data,
// because released versions recognize a heartbeat by its absence.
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
