package wire

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"
)

// NoAddress stands for the address of a server that this node must not dial (cluster/membership/place.go). Connections to it
// fail with ErrNoAddress.
const NoAddress = "unknown.invalid:0"

// ErrNoAddress explains why a server is not dialed.
var ErrNoAddress = errors.New("this node has not met it from its present address, and ignores the stored address in case this node is a copy: " +
	"start the other node, and list its gossip address in this node's -join")

// headStart is how long a connection to a host name may take before the peer's gossip IP address is tried too.
const headStart = 100 * time.Millisecond

// opener completes a new TCP connection. Unless server is empty, the peer must have that ID. It closes raw if it fails.
type opener func(ctx context.Context, raw net.Conn, server string) (net.Conn, error)

func withoutHandshake(_ context.Context, raw net.Conn, _ string) (net.Conn, error) { return raw, nil }

// dialFunc opens a TCP connection, like net.Dialer.DialContext.
type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// connect opens a connection to a Raft address. A cache can resolve a host name to a dead address long after its node has
// restarted at another, so connect falls back to the IP address that gossip reports. That address is only a guess, because Raft
// may use another network. So it is abandoned when the name connects, and the errors are those of the name.
func (n *tcpNetwork) connect(ctx context.Context, dial dialFunc, addr, server string, open opener) (net.Conn, error) {
	if addr == NoAddress {
		return nil, ErrNoAddress
	}
	nameCtx, cancelName := context.WithCancel(ctx)
	defer cancelName()
	gossipCtx, cancelGossip := context.WithCancel(ctx)
	defer cancelGossip()
	gossipConn := make(chan net.Conn, 1)
	dialGossip := func() {
		conn := n.connectByGossip(gossipCtx, dial, addr, server, open)
		if conn != nil {
			cancelName()
		}
		gossipConn <- conn
	}
	timer := time.AfterFunc(headStart, dialGossip)
	raw, err := dial(nameCtx, "tcp", addr)
	if err == nil {
		cancelGossip()
	}
	if timer.Stop() { // the dial ended within headStart, so nothing else will send to gossipConn
		dialGossip()
	}
	if conn := <-gossipConn; conn != nil {
		if err == nil {
			_ = raw.Close() // nothing was sent on it
		}
		return conn, nil
	}
	if err != nil {
		return nil, fmt.Errorf("dial: %w", err)
	}
	return open(ctx, raw, server)
}

// connectByGossip connects to the gossip IP address of the server at a Raft address. It returns nil if that fails.
func (n *tcpNetwork) connectByGossip(ctx context.Context, dial dialFunc, addr, server string, open opener) net.Conn {
	if n.opts.ByGossip == nil || ctx.Err() != nil {
		return nil
	}
	gossipID, gossipAddr := n.opts.ByGossip(addr)
	if gossipID == "" || server != "" && server != gossipID {
		return nil
	}
	raw, err := dial(ctx, "tcp", gossipAddr)
	if err != nil {
		return nil
	}
	stopInterrupt := context.AfterFunc(ctx, func() { _ = raw.Close() }) // interrupts the handshake
	conn, err := open(ctx, raw, gossipID)
	stillOpen := stopInterrupt()
	if err != nil {
		return nil
	}
	if !stillOpen {
		_ = conn.Close()
		return nil
	}
	return conn
}
