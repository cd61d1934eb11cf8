// Package proxy is an HTTP proxy between clients and nodes, in which a filter can delay, change or drop single requests.
// Each line of an NDJSON request counts as a request, so faults also reach the connections that clients multiplex.
//
// The proxy listens on loopback, with one port per node, and replaces the nodes' addresses in responses so that discovery
// does not bypass it. It buffers responses, so it does not support subscriptions.
package proxy

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"cairn/client"
	"cairn/event/frames"
)

// Filter returns the response to a request, normally from [Request.Send]. An error breaks the client's connection. ctx
// is done when the client has disconnected. A filter is called concurrently.
type Filter func(ctx context.Context, r *Request) (*Response, error)

// Proxy forwards requests to the nodes of one cluster.
type Proxy struct {
	URLs []string // the addresses for clients, in the order of the nodes

	filter    Filter
	transport *http.Transport
	addresses *strings.Replacer
	servers   []*http.Server
	serving   sync.WaitGroup
}

// Start starts a proxy for the nodes at these URLs, which must support HTTP/2.
func Start(nodes []string, filter Filter) (*Proxy, error) {
	p := &Proxy{filter: filter, transport: &http.Transport{
		DialContext: (&net.Dialer{Timeout: time.Second}).DialContext, TLSHandshakeTimeout: 5 * time.Second, DisableCompression: true,
		Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{SendPingTimeout: 2 * time.Second, PingTimeout: 3 * time.Second},
	}}
	// Over HTTP/1.1, the transport would replay some requests by itself.
	p.transport.Protocols.SetHTTP2(true)
	p.transport.Protocols.SetUnencryptedHTTP2(true)
	var listeners []net.Listener
	var pairs []string
	for i, node := range nodes {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			for _, open := range listeners {
				err = errors.Join(err, open.Close())
			}
			return nil, err
		}
		listeners = append(listeners, l)
		p.URLs = append(p.URLs, "http://"+l.Addr().String())
		pairs = append(pairs, node, p.URLs[i])
	}
	p.addresses = strings.NewReplacer(pairs...)
	for i, node := range nodes {
		s := &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if p.serve(w, r, node) != nil {
				panic(http.ErrAbortHandler)
			}
		})}
		s.Protocols.SetHTTP1(true)
		s.Protocols.SetUnencryptedHTTP2(true)
		p.servers = append(p.servers, s)
		p.serving.Go(func() { _ = s.Serve(listeners[i]) }) // it always ends with an error
	}
	return p, nil
}

// Close breaks all connections.
func (p *Proxy) Close() {
	for _, s := range p.servers {
		_ = s.Close() // only the listener can fail to close
	}
	p.serving.Wait()
	p.transport.CloseIdleConnections()
}

// Request is an HTTP request or one of its NDJSON lines. It remains valid after the filter has returned.
type Request struct {
	Target string // path and query
	Body   []byte

	proxy        *Proxy
	node, method string
	header       http.Header
}

// Response is a complete response.
type Response struct {
	Body []byte

	status int
	header http.Header
}

// Send forwards the request to its node.
func (r *Request) Send(ctx context.Context) (*Response, error) {
	request, err := http.NewRequestWithContext(ctx, r.method, r.node+r.Target, bytes.NewReader(r.Body))
	if err != nil {
		return nil, err
	}
	request.Header = r.header
	response, err := r.proxy.transport.RoundTrip(request)
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		return r.Unavailable(), nil // without the proxy, the client would also know that nothing was sent
	}
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	response.Header.Del("Content-Length")
	for _, values := range response.Header {
		values[0] = r.proxy.addresses.Replace(values[0])
	}
	if response.Header.Get("Content-Type") != frames.MediaType { // frames have lengths, and pages name no node
		body = []byte(r.proxy.addresses.Replace(string(body)))
	}
	return &Response{body, response.StatusCode, response.Header}, nil
}

// Unavailable returns the response of a node that has no leader.
func (r *Request) Unavailable() *Response {
	header := http.Header{"Content-Type": {"application/problem+json"}, "Cairn-Request": r.header["Cairn-Request"]}
	const problem = `{"status":503,"type":"` + client.CodePrefix + client.CodeNoLeader + `","title":"No leader","detail":"the proxy did not forward the request"}` + "\n"
	return &Response{[]byte(problem), http.StatusServiceUnavailable, header}
}

func (r *Response) write(w http.ResponseWriter) error {
	maps.Copy(w.Header(), r.header)
	w.WriteHeader(r.status)
	if len(r.Body) == 0 {
		return nil
	}
	_, err := w.Write(r.Body)
	return err
}

func (p *Proxy) serve(w http.ResponseWriter, from *http.Request, node string) (err error) {
	r := Request{Target: from.RequestURI, proxy: p, node: node, method: from.Method, header: from.Header.Clone()}
	for _, name := range []string{"Connection", "Expect", "Accept-Encoding"} {
		r.header.Del(name)
	}
	if from.Header.Get("Content-Type") == "application/x-ndjson" {
		return p.serveLines(w, from, r)
	}
	if r.Body, err = io.ReadAll(from.Body); err != nil {
		return err
	}
	response, err := p.filter(from.Context(), &r)
	if err != nil {
		return err
	}
	return response.write(w)
}

// serveLines forwards each line as a separate request. Numbered lines run concurrently, as they do on a node.
func (p *Proxy) serveLines(w http.ResponseWriter, from *http.Request, empty Request) error {
	control := http.NewResponseController(w)
	_ = control.EnableFullDuplex() // HTTP/2 does not need it
	ctx, fail := context.WithCancelCause(from.Context())
	defer fail(nil)
	if from.Header.Get("Expect") != "" {
		w.WriteHeader(http.StatusContinue)
	}
	if from.ProtoMajor < 2 {
		w.Header().Set("Connection", "close") // part of the body may stay unread
	}
	opened, err := empty.Send(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(opened.write(w), control.Flush()); err != nil || opened.status != http.StatusOK {
		return err
	}
	var writing sync.Mutex
	forward := func(r *Request) {
		response, err := p.filter(ctx, r)
		writing.Lock()
		defer writing.Unlock()
		if err == nil && (response.status != http.StatusOK || len(response.Body) == 0) {
			err = errors.New("the node no longer accepts lines")
		}
		if err == nil {
			_, err = w.Write(response.Body)
			err = errors.Join(err, control.Flush())
		}
		if err != nil {
			fail(err)
			_ = control.SetReadDeadline(time.Unix(1, 0)) // ends the loop below, unless the connection is already closed
		}
	}
	var pending sync.WaitGroup
	for lines := bufio.NewReader(from.Body); ctx.Err() == nil; {
		r := empty
		if r.Body, err = lines.ReadBytes('\n'); err != nil {
			break
		}
		var line struct{ Request *uint64 }
		if json.Unmarshal(r.Body, &line) == nil && line.Request != nil {
			pending.Go(func() { forward(&r) })
		} else {
			forward(&r)
		}
	}
	pending.Wait()
	return context.Cause(ctx)
}
