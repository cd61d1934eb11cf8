package httpapi

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/httpapi/request"
)

// checkOrigin protects a node on a loopback address from malicious web pages. It rejects unknown Host names (DNS
// rebinding) and cross-origin writes (CSRF). Requests to other addresses are not checked, because there the network
// controls access to the node.
func (s *Server) checkOrigin(r *http.Request) error {
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok && !isLoopback(local) {
		return nil
	}
	host := bareHost(r.Host)
	if host != "" && !isLocalName(host) && !slices.Contains(s.hosts, host) {
		return request.Problemf(api.CodeForbidden, "Host: %q is not a name of this node; on loopback it must be localhost, a loopback address or a configured one (cairn-node -hosts)", r.Host)
	}
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return nil
	}
	return s.checkPage(r, func(host string) bool { return sameHost(host, r.Host) })
}

// checkOriginOfTools rejects requests from foreign origins on every address, as MCP requires. With DNS rebinding, a
// foreign Origin can equal the Host header, so a matching origin is trusted only if it is an IP address, localhost or a
// configured name.
func (s *Server) checkOriginOfTools(r *http.Request) error {
	return s.checkPage(r, func(host string) bool {
		_, err := netip.ParseAddr(bareHost(host))
		isIP := err == nil
		return sameHost(host, r.Host) && (isIP || bareHost(host) == "localhost")
	})
}

// checkPage rejects a request unless each Origin header is an allowed origin, has a configured host name, or has a host
// that isNode accepts.
func (s *Server) checkPage(r *http.Request, isNode func(host string) bool) error {
	for _, origin := range r.Header["Origin"] {
		if s.allows(origin) {
			continue
		}
		u, err := url.Parse(origin)
		hasHost := err == nil && u.Host != ""
		trusted := hasHost && (isNode(u.Host) || slices.Contains(s.hosts, bareHost(u.Host)))
		if !trusted {
			return request.Problemf(api.CodeForbidden, "Origin: %q is neither this node nor an allowed origin (cairn-node -allow-origin)", origin)
		}
	}
	return nil
}

func isLoopback(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return !ok || tcp.IP.IsLoopback() // non-TCP addresses, such as Unix sockets, are local too
}

// isLocalName reports whether host is localhost or a loopback IP address, neither of which depends on DNS.
func isLocalName(host string) bool {
	if host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}

// bareHost returns a host without its port, in lower case.
func bareHost(hostport string) string {
	host := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		host = h
	}
	host = strings.TrimPrefix(host, "[")
	host = strings.TrimSuffix(host, "]")
	return strings.ToLower(host)
}

// sameHost compares two hosts with their ports. The default port of the scheme may be missing.
func sameHost(a, b string) bool {
	trim := func(s string) string {
		s = strings.ToLower(s)
		s = strings.TrimSuffix(s, ":80")
		return strings.TrimSuffix(s, ":443")
	}
	return trim(a) == trim(b)
}
