package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json/v2"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"cairn/bench/measure"
	"cairn/cmd/cairn/cli"
)

// benchRequest appends events over a dedicated plain HTTP/1.1 connection.
type benchRequest struct {
	server *measure.Server
	batch  int
	data   []byte // payload of every event
	nextID uint64 // number of the next event ID; zero lets the server generate IDs

	conn        *measure.Conn // nil when not connected
	body, bytes []byte        // buffers for the body and the whole request, reused across requests
}

// benchData returns the data of an event: a JSON string of size bytes.
func benchData(size int) []byte {
	return []byte(`"` + strings.Repeat("0123456789abcdef", size/16+1)[:max(size-2, 0)] + `"`)
}

// prepare encodes the next append request for a stream into r.bytes.
func (r *benchRequest) prepare(stream int) {
	body := r.body[:0]
	for range r.batch {
		body = append(body, `,{"type":"Measured",`...)
		if r.nextID > 0 {
			body = fmt.Appendf(body, `"id":"bench-%016d",`, r.nextID)
			r.nextID++
		}
		body = append(append(append(body, `"data":`...), r.data...), '}')
	}
	body[0] = '['
	r.body = append(body, ']')
	r.bytes = r.server.Request(r.bytes, "POST", "/v1/streams/"+benchStream(stream)+"/events", r.body)
}

func benchStream(n int) string { return fmt.Sprintf("bench-%06d", n) }

// send appends events to a stream. It returns nil when they are in the log.
func (r *benchRequest) send(ctx context.Context, stream int) (err error) {
	if r.conn == nil {
		if r.conn, err = measure.Dial(ctx, r.server); err != nil {
			return err
		}
	}
	r.prepare(stream)
	response, err := r.conn.Do(r.bytes)
	if err == nil && response.Status != http.StatusCreated && response.Status != http.StatusOK {
		var problem struct {
			Detail string `json:"detail"`
		}
		_ = json.Unmarshal(response.Body, &problem) // if a proxy sent a different body, report only the status
		err = fmt.Errorf("status %d %s", response.Status, problem.Detail)
	}
	if err != nil {
		r.conn.Close()
		r.conn = nil
	}
	return err
}

// benchServer returns the connection settings for a node's advertised address.
func benchServer(node string, t *cli.Target) (*measure.Server, error) {
	if socket, local := strings.CutPrefix(node, "unix:"); local {
		return &measure.Server{Network: "unix", Address: socket, Host: "localhost", Token: t.Token}, nil
	}
	u, err := url.Parse(node)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("it advertises %q, which is not an HTTP or HTTPS address", node)
	}
	if u.Scheme == "http" && len(t.Nodes) > 0 && strings.HasPrefix(t.Nodes[0], "https:") {
		return nil, fmt.Errorf("it serves at %s without TLS, but --node asks for TLS", node)
	}
	s := measure.At(u.Host)
	s.Prefix = strings.TrimRight(u.EscapedPath(), "/")
	s.Token = t.Token
	if u.Port() == "" {
		s.Address = net.JoinHostPort(u.Hostname(), u.Scheme)
	}
	var serverName string
	s.Address, serverName = t.Route(s.Address)
	if u.Scheme == "https" {
		s.TLS = &tls.Config{ServerName: serverName}
		if t.CA != nil {
			s.TLS.RootCAs = x509.NewCertPool()
			s.TLS.RootCAs.AppendCertsFromPEM(t.CA)
		}
	}
	return s, nil
}
