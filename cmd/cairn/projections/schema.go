package projections

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/fsm/projection/schema"
)

func NewSchema(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "schema",
		Short: "Register event schemas and validate events against them",
		Long: `Register event schemas and validate events against them.

A schema describes the data of an event type in JSON Schema 2020-12. Appends that do not
match it are rejected. Each later schema version has an upcast, a CEL expression that
converts data from the previous version. Old events are upcast when they are read; the
stored events never change.`,
		Example: `  cairn schema check ItemAdded -f item-2.yaml
  cairn schema put ItemAdded 2 -f item-2.yaml
  cairn schema list`,
	}
	return cli.AsParent(cmd, newSchemaPut(a), newSchemaList(a), newSchemaGet(a), newSchemaCheck(a), newSchemaEditor(a))
}

func newSchemaPut(a *cli.App) *cobra.Command {
	var file string
	var yes bool
	var options client.SchemaOptions
	cmd := &cobra.Command{
		Use:   "put TYPE NUMBER -f FILE",
		Short: "Register the next schema version of an event type",
		Long: `Register the next schema version of an event type. The YAML or JSON file contains "schema"
and, after the first version, an "upcast" and "examples" that test it. Optional fields:

  downcast       converts new data for clients that know only an older version
  unnamed        the version for clients that do not specify one; later versions inherit it
  from           direct upcasts from older versions, by number; "0" is for events that
                 predate schema 1
  renamed        the type's new name, which clients that pin this version read. Filters on
                 either name match both, unless the new name was already in use. If the
                 upcast is not "data", projections need rules for the new name
  assert_format  true enforces "format": date, date-time, time, duration, email, hostname,
                 ipv4, ipv6, uri, uri-reference, iri, iri-reference, uri-template, uuid,
                 json-pointer and relative-json-pointer

A schema cannot use external references, $dynamicRef, or patterns with lookahead, lookbehind
or backreferences. An event that specifies no version is stored under the latest one that
accepts it. If an upcast fails, readers get the event as stored, with "upcast_error".

The command first prints the schema's impact on stored events, projections and clients that
append this type. If it finds problems and runs on a terminal, it asks for confirmation.

A schema is rejected if it would stop rows of a projection with guards, change what a guard
accepts, or miss an event that a row or a pending timer includes. Use 'cairn apply' to release
it together with the projections that it affects. --stop-rows registers it anyway.
A team also needs that flag to stop rows of another team's projection without guards. So does
any schema that changes guarded or awaited values, or stops rows, in a projection that was released
under an edition.

Nodes then check the whole log and rebuild the affected projections. If they find such a fault,
they abandon the schema, and the command fails. It waits indefinitely unless you set --timeout.
Ctrl-C stops waiting; the nodes continue.

A registered schema is immutable. Registering the same schema again is not an error. Use
'cairn schema check' beforehand to test a schema against existing events.`,
		Example: `  cairn schema put ItemAdded 1 -f item-1.json
  cairn schema put ItemAdded 2 -f item-2.yaml`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return cli.Usagef(cmd, "put takes a type and a number")
			}
			number, err := schemaNumber(cmd, args[1])
			if err != nil {
				return err
			}
			body, err := readRegistration(a, cmd, file)
			if err != nil {
				return err
			}
			if r, err := schema.Parse(args[0], number, body); err == nil { // the node reports an invalid schema
				a.PrintWarnings(cli.InputName(file), r.Warnings())
			}
			ctx := cmd.Context()
			if cmd.Flags().Changed("timeout") {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, a.Timeout)
				defer cancel()
			}
			c, _, err := a.Connect(ctx)
			if err != nil {
				return err
			}
			defer c.Close()
			found, err := previewSchema(ctx, a, c, args[0], number, body, yes, options.StopRows || len(options.DropDeleted) > 0)
			if err != nil {
				return err
			}
			return schemaPut(ctx, a, c, args[0], number, body, options, found)
		},
	}
	registrationFlag(cmd, &file)
	cmd.Flags().BoolVar(&yes, "yes", false, "don't ask for confirmation")
	cmd.Flags().BoolVar(&options.StopRows, "stop-rows", false, "register the schema even if it stops rows, changes the verdicts of guards, or cannot convert some events")
	cmd.Flags().StringSliceVar(&options.DropDeleted, "drop-deleted", nil, "let this `projection` drop deleted events that the schema cannot convert; repeatable")
	return cmd
}

func registrationFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVarP(file, "file", "f", "", "file with the schema, '-' is stdin")
	cli.RequireValues(cmd.Flags(), "file")
}

func schemaNumber(cmd *cobra.Command, text string) (uint32, error) {
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || n == 0 {
		return 0, cli.Usagef(cmd, "the number of a schema is 1 or more, not %q", text)
	}
	return uint32(n), nil
}

// readRegistration reads a schema file, which must contain exactly one document, and returns it as JSON.
func readRegistration(a *cli.App, cmd *cobra.Command, file string) ([]byte, error) {
	if file == "" {
		return nil, cli.Usagef(cmd, "name a file with --file")
	}
	documents, err := a.ReadDocuments(file)
	if err != nil {
		return nil, err
	}
	if len(documents) != 1 {
		return nil, fmt.Errorf("%s: must hold one schema, not %d documents", file, len(documents))
	}
	return documents[0], nil
}

func schemaPut(ctx context.Context, a *cli.App, c *client.Client, typ string, number uint32, body []byte, options client.SchemaOptions, found *client.SchemaTrial) error {
	stop := watchAllBuilds(ctx, a.Stderr, c)
	created, err := c.RegisterSchemaWith(ctx, typ, number, body, options)
	stop()
	if err != nil {
		return err
	}
	what := "was registered already"
	if created {
		what = "is registered"
	}
	return a.PrintDone(struct {
		Type    string `json:"type"`
		Number  uint32 `json:"number"`
		Changed bool   `json:"changed"`

		Trial *client.SchemaTrial `json:"trial,omitzero"` // set only if the trial run found problems
	}{typ, number, created, found}, "schema %d of %s %s\n", number, words.Printable(typ), what)
}

func newSchemaList(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the event types that have schemas",
		Long:  "List the event types that have schemas, with the latest version of each.",
		Example: `  cairn schema list
  cairn schema list --output json | jq -r .type`,
		Args: cli.NoArgs,
		RunE: a.Handler(schemaList),
	}
}

func schemaList(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	types, err := c.Types(ctx)
	if err != nil {
		return err
	}
	t := a.NewTable("TYPE", "NEWEST", "READ AS", "BEING BUILT", "RENAMED TO")
	for _, s := range types {
		pending := ""
		if s.Pending > 0 {
			pending = fmt.Sprintf("schema %d", s.Pending)
		}
		readAs := cmp.Or(s.ReadAs, s.Renamed, s.Type)
		if s.ReadAs == "" && s.Unnamed > 0 { // nodes before 0.8 do not report the name
			readAs = s.Type
		}
		t.Add(&s, cli.Styled(s.Type, cli.Cyan), s.Newest, readAs, cli.Styled(pending, cli.Yellow), s.Renamed)
	}
	return t.End()
}

func newSchemaGet(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "get TYPE [NUMBER]",
		Short: "Print a schema of an event type, by default the latest",
		Long:  "Print a schema of a type with its upcast and examples, in the format of 'cairn schema put'.",
		Example: `  cairn schema get ItemAdded
  cairn schema get ItemAdded 1 > item-1.json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || len(args) > 2 {
				return cli.Usagef(cmd, "get takes a type and a number; 'cairn schema list' lists them")
			}
			number := uint32(0)
			if len(args) == 2 {
				var err error
				if number, err = schemaNumber(cmd, args[1]); err != nil {
					return err
				}
			}
			return a.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				return schemaGet(ctx, a, c, args[0], number)
			})
		},
	}
}

func schemaGet(ctx context.Context, a *cli.App, c *client.Client, typ string, number uint32) error {
	if number == 0 {
		types, err := c.Types(ctx)
		if err != nil {
			return err
		}
		for _, t := range types {
			if t.Type == typ {
				number = t.Newest
			}
		}
		if number == 0 {
			return noSchemas(typ)
		}
	}
	v, err := c.Schema(ctx, typ, number)
	if client.IsNotFound(err) {
		return fmt.Errorf("there is no schema %d of type %q; 'cairn schema list' lists them", number, typ)
	}
	if err != nil {
		return err
	}
	if a.Text() {
		if err := v.Indent(jsontext.WithIndent("  ")); err != nil {
			return err
		}
	}
	text := string(v)
	if cli.IsTerminal(a.Stdout) {
		text = words.PrintableLines(text)
	}
	_, err = fmt.Fprintln(a.Stdout, strings.TrimSpace(text))
	return err
}

func noSchemas(typ string) error {
	if typ == "" {
		return errors.New("no type has a schema; 'cairn schema put' registers one")
	}
	return fmt.Errorf("type %q has no schema; 'cairn schema list' lists the types with schemas", typ)
}
