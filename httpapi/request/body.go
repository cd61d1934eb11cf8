package request

import (
	"bytes"
	"io"
	"mime"
	"net/http"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/usage"
)

const (
	// MaxBody is the maximum body size of an append or query, in bytes. It exceeds event.MaxAppendBytes, which excludes
	// the overhead of base64 and JSON escapes.
	MaxBody = 3 << 20
	// FreeBytes is the size that a buffer may have without counting against the budget. The limits
	// on requests and streams bound how many buffers there are.
	FreeBytes = 8 << 10
	// valueBytes is the approximate memory of one decoded list element or object field, without its strings.
	valueBytes = 128
)

// Body reads the body of a request, within its size and time limits.
type Body struct{ x *Exchange }

// ReadAll reads the whole body within Options.BodyTimeout. A body of more than limit bytes is an
// error. The caller releases the buffer.
func (b *Body) ReadAll(limit int) (*Buffer, error) {
	if b.x.Request.ContentLength > int64(limit) {
		b.discard()
		return nil, OverLimit("body", int(b.x.Request.ContentLength), limit, "bytes")
	}
	buf := b.x.Budget().NewBuffer()
	if b.x.Request.Body == nil || b.x.Request.Body == http.NoBody {
		return buf, nil
	}
	begun := time.Now()
	_ = b.x.Controller.SetReadDeadline(begun.Add(b.x.Node.BodyTimeout)) // unsupported only by test response writers
	err := b.fill(buf, limit)
	b.x.Timer.times.note(receiving, begun)
	b.x.Meter.CountReceived(len(buf.B))
	if err != nil {
		n := len(buf.B)
		buf.Release()
		if n > limit {
			return nil, OverLimit("body", n+b.discard(), limit, "bytes")
		}
		return nil, err
	}
	_ = b.x.Controller.SetReadDeadline(time.Time{})
	b.x.attempt.noteBody(buf.B)
	if strings.Contains(b.x.Request.Header.Get("Content-Type"), "json") {
		if err := checkEncoding(buf.B); err != nil {
			buf.Release()
			return nil, err
		}
	}
	return buf, nil
}

// checkEncoding returns an error for a body in an encoding other than UTF-8, or with a byte order mark.
// Files that Windows programs save often have one, and editors don't show it.
func checkEncoding(body []byte) error {
	switch {
	case bytes.HasPrefix(body, []byte("\ufeff")):
		return Problemf(api.CodeInvalidRequest, "body: begins with a byte order mark, which JSON does not allow (RFC 8259): save the file without it")
	case bytes.HasPrefix(body, []byte{0xff, 0xfe}), bytes.HasPrefix(body, []byte{0xfe, 0xff}):
		return Problemf(api.CodeInvalidRequest, "body: is UTF-16, but JSON must be UTF-8 (RFC 8259): save the file as UTF-8")
	}
	return nil
}

// fill reads the body into buf. The buffer grows as bytes arrive, so that a client can't make the
// server reserve memory for bytes that it does not send.
func (b *Body) fill(buf *Buffer, limit int) error {
	for {
		if len(buf.B) > limit {
			return tooLong(limit)
		}
		if err := buf.Grow(1); err != nil {
			return err
		}
		n, err := b.x.Request.Body.Read(buf.B[len(buf.B):cap(buf.B)])
		buf.B = buf.B[:len(buf.B)+n]
		switch {
		case err == io.EOF:
			if len(buf.B) > limit {
				return tooLong(limit)
			}
			return nil
		case err != nil:
			return b.broken(err)
		}
	}
}

// discard drains the rest of a rejected body, for at most BodyTimeout, and returns the number of bytes read. Many
// clients read the response only after sending the whole body, and would miss it if the connection closed earlier.
// Nothing is read from a client that sent Expect, because it waits before sending the body.
func (b *Body) discard() int {
	if b.x.Request.Header.Get("Expect") != "" {
		return 0
	}
	defer b.x.Timer.times.note(receiving, time.Now())
	_ = b.x.Controller.SetReadDeadline(time.Now().Add(b.x.Node.BodyTimeout))
	n, _ := io.Copy(io.Discard, b.x.Request.Body)
	b.x.Meter.count(usage.Received, int(n))
	return int(n)
}

// broken converts an error from reading the body to a problem and marks the connection for closing.
func (b *Body) broken(err error) error {
	b.x.Header()["Connection"] = []string{"close"}
	if IsTimeout(err) {
		return Problemf(api.CodeTimeout, "the body did not arrive within %s", b.x.Node.BodyTimeout)
	}
	return Problemf(api.CodeInvalidRequest, "body: is truncated: %v", err)
}

func tooLong(limit int) error {
	return Problemf(api.CodeTooLarge, "body: is over the limit of %d bytes", limit)
}

// PlainEncoding returns an error if the body is compressed.
func (b *Body) PlainEncoding() error {
	if e := b.x.Request.Header.Get("Content-Encoding"); e != "" && e != "identity" {
		return Problemf(api.CodeMediaType, "Content-Encoding: %q is not supported", e)
	}
	return nil
}

// MediaType returns which of the allowed media types the body has.
func (b *Body) MediaType(allowed ...string) (string, error) {
	if err := b.PlainEncoding(); err != nil {
		return "", err
	}
	values := b.x.Request.Header["Content-Type"]
	if len(values) != 1 {
		return "", Problemf(api.CodeMediaType, "Content-Type: must be %s", strings.Join(allowed, " or "))
	}
	for _, a := range allowed {
		if values[0] == a {
			return a, nil
		}
	}
	media, params, err := mime.ParseMediaType(values[0])
	for _, a := range allowed {
		charset, given := params["charset"]
		isUTF8 := !given || strings.EqualFold(charset, "utf-8")
		if err == nil && media == a && isUTF8 {
			return a, nil
		}
	}
	return "", Problemf(api.CodeMediaType, "Content-Type: must be %s, not %q", strings.Join(allowed, " or "), values[0])
}

// ReadJSON is like ReadAll, but requires the Content-Type application/json. It also counts the decoded form of the
// body against the memory budget, because a list of tiny values takes many times its JSON size.
func (b *Body) ReadJSON(limit int) (*Buffer, error) {
	if _, err := b.MediaType(MediaJSON[0]); err != nil {
		return nil, err
	}
	body, err := b.ReadAll(limit)
	if err != nil {
		return nil, err
	}
	if err := b.HoldDecoded(body.B); err != nil {
		body.Release()
		return nil, err
	}
	return body, nil
}

// HoldDecoded counts the decoded form of a JSON text against the memory budget until the request ends.
//
// The estimate is too high for values that are not decoded, such as event data. It is capped so that a valid request
// always fits on an idle node.
func (b *Body) HoldDecoded(text []byte) error {
	values := 0
	for _, mark := range []byte(",[{") { // each nested value follows one of these
		values += bytes.Count(text, []byte{mark})
	}
	return b.x.Hold(min(len(text)+valueBytes*values, int(b.x.Node.MaxHeldBytes/4)))
}

// ReadObject reads a JSON object body, limited to most bytes, and calls member for each field. The body may be empty.
// The Content-Type is required even then, because browsers send cross-origin requests without one with no CORS
// preflight.
func (b *Body) ReadObject(most int, member func(name string, d *event.Decoder) error) error {
	body, err := b.ReadJSON(most)
	if err != nil {
		return err
	}
	defer body.Release()
	if len(body.B) == 0 {
		return nil
	}
	if err := event.DecodeObject(body.B, member); err != nil {
		return RequestError(err)
	}
	return nil
}

// ReadMember reads a JSON object body whose only allowed field is name. The field and the body are optional.
func (b *Body) ReadMember(name string, read func(*event.Decoder) error) error {
	return b.ReadObject(FreeBytes, func(given string, d *event.Decoder) error {
		if given != name {
			return event.ErrUnknownMember
		}
		return read(d)
	})
}

// ReadEmpty reads a body that must be empty or an empty JSON object.
func (b *Body) ReadEmpty() error {
	return b.ReadObject(FreeBytes, func(string, *event.Decoder) error { return event.ErrUnknownMember })
}
