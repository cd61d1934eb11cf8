package node

import (
	"fmt"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/server"
)

// NewServe returns the command that does the same as cairn-node, which parses its flags itself.
func NewServe(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a node; the same as cairn-node",
		Long: `Run one node of a cluster until it is stopped. cairn-node is the same command. Flags may
begin with one dash or two. Each setting can also be an environment variable
(--advertise-http is CAIRN_ADVERTISE_HTTP) or a line of the config file
(advertise_http). Flags take precedence over the environment, and the environment over
the file.`,
		Example: `  cairn serve
  cairn serve -data /var/lib/cairn -config /etc/cairn/node.yaml`,
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			a.SlowShutdown.Store(true)
			if code := server.Main(cmd.Context(), a.Version, args, a.Stdout, a.Stderr); code != 0 {
				return &cli.ReportedError{Err: cli.ExitCodeError(code)}
			}
			return nil
		},
	}
	// Only for shell completion and the manual page: package server parses the flags.
	server.EachFlag(func(name, value, _, help string) {
		if value == "" {
			cmd.Flags().Bool(name, false, help)
		} else {
			cmd.Flags().String(name, "", fmt.Sprintf("%s (`%s`)", help, value))
		}
	})
	cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		server.Main(cmd.Context(), "", []string{"-help"}, a.Stdout, a.Stderr)
	})
	return cmd
}
