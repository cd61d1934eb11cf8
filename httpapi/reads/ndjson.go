package reads

import "cairn/httpapi/request"

// writeLines writes the events as NDJSON. Such a response is unbounded and cannot be buffered. If the client needs a
// Content-Length, a large response is therefore read twice: once to measure it and once to send it.
func (l *listing) writeLines() error {
	l.x.Stream(request.MediaLines)
	start := l.span
	l.sink.measuring = l.x.NeedsLength()
	if _, err := l.fill(); err != nil {
		return err
	}
	if l.sink.measuring && l.sink.flushed > 0 {
		l.sink.announceLength()
		l.span = start
		l.page = page{}
		if _, err := l.fill(); err != nil {
			return err
		}
	}
	return l.sink.finish()
}
