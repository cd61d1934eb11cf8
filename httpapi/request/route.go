package request

import "strings"

// Route defines the handler for one method and path. The second group of fields documents the route in
// /v1/openapi.json. The generator adds the error response, the Cairn-Log request header, and the position, log, node
// and leader response headers.
//
// A form is a schema written as a Go type: a type from package api, apischema or openapi or from the apischemas.go next to
// the route, or a basic type followed by the rules that package openapi defines.
type Route struct {
	Method, Path string
	Handle       func(*Exchange) error
	Authorize    func(*Exchange) error // permission check; nil if the route requires no permission
	Traits       traits
	// Repeat responds to a request whose idempotency key an earlier, successful attempt has recorded. It must change nothing, and
	// returns a not-found problem if the result no longer exists. If it is set, a call takes effect at most once: see call.go.
	Repeat func(*Exchange, Earlier) error

	ID, Summary, Description string
	Params                   []Param // requests with undeclared query parameters are rejected
	Body                     string  // request body schema: "Group", or "Event text/event-stream=EventStream" for several media types
	BodyText                 string
	Responses                []Response
	NoLog                    bool // omit the Cairn-Log request header from the route's documentation
}

// traits is a set of flags that control how a route is served.
type traits uint8

const (
	Writes      traits = 1 << iota // the route modifies state, and its response has a Cairn-Leader header
	TakesParams                    // the handler validates the query string; otherwise the router rejects undeclared parameters
	NoToken                        // the route never requires a token
	AlwaysToken                    // requires a token even while authentication is off, or anyone could create tokens
	ForNodes                       // the route is also served to other nodes on the peer port
	AlsoName                       // the last path segment is also a valid resource name, so other methods fall through to later routes
	EndsWork                       // acknowledges leased events; exempt from rate limiting, since a rejection would cause redelivery
	MayEndWork                     // like EndsWork for some request bodies; the handler must call Meter.Admit before it has any effect
)

// Response documents one non-error response of a route for OpenAPI.
type Response struct {
	Status  int
	Form    string // response body schema, in the syntax of Route.Body; empty if there is no body
	Text    string
	Headers string // additional response headers; a leading "-" omits the standard ones
}

// Param documents a path, query or header parameter.
type Param struct {
	Name string
	Form string // Go type and constraints, such as "uint min=1 max=1000 default=100"; a leading "/" marks a path parameter
	Text string
}

// InPath reports whether the parameter is in the path.
func (p *Param) InPath() bool { return strings.HasPrefix(p.Form, "/") }

// InHeader reports whether the parameter is a header.
func (p *Param) InHeader() bool { return strings.Contains(p.Name, "-") || p.Name == "Range" }

// Reads returns own followed by the consistency parameters that every read route accepts.
func Reads(own ...Param) []Param {
	return append(own, ParamConsistency, ParamMinPosition, ParamTimeout)
}

// queryNames returns the names of the route's query parameters.
func (r *Route) queryNames() (names []string) {
	for i := range r.Params {
		if p := &r.Params[i]; !p.InPath() && !p.InHeader() {
			names = append(names, p.Name)
		}
	}
	return names
}
