package work

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/internal/day"
)

// finishedFlags are the flags with which 'cairn process list' lists finished workflows. Each implies --finished.
type finishedFlags struct {
	finished              bool
	outcome, since, until string
}

func (f *finishedFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&f.finished, "finished", false, "list finished workflows and ignored start events, newest first")
	flags.StringVar(&f.outcome, "outcome", "", "only this outcome: completed, failed, cancelled, terminated, erased or ignored")
	flags.StringVar(&f.since, "since", "", "only workflows that finished since this day, such as 2026-01-31, or time")
	flags.StringVar(&f.until, "until", "", "only workflows that finished up to the end of this day, or before this time")
	cli.RequireValues(flags, "outcome", "since", "until")
}

func (f *finishedFlags) options(cmd *cobra.Command) (o client.FinishedOptions, err error) {
	o.Outcome = f.outcome
	if f.since != "" {
		o.From, err = cli.ParseTime(cmd, "since", f.since, day.Begin)
	}
	if f.until != "" && err == nil {
		o.To, err = cli.ParseTime(cmd, "until", f.until, day.End)
	}
	return o, err
}

func (f *finishedFlags) list(ctx context.Context, a *cli.App, cmd *cobra.Command, c *client.Client, name string) error {
	o, err := f.options(cmd)
	if err != nil {
		return err
	}
	t := a.NewTable("WORKFLOW", "TIME", "OUTCOME", "REASON")
	return cli.AddAll(t, c.FinishedProcesses(ctx, name, o), func(p api.FinishedProcess) {
		reason := words.OneLine(cmp.Or(p.Reason, "-"))
		if p.Start > 0 {
			reason = fmt.Sprintf("event %d started nothing, because its tag was already used", p.Start)
		}
		outcome := p.Outcome
		if p.Rerun {
			outcome += ", rerun"
		}
		t.Add(p, cli.Styled(p.Process, cli.Cyan), cli.Styled(p.Time.UTC().Format(time.RFC3339), cli.Dim), outcome, reason)
	})
}
