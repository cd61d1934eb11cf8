package wire

import (
	"errors"
	"net"
	"net/netip"
)

// When restarted pods exchange their IP addresses, a stale DNS record briefly leads a caller to the wrong node. The caller
// pools that connection under the host name, and its retries keep it from ever becoming idle. So a node closes a connection
// after it has responded to an RPC that was evidently meant for another, and the next RPC looks up the name again.

// isOtherHostName reports whether the caller has dialed a host name that this node does not advertise. An IP address does
// not count, because a new connection would lead here again.
func (c *callServer) isOtherHostName(dialed string) bool {
	if dialed == c.address {
		return false
	}
	host, _, err := net.SplitHostPort(dialed)
	if err != nil {
		return false
	}
	_, err = netip.ParseAddr(host)
	return err != nil
}

// isForOtherRun reports whether an RPC has failed because its name addresses another process.
func isForOtherRun(name string, err error) bool {
	refused, ok := errors.AsType[*PeerError](err)
	return ok && refused.Code == CodeNoHandler && callKind(name) != name
}
