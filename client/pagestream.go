package client

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"time"

	"cairn/event/frames"
)

// fastPage is the time within which a caller must consume a page for an iterator to stream the next ones. A slower
// caller would gain nothing, and its open request would hold memory on the node.
const fastPage = 100 * time.Millisecond

// longScan is the number of events from which a read across streams requests a stream of large pages, which take less CPU
// time per event. Shorter reads use small pages, so that decoding overlaps more of the transfer.
const longScan = 10 * largePage

// pageStream is an open response with several binary pages. Each page has its own next link, so a read continues with an
// ordinary request wherever the response ends or breaks. Cancelling the request's context closes it.
type pageStream struct {
	w      *wire
	header http.Header
	body   *bufio.Reader
}

func newPageStream(w *wire, resp *http.Response, limit time.Duration) *pageStream {
	context.AfterFunc(w, func() { _ = resp.Body.Close() })
	return &pageStream{w, resp.Header, bufio.NewReaderSize(&awaited{w, resp.Body, limit}, 64<<10)}
}

// next reads a page into buffer. After an error, including the end of the response, the stream is closed.
func (s *pageStream) next(buffer []byte) (*response, error) {
	page, err := frames.ReadPage(buffer[:0], s.body)
	if err != nil {
		s.w.end()
		return nil, fmt.Errorf("read the response of %s: %w", s.w.node, err)
	}
	return &response{status: http.StatusOK, header: s.header, body: page, node: s.w.node, more: s}, nil
}

// finish reads the end of the response after its last page, so that the connection can be reused.
func (s *pageStream) finish() {
	if s != nil {
		_, _ = io.CopyN(io.Discard, s.body, 1) // a failure only costs the connection
		s.w.end()
	}
}

// nextPages is like next, but requests a stream of as many whole pages as fit in wanted events, or of all pages if
// wanted is not positive.
func (p *Page) nextPages(wanted int, buffer []byte) *call {
	wanted = pageLimit(wanted, math.MaxInt32)
	size := pageSize
	isAcrossStreams := p.Version == 0
	if isAcrossStreams && wanted >= longScan {
		size = largePage
	}
	r := p.nextLarge(min(wanted, size), buffer)
	r.pages = max(wanted/size, 1)
	return r
}
