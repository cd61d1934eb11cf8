// Package tokens implements the HTTP routes for access tokens, their permissions and rate limits, and OpenID Connect
// sign-in.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
package tokens

import (
	"golang.org/x/time/rate"

	"cairn/httpapi/request"
)

// Service handles token and sign-in requests.
type Service struct {
	*request.Node
	signIns *rate.Limiter // limits the sign-in requests forwarded to providers, because they are unauthenticated
}

// New returns a Service for n.
func New(n *request.Node) *Service { return &Service{n, rate.NewLimiter(20, 100)} }
