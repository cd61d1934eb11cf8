package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"cairn/httpapi/request"
)

// This file implements CORS, which lets web pages from other origins use the API. Cookies are never allowed, so a page
// can do only what its own token permits.

// readable lists the response headers exposed to cross-origin pages, in addition to the CORS-safelisted ones.
const readable = "Cairn-Position, Cairn-Log, Cairn-Node, Cairn-Leader, Cairn-Server, Cairn-Request, Cairn-Rewritten, Cairn-System-Versions, " +
	"Cairn-Applied, Cairn-Repeated, Cairn-Warning, ETag, Location, Link, Retry-After, Content-Range, Allow, WWW-Authenticate"

// preflightAge is the number of seconds for which a browser may cache a preflight response.
const preflightAge = "7200"

// allowPage sets the CORS response headers if the request comes from an allowed origin. It reports whether the request
// is a preflight. A preflight needs no token, and its response consists of these headers only.
func (s *Server) allowPage(h http.Header, r *http.Request) (preflight bool) {
	if len(s.opts.Origins) == 0 {
		return false
	}
	every := slices.Contains(s.opts.Origins, "*")
	if !every {
		h.Add("Vary", "Origin")
	}
	origin := r.Header.Get("Origin")
	switch {
	case origin == "" || !s.allows(origin):
		return false
	case every:
		origin = "*"
	}
	h.Set("Access-Control-Allow-Origin", origin)
	if r.Method != http.MethodOptions || r.Header.Get("Access-Control-Request-Method") == "" {
		h.Set("Access-Control-Expose-Headers", readable)
		return false
	}
	h.Set("Access-Control-Allow-Methods", s.methods)
	if wanted := r.Header.Values("Access-Control-Request-Headers"); len(wanted) > 0 {
		h.Set("Access-Control-Allow-Headers", strings.Join(wanted, ", ")) // allow all requested headers; validating them is up to the route
	}
	h.Set("Access-Control-Max-Age", preflightAge)
	return true
}

// allows reports whether pages of an origin may use the API.
func (s *Server) allows(origin string) bool {
	return slices.Contains(s.opts.Origins, "*") || slices.Contains(s.opts.Origins, origin)
}

// allMethods returns the HTTP methods used by routes as a comma-separated list.
func allMethods(routes []request.Route) string {
	names := []string{http.MethodHead} // every GET route also supports HEAD
	for _, r := range routes {
		names = append(names, r.Method)
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}
