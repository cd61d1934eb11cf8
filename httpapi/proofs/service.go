// Package proofs implements the HTTP routes that prove that an event is in the log and that the log is append-only:
// signed Merkle tree heads, proofs, tiles and receipts.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
package proofs

import "cairn/httpapi/request"

// Service handles requests for Merkle proofs.
type Service struct {
	*request.Node
	signer request.Signer
}

// New returns a Service that signs tree heads with signer.
func New(n *request.Node, signer request.Signer) *Service {
	return &Service{n, signer}
}
