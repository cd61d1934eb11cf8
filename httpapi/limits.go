package httpapi

import (
	"strconv"

	"cairn/event"
	"cairn/httpapi/appends"
	"cairn/httpapi/reads"
	"cairn/httpapi/request"
)

// limits is the response of GET /v1/limits. Limits are in bytes, unless the name says what is
// counted.
var limits = []struct {
	name string
	most int
}{
	{"data", event.MaxData}, {"meta", event.MaxMeta}, {"stream", event.MaxStream}, {"type", event.MaxType}, {"id", event.MaxID},
	{"tag", event.MaxTag}, {"tags_of_event", event.MaxTags}, {"content_type", event.MaxContentType}, {"nesting_levels", event.MaxDepth},
	{"events_of_append", event.MaxAppendEvents}, {"append", event.MaxAppendBytes}, {"conditions_of_append", event.MaxConditions},
	{"terms_of_query", event.MaxQueryTerms}, {"idempotency_key", request.MaxIdempotencyKey}, {"body", request.MaxBody}, {"lines_of_body", appends.MaxLines},
	{"events_of_page", request.MaxLimit}, {"row_key", request.MaxRowKey}, {"request", request.MaxRequest}, {"read_line", reads.MaxReadLine},
}

// readLimits handles GET /v1/limits.
func (s *Server) readLimits(x *request.Exchange) error {
	body := []byte{'{'}
	for i, l := range limits {
		if i > 0 {
			body = append(body, ',')
		}
		body = strconv.AppendInt(append(strconv.AppendQuote(body, l.name), ':'), int64(l.most), 10)
	}
	return x.Answer(200, append(body, '}'))
}
