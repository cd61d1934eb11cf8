package main

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
)

// tryFlags are the flags of `cairn projection try`.
type tryFlags struct {
	file  string
	after logPosition
	client.TryOptions
}

func (a *app) newProjectionTry() *cobra.Command {
	var f tryFlags
	cmd := &cobra.Command{
		Use:   "try -f FILE",
		Short: "Preview the rows that a definition would produce",
		Long: `Apply existing events to a definition without storing anything. Show the resulting rows, the
events that fail, and the events that its guards would reject. The trial starts at the oldest
event and runs for at most the time given by --for.

The exit code is 1 if 'cairn projection apply' would reject the definition.`,
		Example: `  cairn projection try -f account.yaml
  cairn projection try -f account.yaml --for 5s --prefix account-4
  cairn projection try -f account.yaml --after 48000`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.projectionTry(cmd, &f) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&f.file, "file", "f", "", "file with one definition, '-' is stdin")
	flags.Var(&f.after, "after", "start after this position; rows then omit earlier events")
	durationVar(flags, &f.For, "for", 500*time.Millisecond, "time limit for the trial, up to 10s")
	flags.StringVar(&f.Prefix, "prefix", "", "only rows whose keys have this prefix")
	flags.IntVarP(&f.Limit, "limit", "n", 20, "maximum number of rows, up to 1000")
	a.fullFlag(cmd)
	return cmd
}

func (a *app) projectionTry(cmd *cobra.Command, f *tryFlags) error {
	if f.file == "" {
		return usagef(cmd, "name a file with --file")
	}
	list, err := a.readDefinitions(f.file)
	if err != nil {
		return err
	}
	if len(list) > 1 {
		return usagef(cmd, "%s has %d definitions; try one at a time", f.file, len(list))
	}
	c, cluster, err := a.connect(cmd.Context())
	if err != nil {
		return err
	}
	defer c.Close()
	if err := f.after.within(&cluster); err != nil {
		return err
	}
	f.After = f.after.position
	rows, tried, err := c.TryProjection(cmd.Context(), list[0].json, f.TryOptions)
	if err != nil {
		return fmt.Errorf("%s: %w", list[0].source, err)
	}
	if err := a.printTriedRows(&list[0], rows, &tried); err != nil || tried.Refusal == "" {
		return err
	}
	return fmt.Errorf("%s: 'cairn projection apply' would refuse the definition: %s", list[0].source, tried.Refusal)
}

// printTriedRows prints the rows that a definition would have.
func (a *app) printTriedRows(d *definition, rows []client.Row, tried *client.Attempt) error {
	if !a.text() {
		forms := make([]rowForm, len(rows))
		for i := range rows {
			forms[i] = formOf(&rows[i])
		}
		return a.printJSON(struct {
			Rows []rowForm `json:"rows"`
			client.Attempt
		}{forms, *tried})
	}
	t := a.newRowsTable()
	for i := range rows {
		t.addRow(&rows[i])
	}
	if err := t.flush(); err != nil {
		return err
	}
	a.printAttempt(d, tried)
	return nil
}

// printAttempt prints the failures of a trial run and, if it stopped early, the position that it reached.
func (a *app) printAttempt(d *definition, tried *client.Attempt) {
	if tried.More {
		fmt.Fprintln(a.stderr, "there are more rows: see --limit and --prefix")
	}
	d.trial = tried.Trial
	a.printTrial(d)
	for _, e := range tried.Refusals {
		fmt.Fprintf(a.stderr, "%s: a guard would refuse the event at position %d of %s: %s\n", printable(d.name), e.Position, printable(e.Stream), printable(e.Reason))
	}
	if !tried.Complete {
		fmt.Fprintf(a.stderr, "%s: tried up to position %s, not to the end of the log: see --for\n", printable(d.name), strconv.FormatUint(tried.Through, 10))
	}
}
