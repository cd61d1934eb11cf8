package wire

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/raftlogger"
)

const (
	helloTimeout = 3 * time.Second // time that each side waits for the peer's first message of a handshake
	helloFinish  = 8 * time.Second // time for the rest of a TLS handshake, which an overloaded peer should not have to repeat
	dialTimeout  = 2 * time.Second // time allowed to establish a TCP connection
	raftPool     = 3               // idle Raft connections kept to each node
	maxHellos    = 128             // maximum concurrent incoming handshakes
	plainEvery   = time.Second     // interval between checks for plaintext connections that should be encrypted
	plainGrace   = 15 * time.Second
)

// tcpNetwork is the production Network. It has one listener, and each connection's handshake specifies whether it
// carries Raft traffic or RPCs.
type tcpNetwork struct {
	opts         Options
	listener     net.Listener
	raftConns    *connQueue
	peerConns    *connQueue
	transport    *raftTransport
	calls        *callServer
	client       *callClient
	certificates *certificates
	idle         time.Duration // progress timeout of Raft connections: moveTimeout, except in tests
	hellos       chan struct{} // semaphore that limits concurrent incoming handshakes
	dials        dialLimit
	closed       chan struct{}
	running      sync.WaitGroup

	mu    sync.Mutex
	conns map[*trackedConn]struct{} // guarded by mu; all open connections, nil after Close
}

var _ Dialer = (*tcpNetwork)(nil)

// tcpAddr is an advertised address, which need not be an IP address.
type tcpAddr string

func (tcpAddr) Network() string  { return "tcp" }
func (a tcpAddr) String() string { return string(a) }

// listenTCP opens a node's listener and returns its advertised address, which defaults to the listening address.
func listenTCP(e Endpoint) (net.Listener, tcpAddr, error) {
	l, err := net.Listen("tcp", e.Bind)
	if err != nil {
		return nil, "", fmt.Errorf("listen for other nodes: %w", err)
	}
	if e.Advertise != "" {
		return l, tcpAddr(e.Advertise), nil
	}
	addr, ok := l.Addr().(*net.TCPAddr)
	if !ok || addr.IP.IsUnspecified() {
		return nil, "", errors.Join(
			fmt.Errorf("listen for other nodes on %s: an address to advertise is needed", e.Bind), l.Close())
	}
	return l, tcpAddr(addr.String()), nil
}

// OpenTCP listens on a node's Raft endpoint.
func OpenTCP(o Options) (Network, error) {
	if o.News == nil {
		o.News = new(News)
	}
	certificates, err := openCertificates(o.Certificates, o.Logger)
	if err != nil {
		return nil, err
	}
	l, advertise, err := listenTCP(o.Raft)
	if err != nil {
		return nil, err
	}
	n := &tcpNetwork{
		opts:         o,
		listener:     l,
		certificates: certificates,
		idle:         moveTimeout,
		hellos:       make(chan struct{}, maxHellos),
		closed:       make(chan struct{}),
		conns:        make(map[*trackedConn]struct{}),
	}
	n.raftConns, n.peerConns = newConnQueue(advertise), newConnQueue(advertise)
	n.transport = &raftTransport{NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Logger:          raftlogger.New(o.Logger, "raft-net"),
		Stream:          raftStream{n.raftConns, n},
		MaxPool:         raftPool,
		MaxRPCsInFlight: MaxRequests,
		Timeout:         dialTimeout, // applies only to dialing; pacedConn sets the message deadlines
	}), address: o.Address, offer: o.Offer, news: o.News, roundTrips: o.RoundTrips}
	n.client = newCallClient(n.dialPeer)
	if o.Keys != nil {
		o.Keys.changed = n.keysChanged
	}
	return n, nil
}

// NewDialer returns a Dialer for a node that is not running. It uses only o.Keys, o.Certificates, o.LogID and o.Logger.
func NewDialer(o Options) (Dialer, error) {
	certificates, err := openCertificates(o.Certificates, o.Logger)
	return &tcpNetwork{opts: o, certificates: certificates, conns: make(map[*trackedConn]struct{})}, err
}

// raftTransport disables Raft's heartbeat fast path, which would change the term and state concurrently with the main
// goroutine (hashicorp/raft#695). It also dials each server at its current gossip address and passes the expected
// server ID, so that a different node at that address rejects the connection.
type raftTransport struct {
	*raft.NetworkTransport
	address func(raft.ServerID) (raft.ServerAddress, bool)
	offer   func(id raft.ServerID, addr, snapshot string, manifest []byte) (ready bool, err error)
	news    *News

	roundTrips *RoundTrips
}

// SetHeartbeatHandler does nothing, which disables the fast path. Heartbeats are queued like other messages, so they
// wait for the follower's disk writes.
func (*raftTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// at returns the "id@host:port" string that raftStream dials, preferring the server's gossip address to the listed one.
func (t *raftTransport) at(id raft.ServerID, listed raft.ServerAddress) raft.ServerAddress {
	if addr, ok := t.address(id); ok {
		listed = addr
	}
	return raft.ServerAddress(string(id) + "@" + string(listed))
}

// AppendEntriesPipeline opens a pipeline to a server.
func (t *raftTransport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, t.at(id, target))
	if err != nil {
		return nil, err
	}
	return WrapPipeline(p, id, t.news, t.roundTrips), nil
}

// AppendEntries sends entries or a heartbeat.
func (t *raftTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return t.NetworkTransport.AppendEntries(id, t.at(id, target), args, resp)
}

// RequestVote asks for a vote.
func (t *raftTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.NetworkTransport.RequestVote(id, t.at(id, target), args, resp)
}

// RequestPreVote asks whether a server would give its vote.
func (t *raftTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return t.NetworkTransport.RequestPreVote(id, t.at(id, target), args, resp)
}

// TimeoutNow tells a server to call an election.
func (t *raftTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.NetworkTransport.TimeoutNow(id, t.at(id, target), args, resp)
}

// raftStream opens connections for the library's transport.
type raftStream struct {
	*connQueue
	net *tcpNetwork
}

// toInstall is an address prefix that marks a connection for a snapshot install. The receiver's Raft is silent during
// an install, so such a connection stays open as long as the receiver responds to other RPCs.
const toInstall = "install "

// Dial connects to an address of the form "id@host:port".
func (s raftStream) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	target, installs := strings.CutPrefix(string(addr), toInstall)
	cut := strings.LastIndexByte(target, '@')
	if cut < 0 {
		return nil, fmt.Errorf("address %s has no server id", addr)
	}
	id, target := target[:cut], target[cut+1:]
	conn, err := s.net.dial(context.Background(), target, id, connRaft, timeout)
	if err != nil {
		return nil, err
	}
	var works func() bool
	if answers := s.net.opts.Answers; installs && answers != nil {
		works = func() bool { return answers(raft.ServerID(id)) }
	}
	return newPacedConn(conn, s.net.idle, false /* receives */, works), nil
}

// Transport returns the transport for Raft.
func (n *tcpNetwork) Transport() Transport { return n.transport }

// Serve starts accepting connections and handling RPCs.
func (n *tcpNetwork) Serve(s Service) {
	n.running.Go(n.accept)
	if n.opts.Keys != nil && n.opts.Plain != nil {
		n.running.Go(n.watchPlain)
	}
	n.calls = newCallServer(s, n.opts.Requests)
	n.calls.address = n.peerConns.Addr().String()
	n.running.Go(func() {
		// Close closes the queue before the server, so either of them can end Serve.
		if err := n.calls.http.Serve(n.peerConns); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			n.opts.Logger.Error("stopped serving calls from other nodes", "error", err)
		}
	})
}

// Call runs a call on another node.
func (n *tcpNetwork) Call(ctx context.Context, addr, name string, body []byte) ([]byte, error) {
	return n.client.call(ctx, addr, name, body)
}

// Close closes all connections and joins this network's goroutines. The Raft transport's goroutines exit when their
// connections close.
func (n *tcpNetwork) Close() error {
	close(n.closed)
	err := n.listener.Close()
	err = errors.Join(err, n.transport.Close(), n.raftConns.Close(), n.peerConns.Close())
	if n.calls != nil {
		err = errors.Join(err, n.calls.http.Close())
	}
	n.client.close()
	n.mu.Lock()
	conns := n.conns
	n.conns = nil
	n.mu.Unlock()
	for c := range conns {
		_ = c.Close() // the goroutine using the connection gets an I/O error
	}
	n.running.Wait()
	return err
}

// keysChanged closes connections that were opened with a secret that is no longer valid. New calls
// use only connections with the secret in use.
func (n *tcpNetwork) keysChanged() {
	n.client.renew()
	n.closeIf(func(c *trackedConn) bool { return c.key != "" && n.opts.Keys.named(c.key) == nil })
}

// closeIf closes the connections for which outdated returns true. Their users get an I/O error.
func (n *tcpNetwork) closeIf(outdated func(*trackedConn) bool) {
	var old []*trackedConn
	n.mu.Lock()
	for c := range n.conns {
		if outdated(c) {
			old = append(old, c)
		}
	}
	n.mu.Unlock()
	for _, c := range old {
		_ = c.Close()
	}
}

func (n *tcpNetwork) watchPlain() {
	for {
		select {
		case <-time.After(plainEvery):
			n.endPlain(time.Now())
		case <-n.closed:
			return
		}
	}
}

// endPlain closes plaintext connections once their peers support encryption. In-flight RPCs get plainGrace to finish,
// and new RPCs use new connections.
func (n *tcpNetwork) endPlain(now time.Time) {
	renew := false
	n.closeIf(func(c *trackedConn) bool {
		if c.plain == nil || n.opts.Plain(*c.plain) {
			return false
		}
		if c.ends.IsZero() {
			c.ends = now.Add(plainGrace)
			renew = true
		}
		return !now.Before(c.ends)
	})
	if renew {
		n.client.renew()
	}
}

func (n *tcpNetwork) identity(node string) identity {
	return identity{logID: n.opts.LogID(), past: n.opts.Past, joined: n.opts.Joined, node: node, bind: n.opts.Bind}
}

// Dial opens a connection for HTTP/1.1.
func (n *tcpNetwork) Dial(ctx context.Context, addr, server string) (net.Conn, error) {
	return n.dial(ctx, addr, server, connPeer, dialTimeout)
}

// Reach omits the handshake, so it costs no cryptography, and the kernel of an overloaded peer still responds.
func (n *tcpNetwork) Reach(ctx context.Context, addr string) error {
	d := net.Dialer{Timeout: dialTimeout, KeepAlive: -1}
	conn, err := n.connect(ctx, d.DialContext, addr, "", withoutHandshake)
	if err != nil {
		return err
	}
	return conn.Close()
}

func (n *tcpNetwork) dialPeer(ctx context.Context, addr string) (net.Conn, error) {
	release, err := n.dials.acquire(addr, n.closed)
	if err != nil {
		return nil, err
	}
	defer release()
	return n.dial(ctx, addr, "", connPeer, dialTimeout)
}

// dial connects to addr and performs the handshake. Unless node is empty, the peer must have that ID.
func (n *tcpNetwork) dial(ctx context.Context, addr, node string, kind connKind, timeout time.Duration) (net.Conn, error) {
	d := net.Dialer{Timeout: timeout}
	return n.connect(ctx, d.DialContext, addr, node, func(ctx context.Context, raw net.Conn, node string) (net.Conn, error) {
		return n.greet(ctx, raw, addr, node, kind)
	})
}

// greet tracks an outgoing connection and performs the handshake. It closes the connection if that fails.
func (n *tcpNetwork) greet(ctx context.Context, raw net.Conn, addr, node string, kind connKind) (net.Conn, error) {
	conn, err := n.track(raw)
	if err != nil {
		return nil, err
	}
	if err := conn.SetDeadline(time.Now().Add(helloTimeout)); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	open, err := n.establish(ctx, conn, kind, addr, node)
	if err != nil {
		level, hint := slog.LevelDebug, "" // package membership already warns about an unexpected node ID or log ID
		if errors.Is(err, errRefused) && strings.Contains(err.Error(), "cluster secret") {
			level, hint = slog.LevelWarn, "give all nodes of a cluster the same -secret-file"
		} else if errors.Is(err, errUntrusted) {
			level, hint = slog.LevelWarn, "renew that node's certificate (-node-cert), or correct -node-ca on this node"
		}
		n.opts.Logger.Log(ctx, level, "no connection to another node", "address", addr, "reason", err.Error(), "hint", hint)
		return nil, errors.Join(fmt.Errorf("dial %s: %w", addr, err), conn.Close())
	}
	return open, conn.SetDeadline(time.Time{})
}

// establish sets up TLS on an outgoing connection and performs the handshake. Whether to encrypt depends only on
// membership information. A failed TLS attempt never causes a fallback to plaintext.
func (n *tcpNetwork) establish(ctx context.Context, conn *trackedConn, kind connKind, addr, node string) (net.Conn, error) {
	if kind == connRaft && n.opts.Pinned != nil {
		node = n.opts.Pinned(node)
	}
	id := n.identity(node)
	k := n.opts.Keys.current()
	if k == nil {
		return conn, dialHello(conn, kind, id)
	}
	if n.opts.Plain != nil && n.opts.Plain(addr) {
		id.secret = k.secret
		if id.secret == nil {
			return nil, errNoOldSecret
		}
		if err := n.opened(conn, k, &addr); err != nil {
			return nil, err
		}
		return conn, dialHello(conn, kind, id)
	}
	if err := n.opened(conn, k, nil); err != nil {
		return nil, err
	}
	secure, secret, err := n.dialTLS(ctx, conn, k)
	if err != nil {
		return nil, err
	}
	id.secret = secret
	return secure, dialHello(secure, kind, id)
}

// errNoOldSecret means that the secret was rotated while some nodes run older releases that support only one secret.
var errNoOldSecret = errors.New("the other node runs an older release with the earlier cluster secret: give this node that secret until all nodes are upgraded")

// accept accepts connections and, after each handshake, passes them to Raft or to the RPC server.
func (n *tcpNetwork) accept() {
	for {
		raw, err := n.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			select {
			case <-n.closed:
				return
			case <-time.After(10 * time.Millisecond): // back off after a transient error, such as too many open files
				n.opts.Logger.Warn("could not accept a connection", "error", err)
				continue
			}
		}
		select {
		case n.hellos <- struct{}{}:
			n.running.Go(func() { n.handleConn(raw) })
		default:
			_ = raw.Close() // too many concurrent handshakes: shed the connection
		}
	}
}

// handleConn performs the handshake of an incoming connection and dispatches it. It releases the handshake slot before
// it closes or dispatches the connection.
func (n *tcpNetwork) handleConn(raw net.Conn) {
	conn, err := n.track(raw)
	if err != nil {
		<-n.hellos
		return
	}
	open, kind, err := n.acceptHello(conn)
	<-n.hellos
	if err != nil {
		if !errors.Is(err, errNoHello) {
			n.opts.Logger.Debug("connection refused", "from", raw.RemoteAddr().String(), "error", err)
		}
		_ = conn.Close()
		return
	}
	if kind == connRaft {
		n.raftConns.put(newPacedConn(open, n.idle, true /* receives */, nil))
		return
	}
	n.peerConns.put(open)
}

// errNoHello means that the dialer closed the connection without sending anything, as Reach does.
var errNoHello = errors.New("no hello")

// acceptHello performs the handshake of an incoming connection. The first byte shows whether it uses TLS.
func (n *tcpNetwork) acceptHello(conn *trackedConn) (net.Conn, connKind, error) {
	if err := conn.SetDeadline(time.Now().Add(helloTimeout)); err != nil {
		return nil, 0, err
	}
	first := make([]byte, 1)
	if _, err := io.ReadFull(conn, first); errors.Is(err, io.EOF) {
		return nil, 0, errNoHello
	} else if err != nil {
		return nil, 0, fmt.Errorf("read hello: %w", err)
	}
	begun := &begunConn{conn, io.MultiReader(bytes.NewReader(first), conn)}
	id := n.identity(n.opts.NodeID)
	if n.opts.Pinned != nil {
		id.pinned = n.opts.Pinned(id.node)
	}
	k := n.opts.Keys.current()
	open := net.Conn(begun)
	var plain *string
	if k != nil && first[0] == tlsRecord {
		var err error
		if open, k, id.secret, err = n.acceptTLS(context.Background(), begun); err != nil { // the connection has a deadline
			return nil, 0, err
		}
	} else if k != nil {
		plain = new(string)
		id.encrypted = n.opts.Plain == nil || !n.opts.Plain("") || k.secret == nil
		id.secret = k.Seed // any non-empty value works, because the handshake is rejected before using it
		if !id.encrypted {
			id.secret = k.secret
		}
	}
	if err := n.opened(conn, k, plain); err != nil {
		return nil, 0, err
	}
	kind, err := acceptHello(open, id)
	if err != nil {
		return nil, 0, err
	}
	return open, kind, conn.SetDeadline(time.Time{})
}

var _ raft.StreamLayer = raftStream{}
var _ raft.WithPreVote = (*raftTransport)(nil)
var _ raft.WithClose = (*raftTransport)(nil)
