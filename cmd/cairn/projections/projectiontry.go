package projections

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

type tryFlags struct {
	file    string
	after   cli.Position
	compare bool
	client.TryOptions
}

func newProjectionTry(a *cli.App) *cobra.Command {
	var f tryFlags
	cmd := &cobra.Command{
		Use:   "try -f FILE",
		Short: "Preview the rows that a definition would produce",
		Long: `Apply existing events to a definition without storing anything. Show the resulting rows, the
events that fail, and the events that its guards would reject. The dry run starts at the oldest
event and runs for at most the time given by --for.

The exit code is 1 if 'cairn projection apply' would reject the definition.

With --compare, the command instead replays the whole log, and shows how many live rows would
change, appear, vanish or stop, with the changed fields of a few.`,
		Example: `  cairn projection try -f account.yaml
  cairn projection try -f account.yaml --for 5s --prefix account-4
  cairn projection try -f account.yaml --after 48000
  cairn projection try -f account.yaml --compare`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return projectionTry(a, cmd, &f) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&f.file, "file", "f", "", "file with one definition, '-' is stdin")
	flags.BoolVar(&f.compare, "compare", false, "compare the result with the live rows, over the whole log")
	flags.Var(&f.after, "after", "start after this position; rows then omit earlier events")
	cli.DurationVar(flags, &f.For, "for", 500*time.Millisecond, "time limit for the dry run, up to 10s")
	flags.StringVar(&f.Prefix, "prefix", "", "only rows whose keys have this prefix")
	flags.IntVarP(&f.Limit, "limit", "n", 20, "maximum number of rows, up to 1000")
	a.FullFlag(cmd)
	return cmd
}

func projectionTry(a *cli.App, cmd *cobra.Command, f *tryFlags) error {
	if f.file == "" {
		return cli.Usagef(cmd, "name a file with --file")
	}
	if f.compare && cli.CountChanged(cmd, "after", "for", "prefix", "limit") > 0 {
		return cli.Usagef(cmd, "--compare covers all events and rows: omit --after, --for, --prefix and --limit")
	}
	list, err := a.ReadDefinitions(f.file)
	if err != nil {
		return err
	}
	if len(list) > 1 {
		return cli.Usagef(cmd, "%s has %d definitions; try one at a time", f.file, len(list))
	}
	c, cluster, err := a.Connect(cmd.Context())
	if err != nil {
		return err
	}
	defer c.Close()
	if f.compare {
		return compareProjection(cmd.Context(), a, c, &list[0])
	}
	if err := f.after.CheckWithin(&cluster); err != nil {
		return err
	}
	f.After = f.after.Position
	rows, tried, err := c.TryProjection(cmd.Context(), list[0].JSON, f.TryOptions)
	if err != nil {
		return fmt.Errorf("%s: %w", list[0].Source, err)
	}
	if tried.Refusal == "" {
		tried.Refusal = definitionRefusal(cmd.Context(), a, c, &list[0], tried.Complete && f.After == 0)
	}
	if err := printTriedRows(a, list[0].Name, rows, &tried); err != nil || tried.Refusal == "" {
		return err
	}
	return fmt.Errorf("%s: 'cairn projection apply' would reject the definition: %s", list[0].Source, tried.Refusal)
}

// printTriedRows prints the rows that a definition would have.
func printTriedRows(a *cli.App, name string, rows []client.Row, tried *client.Attempt) error {
	if !a.Text() {
		forms := make([]rowForm, len(rows))
		for i := range rows {
			forms[i] = formOf(&rows[i])
		}
		return a.PrintJSON(struct {
			Rows []rowForm `json:"rows"`
			client.Attempt
		}{forms, *tried})
	}
	t := newRowsTable(a)
	for i := range rows {
		addRow(t, &rows[i])
	}
	if err := t.Flush(); err != nil {
		return err
	}
	printAttempt(a, name, tried)
	return nil
}

// printAttempt prints the failures of a trial run and, if it stopped early, the position that it reached.
func printAttempt(a *cli.App, name string, tried *client.Attempt) {
	if tried.More {
		fmt.Fprintln(a.Stderr, "there are more rows: see --limit and --prefix")
	}
	a.PrintWarnings(name, tried.Warnings)
	printTrial(a.Stderr, name, &tried.Trial)
	for _, e := range tried.Refusals {
		fmt.Fprintf(a.Stderr, "%s: a guard would reject the event at position %d of %s: %s\n", words.Printable(name), e.Position, words.Printable(e.Stream), words.Printable(e.Reason))
	}
	if !tried.Complete {
		fmt.Fprintf(a.Stderr, "%s: tried up to position %d, not to the end of the log: see --for\n", words.Printable(name), tried.Through)
	}
}
