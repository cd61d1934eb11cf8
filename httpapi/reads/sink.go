package reads

import (
	"math"
	"net/http"
	"time"

	"cairn/client/api"
	"cairn/httpapi/request"
)

// chunkBytes is the size of the first chunk of a response. A smaller response is sent at once, with a Content-Length.
const chunkBytes = 64 << 10

// sink buffers the body of a listing and sends it in chunks. Every method that writes to the client calls confirm first,
// so no format can respond before the read barrier has completed.
type sink struct {
	x *request.Exchange

	round    func() bool // waits for the read barrier; nil unless that is still under way
	roundErr error       // errUnconfirmed if the round has failed

	out       *request.Buffer // the chunk that is being filled; push replaces it
	chunkSize int             // size at which out is full
	flushed   int             // bytes of the current page that precede out
	pump      *pump           // background sender; nil until the page's first chunk is sent

	measuring bool // chunks are counted in flushed, but not sent
	length    int  // Content-Length announced after measuring; 0 if none
}

func newSink(x *request.Exchange, round func() bool) sink {
	return sink{x: x, round: round, chunkSize: chunkBytes}
}

// open takes a buffer from the memory budget. The caller must call release.
func (s *sink) open() { s.out = s.x.Budget().NewBuffer() }

func (s *sink) release() { s.out.Release() }

// confirm waits for the quorum round, if one is under way. Once that has failed, every call returns errUnconfirmed.
func (s *sink) confirm() error {
	if round := s.round; round != nil {
		s.round = nil
		defer s.x.ObserveReadWait(time.Now())
		if !round() {
			s.roundErr = errUnconfirmed
		}
	}
	return s.roundErr
}

// size returns the size of the current page so far.
func (s *sink) size() int { return s.flushed + len(s.out.B) }

// isFull reports whether the caller should push the buffer before it adds more.
func (s *sink) isFull() bool { return len(s.out.B) >= s.chunkSize }

// isStreaming reports whether chunks are being sent in the background.
func (s *sink) isStreaming() bool { return s.pump != nil }

// hasResponded reports whether the status has been sent, or will be sent in the background.
func (s *sink) hasResponded() bool { return s.isStreaming() || s.x.Status != 0 }

// bufferAll disables chunks, so that the status and the headers can depend on the whole page.
func (s *sink) bufferAll() { s.chunkSize = math.MaxInt }

// extendChunk lets the current chunk take n more bytes, unless it must fit in a line of a multiplexed read.
func (s *sink) extendChunk(n int) {
	if s.chunkSize < math.MaxInt && !inLine(s.x) {
		s.chunkSize += n
	}
}

// endChunk marks the buffer as full at its current size. It returns false if the buffer is empty or is the first chunk.
func (s *sink) endChunk() bool {
	if s.flushed == 0 || len(s.out.B) == 0 {
		return false
	}
	s.chunkSize = len(s.out.B)
	return true
}

// push passes the buffer to the background sender and replaces it with an empty one. The caller must call drain before
// it uses another method that writes.
func (s *sink) push() (err error) {
	if err := s.confirm(); err != nil {
		return err
	}
	switch {
	case inLine(s.x):
		return errNoLine
	case s.measuring:
		s.flushed = s.size()
		s.out.B = s.out.B[:0]
		return nil
	case s.length > 0 && s.size() > s.length:
		return errOtherLength()
	case s.size() == s.length:
		return nil // these bytes would complete the Content-Length, so hold them until it is certain that no more follow
	}
	if s.pump == nil {
		s.x.Access.EndWithToken()
		s.pump = startPump(s.x)
	}
	s.flushed = s.size()
	s.chunkSize = partBytes
	s.out, err = s.pump.push(s.out)
	return err
}

// drain waits until all pushed chunks have been sent.
func (s *sink) drain() error {
	if s.pump == nil {
		return nil
	}
	err := s.pump.close()
	s.pump = nil
	return err
}

// endPage sends the rest of a page that another page will follow.
func (s *sink) endPage() error {
	if err := s.confirm(); err != nil {
		return err
	}
	if err := s.x.Send(s.out.B); err != nil {
		return err
	}
	s.reset()
	return s.x.Flush()
}

// finish sends the rest of the response.
func (s *sink) finish() error {
	if err := s.confirm(); err != nil {
		return err
	}
	if s.length > 0 && s.size() != s.length {
		return errOtherLength()
	}
	if !s.hasResponded() {
		s.x.SetLength(len(s.out.B))
		s.x.WriteHeader(http.StatusOK)
	}
	return s.x.Send(s.out.B)
}

// announceLength ends the measuring pass. The caller must then produce the same number of bytes again.
func (s *sink) announceLength() {
	s.length = s.size()
	s.x.SetLength(s.length)
	s.measuring = false
	s.chunkSize = chunkBytes
	s.reset()
}

func (s *sink) reset() {
	s.flushed = 0
	s.out.B = s.out.B[:0]
}

// errOtherLength returns the error for a response whose length changed between the measuring pass and the sending pass.
func errOtherLength() error {
	return request.Problemf(api.CodeOverloaded, "events were erased or deleted while they were read; read them again")
}
