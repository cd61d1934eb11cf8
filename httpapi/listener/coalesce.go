package listener

import (
	"context"
	"net"
	"net/http"
	"sync"

	"cairn/httpapi/request"
)

type connKey struct{}

// ConnContext is the http.Server.ConnContext that Coalesce requires. It also lets requests charge their connection to their
// caller.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	ctx = context.WithValue(ctx, connKey{}, c)
	if limited, ok := withoutTLS(c).(*limitedConn); ok {
		return request.WithConnection(ctx, &limited.share)
	}
	return ctx
}

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// Coalesce calls write, which writes and flushes part of the response to r, and sends the result in one system call.
// net/http would use three for a chunk that exceeds its 4 KiB buffer, and each would wake the client. No other
// goroutine may write to the response meanwhile. With TLS or HTTP/2, Coalesce only calls write.
func Coalesce(r *http.Request, write func() error) error {
	c, plain := r.Context().Value(connKey{}).(*limitedConn)
	if !plain || r.ProtoMajor != 1 {
		return write()
	}
	held := buffers.Get().(*[]byte)
	defer buffers.Put(held)
	*held, c.held = (*held)[:0], held
	err := write()
	c.held = nil
	if err == nil {
		_, err = c.Conn.Write(*held)
	}
	return err
}

func (c *limitedConn) Write(b []byte) (int, error) {
	if c.held == nil {
		return c.Conn.Write(b)
	}
	*c.held = append(*c.held, b...)
	return len(b), nil
}
