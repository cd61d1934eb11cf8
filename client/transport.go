package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// newTransport returns a transport for ordinary or for streaming requests. Ordinary requests use HTTP/2 if TLS
// negotiates it, and HTTP/1.1 otherwise. Streaming requests always use HTTP/2, even without TLS.
func newTransport(streaming bool, roots *x509.CertPool) *http.Transport {
	// TCP keep-alives let a subscriber detect a dead host much sooner than missed heartbeats would.
	probes := net.KeepAliveConfig{Enable: true, Idle: 3 * time.Second, Interval: time.Second, Count: 3}
	dialer := &net.Dialer{Timeout: 2 * time.Second, KeepAliveConfig: probes}
	t := &http.Transport{
		Proxy:           proxyOf,
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			if path := socketOf(address); path != "" {
				network, address = "unix", path
			}
			conn, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &heardConn{Conn: conn}, nil
		},
		TLSHandshakeTimeout: 5 * time.Second,
		MaxIdleConnsPerHost: 512,
		IdleConnTimeout:     90 * time.Second,
		DisableCompression:  true,
		ReadBufferSize:      16 << 10,
		WriteBufferSize:     16 << 10,
		Protocols:           new(http.Protocols),
	}
	t.Protocols.SetHTTP2(true)
	if streaming {
		t.Protocols.SetUnencryptedHTTP2(true)
		t.TLSClientConfig.VerifyConnection = requireHTTP2
		// A frozen node keeps its connections open. Pings detect it.
		t.HTTP2 = &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 5 * time.Second}
	} else {
		t.Protocols.SetHTTP1(true)
	}
	return t
}

// newHTTP1Transport returns a transport that uses HTTP/1.1 even with TLS.
func newHTTP1Transport(roots *x509.CertPool) *http.Transport {
	t := newTransport(false /* streaming */, roots)
	t.Protocols.SetHTTP2(false)
	return t
}

// proxyOf returns the proxy that the environment configures for r, or nil. Unix sockets are never proxied.
func proxyOf(r *http.Request) (*url.URL, error) {
	if socketOf(r.URL.Host) != "" {
		return nil, nil
	}
	return http.ProxyFromEnvironment(r)
}

// nameProxy adds the HTTP proxy that a request used, if any, to its error, because the proxy may be the cause.
// Rejections from a node are returned unchanged.
func (c *Client) nameProxy(node string, err error) error {
	t, isStandard := c.plain.(*http.Transport)
	if err == nil || !isStandard || t.Proxy == nil || codeOf(err) != "" || strings.HasPrefix(node, schemeSocket) {
		return err
	}
	u, parseErr := url.Parse(node)
	if parseErr != nil {
		return err
	}
	proxy, proxyErr := t.Proxy(&http.Request{URL: u})
	if proxyErr != nil || proxy == nil {
		return err
	}

	origin := ""
	if c.cfg.Transport == nil {
		origin = fmt.Sprintf(" (named by %s_PROXY; NO_PROXY has the exceptions)", strings.ToUpper(u.Scheme))
	}
	return fmt.Errorf("through the proxy %s%s: %w", proxy.Host, origin, err) // print only the host, because the URL may contain a password
}

var errNoHTTP2 = errors.New("it does not support HTTP/2")

// requireHTTP2 rejects a TLS connection without HTTP/2, on which a streaming request would never get a response.
func requireHTTP2(s tls.ConnectionState) error {
	if s.NegotiatedProtocol != "h2" {
		return errNoHTTP2
	}
	return nil
}

// noteHTTP1Only marks a node as lacking HTTP/2 if err, from a streaming request, indicates that.
func (c *Client) noteHTTP1Only(node string, err error) {
	for _, text := range []string{"looked like an HTTP/1.1 header", "tls: no application protocol", errNoHTTP2.Error()} {
		if strings.Contains(err.Error(), text) {
			c.http1Only.Store(node, true)
		}
	}
}

// needsShortRequests reports whether lines must be sent to node in bounded requests. A streaming request gets no
// response from a server without HTTP/2 or through a plain HTTP proxy.
func (c *Client) needsShortRequests(node string) bool {
	if _, known := c.http1Only.Load(node); known {
		return true
	}
	u, err := url.Parse(node)
	if err != nil || u.Scheme != "http" || c.cfg.Streaming != nil {
		return false
	}
	proxy, err := proxyOf(&http.Request{URL: u})
	return err == nil && proxy != nil
}
