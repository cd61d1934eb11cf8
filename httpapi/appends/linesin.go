package appends

import (
	"bytes"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"cairn/event/appendjson"
	"cairn/httpapi/request"
)

// lineReader splits an NDJSON body into lines. Once a line has started, it must arrive completely within
// Options.BodyTimeout. Only stop may be called concurrently with the reading goroutine.
type lineReader struct {
	x       *request.Exchange
	buf     *request.Buffer
	start   int            // offset in buf of the first unconsumed byte
	scanned int            // number of bytes after start already searched for a newline
	begun   bool           // the deadline for the current partial line is set
	late    *request.Alarm // aborts a full-duplex body if the current line does not arrive in time
	full    bool           // the last Read filled the buffer, so more data is probably available
	endless bool           // full duplex: the client may be idle indefinitely between lines
	left    time.Duration  // half duplex only: time remaining for the client to send the rest of the body
	long    int            // size of the last line that was too long
	err     error          // error from the last Read
	whole   atomic.Bool    // the body was read to its end
	stopped atomic.Bool
}

const (
	// keptBytes is the largest read buffer that is retained between lines.
	keptBytes = 128 << 10
	// busyBytes is the size to which the read buffer grows when the client sends lines fast enough to fill it.
	busyBytes = 64 << 10
)

// errLineTooLong indicates that a line longer than request.MaxBody was skipped.
var errLineTooLong = errors.New("line is too long")

func newLineReader(x *request.Exchange, endless bool) *lineReader {
	l := &lineReader{x: x, buf: x.Budget().NewBuffer(), endless: endless, left: 10 * x.Node.BodyTimeout}
	l.late = request.NewAlarm(l.expire)
	return l
}

// next returns the next non-empty line without its newline. The slice is valid until the next call. next returns io.EOF
// at the end of the body, errLineTooLong for a line longer than MaxBody, and another error if reading cannot continue.
// A final line without a newline is returned only if the body ended normally.
func (l *lineReader) next() ([]byte, error) {
	for {
		rest := l.buf.B[l.start:]
		end := bytes.IndexByte(rest[l.scanned:], '\n')
		if end >= 0 {
			line := bytes.Trim(rest[:l.scanned+end], appendjson.Space)
			l.start += l.scanned + end + 1
			l.scanned = 0
			l.ended()
			l.long = len(line)
			if l.long > request.MaxBody {
				return nil, errLineTooLong
			}
			if len(line) > 0 {
				return line, nil
			}
			continue
		}
		l.scanned = len(rest)
		if l.err != nil {
			return l.last(rest)
		}
		if len(rest) > request.MaxBody {
			return nil, l.skipLine()
		}
		if err := l.read(); err != nil {
			return nil, err
		}
	}
}

// ready reports whether next returns without waiting for the client.
func (l *lineReader) ready() bool {
	return l.err != nil || bytes.IndexByte(l.buf.B[l.start+l.scanned:], '\n') >= 0
}

// last handles the text after the final newline, once reading has failed or reached EOF.
func (l *lineReader) last(rest []byte) ([]byte, error) {
	l.start = len(l.buf.B)
	l.scanned = 0
	line := bytes.Trim(rest, appendjson.Space)
	if l.err != io.EOF && l.stopped.Load() {
		return nil, request.ErrStopped
	}
	if l.err != io.EOF || len(line) == 0 {
		return nil, l.err
	}
	l.long = len(line)
	if l.long > request.MaxBody {
		return nil, errLineTooLong
	}
	return line, nil
}

// count consumes the rest of the body and returns the number of remaining lines.
func (l *lineReader) count() int {
	for n := 0; ; n++ {
		if _, err := l.next(); err != nil && !errors.Is(err, errLineTooLong) {
			return n
		}
	}
}

// read moves the unconsumed bytes to the front of buf and reads more of the body.
func (l *lineReader) read() error {
	if l.start > 0 {
		n := copy(l.buf.B, l.buf.B[l.start:])
		l.buf.B = l.buf.B[:n]
		l.start = 0
	}
	if cap(l.buf.B) > keptBytes && len(l.buf.B) < request.FreeBytes/2 { // shrink the buffer after a long line
		fresh := l.x.Budget().NewBuffer()
		fresh.B = append(fresh.B, l.buf.B...)
		l.buf.Release()
		l.buf = fresh
	}
	if l.full && cap(l.buf.B) < busyBytes {
		_ = l.buf.Grow(cap(l.buf.B)) // best effort: a smaller buffer only means more reads
	}
	if err := l.buf.Grow(1); err != nil {
		return err
	}

	l.setDeadline()
	if l.stopped.Load() {
		return request.ErrStopped
	}
	readStart := time.Now()
	n, err := l.x.Request.Body.Read(l.buf.B[len(l.buf.B):cap(l.buf.B)])
	l.left -= time.Since(readStart)
	l.x.Meter.CountReceived(n)
	l.buf.B = l.buf.B[:len(l.buf.B)+n]
	l.full = len(l.buf.B) == cap(l.buf.B)
	l.err = err
	if err == io.EOF {
		l.whole.Store(true)
		l.liftReadDeadline()
	}
	return nil
}

// setDeadline limits the time for a partial line to complete. In half-duplex mode it also limits the time between lines
// and the total time for the body. Server processing time is not counted.
func (l *lineReader) setDeadline() {
	begun := len(l.buf.B) > 0
	hasDeadline := begun && l.begun
	mayIdle := !begun && l.endless
	if hasDeadline || mayIdle {
		return // never extend a line's deadline, or a client could trickle bytes forever
	}
	l.begun = begun
	wait := l.x.Node.BodyTimeout
	if l.endless {
		l.late.Reset(wait) // a timer is cheaper than an HTTP/2 read deadline, which wakes the connection's goroutine
		return
	}
	_ = l.x.Controller.SetReadDeadline(time.Now().Add(min(wait, l.left)))
}

// ended records that the current line is complete, so that the next line gets a new deadline.
func (l *lineReader) ended() {
	if l.begun && l.endless {
		l.liftReadDeadline()
	}
	l.begun = false
}

// liftReadDeadline clears the read deadline while the server processes received lines. An expired deadline would abort
// the body under HTTP/2 even with no read in progress, and would cancel the request under HTTP/1.1 once the body is
// complete.
func (l *lineReader) liftReadDeadline() {
	if l.endless {
		l.late.Stop()
		return
	}
	_ = l.x.Controller.SetReadDeadline(time.Time{})
}

// expire sets the read deadline in the past, which interrupts a blocked Read and fails later ones.
func (l *lineReader) expire() { _ = l.x.Controller.SetReadDeadline(time.Unix(1, 0)) }

// skipLine skips the rest of a line that is too long.
func (l *lineReader) skipLine() error {
	l.long = len(l.buf.B) - l.start
	for l.err == nil {
		l.buf.B = l.buf.B[:1] // keep one byte so that setDeadline still sees a partial line
		l.start = 0
		l.scanned = 0
		if err := l.read(); err != nil {
			return err
		}
		end := bytes.IndexByte(l.buf.B, '\n')
		if end < 0 {
			l.long += len(l.buf.B) - 1
			continue
		}
		l.long += end - 1
		l.start = end + 1
		l.ended()
		return errLineTooLong
	}
	l.start = len(l.buf.B)
	return errLineTooLong
}

// stop makes the reader return promptly, even if it is blocked on the client.
func (l *lineReader) stop() {
	l.stopped.Store(true)
	if !l.whole.Load() { // after EOF, an expired deadline would cancel the whole request; see liftReadDeadline
		l.expire()
	}
}

func (l *lineReader) release() {
	l.late.Close()
	l.buf.Release()
}
