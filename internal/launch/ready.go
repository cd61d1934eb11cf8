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

// tryLimit is how long a node may take to answer.
const tryLimit = 5 * time.Second

// Ready asks a node on this machine whether it is ready. The error says why not. network is "tcp" or
// "unix", and secure says that the node speaks TLS. Then it is not ready with a certificate that has expired.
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
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // the address is its own, whatever name its certificate has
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
	_ = json.NewDecoder(resp.Body).Decode(&problem) // any other response has no detail
	return fmt.Errorf("the node at %s is not ready: %s: %s", name, resp.Status, problem.Detail)
}

// ErrEnded says that a process has ended while somebody waited for it to become ready.
var ErrEnded = errors.New("it has ended instead of becoming ready")

// Await tries something until it works, one of the processes has ended, or limit is over. It pauses
// between the tries.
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

// AwaitReady waits until the node that the process runs is ready at an address without TLS. It asks
// seldom, because each question takes processor time from the nodes.
func (p *Process) AwaitReady(ctx context.Context, limit time.Duration, address string) error {
	return Await(ctx, limit, 25*time.Millisecond, func(ctx context.Context) error { return Ready(ctx, "tcp", address, false) }, p)
}
