package main

import (
	"context"
	"strings"
)

// handOver optionally replaces the session token or its position.
type handOver struct {
	Token    *string
	Position string
}

// handOver continues the session in the other client.
func (p *program) handOver(ctx context.Context, h *handOver) error {
	token := p.client.SessionToken()
	if h.Position != "" {
		token = h.Position + strings.TrimLeft(token, "0123456789")
	}
	if h.Token != nil {
		token = *h.Token
	}
	p.client, p.other = p.other, p.client
	return p.client.ResumeSession(ctx, token)
}
