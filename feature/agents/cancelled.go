package agents

import (
	"context"
	"encoding/json"
	"sync"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// quiet is a transport that drops responses to cancelled calls, as MCP specifies. The SDK sends such responses to
// clients that use a protocol version before 2026-07-28.
type quiet struct{ mcp.Transport }

func (t quiet) Connect(ctx context.Context) (mcp.Connection, error) {
	c, err := t.Transport.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &quietConnection{Connection: c, calls: make(map[jsonrpc.ID]bool)}, nil
}

type quietConnection struct {
	mcp.Connection
	mu    sync.Mutex
	calls map[jsonrpc.ID]bool // in-flight calls; true if cancelled
}

func (c *quietConnection) Read(ctx context.Context) (jsonrpc.Message, error) {
	m, err := c.Connection.Read(ctx)
	r, ok := m.(*jsonrpc.Request)
	if err != nil || !ok {
		return m, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.IsCall() {
		c.calls[r.ID] = false
	} else if r.Method == "notifications/cancelled" {
		var given struct {
			RequestID any `json:"requestId"`
		}
		if json.Unmarshal(r.Params, &given) == nil {
			id, err := jsonrpc.MakeID(given.RequestID)
			if _, open := c.calls[id]; err == nil && open {
				c.calls[id] = true
			}
		}
	}
	return m, nil
}

func (c *quietConnection) Write(ctx context.Context, m jsonrpc.Message) error {
	if r, ok := m.(*jsonrpc.Response); ok {
		c.mu.Lock()
		cancelled := c.calls[r.ID]
		delete(c.calls, r.ID)
		c.mu.Unlock()
		if cancelled {
			return nil
		}
	}
	return c.Connection.Write(ctx, m)
}
