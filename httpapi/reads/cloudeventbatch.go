package reads

import (
	"math"
	"net/http"

	"cairn/event/cloudevent"
	"cairn/httpapi/request"
)

// batch writes the events as a CloudEvents batch. It buffers the whole page, because the link to the next page goes in
// a header.
func (l *listing) batch() error {
	l.part = math.MaxInt
	l.out.B = append(l.out.B, '[')
	done, err := l.run(func(a request.SentEvent) {
		if l.count > 0 {
			l.out.B = append(l.out.B, ',')
		}
		l.out.B = cloudevent.Append(l.out.B, a.Event, a.Upcast)
	})
	if err != nil {
		return err
	}
	if err := l.out.Grow(1); err != nil {
		return err
	}
	h := l.x.Header()
	if !done {
		h["Link"] = []string{"<" + l.next() + `>; rel="next"`}
	}
	if l.span.stream != "" {
		h["Etag"] = []string{request.ETag(l.version)}
	}
	return l.x.AnswerAs(request.MediaBatch, http.StatusOK, append(l.out.B, ']'))
}
