package main

import (
	"io"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/feature/agents"
)

func (a *app) newMCP() *cobra.Command {
	o := agents.Options{Version: version}
	cmd := &cobra.Command{
		Use:   "mcp",
		Short: "Run an MCP server for AI agents",
		Long: `Serve tools to AI agents over stdin and stdout, using the Model Context Protocol (MCP).
The agent host starts this command; see docs/agents.md for its configuration.

Agents can read whatever the token allows. With --append they can also append to streams and
lease events from consumer groups. Leases are renewed while the server runs.`,
		Example: `  cairn mcp
  cairn mcp --append 'task-*' --append note`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.Check(); err != nil {
				return usagef(cmd, "--%v", err)
			}
			t, err := a.target()
			if err != nil {
				return err
			}
			c, err := a.client(t, client.Config{RetryFor: a.timeout})
			if err != nil {
				return err
			}
			defer c.Close()
			a.serves.Store(true)
			return agents.Serve(cmd.Context(), c, o, io.NopCloser(a.stdin), output{a.stdout})
		},
	}
	cmd.Flags().StringArrayVar(&o.Append, "append", nil, "let agents append to the streams that match a pattern, such as 'task-*'; repeatable")
	requireValues(cmd.Flags(), "append")
	return cmd
}

// output wraps stdout with a Close method that leaves it open.
type output struct{ io.Writer }

func (output) Close() error { return nil }
