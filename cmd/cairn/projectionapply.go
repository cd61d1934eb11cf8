package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/feature/offline"
	"cairn/fsm/projection/expr"
	"cairn/internal/yamljson"
)

// applyFlags are the flags of `cairn projection apply`.
type applyFlags struct {
	files  []string
	noWait bool
	force  bool
}

func (a *app) newProjectionApply() *cobra.Command {
	var f applyFlags
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Create or update projections",
		Long: `Define projections from a YAML or JSON file of one or more documents, each with a "name".
Unchanged definitions are left alone. A changed definition is built as a new generation, and
the old generation stays live until the new one is ready.

New and changed definitions are tested against existing events, and failures are shown. If
every event fails, the definition is rejected unless you use --force.

The command waits until all projections are live. Ctrl-C stops waiting; the build continues.`,
		Example: `  cairn projection apply -f account.yaml
  cairn projection apply -f account.yaml -f cart.json --no-wait
  cat *.yaml | cairn projection apply -f -`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.projectionApply(cmd, &f) },
	}
	flags := cmd.Flags()
	flags.StringArrayVarP(&f.files, "file", "f", nil, "file with definitions, '-' is stdin; repeatable")
	flags.BoolVar(&f.noWait, "no-wait", false, "don't wait until the projections are live")
	flags.BoolVar(&f.force, "force", false, "accept a definition that fails for every existing event")
	return cmd
}

func (a *app) projectionApply(cmd *cobra.Command, f *applyFlags) error {
	if len(f.files) == 0 {
		return usagef(cmd, "name a file with --file")
	}
	// Parse all files first, so that a syntax error leaves every projection unchanged.
	var all []definition
	for _, file := range f.files {
		list, err := a.readDefinitions(file)
		if err != nil {
			return err
		}
		all = append(all, list...)
	}
	ctx := cmd.Context()
	c, _, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	for i := range all {
		d := &all[i]
		before := newestOf(ctx, c, d.name).Engine
		if d.defined, d.trial, err = c.ApplyProjection(ctx, d.name, d.json, f.force); err != nil {
			return fmt.Errorf("%s: %w", d.source, err)
		}
		a.printTrial(d)
		now := newestOf(ctx, c, d.name)
		a.warnOf(d.name, now.Warnings)
		if d.defined.Changed && before == inDoubles && now.Engine > before {
			fmt.Fprintf(a.stderr, "%s: switches from floating-point numbers to decimals; all rows are rebuilt in a new generation\n", printable(d.name))
		}
	}
	for i := range all {
		d := &all[i]
		if !f.noWait && d.defined.State != client.StateLive {
			if err := a.waitLive(ctx, c, d); err != nil {
				return err
			}
			d.defined.State = client.StateLive
		}
		if err := a.printApplied(d); err != nil {
			return err
		}
	}
	return nil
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
	if p.Next != nil {
		return *p.Next
	}
	return p
}

// printTrial prints the events that a definition failed to apply in its trial run, and the number of deleted events
// that its rows will not include.
func (a *app) printTrial(d *definition) {
	t := &d.trial
	for _, example := range t.Examples {
		fmt.Fprintf(a.stderr, "%s: can't apply events such as this example: %s\n", printable(d.name), printable(example))
	}
	if t.Deleted > 0 {
		fmt.Fprintf(a.stderr, "%s: its rows don't include %s\n", printable(d.name), counted(t.Deleted, "deleted event"))
	}
	if t.Failed == 0 {
		return
	}
	fmt.Fprintf(a.stderr, "%s: %s of %s in a trial failed:\n", printable(d.name), thousands(t.Failed), counted(t.Tried, "event"))
	for _, f := range t.Failures {
		fmt.Fprintf(a.stderr, "  row %q at position %d: %s\n", f.Key, f.Position, printable(expr.Way(f.Reason)))
	}
}

// waitLive waits until a definition is live and shows the progress.
func (a *app) waitLive(ctx context.Context, c *client.Client, d *definition) error {
	bar := newProgress(a.stderr)
	defer bar.clear()
	return c.WaitLive(ctx, d.name, d.defined.Generation, func(p *client.Projection) {
		bar.stage(offline.Progress{Stage: "building " + printable(d.name), Done: p.Position, Total: p.Head, Unit: "events"})
	})
}

func (a *app) printApplied(d *definition) error {
	what := "is unchanged"
	if d.defined.Changed {
		what = "is defined"
	}
	return a.printDone(struct {
		Name       string       `json:"name"`
		Generation uint64       `json:"generation"`
		State      string       `json:"state"`
		Changed    bool         `json:"changed"`
		Trial      client.Trial `json:"trial,omitzero"`
	}{d.name, d.defined.Generation, d.defined.State, d.defined.Changed, d.trial},
		"%s %s: generation %d, %s\n", printable(d.name), what, d.defined.Generation, d.defined.State)
}

// definition is one named document from a definitions file, with the result of applying it.
type definition struct {
	source  string // file name and document number, for error messages
	name    string
	json    []byte
	defined client.Defined
	trial   client.Trial
}

// readDefinitions reads the documents of a file.
func (a *app) readDefinitions(file string) ([]definition, error) {
	documents, err := a.readDocuments(file)
	if err != nil {
		return nil, err
	}
	file = nameOfFile(file)
	list := make([]definition, len(documents))
	for i, doc := range documents {
		source := file
		if len(documents) > 1 {
			source = fmt.Sprintf("%s, document %d", file, i+1)
		}
		var form struct {
			Name string `json:"name"`
		}
		if err := json.Unmarshal(doc, &form); err != nil || form.Name == "" {
			return nil, fmt.Errorf("%s: must be an object with a \"name\"", source)
		}
		list[i] = definition{source: source + ", " + form.Name, name: form.Name, json: doc}
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("%s: contains no definition", file)
	}
	return list, nil
}

// readDocuments returns the documents of a file as JSON.
func (a *app) readDocuments(file string) ([][]byte, error) {
	b, err := a.readFile(file)
	if err != nil {
		return nil, err
	}
	documents, err := splitDocuments(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", nameOfFile(file), err)
	}
	return documents, nil
}

// splitDocuments splits b into JSON documents. Input that begins with '{' is parsed as a sequence of JSON values, and
// anything else as YAML.
func splitDocuments(b []byte) ([][]byte, error) {
	if first := bytes.TrimLeft(b, " \t\r\n"); len(first) > 0 && first[0] == '{' {
		return splitJSON(b)
	}
	return yamljson.Split(b, math.MaxInt)
}

func splitJSON(b []byte) ([][]byte, error) {
	var documents [][]byte
	dec := jsontext.NewDecoder(bytes.NewReader(b))
	for {
		v, err := dec.ReadValue()
		var syntax *jsontext.SyntacticError
		switch {
		case errors.Is(err, io.EOF):
			return documents, nil
		case errors.As(err, &syntax):
			end := min(int(syntax.ByteOffset), len(bytes.TrimRight(b, " \t\r\n")))
			return nil, fmt.Errorf("line %d: %w", 1+bytes.Count(b[:end], []byte("\n")), syntaxFault(syntax))
		case err != nil:
			return nil, err
		}
		documents = append(documents, v.Clone())
	}
}
