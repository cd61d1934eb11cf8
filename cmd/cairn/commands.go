package main

import (
	"cmp"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/access"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/cluster"
	"cairn/cmd/cairn/events"
	"cairn/cmd/cairn/importer"
	"cairn/cmd/cairn/node"
	"cairn/cmd/cairn/projections"
	"cairn/cmd/cairn/storage"
	"cairn/cmd/cairn/ui"
	"cairn/cmd/cairn/work"
)

// shortName is the annotation key of a subcommand that also has a top-level alias. The value is the alias.
const shortName = "short name"

// addCommands adds all commands to root. The root help lists about twenty, and the rest appear as their subcommands.
func addCommands(a *cli.App, root *cobra.Command) {
	stream := cli.AsParent(&cobra.Command{Use: "stream", Short: "List, explain and delete streams", Example: `  cairn stream list
  cairn stream why account-42`})
	log := cli.AsParent(&cobra.Command{
		Use:   "log",
		Short: "Search, import, export, erase and verify events",
		Example: `  cairn log find 'ring twice'
  cairn log export > events.ndjson`,
	})
	nodeTopic := cli.AsParent(&cobra.Command{
		Use:     "node",
		Short:   "Run a node, or check, repair and recover a stopped one",
		Example: `  cairn node check --data /var/lib/cairn`,
	})
	projection := projections.NewProjection(a)
	groups := work.NewGroup(a)
	clusterTopic := cluster.NewCluster(a)
	clusterTopic.AddCommand(storage.NewAdoptArchive(a))
	apply, applyBelow := projections.NewApply(a), projections.NewApply(a)
	nest(clusterTopic, applyBelow, apply)
	for _, g := range []struct {
		title    string
		commands []*cobra.Command
	}{
		{"Write and read events:", []*cobra.Command{events.NewAppend(a), events.NewRead(a), events.NewTail(a), projections.NewState(a), projections.NewSQL(a), stream, log}},
		{"Define rules and process events:", []*cobra.Command{node.NewInit(a), apply, projection, projections.NewSchema(a), groups, work.NewProcess(a), work.NewTimer(a), ui.NewMCP(a)}},
		{"Run a cluster:", []*cobra.Command{node.NewDev(a, runNested), clusterTopic, nodeTopic, access.NewToken(a), storage.NewBackup(a), storage.NewRestore(a)}},
		{"Help:", []*cobra.Command{newMan(a)}},
	} {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title})
		for _, cmd := range g.commands {
			cmd.GroupID = g.title
			cmd.Flags().SortFlags = false
			root.AddCommand(cmd)
		}
	}
	omitBooleanValues(root)
	hideInHelp(root, slices.Concat(
		below(a, stream, events.NewStreams, projections.NewWhy, projections.NewDiff, events.NewDelete, events.NewExpire),
		below(a, log, events.NewFind, events.NewTrace, importer.NewImport, events.NewExport, events.NewErase, events.NewOffboard, storage.NewVerify, storage.NewReceipt),
		below(a, projection, projections.NewMirror),
		below(a, groups, work.NewWork),
		below(a, clusterTopic, access.NewContext, access.NewLogin, access.NewLogout, access.NewCert, work.NewResume, ui.NewUI, cluster.NewTop, cluster.NewBench),
		below(a, nodeTopic, node.NewServe, storage.NewCheck, storage.NewRepair, storage.NewRebuild, storage.NewRecover, storage.NewDump),
	))
}

// usesBelow maps a top-level command name to its subcommand name where the two differ.
var usesBelow = map[string]string{"streams": "list"}

// below adds each command both to topic and, as a top-level alias, to the root. It returns the aliases.
func below(a *cli.App, topic *cobra.Command, commands ...func(*cli.App) *cobra.Command) (aliases []*cobra.Command) {
	for _, newCommand := range commands {
		alias := newCommand(a)
		nest(topic, newCommand(a), alias)
		topic.Root().AddCommand(alias)
		aliases = append(aliases, alias)
	}
	return aliases
}

// nest adds a command to topic, and says in its help that alias is the same command.
func nest(topic, nested, alias *cobra.Command) {
	nested.Flags().SortFlags, alias.Flags().SortFlags = false, false
	nested.Use = cmp.Or(usesBelow[nested.Use], nested.Use)
	nested.Annotations = map[string]string{shortName: alias.Name()}
	nested.Long = cmp.Or(nested.Long, nested.Short+".") + "\n\n'cairn " + alias.Name() + "' is the same command."
	topic.AddCommand(nested)
}

// hideInHelp hides commands from the root help only. They remain in completions, man pages and suggestions.
func hideInHelp(root *cobra.Command, commands []*cobra.Command) {
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		for _, c := range commands {
			c.Hidden = cmd == root
		}
		help(cmd, args)
	})
}

// omitBooleanValues blanks the values that pflag prints after each boolean flag, which make the list of flags hard to read.
func omitBooleanValues(root *cobra.Command) {
	const values = "[=true|false]"
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		out := cmd.OutOrStderr()
		defer cmd.SetOut(out)
		var text strings.Builder
		cmd.SetOut(&text)
		if err := usage(cmd); err != nil {
			return err
		}
		_, err := io.WriteString(out, strings.ReplaceAll(text.String(), values, strings.Repeat(" ", len(values))))
		return err
	})
}
