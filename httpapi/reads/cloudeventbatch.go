package reads

import "cairn/httpapi/request"

// writeBatch writes the events as a CloudEvents batch. It buffers the whole page, because the link to the next page goes
// in a header.
func (l *listing) writeBatch() error {
	l.sink.bufferAll()
	l.sink.out.B = append(l.sink.out.B, '[')
	done, err := l.fill()
	if err != nil {
		return err
	}
	if err := l.sink.out.Add([]byte("]\n")); err != nil {
		return err
	}
	h := l.x.Header()
	h["Content-Type"] = request.MediaBatch
	if !done {
		h["Link"] = []string{"<" + l.next() + `>; rel="next"`}
	}
	if l.span.stream != "" {
		h["Etag"] = []string{request.ETag(l.version)}
	}
	return l.sink.finish()
}
