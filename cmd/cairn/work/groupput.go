package work

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/release"
	"cairn/cmd/cairn/words"
)

type putFlags struct {
	files []string
	match struct {
		Types        []string `json:"types,omitempty"`
		Tags         []string `json:"tags,omitempty"`
		Category     string   `json:"category,omitzero"`
		StreamPrefix string   `json:"stream_prefix,omitzero"`
		Streams      []string `json:"streams,omitempty"`
		Within       []string `json:"within,omitempty"`
	}
	def     client.GroupDefinition
	history bool
}

func newGroupPut(a *cli.App) *cobra.Command {
	var f putFlags
	cmd := &cobra.Command{
		Use:   "put [NAME]",
		Short: "Create or update a consumer group",
		Long: `Define a consumer group with flags or from a YAML or JSON file of one or more documents,
each with a "name". An event must match all of --type, --tag, --category, --prefix, --stream
and --within. A changed filter applies to events that the group has not delivered yet.

If the group exists, omitted settings are unchanged. The filter counts as one setting:
specify all of it or none of it.

Events with the same ordering key are delivered one at a time, in order. The key is the
stream, the correlation ID (correlation_id), or a tag with a given prefix (tag:customer for
tags that begin with customer:). It cannot be changed: define a new group with --start.`,
		Example: `  cairn group put mailer --type OrderPlaced --type OrderShipped
  cairn group put billing --category order --key tag:customer --start beginning --lease 5m
  cairn group put -f mailer.yaml`,
		Args: cli.RangeArgs(0, 1, "the name of a group, or --file"),
		RunE: func(cmd *cobra.Command, args []string) error { return groupPut(a, cmd, args, &f) },
	}
	flags := cmd.Flags()
	flags.StringArrayVarP(&f.files, "file", "f", nil, "file with definitions, '-' is stdin; repeatable")
	flags.StringArrayVar(&f.match.Types, "type", nil, "only events of one of these types; repeatable")
	flags.StringArrayVar(&f.match.Tags, "tag", nil, "only events with all these tags; repeatable")
	flags.StringVar(&f.match.Category, "category", "", "only streams of this category, the part before the first '-'")
	flags.StringVar(&f.match.StreamPrefix, "prefix", "", "only streams whose names have this prefix")
	flags.StringArrayVar(&f.match.Streams, "stream", nil, "only these streams; repeatable")
	flags.StringArrayVar(&f.match.Within, "within", nil, "only streams that match one of these patterns, such as 'order-*'; repeatable")
	flags.StringVar(&f.def.Key, "key", "", "ordering key: stream, correlation_id or tag:NAME (default stream)")
	flags.StringVar(&f.def.Start, "start", "", "where a new group begins: beginning, now, or after a position (default now)")
	flags.StringVar(&f.def.Lease, "lease", "", "time a worker has to handle an event unless it extends the lease (default 30s)")
	flags.Uint32Var(&f.def.Attempts, "attempts", 0, "number of delivery attempts before an event is parked (default 20)")
	flags.StringVar(&f.def.OnFailure, "on-failure", "", "whether an event that is parked from now on blocks later events with its key: hold or skip (default hold)")
	flags.BoolVar(&f.history, "history", false, "also deliver events that were imported as history; --history=false stops that")
	cli.RequireValues(flags, "file", "type", "tag", "category", "prefix", "stream", "within", "key", "start", "lease", "on-failure")
	cli.MarkSettings(flags, "lease", "on-failure")
	return cmd
}

// optionsText returns a human-readable description of a consumer group's options.
func optionsText(d *client.GroupDefinition) string {
	return fmt.Sprintf("ordered by %s; lease %s; an event is parked after %s, and later events with its key %s%s\n", words.Printable(d.Key), d.Lease,
		words.Counted(uint64(d.Attempts), "attempt"), map[string]string{"hold": "wait", "skip": "continue"}[d.OnFailure], ifHistory(d, "; also delivers history"))
}

// ifHistory returns text if the group delivers history, and "" otherwise.
func ifHistory(d *client.GroupDefinition, text string) string {
	if d.History != nil && *d.History {
		return text
	}
	return ""
}

// undoDeleteGroup returns the command line that recreates a deleted consumer group, starting at its first
// unacknowledged event.
func undoDeleteGroup(g *client.Group) string {
	var f putFlags
	if err := json.Unmarshal(g.Match, &f.match); err != nil { // a newer node may return a filter that this release cannot decode
		return "cairn group put " + g.Name + " …: it matched " + words.Printable(string(g.Match))
	}
	after := g.Cursor
	if g.First > 0 {
		after = g.First - 1
	}
	m := &f.match
	return "cairn group put " + g.Name +
		words.Flag("type", m.Types...) + words.Flag("tag", m.Tags...) + words.Flag("category", m.Category) +
		words.Flag("prefix", m.StreamPrefix) + words.Flag("stream", m.Streams...) + words.Flag("within", m.Within...) +
		words.Flag("key", g.Key) + words.Flag("lease", g.Lease) + words.Flag("attempts", fmt.Sprint(g.Attempts)) +
		words.Flag("on-failure", g.OnFailure) + ifHistory(&g.GroupDefinition, " --history") + words.Flag("start", fmt.Sprint(after))
}

// defineGroup creates a consumer group or, if it exists, updates the fields that are set in d.
func defineGroup(ctx context.Context, c *client.Client, name string, d client.GroupDefinition) (client.Group, error) {
	current, err := c.Group(ctx, name)
	if client.IsNotFound(err) {
		return c.DefineGroup(ctx, name, d)
	}
	if err != nil {
		return current, err
	}
	d.Replaces = &current.Defined
	if d.Match == nil { // older nodes would treat a missing filter as matching all events
		d.Match = current.Match
	}
	d.Key = cmp.Or(d.Key, current.Key)
	d.Lease = cmp.Or(d.Lease, current.Lease)
	d.OnFailure = cmp.Or(d.OnFailure, current.OnFailure)
	d.Attempts = cmp.Or(d.Attempts, current.Attempts)
	warnings := release.RedefinitionWarnings(ctx, c, &current, d)
	g, err := c.DefineGroup(ctx, name, d)
	g.Warnings = append(g.Warnings, warnings...)
	return g, err
}

// groupDocument is a consumer group definition in a file. Start is raw JSON because it can be a number (a position) or
// a string.
type groupDocument struct {
	Name  string         `json:"name"`
	Start jsontext.Value `json:"start"`
	client.GroupDefinition
}

func groupPut(a *cli.App, cmd *cobra.Command, args []string, f *putFlags) error {
	byFlags := cli.CountChanged(cmd, "type", "tag", "category", "prefix", "stream", "within", "key", "start", "lease", "attempts", "on-failure", "history") > 0
	var all []groupDocument
	switch {
	case len(f.files) > 0 && (len(args) > 0 || byFlags):
		return cli.Usagef(cmd, "--file supplies the whole definition, including the name: omit NAME and the other flags")
	case len(f.files)+len(args) == 0:
		return cli.Usagef(cmd, "name a group, or a file with --file")
	case len(args) > 0:
		if cli.CountChanged(cmd, "type", "tag", "category", "prefix", "stream", "within") > 0 {
			match, err := json.Marshal(&f.match)
			if err != nil {
				return err
			}
			f.def.Match = match
		}
		if cmd.Flags().Changed("history") {
			f.def.History = &f.history
		}
		all = append(all, groupDocument{Name: args[0], GroupDefinition: f.def})
	}
	for _, file := range f.files {
		documents, err := a.ReadDefinitions(file)
		if err != nil {
			return err
		}
		for _, d := range documents {
			var g groupDocument
			if err := json.Unmarshal(d.JSON, &g, json.RejectUnknownMembers(true)); err != nil {
				return fmt.Errorf("%s: %w", d.Source, err)
			}
			g.GroupDefinition.Start = string(g.Start)
			if strings.HasPrefix(string(g.Start), `"`) {
				if err := json.Unmarshal(g.Start, &g.GroupDefinition.Start); err != nil {
					return fmt.Errorf("%s: %w", d.Source, err)
				}
			}
			all = append(all, g)
		}
	}
	return a.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
		for i := range all {
			g, err := defineGroup(ctx, c, all[i].Name, all[i].GroupDefinition)
			if err != nil {
				return fmt.Errorf("group %s: %w", all[i].Name, err)
			}
			if err := a.PrintDone(&g, "%s", groupText(&g)); err != nil {
				return err
			}
			a.PrintWarnings(g.Name, g.Warnings)
		}
		return nil
	})
}
