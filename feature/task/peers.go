package task

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

const (
	// AskTimeout is the timeout for one request to another node.
	AskTimeout = time.Second
	// maxAnswer limits the size of a peer's response in bytes. It must fit a projection status with two definitions.
	maxAnswer = 1 << 20
)

// PeerClient queries the status of other nodes over the peer port.
type PeerClient struct{ http *http.Client }

// NewPeerClient returns a client that connects with dial.
func NewPeerClient(dial Dialer) *PeerClient {
	return &PeerClient{&http.Client{Timeout: AskTimeout, Transport: &http.Transport{DialContext: dial, IdleConnTimeout: time.Minute}}}
}

// Close closes the client's idle connections.
func (p *PeerClient) Close() { p.http.CloseIdleConnections() }

// Get sends a GET request and decodes the response into v. On 404 it returns nil and leaves v unchanged, because the
// peer may not know the resource yet.
func (p *PeerClient) Get(ctx context.Context, url string, v any) error {
	ctx, cancel := context.WithTimeout(ctx, AskTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := p.http.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusNotFound:
		return nil
	case http.StatusOK:
	default:
		return fmt.Errorf("GET %s: %s", url, resp.Status)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(v); err != nil {
		return fmt.Errorf("GET %s: %w", url, err)
	}
	return nil
}

// Dialer connects to the host of a URL from Members.Peers. A nil Dialer uses the default network dialer.
type Dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

// ErrNoPeers indicates that this node knows no live peer, for example just after startup.
var ErrNoPeers = errors.New("no other node is alive")
