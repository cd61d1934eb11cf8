package reads

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"io"
	"net/http"
	"runtime"
	"sync"
	"time"

	"cairn/client/api"
	"cairn/httpapi/listener"
	"cairn/httpapi/request"
)

const (
	// MaxReadLine is the maximum size of a request line of POST /v1/reads, in bytes.
	MaxReadLine = 4 << 10
	// maxLineReads limits the in-flight reads of one POST /v1/reads request. Excess reads are redirected to a plain GET
	// instead of queued, so that blocked reads do not stall the others.
	maxLineReads = 256
)

// readLines handles POST /v1/reads, which multiplexes reads to avoid per-request overhead. Each line of the body
// requests a page of a stream, a row or a page of rows, and gets one response line.
//
// The reads run concurrently, each like a separate GET with its own token check, read barrier, limits and metrics.
func (s *Service) readLines(x *request.Exchange) error {
	if _, err := x.Body.MediaType(request.MediaLines[0]); err != nil {
		return err
	}
	if err := x.BecomeConnection(); err != nil {
		return err
	}
	x.SetPosition(s.Applied())
	media, accept := request.MediaLines, []string(nil)
	if x.Accepted(nil, request.AsLines, request.AsFrames) == request.AsFrames {
		media, accept = request.MediaFrames, request.MediaFrames
	}
	x.Stream(media)
	if err := x.OpenDuplex(); err != nil {
		return err
	}
	x.LiftDeadline()

	ctx, cancel := context.WithCancel(x.Request.Context())
	defer cancel()
	l := &lineReads{
		s:       s,
		x:       x,
		accept:  accept,
		ctx:     ctx,
		cancel:  cancel,
		room:    make(chan struct{}, maxLineReads),
		idle:    make(chan *lineRead),
		answers: make(chan *lineRead, maxLineReads),
	}
	l.sending = make(chan struct{}, 1)
	l.stalled = x.StallAlarm()
	defer l.stalled.Close()
	stopReading := func() { _ = x.Controller.SetReadDeadline(time.Unix(1, 0)) } // fails only for test writers, which do not support deadlines
	var reader sync.WaitGroup
	defer reader.Wait()
	bodyRead := make(chan struct{})
	reader.Go(func() {
		defer close(l.answers)
		problem := l.readAll()
		close(bodyRead)
		close(l.idle)
		l.workers.Wait()
		if problem != nil { // this problem has no request ID, so it must be the last line
			r := &lineRead{line: x.Budget().NewBuffer()}
			r.line.B = append(problem.AppendJSON(r.line.B), '\n')
			l.answers <- r
		}
	})
	reader.Go(func() {
		select {
		case <-ctx.Done():
			stopReading()
		case <-x.Ending.Done():
			stopReading()
		case <-bodyRead:
		}
	})
	l.sendAll()
	return l.failed
}

// lineReads holds the state of one POST /v1/reads request. One goroutine parses request lines, workers execute them,
// and the request's goroutine sends the responses. The worker of the only outstanding read sends its response itself.
type lineReads struct {
	s       *Service
	x       *request.Exchange
	accept  []string        // Accept header of each read
	ctx     context.Context // parent context of all reads
	cancel  context.CancelFunc
	room    chan struct{}  // semaphore with one element per read whose response is not yet sent
	answers chan *lineRead // completed reads; closed after the last one
	idle    chan *lineRead // passes a read to an idle worker
	workers sync.WaitGroup
	started int // number of workers started; owned by the goroutine that parses request lines

	// sending is the lock of the response and the fields below. Waiting for a mutex would stop the virtual clock of tests, and
	// with it the alarm that ends a stalled write.
	sending chan struct{}
	stalled *request.Alarm
	failed  error // the first write error
}

// readAll starts a read for each line of the body. It stops and returns a problem at the first malformed line.
func (l *lineReads) readAll() *request.Problem {
	lines := bufio.NewReaderSize(l.x.Request.Body, MaxReadLine)
	for {
		line, err := lines.ReadSlice('\n')
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			return request.Problemf(api.CodeTooLarge, "line: is over the limit of %d bytes", MaxReadLine).Number("limit", MaxReadLine)
		case err != nil && err != io.EOF: // the client disconnected or the request was cancelled
			return nil
		case len(bytes.TrimSpace(line)) > 0:
			r := &lineRead{header: http.Header{}}
			if json.Unmarshal(line, &r.asked, json.RejectUnknownMembers(true)) != nil || r.asked.Request == nil {
				return request.Problemf(api.CodeInvalidRequest, `line: must be like {"request":1,"target":"/v1/streams/cart-7/events"}`)
			}
			l.start(r)
		}
		if err == io.EOF {
			return nil
		}
	}
}

// start passes r to an idle worker or starts a new one. Workers are reused because growing a new goroutine's stack
// costs about a tenth of a read.
func (l *lineReads) start(r *lineRead) {
	r.line = l.x.Budget().NewBuffer()
	select {
	case l.room <- struct{}{}:
		r.hasRoom = true
	default:
		r.WriteHeader(http.StatusSeeOther)
		r.end()
		l.answers <- r
		return
	}
	if l.started == maxLineReads { // the pool is full but a slot was free, so a worker is about to become idle
		l.idle <- r
		return
	}
	select {
	case l.idle <- r:
	default:
		l.started++
		l.workers.Go(func() {
			for more := true; more; r, more = <-l.idle {
				l.serve(r)
				if len(l.room) > 1 {
					l.answers <- r
					continue
				}
				l.send(r.line.B)
				l.release(r)
			}
		})
	}
}

// sendAll writes response lines as they complete, coalescing those that are ready.
func (l *lineReads) sendAll() {
	out := l.x.Budget().NewBuffer()
	defer out.Release()
	for r := range l.answers {
		if out.Add(r.line.B) != nil { // no memory to buffer the line, so send it directly
			l.send(r.line.B)
		}
		l.release(r)
		if len(l.answers) == 0 && len(l.room) > 0 {
			runtime.Gosched() // yield so that nearly finished reads can join this write
		}
		if len(out.B) > 0 && (len(l.answers) == 0 || len(out.B) >= request.SendPiece) {
			l.send(out.B)
			out.B = out.B[:0]
		}
	}
}

// send writes whole lines. If that fails, it cancels the request.
func (l *lineReads) send(b []byte) {
	l.sending <- struct{}{}
	defer func() { <-l.sending }()
	if l.ctx.Err() != nil { // cancellation may have aborted a read, so its response is meaningless
		return
	}
	l.stalled.Reset(l.s.StallTimeout)
	defer l.stalled.Stop()
	err := listener.Coalesce(l.x.Request, func() error {
		if _, err := l.x.Writer.Write(b); err != nil { // bypass usage accounting, because each read has already counted its bytes
			return err
		}
		return l.x.Controller.Flush()
	})
	if err != nil {
		l.failed = request.Gone(err)
		l.cancel()
	}
}

func (l *lineReads) release(r *lineRead) {
	r.line.Release()
	if r.hasRoom {
		<-l.room
	}
}
