package listener

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"cairn/httpapi/request"
)

// ExpectTLS wraps l for a TLS server. A client that sends plain HTTP gets an error that tells it to use https://.
func ExpectTLS(l net.Listener) net.Listener { return secureListener{l} }

// secureListener accepts connections that reject plain HTTP with an explanatory response.
type secureListener struct{ net.Listener }

func (l secureListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &secureConn{Conn: c}, nil
}

// secureConn detects plain HTTP from the first byte received. Only one goroutine may read from it.
type secureConn struct {
	net.Conn
	begun bool
}

// withoutTLS returns the connection that the listener beneath ExpectTLS has accepted, or c if it does not use TLS.
func withoutTLS(c net.Conn) net.Conn {
	if encrypted, ok := c.(*tls.Conn); ok {
		if secure, ok := encrypted.NetConn().(*secureConn); ok {
			return secure.Conn
		}
	}
	return c
}

// speaksTLS is the response body for a plain HTTP client. It deliberately has no Cairn problem code, so clients treat
// it as a transport failure and try another node, which may not have switched to TLS yet.
const speaksTLS = `{"type":"about:blank","title":"Bad Request","status":400,"detail":"this is an HTTPS port: write https:// in the address"}` + "\n"

var errPlain = errors.New("client sent plain HTTP to a TLS port")

func (c *secureConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.begun || n == 0 {
		return n, err
	}
	c.begun = true
	if b[0] < 'A' || b[0] > 'z' { // HTTP requests begin with a letter, TLS records do not
		return n, err
	}
	c.refuse()
	return 0, errPlain
}

// refuse sends a 400 response and drains the request. Closing a connection with unread data could make the client lose
// the response.
func (c *secureConn) refuse() {
	_ = c.SetDeadline(time.Now().Add(10 * time.Second)) // same as the TLS handshake timeout
	_, _ = fmt.Fprintf(c.Conn, "HTTP/1.1 400 Bad Request\r\nContent-Type: %s\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s", request.MediaProblem[0], len(speaksTLS), speaksTLS)
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(c.Conn, request.MaxBody))
}
