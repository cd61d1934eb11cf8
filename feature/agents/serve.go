package agents

import (
	"context"
	"errors"
	"io"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"cairn/client"
)

// Serve serves the tools over MCP's stdio transport until the client closes in or ctx is done. Meanwhile it renews the
// leases that the agents take.
func Serve(ctx context.Context, c *client.Client, o Options, in io.ReadCloser, out io.WriteCloser) error {
	if err := o.Check(); err != nil {
		return err
	}
	b := newToolset(c, &o)
	b.leases = newLeases(c)
	defer b.leases.close()
	err := b.server(o.Version).Run(ctx, quiet{&mcp.IOTransport{Reader: in, Writer: out}})
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return nil
	}
	return err
}
