package projections

import (
	"strconv"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/httpapi/request"
)

// origins reports whether the client asked which events set each value of the state.
func origins(p *request.Params) bool { return p.Flag("origins") }

// addOrigins appends the JSON field "origins" to a response body.
func addOrigins(body *request.Buffer, o *rows.Origins) error {
	room := 128
	for i := range o.Events {
		e := &o.Events[i]
		room += 6*(len(e.Type)+len(e.Stream)+len(e.By)) + 192
		for _, pointer := range e.Set {
			room += 6*len(pointer) + 3
		}
	}
	if err := body.Grow(room); err != nil {
		return err
	}
	b := append(body.B, `,"origins":{"events":[`...)
	for i := range o.Events {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendEntryHead(b, &o.Events[i].HistoryEntry)
		for j, pointer := range o.Events[i].Set {
			before := `,`
			if j == 0 {
				before = `,"set":[`
			}
			b = request.AppendText(append(b, before...), pointer)
		}
		b = append(b, ']', '}')
	}
	b = strconv.AppendInt(append(b, `],"looked_at":`...), int64(o.LookedAt), 10)
	body.B = append(strconv.AppendBool(append(b, `,"complete":`...), o.Complete), '}')
	return nil
}

// appendEntryHead encodes the event fields of a row history entry as a JSON object without its closing brace.
func appendEntryHead(dst []byte, e *rows.HistoryEntry) []byte {
	dst = strconv.AppendUint(append(dst, `{"position":`...), e.Position, 10)
	dst = strconv.AppendUint(append(dst, `,"version":`...), e.Version, 10)
	dst = request.AppendText(append(dst, `,"type":`...), e.Type)
	dst = request.AppendText(append(dst, `,"stream":`...), e.Stream)
	dst = append(append(dst, `,"time":"`...), event.FormatTime(e.Time)...)
	dst = append(dst, '"')
	if e.By != "" {
		dst = request.AppendText(append(dst, `,"by":`...), e.By)
	}
	return dst
}
