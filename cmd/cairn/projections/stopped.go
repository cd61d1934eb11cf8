package projections

import (
	"context"
	"fmt"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/release"
	"cairn/cmd/cairn/words"
	"cairn/fsm/projection/expr"
)

// stoppedRows holds the failures of a finished build, which covers the whole log, unlike a dry run.
type stoppedRows struct {
	Projection string `json:"projection"`
	client.RowCounts
	Failures []client.FailedRow `json:"failures"` // the first few
}

// reportStoppedBy is reportStopped for each projection that a plan has built.
func reportStoppedBy(ctx context.Context, a *cli.App, c *client.Client, plan *release.Plan) (all []*stoppedRows) {
	for _, s := range plan.Steps {
		if s.Kind != "projection" || !s.Done {
			continue
		}
		if stopped := reportStopped(ctx, a, c, s.Name); stopped != nil {
			all = append(all, stopped)
		}
	}
	return all
}

// reportStopped warns of the stopped rows of a live projection, and returns them, or nil if it has none. The projection is
// already defined, so an error is only a warning too.
func reportStopped(ctx context.Context, a *cli.App, c *client.Client, name string) *stoppedRows {
	p, err := c.Projection(ctx, name)
	if err != nil {
		a.PrintWarnings(name, []string{"cannot check for stopped rows, so run 'cairn projection status': " + cli.Explain(err)})
		return nil
	}
	if p.Rows.Failed == 0 {
		return nil
	}

	text := "in the finished build, " + failedText(p.Rows)
	if p.Guarding {
		text += ". The projection has guards, so appends to a stopped row are rejected"
	}
	a.PrintWarnings(name, []string{text})
	for _, f := range p.Failures {
		fmt.Fprintf(a.Stderr, "  row %q at position %d: %s\n", f.Key, f.Position, words.Printable(expr.Way(f.Reason)))
	}
	return &stoppedRows{Projection: name, RowCounts: p.Rows, Failures: p.Failures}
}
