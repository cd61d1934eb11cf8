// Package frames implements the binary format of read responses, which FORMAT.md specifies. A page consists of one
// frame per event and a line with the JSON page, whose list of events is empty. A JSON page is thus a page without frames.
//
// The package serves Cairn's node and Go client. The format is stable, but this API is not.
package frames

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"cairn/event"
)

const (
	// MediaType identifies the format in the Accept and Content-Type headers.
	MediaType = "application/vnd.cairn.frames"
	// HeaderPages is the request header with the number of pages that one response may contain.
	HeaderPages = "Cairn-Pages"

	kindBinary = 1
	kindJSON   = 2
	headerSize = 5 // kind and length
)

var errMalformed = errors.New("the frame is malformed")

// needsJSON reports whether e has a field that a binary frame lacks.
func needsJSON(e *event.Event) bool {
	return e.DataSize > 0 || e.MetaSize > 0 || e.UpcastError != "" || len(e.Settles) > 0 || e.History
}

// Append appends the frame of e, which is no larger than e.JSONSize.
func Append(dst []byte, e *event.Event) []byte {
	start := len(dst)
	if needsJSON(e) {
		dst = event.AppendJSON(append(dst, kindJSON, 0, 0, 0, 0), e)
	} else {
		dst = appendFields(append(dst, kindBinary, 0, 0, 0, 0), e)
	}
	binary.LittleEndian.PutUint32(dst[start+1:], uint32(len(dst)-start-headerSize))
	return dst
}

func appendFields(dst []byte, e *event.Event) []byte {
	var erased uint64
	if e.Erased {
		erased = 1
	}
	for _, n := range [...]uint64{e.Position, e.Version, uint64(e.Time), uint64(e.Schema), erased} {
		dst = binary.AppendUvarint(dst, n)
	}
	dst = appendBytes(dst, e.Data)
	dst = appendBytes(dst, e.Meta)
	for _, text := range texts(e) {
		dst = appendBytes(dst, *text)
	}
	for _, tag := range e.Tags {
		dst = appendBytes(dst, tag)
	}
	return dst
}

// texts returns the string fields in their encoded order.
func texts(e *event.Event) [9]*string {
	return [...]*string{&e.Stream, &e.ID, &e.Type, &e.CorrelationID, &e.CausationID, &e.Compensates, &e.ContentType, &e.Trace, &e.By}
}

func appendBytes[T string | []byte](dst []byte, b T) []byte {
	if len(b) == 0 {
		return append(dst, 0)
	}
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

// frameSize returns the size of the frame whose header starts b, or 0 if there is no such header.
func frameSize(b []byte) int64 {
	if len(b) < headerSize || b[0] != kindBinary && b[0] != kindJSON {
		return 0
	}
	return headerSize + int64(binary.LittleEndian.Uint32(b[1:]))
}

// Measure returns the number and total size of the complete frames at the start of page.
func Measure(page []byte) (count, size int) {
	for n := frameSize(page); n > 0 && n <= int64(len(page)-size); n = frameSize(page[size:]) {
		count++
		size += int(n)
	}
	return count, size
}

// ReadPage appends the next frames and the line that follows them to dst. It allocates only for bytes that have arrived.
func ReadPage(dst []byte, r *bufio.Reader) ([]byte, error) {
	for {
		header, err := r.Peek(headerSize) // no page ends with a shorter line
		if err != nil {
			return dst, err
		}
		left := frameSize(header)
		if left == 0 {
			break
		}
		for left > 0 {
			available := max(r.Buffered(), 1) // with an empty buffer, wait for the next byte
			b, err := r.Peek(int(min(left, int64(available))))
			if err != nil {
				return dst, errors.Join(io.ErrUnexpectedEOF, err)
			}
			dst = append(dst, b...)
			left -= int64(len(b))
			_, _ = r.Discard(len(b)) // these bytes are buffered
		}
	}

	for {
		b, err := r.ReadSlice('\n')
		dst = append(dst, b...)
		if !errors.Is(err, bufio.ErrBufferFull) {
			return dst, err
		}
	}
}

// Decode appends the events in the frames of a page to events, and returns the rest of the page. An event shares no
// memory with the page or with other events.
func Decode(events []event.Event, page []byte) (_ []event.Event, rest []byte, err error) {
	count, size := Measure(page)
	events = slices.Grow(events, min(count, size/32)) // tiny malformed frames must not cause a large allocation
	for i := range count {
		n := frameSize(page)
		events = append(events, event.Event{})
		e := &events[len(events)-1]
		if page[0] == kindJSON {
			*e, err = event.DecodeEvent(page[headerSize:n])
		} else {
			err = decodeFields(page[headerSize:n], e)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("event %d: %w", i, err)
		}
		page = page[n:]
	}
	return events, page, nil
}

func decodeFields(b []byte, e *event.Event) error {
	r := reader{b: b}
	e.Position = r.number()
	e.Version = r.number()
	e.Time = int64(r.number())
	schema := r.number()
	erased := r.number()
	e.Schema = uint32(schema)
	e.Erased = erased == 1
	e.Data = bytes.Clone(r.bytes())
	meta := r.bytes()
	if len(meta) > 0 {
		e.Meta = bytes.Clone(meta)
	}

	start := r.at
	all := string(b[r.at:]) // one allocation backs all strings
	text := func() string {
		n := len(r.bytes())
		return all[r.at-start-n : r.at-start]
	}

	for _, field := range texts(e) {
		*field = text()
	}
	for r.at < len(b) && !r.failed {
		e.Tags = append(e.Tags, text())
	}
	if r.failed || schema > math.MaxUint32 || erased > 1 {
		return errMalformed
	}
	return nil
}

// reader decodes the fields of a frame. A malformed field sets failed and reads as zero.
type reader struct {
	b      []byte
	at     int
	failed bool
}

func (r *reader) number() uint64 {
	if r.at < len(r.b) && r.b[r.at] < 0x80 {
		r.at++
		return uint64(r.b[r.at-1])
	}
	v, n := binary.Uvarint(r.b[r.at:])
	if n <= 0 {
		r.failed = true
		return 0
	}
	r.at += n
	return v
}

func (r *reader) bytes() []byte {
	n := r.number()
	if n > uint64(len(r.b)-r.at) {
		n = 0
		r.failed = true
	}
	r.at += int(n)
	return r.b[r.at-int(n) : r.at]
}
