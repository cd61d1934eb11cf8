package drill

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"cairn/client"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/workload"
)

const (
	// leaderPause is the interval at which each address is polled for the leader.
	leaderPause = time.Second
	// responseTime is the timeout for the response headers of a poll or a subscription.
	responseTime = 3 * time.Second
)

// logWatch is a transport that records the log IDs in responses. It opens a connection per request, so that a proxy can route each to a
// different node.
type logWatch struct {
	next http.RoundTripper

	mu   sync.Mutex
	logs []string
}

// newLogWatch returns a logWatch that connects in the same way as a client with the configuration c.
func newLogWatch(c client.Config) (*logWatch, error) {
	next := &http.Transport{Proxy: http.ProxyFromEnvironment}
	if c.Transport != nil {
		given, ok := c.Transport.(*http.Transport)
		if !ok {
			return nil, errors.New("the client's transport must be an *http.Transport")
		}
		next = given.Clone()
	}
	next.DisableKeepAlives = true
	next.TLSHandshakeTimeout = responseTime
	next.ResponseHeaderTimeout = responseTime
	if c.CA != nil {
		next.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !next.TLSClientConfig.RootCAs.AppendCertsFromPEM(c.CA) {
			return nil, errors.New("the CA has no certificate")
		}
	}
	return &logWatch{next: next}, nil
}

// RoundTrip implements http.RoundTripper.
func (w *logWatch) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := w.next.RoundTrip(request)
	if err == nil {
		w.note(response.Header.Get("Cairn-Log"))
	}
	return response, err
}

func (w *logWatch) note(log string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if log != "" && !slices.Contains(w.logs, log) {
		w.logs = append(w.logs, log)
	}
}

func (w *logWatch) seen() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.logs)
}

// watchLeader polls an address for the leader until ctx is done.
func (d *Drill) watchLeader(ctx context.Context, n workload.Node) {
	web := &http.Client{Transport: d.logs, Timeout: 2 * responseTime}
	for {
		if s, err := n.Cluster(ctx, web); err == nil { // nodes are expected to fail
			d.logs.note(s.Log)
			d.feel.sawLeader(s.Leader, s.Term)
		}
		if sleep.For(ctx, leaderPause) != nil {
			return
		}
	}
}
