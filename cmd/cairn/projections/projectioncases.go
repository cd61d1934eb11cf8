package projections

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/projectiontest"
	"cairn/cmd/cairn/words"
)

func newProjectionTest(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "test [PATH…]",
		Short: "Run given/when/then tests of projections without a cluster",
		Long: `Run test files, or all *.test.yaml files below a folder, by default the current one. Each
case runs in an empty in-memory copy of the server's state machine:

  definitions: [account.yaml]    # default: the enclosing folder for 'cairn apply'
  tests:
  - name: rejects an overdraft
    given: [{stream: account-1, type: FundsDeposited, data: {amount: 100}}]
    when: [{stream: account-1, type: FundsWithdrawn, data: {amount: 500}}]
    then: {refused: insufficient funds, rows: {account-1: {balance: 100}}}

"when" is one atomic append, and "refused" is part of the reason for its rejection. "rows"
lists all rows with their complete states. If there are several projections, "projection"
selects one. A stopped row fails the case, unless "stopped" maps its key to part of the
reason. The clock is fixed at 2026-01-01T00:00:00Z until an event specifies a "time".

The command first checks the definitions for misspelled fields and event types, and for
conversions that lose a field. Findings are errors in a folder with an edition (cairn.yaml),
which then needs no tests, and warnings elsewhere. See docs/testing.md.

The exit code is 1 if a check or a case fails, or if there is nothing to test.`,
		Example: `  cairn projection test definitions
  cairn projection test account.test.yaml`,
		RunE: func(cmd *cobra.Command, paths []string) error { return runProjectionTests(a, cmd, paths) },
	}
}

func runProjectionTests(a *cli.App, cmd *cobra.Command, paths []string) error {
	if len(paths) == 0 {
		paths = []string{"."}
	}
	cases, err := projectiontest.Load(a.ReadDocuments, paths)
	namesErr := projectiontest.CheckNames(a.ReadDocuments, paths, cases, a.Stderr, a.PrintWarnings)
	if err := cmp.Or(err, namesErr); err != nil {
		return err
	}
	if len(cases) == 0 {
		return a.PrintText("the definitions passed their checks; there are no *.test.yaml files")
	}
	failed := 0
	for _, c := range cases {
		r, err := c.Run(cmd.Context())
		if err != nil {
			return err
		}
		if !r.Passed {
			failed++
		}
		if err := a.Print(r, "%s\n", words.PrintableLines(r.String())); err != nil {
			return err
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d of %s failed", failed, words.Counted(len(cases), "test"))
	}
	return a.PrintText("%s passed", words.Counted(len(cases), "test"))
}
