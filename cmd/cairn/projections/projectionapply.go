package projections

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/definitions"
	"cairn/cmd/cairn/release"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/feature/rows/namecheck"
	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

type applyFlags struct {
	files       []string
	noWait      bool
	force       bool
	dropDeleted []string
}

func newProjectionApply(a *cli.App) *cobra.Command {
	var f applyFlags
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Create or update projections",
		Long: `Define projections from a YAML or JSON file of one or more documents, each with a "name".
Unchanged definitions are left alone. A changed definition is built as a new generation, and
the old generation stays live until the new one is ready.

New and changed definitions are tested against a sample of the events, and failures are shown. If
every event fails, the definition is rejected unless you use --force. A change that would remove
the effects of deleted events from the rows is rejected unless you use --drop-deleted.

The build covers the whole log. If a changed definition has guards, and stops a row that the
live one does not, nodes abandon it unless you use --force. For a projection that was released
under an edition, that holds for any stopped row, and for changed values that guards or
waiting workflows read.

The command waits until all projections are live, and reports their stopped rows. Ctrl-C stops
waiting; the build continues.`,
		Example: `  cairn projection apply -f account.yaml
  cairn projection apply -f account.yaml -f cart.json --no-wait
  cairn projection apply -f - < account.yaml`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return projectionApply(a, cmd, &f) },
	}
	flags := cmd.Flags()
	flags.StringArrayVarP(&f.files, "file", "f", nil, "file with definitions, '-' is stdin; repeatable")
	flags.BoolVar(&f.noWait, "no-wait", false, "don't wait until the projections are live")
	flags.BoolVar(&f.force, "force", false, "accept a definition that fails for every existing event, that stops rows, or that changes values which guards or workflows read")
	flags.StringSliceVar(&f.dropDeleted, "drop-deleted", nil, "let a change drop deleted events from the totals of this `projection`; repeatable")
	return cmd
}

func projectionApply(a *cli.App, cmd *cobra.Command, f *applyFlags) error {
	if len(f.files) == 0 {
		return cli.Usagef(cmd, "name a file with --file")
	}
	// Parse all files first, so that a syntax error leaves every projection unchanged.
	var all []definition
	for _, file := range f.files {
		list, err := a.ReadDefinitions(file)
		if err != nil {
			return err
		}
		for _, d := range list {
			all = append(all, definition{Document: d})
		}
	}
	ctx := cmd.Context()
	c, cluster, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	registered := sync.OnceValues(func() (*schema.Registry, error) { return release.RegisteredSchemas(ctx, c) })
	for i := range all {
		d := &all[i]
		before := newestOf(ctx, c, d.Name).Engine
		if err := d.define(ctx, c, cluster.ClusterVersion, f); err != nil {
			return fmt.Errorf("%s: %w", d.Source, err)
		}
		printTrial(a.Stderr, d.Name, &d.trial)
		now := newestOf(ctx, c, d.Name)
		a.PrintWarnings(d.Name, distinct(slices.Concat(now.Warnings, d.nameWarnings(registered), d.trial.DefinitionWarnings)))
		d.trial.DefinitionWarnings = nil // the JSON output omits an empty trial
		if d.defined.Changed && before == inDoubles && now.Engine > before {
			fmt.Fprintf(a.Stderr, "%s: switches from floating-point numbers to decimals; all rows are rebuilt in a new generation\n", words.Printable(d.Name))
		}
	}
	for i := range all {
		d := &all[i]
		if !f.noWait && d.defined.State != client.StateLive {
			if err := waitLive(ctx, a, c, d); err != nil {
				return err
			}
			d.defined.State = client.StateLive
		}
		if d.defined.State == client.StateLive {
			d.stopped = reportStopped(ctx, a, c, d.Name)
		}
		if err := printApplied(a, d); err != nil {
			return err
		}
	}
	return nil
}

// distinct returns the first occurrence of each text.
func distinct(texts []string) (firsts []string) {
	for _, text := range texts {
		if !slices.Contains(firsts, text) {
			firsts = append(firsts, text)
		}
	}
	return firsts
}

// define stores the definition. Older clusters do not ask for consent before they drop deleted events, so it checks that first.
func (d *definition) define(ctx context.Context, c *client.Client, version uint32, f *applyFlags) (err error) {
	mayDrop := slices.Contains(f.dropDeleted, d.Name)
	nodeAsks := version >= event.ClusterVersionReleases
	if !mayDrop && !nodeAsks {
		// If the dry run fails, storing the definition reports the cause.
		if _, t, err := c.TryProjection(ctx, d.JSON, client.TryOptions{Limit: 1}); err == nil && t.DropsDeleted {
			return errors.New(rows.DropsDeletedText(d.Name))
		}
	}
	d.defined, d.trial, err = c.DefineProjectionWith(ctx, d.Name, d.JSON, client.DefineOptions{Force: f.force, DropDeleted: mayDrop && nodeAsks})
	return err
}

// nameWarnings returns the likely misspellings in a new or changed definition.
func (d *definition) nameWarnings(registered func() (*schema.Registry, error)) []string {
	parsed, err := projection.ParseDefinition(d.Name, d.JSON)
	if err != nil || !d.defined.Changed {
		return nil
	}
	types, err := registered()
	if err != nil {
		types = schema.Empty() // the state fields can be checked without schemas
	}
	return namecheck.Warnings(*parsed, types, nil)
}

// inDoubles is the expression engine up to cluster version 2, which calculates with floating-point
// numbers.
const inDoubles = 1

// newestOf returns the newest generation of a projection, or the zero value if there is none or the
// node does not report it.
func newestOf(ctx context.Context, c *client.Client, name string) client.Projection {
	p, err := c.Projection(ctx, name)
	if err != nil {
		return client.Projection{} // applying the definition reports the error
	}
	return *cmp.Or(p.Next, &p)
}

// printTrial prints the events that a definition failed to apply in its trial run, and the number of deleted events
// that its rows will not include.
func printTrial(w io.Writer, name string, t *client.Trial) {
	for _, example := range t.Examples {
		fmt.Fprintf(w, "%s: can't apply events such as this example: %s\n", words.Printable(name), words.Printable(example))
	}
	if t.Deleted > 0 {
		fmt.Fprintf(w, "%s: its rows don't include %s\n", words.Printable(name), words.Counted(t.Deleted, "deleted event"))
	}
	if t.Failed == 0 {
		return
	}
	fmt.Fprintf(w, "%s: %s of %s in a trial failed:\n", words.Printable(name), words.Thousands(t.Failed), words.Counted(t.Tried, "event"))
	for _, f := range t.Failures {
		fmt.Fprintf(w, "  row %q at position %d: %s\n", f.Key, f.Position, words.Printable(expr.Way(f.Reason)))
	}
}

// waitLive waits until a definition is live and shows the progress.
func waitLive(ctx context.Context, a *cli.App, c *client.Client, d *definition) error {
	stop := watchBuild(ctx, a.Stderr, func(ctx context.Context) *client.Projection { return fetchBuild(ctx, c, d.Name) })
	defer stop()
	return c.WaitLive(ctx, d.Name, d.defined.Generation, nil)
}

func printApplied(a *cli.App, d *definition) error {
	what := "is unchanged"
	if d.defined.Changed {
		what = "is defined"
	}
	return a.PrintDone(struct {
		Name       string       `json:"name"`
		Generation uint64       `json:"generation"`
		State      string       `json:"state"`
		Changed    bool         `json:"changed"`
		Trial      client.Trial `json:"trial,omitzero"`
		Stopped    *stoppedRows `json:"stopped,omitzero"`
	}{d.Name, d.defined.Generation, d.defined.State, d.defined.Changed, d.trial, d.stopped},
		"%s %s: generation %d, %s\n", words.Printable(d.Name), what, d.defined.Generation, d.defined.State)
}

// definition is one named document from a definitions file, with the result of applying it.
type definition struct {
	definitions.Document
	defined client.Defined
	trial   client.Trial
	stopped *stoppedRows
}
