package client

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"unicode"
)

const (
	// schemeSocket is the address prefix of a node that listens on a Unix socket.
	schemeSocket = "unix:"
	// socketDomain is the suffix of the placeholder host name that represents a Unix socket in URLs. It follows the
	// hex-encoded socket path. The .invalid domain never resolves in DNS.
	socketDomain = ".socket.invalid"
)

// nodeURL normalizes a node address to scheme://host:port or unix:/path.
func nodeURL(address string) (string, error) {
	s := strings.TrimSpace(address)
	if path, isSocket := strings.CutPrefix(s, schemeSocket); isSocket && path != "" {
		path, err := filepath.Abs(strings.TrimPrefix(path, "//"))
		return schemeSocket + path, err
	}
	if !strings.Contains(s, "://") {
		s = "http://" + s
	}
	u, err := url.Parse(s)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" || u.RawQuery != "" || u.Fragment != "" {
		return "", fmt.Errorf("node %q is not an address such as http://127.0.0.1:7070", address)
	}
	return u.Scheme + "://" + u.Host + strings.TrimRight(u.EscapedPath(), "/"), nil
}

// checkNames returns an error if a path segment of target is empty, "." or "..". Servers and proxies would normalize
// such a path to a different resource, such as the list of all events.
func checkNames(target string) error {
	path, _, _ := strings.Cut(target, "?")
	parent := ""
	for segment := range strings.SplitSeq(strings.TrimPrefix(path, "/"), "/") {
		if segment == "" || segment == "." || segment == ".." {
			return invalidRequest("a name in %s can't be %q: is a variable empty?", parent, segment)
		}
		parent = segment
	}
	return nil
}

// checkHeader returns an error if a value, such as a caller's idempotency key, is not a valid header value. Otherwise
// the transport's error would be mistaken for a failure of every node.
func checkHeader(header map[string]string) error {
	for name, value := range header {
		if strings.ContainsFunc(value, func(r rune) bool { return unicode.IsControl(r) && r != '\t' }) {
			return invalidRequest("%s can't have a line end or another control character", name)
		}
	}
	return nil
}

// invalidRequest returns the error for arguments that no node would accept.
func invalidRequest(format string, args ...any) error {
	return &Problem{Type: CodePrefix + CodeInvalidRequest, Code: CodeInvalidRequest, Status: http.StatusBadRequest,
		Detail: fmt.Sprintf(format, args...)}
}

// request builds an HTTP request to a node and adds the client's token. Appends and definitions also get the schema pins.
func (c *Client) request(ctx context.Context, method, node, target string, body io.Reader) (*http.Request, error) {
	path, isSocket := strings.CutPrefix(node, schemeSocket)
	if isSocket {
		node = "http://" + hex.EncodeToString([]byte(path)) + socketDomain
	}
	req, err := http.NewRequestWithContext(ctx, method, node+target, body)
	if err != nil {
		return nil, err
	}
	if isSocket {
		req.Host = "localhost"
	}
	isAppendTarget := strings.HasPrefix(target, "/v1/append") || strings.HasSuffix(target, "/events")
	isDefinitionTarget := strings.HasPrefix(target, "/v1/projections/")
	// A row read with pins is checked as a decision. NewRequest has replaced an empty method with GET.
	isRead := req.Method == http.MethodGet || req.Method == http.MethodHead
	if !isRead && (isAppendTarget || isDefinitionTarget) {
		req.Header.Set(headerSchemas, c.pins)
	}

	token := c.cfg.Token
	if c.cfg.TokenSource != nil {
		if token, err = c.cfg.TokenSource(); err != nil {
			p := &Problem{
				Type:   CodePrefix + CodeUnauthenticated,
				Code:   CodeUnauthenticated,
				Status: http.StatusUnauthorized,
				Detail: err.Error(),
			}
			return nil, &notSentError{p}
		}
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return req, nil
}

// socketOf returns the Unix socket path encoded in a host or host:port address, or "" if the address is not a socket
// placeholder.
func socketOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	digits, ok := strings.CutSuffix(host, socketDomain)
	if !ok {
		return ""
	}
	path, _ := hex.DecodeString(digits) // cannot fail, because only Client.request generates these host names
	return string(path)
}

// localTarget strips the path prefix of a node's address from a link that the node returned. A proxy that is mounted
// under a path adds that prefix to links, but it is not valid for other nodes.
func localTarget(node, target string) string {
	if target == "" {
		return ""
	}
	if u, err := url.Parse(node); err == nil {
		return strings.TrimPrefix(target, u.EscapedPath())
	}
	return target
}
