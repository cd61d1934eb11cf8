package reads

import "cairn/httpapi/request"

const (
	// partBytes is the size of each chunk of a large response, except the first. With room for the event that
	// completes it, a chunk fills the largest pooled buffer.
	partBytes = 256<<10 - request.FreeBytes
	// pumpParts is the maximum number of chunks per response in memory: one being filled, one being sent, and one
	// queued to absorb brief stalls on either side.
	pumpParts = 3
	// pumpBytes limits the unsent bytes that may be queued while the next chunk is filled. A large event can make one
	// chunk exceed it, in which case reading waits until that chunk has been sent.
	pumpBytes = 1 << 20
)

// pump sends the chunks of a large response from a separate goroutine, so that reading and sending overlap. Only the
// request's goroutine may call push and close, and it must not write to the Exchange until close returns.
type pump struct {
	x     *request.Exchange
	parts chan *request.Buffer // queue of chunks to send
	sent  chan sent
	count int // chunks that are queued, being sent or not yet reclaimed
	bytes int // total buffer capacity of the outstanding chunks
}

// sent returns a chunk's buffer from the sending goroutine. err is set if sending this or an earlier chunk failed.
type sent struct {
	part *request.Buffer
	err  error
}

func startPump(x *request.Exchange) *pump {
	p := &pump{x: x, parts: make(chan *request.Buffer, pumpParts), sent: make(chan sent, pumpParts)}
	go p.run()
	return p
}

func (p *pump) run() {
	defer close(p.sent)
	var err error
	for part := range p.parts {
		if err == nil {
			err = p.send(part.B)
		}
		p.sent <- sent{part, err}
	}
}

func (p *pump) send(b []byte) (err error) {
	defer func() {
		if fault := p.x.Node.Panicked(p.x.Route, recover()); fault != nil {
			err = request.Gone(fault)
		}
	}()
	err = p.x.Send(b)
	p.x.LiftDeadline() // reading the next chunk may take a long time
	return err
}

// push takes ownership of a chunk and returns an empty buffer for the next one. It blocks while too many chunks or
// bytes are unsent. After an error, nothing more is sent.
func (p *pump) push(part *request.Buffer) (next *request.Buffer, err error) {
	p.parts <- part
	p.count++
	p.bytes += cap(part.B)
	for err == nil && (p.count == pumpParts || p.bytes > pumpBytes) {
		if next != nil {
			next.Release()
		}
		s := <-p.sent
		p.count--
		p.bytes -= cap(s.part.B)
		next = s.part
		err = s.err
	}
	if next != nil && cap(next.B) > pumpBytes {
		next.Release()
		next = nil
	}
	if next == nil {
		next = p.x.Budget().NewBuffer()
	}
	next.B = next.B[:0]
	_ = next.Grow(partBytes + request.FreeBytes) // best effort: without enough memory, the next chunk is smaller
	return next, err
}

// close waits until all queued chunks are processed and returns the first send error.
func (p *pump) close() (err error) {
	close(p.parts)
	for s := range p.sent {
		s.part.Release()
		err = s.err
	}
	return err
}
