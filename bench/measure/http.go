package measure

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httputil"
	"strconv"
	"strings"
	"time"
)

const (
	mediaJSON  = "application/json"
	mediaLines = "application/x-ndjson"
)

// responseTimeout must allow for the slowest requests: snapshots, and conditions that scan the whole log.
const responseTimeout = time.Minute

// Server describes how to connect to a server.
type Server struct {
	Network, Address string      // as for net.Dial
	Host             string      // value of the Host header
	Prefix           string      // precedes each path, for a proxy
	Token            string      // optional
	Log              string      // if set, a server with another log ID rejects requests
	TLS              *tls.Config // nil = without TLS
}

// At returns the server at a TCP address, without TLS.
func At(address string) *Server { return &Server{Network: "tcp", Address: address, Host: address} }

// Request encodes a request into dst, overwriting its contents.
func (s *Server) Request(dst []byte, method, path string, body []byte) []byte {
	return s.request(dst, method, path, mediaJSON, body)
}

func (s *Server) request(dst []byte, method, path, media string, body []byte) []byte {
	dst = appendStrings(dst[:0], method, " ", s.Prefix, path, " HTTP/1.1\r\n")
	dst = appendStrings(dst, "Host: ", s.Host, "\r\n")
	dst = appendStrings(dst, "Accept: ", media, "\r\n")
	if s.Token != "" {
		dst = appendStrings(dst, "Authorization: Bearer ", s.Token, "\r\n")
	}
	if s.Log != "" {
		dst = appendStrings(dst, "Cairn-Log: ", s.Log, "\r\n")
	}
	if method != "GET" {
		dst = append(dst, "Content-Type: "+mediaJSON+"\r\nContent-Length: "...)
		dst = strconv.AppendInt(dst, int64(len(body)), 10)
		dst = append(dst, "\r\n"...)
	}
	dst = append(dst, "\r\n"...)
	return append(dst, body...)
}

func appendStrings(dst []byte, parts ...string) []byte {
	for _, part := range parts {
		dst = append(dst, part...)
	}
	return dst
}

// Conn is a minimal HTTP/1.1 connection for one goroutine. Benchmark clients share CPUs with the servers, and net/http needs several times
// as much CPU.
type Conn struct {
	server  *Server
	ctx     context.Context
	release func() bool
	conn    net.Conn
	r       *bufio.Reader
	last    bool   // the server closes the connection after this response
	request []byte // reused, as is body
	body    []byte
}

// Response is valid until the next request of its connection.
type Response struct {
	Status int
	Body   []byte
}

// Dial connects to a server. The connection is closed when ctx ends.
func Dial(ctx context.Context, s *Server) (*Conn, error) {
	dialer := net.Dialer{Timeout: 5 * time.Second}
	conn, err := dialer.DialContext(ctx, s.Network, s.Address)
	if err != nil {
		return nil, err
	}
	if s.TLS != nil {
		conn = tls.Client(conn, s.TLS)
	}
	c := &Conn{server: s, ctx: ctx, conn: conn, r: bufio.NewReaderSize(conn, 16<<10)}
	c.release = context.AfterFunc(ctx, func() { _ = conn.Close() })
	return c, nil
}

// Close closes the connection.
func (c *Conn) Close() {
	c.release()
	_ = c.conn.Close() // nothing is left to send
}

// Get requests a JSON document.
func (c *Conn) Get(path string) (Response, error) { return c.Send("GET", path, nil) }

// Send sends a request with a JSON body.
func (c *Conn) Send(method, path string, body []byte) (Response, error) {
	c.request = c.server.Request(c.request, method, path, body)
	return c.Do(c.request)
}

// Do sends the bytes of a request and reads the whole response.
func (c *Conn) Do(request []byte) (Response, error) {
	h, err := c.begin(request, time.Now().Add(responseTimeout))
	if err == nil {
		err = c.readBody(h)
	}
	if err != nil {
		return Response{}, c.cause(err)
	}
	return Response{h.status, c.body}, nil
}

// Stream requests newline-delimited JSON and returns the body, which may last as long as ctx.
func (c *Conn) Stream(path string) (io.Reader, error) {
	c.request = c.server.request(c.request, "GET", path, mediaLines, nil)
	h, err := c.begin(c.request, time.Time{})
	if err != nil {
		return nil, c.cause(err)
	}
	if h.status != 200 || !h.chunked {
		return nil, fmt.Errorf("the response to %s has status %d, chunked: %v", path, h.status, h.chunked)
	}
	return httputil.NewChunkedReader(c.r), nil
}

// cause returns the context's error instead of err if cancellation closed the connection.
func (c *Conn) cause(err error) error {
	if c.ctx.Err() != nil {
		return context.Cause(c.ctx)
	}
	return err
}

// head holds the status and the relevant headers of a response.
type head struct {
	status  int
	length  int // -1 = unknown
	chunked bool
}

// begin sends a request and reads the response headers. The deadline also covers the body.
func (c *Conn) begin(request []byte, deadline time.Time) (head, error) {
	if c.last {
		return head{}, errors.New("the server closed the connection")
	}
	if err := c.conn.SetDeadline(deadline); err != nil {
		return head{}, err
	}
	if _, err := c.conn.Write(request); err != nil {
		return head{}, err
	}
	line, err := c.r.ReadSlice('\n')
	if err != nil {
		return head{}, err
	}

	const statusStart = len("HTTP/1.1 ")
	const statusEnd = len("HTTP/1.1 200")
	h := head{length: -1}
	if len(line) < statusEnd || !bytes.HasPrefix(line, []byte("HTTP/1.1 ")) {
		return head{}, fmt.Errorf("the response begins with %q, which is not HTTP/1.1", line)
	}
	if h.status, err = strconv.Atoi(string(line[statusStart:statusEnd])); err != nil {
		return head{}, err
	}
	for {
		line, err = c.r.ReadSlice('\n')
		if err != nil || len(line) <= len("\r\n") { // an empty line ends the headers
			return h, err
		}
		if value, ok := headerValue(line, "Content-Length"); ok {
			if h.length, err = strconv.Atoi(string(value)); err != nil {
				return head{}, fmt.Errorf("content length: %w", err)
			}
		} else if value, ok := headerValue(line, "Transfer-Encoding"); ok {
			h.chunked = string(value) == "chunked"
		} else if value, ok := headerValue(line, "Connection"); ok {
			c.last = bytes.EqualFold(value, []byte("close"))
		}
	}
}

func (c *Conn) readBody(h head) (err error) {
	c.body = c.body[:0]
	switch {
	case h.status == 204:
	case h.chunked:
		b := bytes.NewBuffer(c.body)
		if _, err = b.ReadFrom(httputil.NewChunkedReader(c.r)); err == nil {
			_, err = c.r.Discard(len("\r\n"))
		}
		c.body = b.Bytes()
	case h.length >= 0:
		c.body = append(c.body, make([]byte, h.length)...)
		_, err = io.ReadFull(c.r, c.body)
	default:
		err = errors.New("it has no length")
	}
	if err != nil {
		return fmt.Errorf("read response: %w", err)
	}
	return nil
}

// headerValue returns the value if line is a header of that name.
func headerValue(line []byte, name string) ([]byte, bool) {
	if len(line) <= len(name) || line[len(name)] != ':' || !strings.EqualFold(string(line[:len(name)]), name) {
		return nil, false
	}
	return bytes.TrimSpace(line[len(name)+1:]), true
}
