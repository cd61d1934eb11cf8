package client

import (
	"errors"
	"net/http"
	"net/http/httputil"
	"slices"
)

// Forward acts as a reverse proxy: it sends r to a node, adding the client's token if there is one, and copies the
// response to w. It fails over if a node is unreachable, except that a request with a body is sent only once. If no
// node responds, it aborts the incoming connection without a response.
//
// The caller must authorize requests itself, because every forwarded request gets the permissions of the client's
// token.
func (c *Client) Forward(w http.ResponseWriter, r *http.Request) {
	proxy := httputil.ReverseProxy{
		Rewrite:       func(r *httputil.ProxyRequest) {}, // the transport selects the node
		Transport:     forwarding{c},
		FlushInterval: -1,
		ErrorHandler:  func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	}
	proxy.ServeHTTP(w, r)
}

// forwarding is a transport that sends requests to the node that responded last, and fails over to the others.
type forwarding struct{ c *Client }

func (f forwarding) RoundTrip(r *http.Request) (*http.Response, error) {
	c := f.c
	c.learnIfDue(r.Context())
	var tried []string
	err := errors.New("there is no node")
	for {
		node := c.nodes.pick(false, tried)
		if node == "" {
			return nil, err
		}
		tried = append(tried, node)
		out, requestErr := c.request(r.Context(), r.Method, node, r.URL.RequestURI(), r.Body)
		if requestErr != nil {
			return nil, requestErr
		}
		out.ContentLength = r.ContentLength
		for name, values := range r.Header {
			switch name {
			case "Cookie", "Origin", "Referer": // these headers apply to the proxy's origin, not to the node
			default:
				if out.Header[name] == nil {
					out.Header[name] = values
				}
			}
		}
		if r.Body == nil || r.Body == http.NoBody { // the request may be sent again
			out.Header.Del(headerFirstAttempt)
		}
		var resp *http.Response
		if resp, err = f.send(node, out); err == nil {
			c.noteResponse(node, resp.Header)
			return resp, nil
		}
		if r.Context().Err() == nil {
			c.nodes.failed(node)
		}
		if r.Context().Err() != nil || r.Body != nil && r.Body != http.NoBody {
			return nil, err
		}
	}
}

// send makes one attempt. An advertised address may reach another cluster, so its node must have the known log. A
// configured address may serve any log, because the proxy can outlive a cluster.
func (f forwarding) send(node string, r *http.Request) (*http.Response, error) {
	c := f.c
	if slices.Contains(c.nodes.seeds, node) {
		return c.plain.RoundTrip(r)
	}

	if r.Header.Get(headerLog) == "" {
		r.Header.Set(headerLog, c.history.newest())
	}
	resp, err := c.plain.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if err := c.checkLog(r.Context(), node, "", resp.Header, nil); err != nil {
		return nil, errors.Join(err, resp.Body.Close())
	}
	return resp, nil
}
