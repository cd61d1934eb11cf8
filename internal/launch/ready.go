package launch

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"cairn/internal/sleep"
)

// tryLimit is the timeout for one readiness probe.
const tryLimit = 5 * time.Second

// Ready probes a local node's /readyz endpoint, and returns an error that explains why it is not ready. network is
// "tcp" or "unix". If secure is true, Ready uses TLS and treats an expired certificate as not ready.
func Ready(ctx context.Context, network, address string, secure bool) error {
	ctx, cancel := context.WithTimeout(ctx, tryLimit)
	defer cancel()
	scheme := "http"
	if secure {
		scheme = "https"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://localhost/readyz", nil)
	if err != nil {
		return err
	}
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		},
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // the node is local, and its certificate need not match the dialed address
	}
	defer transport.CloseIdleConnections()
	name := address
	if network == "unix" {
		name = "unix:" + address
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("no node responds at %s: %w", name, err)
	}
	defer resp.Body.Close()
	if secure {
		if until := resp.TLS.PeerCertificates[0].NotAfter; time.Now().After(until) {
			return fmt.Errorf("clients refuse the node at %s: its certificate has expired at %s; replace the files of -tls-cert and -tls-key", name, until.Format(time.RFC3339))
		}
	}
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	var problem struct{ Detail string }
	_ = json.NewDecoder(resp.Body).Decode(&problem) // Detail stays empty if the body is not a problem document
	return fmt.Errorf("the node at %s is not ready: %s: %s", name, resp.Status, problem.Detail)
}

// ErrEnded means that a process exited before it became ready.
var ErrEnded = errors.New("it exited before becoming ready")

// Await calls try, sleeping for pause between attempts, until it succeeds, one of the processes exits, or limit
// elapses.
func Await(ctx context.Context, limit, pause time.Duration, try func(context.Context) error, all ...*Process) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		attempt, done := context.WithTimeout(ctx, tryLimit)
		err := try(attempt)
		done()
		if err == nil {
			return nil
		}
		if slices.ContainsFunc(all, func(p *Process) bool { return !p.Running() }) {
			return ErrEnded
		}
		if over := sleep.For(ctx, pause); over != nil {
			return fmt.Errorf("not ready after %s: %w", limit, errors.Join(over, err))
		}
	}
}

// AwaitReady waits until the node is ready at address, without TLS. It polls only every 25 ms, because each probe takes
// CPU time from the nodes.
func (p *Process) AwaitReady(ctx context.Context, limit time.Duration, address string) error {
	return Await(ctx, limit, 25*time.Millisecond, func(ctx context.Context) error { return Ready(ctx, "tcp", address, false) }, p)
}
