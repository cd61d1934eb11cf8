package wire

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// peerTimeout bounds a call whose context has no deadline.
const peerTimeout = 10 * time.Second

// Codes of a PeerError. A handler may return a *PeerError with its own code; any other error is
// sent as CodeFailed.
const (
	CodeFailed    = "failed"
	CodeNoHandler = "no-handler"
	CodeRepairing = "repairing" // the response to every call while the node cannot start because its data is damaged
	codeTooLarge  = "too-large"
)

// Repairing returns the peer's explanation if err has CodeRepairing, and "" otherwise.
func Repairing(err error) string {
	if refused, ok := errors.AsType[*PeerError](err); ok && refused.Code == CodeRepairing {
		return refused.Message
	}
	return ""
}

// Handler handles an RPC from another node. It may retain body.
type Handler func(ctx context.Context, body []byte) ([]byte, error)

// Server maps RPC names to handlers. It must not be modified once the network is serving.
type Server map[string]Handler

// Handle registers the handler for an RPC name, which may contain letters, digits, '-' and '/'.
func (s Server) Handle(name string, h Handler) {
	if s[name] != nil {
		panic("cluster: two handlers for " + name)
	}
	s[name] = h
}

// Serve runs the handler registered for name.
func (s Server) Serve(ctx context.Context, name string, body []byte) ([]byte, error) {
	h := s[name]
	if h == nil {
		return nil, &PeerError{Code: CodeNoHandler, Message: fmt.Sprintf("unknown call %q", name)}
	}
	return h(ctx, body)
}

// HandleJSON registers a handler whose request and response are JSON.
func HandleJSON[In, Out any](s Server, name string, h func(context.Context, In) (Out, error)) {
	s.Handle(name, func(ctx context.Context, body []byte) ([]byte, error) {
		var in In
		if err := json.Unmarshal(body, &in); err != nil {
			return nil, err
		}
		out, err := h(ctx, in)
		if err != nil {
			return nil, err
		}
		return json.Marshal(out)
	})
}

// Client sends RPCs to other nodes. It is safe for concurrent use.
type Client struct{ net Network }

// NewClient returns a client that calls over a network.
func NewClient(n Network) *Client { return &Client{n} }

// Call runs a handler on the node with this Raft address and returns its response. A context
// without a deadline gets peerTimeout. Errors: *NotSentError when nothing was sent; *PeerError when
// the other node returned an error; any other means that the handler may have run.
func (p *Client) Call(ctx context.Context, addr, name string, body []byte) ([]byte, error) {
	if addr == "" {
		return nil, &NotSentError{errors.New("no address")}
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, peerTimeout)
		defer cancel()
	}
	return p.net.Call(ctx, addr, name, body)
}

// Ask calls a remote handler registered with HandleJSON, encoding in and decoding the response into out.
func (p *Client) Ask(ctx context.Context, addr, name string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return fmt.Errorf("encode %s: %w", name, err)
	}
	reply, err := p.Call(ctx, addr, name, body)
	if err != nil {
		return fmt.Errorf("call %s at %s: %w", name, addr, err)
	}
	if err := json.Unmarshal(reply, out); err != nil {
		return fmt.Errorf("decode the response of %s at %s: %w", name, addr, err)
	}
	return nil
}
