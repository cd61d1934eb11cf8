package wire

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"

	"github.com/hashicorp/raft"
)

// Network connects a node with the others: Raft's transport and small calls over the same address.
// The default is TCP (transport.go); a test may set a network in memory as Config.Network.
type Network interface {
	// Transport is what Raft uses.
	Transport() Transport
	// Serve starts to answer calls of other nodes; it is called once.
	Serve(s Service)
	// Call runs a call on the node at a Raft address. Its error is a NotSent when nothing was sent,
	// and an Answered when the other node returned an error. After any other error the call may
	// have run.
	Call(ctx context.Context, addr, name string, body []byte) ([]byte, error)
	// Close ends every connection and every call that waits for one, and joins every goroutine.
	// Raft was told to shut down before.
	Close() error
}

// Dialer is a Network over which nodes can read each other's files.
type Dialer interface {
	// Dial opens a connection for HTTP/1.1 to a server at a Raft address. Its Options.Requests
	// answers there.
	Dial(ctx context.Context, addr, server string) (net.Conn, error)
}

// Transport is Raft's transport with pre-votes.
type Transport interface {
	raft.Transport
	raft.WithPreVote
}

// Service answers calls of other nodes. Any error except a *PeerError is sent as text.
type Service func(ctx context.Context, name string, body []byte) ([]byte, error)

// NotSent returns the error of a call that never left this node, so that it had no effect on the
// other one.
func NotSent(cause error) error { return &NotSentError{cause} }

// Answered returns the error of a call to which the other node's Service returned err.
func Answered(err error) error { return asPeerError(err) }

func asPeerError(err error) *PeerError {
	if p, ok := errors.AsType[*PeerError](err); ok {
		return p
	}
	return &PeerError{Code: CodeFailed, Message: err.Error()}
}

// Endpoint is a TCP address of this node.
type Endpoint struct {
	Bind      string // host:port to listen on; port 0 picks a free one
	Advertise string // host:port that others dial; "" = the address listened on
}

// Validate calls bad with each fault of the endpoint.
func (e Endpoint) Validate(name string, bad func(string, ...any)) {
	host, _, err := net.SplitHostPort(e.Bind)
	if err != nil {
		bad("%s address %q: want host:port", name, e.Bind)
		return
	}
	if e.Advertise != "" {
		if host, port, err := net.SplitHostPort(e.Advertise); err != nil || host == "" || port == "" || port == "0" {
			bad("advertised %s address %q: want host:port", name, e.Advertise)
		}
		return
	}
	if ip, err := netip.ParseAddr(host); host == "" || err == nil && ip.IsUnspecified() {
		bad("%s address %q listens on all interfaces: say which address to advertise", name, e.Bind)
	}
}

// Options configure a Network.
type Options struct {
	NodeID string
	Raft   Endpoint
	Keys   *Keys // of the cluster's secret; nil = there is none, and nothing is encrypted
	// Certificates of a PKI, which replace those that the secret gives.
	Certificates CertificateFiles
	// Plain reports whether the node at a Raft address supports only unencrypted connections, as
	// far as is known; "" = whether there may be any such node. Nil = there is none.
	Plain func(addr string) bool
	// Requests answers GET requests of other nodes; nil = there are none.
	Requests http.Handler
	// LogID returns the id of the log that this node belongs to, "" if it belongs to none yet.
	LogID func() string
	// Past reports whether a log is one that this node's log continues; nil = none is.
	Past func(logID string) bool
	// Bind binds this node, which has no log, to the log of a node that connects to it. It is
	// called before anything of that log is accepted.
	Bind func(logID string) error
	// Address returns the current address of a member.
	Address func(id raft.ServerID) (raft.ServerAddress, bool)
	// Answers reports whether a server has answered a call in the last seconds; nil = none has.
	Answers func(id raft.ServerID) bool
	// Offer makes the server at an address download the files of a snapshot, which the manifest
	// lists. It returns true when the server has them, and false if it wants the whole stream. Nil
	// = always the stream.
	Offer  func(id raft.ServerID, addr, snapshot string, manifest []byte) (ready bool, err error)
	News   *News // of this node's Raft; nil = there is none
	Logger *slog.Logger
}
