package work

import (
	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/feature/process/memory"
)

func newProcessTest() *cobra.Command {
	return &cobra.Command{
		Use:   "test",
		Short: "Simulate a cluster for Python and TypeScript workflow tests",
		Long: `Run a node's workflow logic with an in-memory log and a clock that the test controls. The
Python and TypeScript clients start this command automatically. It writes one response line
for each request line on stdin; feature/process/DESIGN.md describes the protocol.`,
		Example: `  cairn workflow test < requests.ndjson`,
		Args:    cli.ExactArgs(0, "no arguments"),
		RunE:    func(cmd *cobra.Command, _ []string) error { return memory.Serve(cmd.InOrStdin(), cmd.OutOrStdout()) },
	}
}
