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

// Network carries Raft's transport and peer RPCs over a single address. The default uses TCP (transport.go). Tests can
// supply an in-memory implementation as cluster.Config.Network.
type Network interface {
	// Transport returns the transport for Raft.
	Transport() Transport
	// Serve starts handling RPCs from other nodes. It is called once.
	Serve(s Service)
	// Call invokes an RPC on the node at a Raft address. It returns a *NotSentError if nothing was sent, and a
	// *PeerError if the peer returned an error. After any other error the RPC may have run.
	Call(ctx context.Context, addr, name string, body []byte) ([]byte, error)
	// Close closes all connections, fails pending RPCs and joins all goroutines. Raft's shutdown must already have been
	// requested.
	Close() error
}

// Dialer is a Network with connections, over which nodes can read each other's files.
type Dialer interface {
	// Dial opens an HTTP/1.1 connection to a server at a Raft address. That server's Options.Requests handles the
	// requests.
	Dial(ctx context.Context, addr, server string) (net.Conn, error)
	// Reach opens a new connection to a Raft address and closes it.
	Reach(ctx context.Context, addr string) error
}

// Transport is Raft's transport with pre-votes.
type Transport interface {
	raft.Transport
	raft.WithPreVote
}

// Service handles RPCs from other nodes. An error that is not a *PeerError reaches the caller only as text.
type Service func(ctx context.Context, name string, body []byte) ([]byte, error)

// NotSent returns the error of a call that never left this node, so that it had no effect on the
// other one.
func NotSent(cause error) error { return &NotSentError{cause} }

// Answered converts an error returned by a peer's Service into the *PeerError that the caller receives.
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

// Validate calls bad for each problem with the endpoint.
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
		bad("%s address %q listens on all interfaces: specify which address to advertise", name, e.Bind)
	}
}

// Options configure a Network.
type Options struct {
	NodeID string
	Raft   Endpoint
	Keys   *Keys // derived from the cluster secret; if nil, connections are not encrypted
	// Certificates are optional PKI certificates that replace those derived from the cluster secret.
	Certificates CertificateFiles
	// Plain reports whether the node at a Raft address is known to support only unencrypted connections. For an empty
	// address it reports whether any such node may exist. If Plain is nil, there are no such nodes.
	Plain func(addr string) bool
	// Requests handles HTTP GET requests from other nodes. It may be nil.
	Requests http.Handler
	// LogID returns the id of the log that this node belongs to, "" if it belongs to none yet.
	LogID func() string
	// Past reports whether logID is an ancestor of this node's log, from which it was restored or recovered. It may be
	// nil.
	Past func(logID string) bool
	// Joined returns the PastError.Joined that this node sends. It may be nil.
	Joined func() bool
	// Bind makes a node that has no log ID adopt that of a connecting peer. It is called before any data of that log is
	// accepted.
	Bind func(logID string) error
	// Address returns the current address of a member.
	Address func(id raft.ServerID) (raft.ServerAddress, bool)
	// ByGossip returns the server at a Raft address, and an IP address and port to try if the host name does not connect. It
	// returns empty strings if it knows none, and may be nil.
	ByGossip func(addr string) (server, direct string)
	// Pinned returns a server's ID in a form that only its known process accepts, for Raft connections. It may be nil.
	Pinned func(server string) string
	// Answers reports whether a server has responded to an RPC in the last few seconds. It may be nil.
	Answers func(id raft.ServerID) bool
	// Offer asks the server at addr to download the snapshot files listed in manifest. It returns true when the server
	// has them, and false if the snapshot must be streamed. If Offer is nil, snapshots are always streamed.
	Offer  func(id raft.ServerID, addr, snapshot string, manifest []byte) (ready bool, err error)
	News   *News // wakes idle replication pipelines on local Raft activity; may be nil
	Logger *slog.Logger
	// RoundTrips sizes the windows of the replication pipelines. It may be nil.
	RoundTrips *RoundTrips
}
