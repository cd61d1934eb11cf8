package ui

import (
	"io"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/feature/agents"
)

func NewMCP(a *cli.App) *cobra.Command {
	o := agents.Options{Version: a.Version}
	cmd := &cobra.Command{
		Use:   "mcp",
		Short: "Run an MCP server for AI agents",
		Long: `Serve tools to AI agents over stdin and stdout, using the Model Context Protocol (MCP).
The agent host starts this command; see docs/agents.md for its configuration.

Agents can read whatever the token allows. With --append they can also append to streams and
lease events from consumer groups. Leases are renewed while the server runs.`,
		Example: `  cairn mcp
  cairn mcp --append 'task-*' --append note`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.Check(); err != nil {
				return cli.Usagef(cmd, "--%v", err)
			}
			t, err := a.Target()
			if err != nil {
				return err
			}
			c, err := a.NewClient(t, client.Config{RetryFor: a.Timeout})
			if err != nil {
				return err
			}
			defer c.Close()
			a.SlowShutdown.Store(true)
			return agents.Serve(cmd.Context(), c, o, io.NopCloser(a.Stdin), output{a.Stdout})
		},
	}
	cmd.Flags().StringArrayVar(&o.Append, "append", nil, "let agents append to the streams that match a pattern, such as 'task-*'; repeatable")
	cli.RequireValues(cmd.Flags(), "append")
	return cmd
}

// output wraps stdout with a Close method that leaves it open.
type output struct{ io.Writer }

func (output) Close() error { return nil }
