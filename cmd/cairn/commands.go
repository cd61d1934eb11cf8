package main

import (
	"cmp"
	"slices"

	"github.com/spf13/cobra"
)

// shortName is the annotation key of a subcommand that also has a top-level alias. The value is the alias.
const shortName = "short name"

// addCommands adds all commands to root. The root help lists about twenty, and the rest appear as their subcommands.
func (a *app) addCommands(root *cobra.Command) {
	stream := &cobra.Command{Use: "stream", Short: "List, explain and delete streams", Example: `  cairn stream list
  cairn stream why account-42`}
	log := &cobra.Command{Use: "log", Short: "Search, import, export, erase and verify events", Example: `  cairn log find 'ring twice'
  cairn log export > events.ndjson`}
	node := &cobra.Command{Use: "node", Short: "Run a node, or check, repair and recover a stopped one", Example: `  cairn node check --data /var/lib/cairn`}
	for _, topic := range []*cobra.Command{stream, log, node} {
		group(topic)
	}
	projection, groups, cluster := a.newProjection(), a.newGroup(), a.newCluster()
	for _, g := range []struct {
		title    string
		commands []*cobra.Command
	}{
		{"Write and read events:", []*cobra.Command{a.newAppend(), a.newRead(), a.newTail(), a.newState(), a.newSQL(), stream, log}},
		{"Define rules and process events:", []*cobra.Command{projection, a.newSchema(), groups, a.newProcess(), a.newTimer(), a.newMCP()}},
		{"Run a cluster:", []*cobra.Command{a.newDev(), a.newUI(), cluster, node, a.newToken(), a.newBackup(), a.newRestore()}},
		{"Help:", []*cobra.Command{a.newMan()}},
	} {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title})
		for _, cmd := range g.commands {
			cmd.GroupID = g.title
			cmd.Flags().SortFlags = false
			root.AddCommand(cmd)
		}
	}
	hideInHelp(root, slices.Concat(
		below(stream, a.newStreams, a.newWhy, a.newDiff, a.newDelete, a.newExpire),
		below(log, a.newFind, a.newTrace, a.newImport, a.newExport, a.newErase, a.newVerify, a.newReceipt),
		below(projection, a.newMirror),
		below(groups, a.newWork),
		below(cluster, a.newContext, a.newLogin, a.newLogout, a.newCert, a.newResume, a.newTop, a.newBench),
		below(node, a.newServe, a.newCheck, a.newRepair, a.newRebuild, a.newRecover, a.newDump),
	))
}

// usesBelow maps a top-level command name to its subcommand name where the two differ.
var usesBelow = map[string]string{"streams": "list"}

// below adds each command both to topic and, as a top-level alias, to the root. It returns the aliases.
func below(topic *cobra.Command, commands ...func() *cobra.Command) (short []*cobra.Command) {
	for _, newCommand := range commands {
		nested, alone := newCommand(), newCommand()
		nested.Flags().SortFlags, alone.Flags().SortFlags = false, false
		nested.Use = cmp.Or(usesBelow[nested.Use], nested.Use)
		nested.Annotations = map[string]string{shortName: alone.Name()}
		nested.Long = cmp.Or(nested.Long, nested.Short+".") + "\n\n'cairn " + alone.Name() + "' is the same command."
		topic.AddCommand(nested)
		topic.Root().AddCommand(alone)
		short = append(short, alone)
	}
	return short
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
