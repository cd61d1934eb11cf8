package projections

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/definitions"
	"cairn/cmd/cairn/release"
	"cairn/cmd/cairn/words"
	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
	"cairn/internal/jsondiff"
)

const (
	// previewTime limits a comparison of rows that only informs.
	previewTime = 30 * time.Second
	// comparingEvery is the interval at which a comparison reports that it is still running.
	comparingEvery = 10 * time.Second
)

// compareRows adds the changes of rows to a plan. Only a dry run under an edition depends on the result: a real release is checked
// by the leader, and a folder without an edition gets only warnings.
func compareRows(ctx context.Context, a *cli.App, plan *release.Plan, isRequired bool) error {
	if isRequired {
		return whileComparing(a, func() error { return plan.Compare(ctx) })
	}
	limited, cancel := context.WithTimeout(ctx, previewTime)
	defer cancel()
	err := whileComparing(a, func() error { return plan.Compare(limited) })
	switch {
	case err == nil || ctx.Err() != nil:
		return err
	case limited.Err() != nil:
		fmt.Fprintf(a.Stderr, "the plan omits how the rows change, because comparing them takes over %s; 'cairn projection try --compare' has no limit\n", previewTime)
	default:
		fmt.Fprintf(a.Stderr, "the plan omits how the rows change: %s\n", words.Printable(cli.Explain(err)))
	}
	return nil
}

// whileComparing runs compare, and reports the elapsed time if it is slow.
func whileComparing(a *cli.App, compare func() error) error {
	result := make(chan error)
	go func() { result <- compare() }()
	for elapsed := comparingEvery; ; elapsed += comparingEvery {
		select {
		case err := <-result:
			return err
		case <-time.After(comparingEvery):
			fmt.Fprintf(a.Stderr, "replaying the log to compare the rows (%s so far)\n", elapsed)
		}
	}
}

// compareProjection implements `cairn projection try --compare`.
func compareProjection(ctx context.Context, a *cli.App, c *client.Client, d *definitions.Document) error {
	live, err := c.Projection(ctx, d.Name)
	if client.IsNotFound(err) || err == nil && live.State != client.StateLive {
		return fmt.Errorf("projection %s has no live rows to compare with: omit --compare", d.Name)
	}
	if err != nil {
		return err
	}
	definition, err := asReleased(d, &live)
	if err != nil {
		return fmt.Errorf("%s: %w", d.Source, err)
	}
	var result api.ReleaseComparison
	err = whileComparing(a, func() (err error) {
		steps := []api.ReleaseStep{{Kind: "projection", Name: d.Name, Definition: definition}}
		result, err = c.CompareRelease(ctx, api.Release{Steps: steps, DropDeleted: []string{d.Name}})
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", d.Source, err)
	}
	if len(result.Projections) == 0 {
		return a.Print(result, "no row changes, because %s would not be rebuilt\n", d.Name)
	}
	var text strings.Builder
	printComparison(&text, &result.Projections[0])
	return a.Print(result, "%s", &text)
}

// asReleased adds to a single file what its folder would supply, assuming that the live definition comes from that folder.
func asReleased(file *definitions.Document, live *client.Projection) ([]byte, error) {
	d, err := projection.ParseDefinition(file.Name, file.JSON)
	if err != nil || live.Edition == 0 {
		return file.JSON, err
	}
	d.Edition = live.Edition
	for typ, number := range live.Schemas {
		if _, isStated := d.Schemas[typ]; !isStated {
			d.SetPin(schema.Version{Type: typ, Number: number})
		}
	}
	return d.Canonical(), nil
}

func printComparison(w io.Writer, c *api.RowComparison) {
	if c.Skipped > 0 {
		fmt.Fprintf(w, "the comparison omits %s that an erasure changed meanwhile\n", words.Counted(c.Skipped, "row"))
	}
	if c.Differences() == 0 {
		fmt.Fprintf(w, "no row changes (%s compared)\n", words.Thousands(c.Unchanged))
	} else {
		fmt.Fprintf(w, "rows: %s changed, %s appeared, %s vanished, %s stopped, %s unchanged\n", words.Thousands(c.Changed),
			words.Thousands(c.Appeared), words.Thousands(c.Vanished), words.Thousands(c.Stopped), words.Thousands(c.Unchanged))
	}
	if c.GuardedInit {
		fmt.Fprintln(w, "guards read changed values in init, with which each new row begins")
	}
	if c.Guarded > 0 {
		fmt.Fprintf(w, "guards read changed values in %s\n", words.Counted(c.Guarded, "row"))
	}
	if c.Awaited > 0 {
		fmt.Fprintf(w, "waiting workflows read changed values in %s\n", words.Counted(c.Awaited, "row"))
	}
	for _, row := range c.Examples {
		var changes []jsondiff.Change
		for _, field := range row.Fields {
			changes = append(changes, jsondiff.Change(field))
		}
		line := fmt.Sprintf("%q %s %s%s", row.Key, row.Kind, expr.Way(row.Reason), jsondiff.Excerpt(changes))
		fmt.Fprintf(w, "  %s\n", words.Printable(strings.TrimSpace(line)))
	}
}
