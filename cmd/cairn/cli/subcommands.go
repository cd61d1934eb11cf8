package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// AsParent configures cmd as a parent of subcommands, and returns it. Run without a subcommand, it prints its help.
func AsParent(cmd *cobra.Command, subcommands ...*cobra.Command) *cobra.Command {
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		msg := fmt.Sprintf("there is no command %q", args[0])
		if like := similar(cmd, args[0]); len(like) > 0 {
			msg += fmt.Sprintf(" (did you mean %s?)", strings.Join(like, " or "))
		}
		return Usagef(cmd, "%s", msg)
	}
	cmd.DisableFlagsInUseLine = true
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	cmd.AddCommand(subcommands...)
	return cmd
}

// otherWords maps command names that users often guess to the commands to suggest instead.
var otherWords = map[string][]string{
	"add": {"append"}, "publish": {"append"}, "put": {"append"}, "write": {"append"},
	"get": {"read"}, "query": {"read"}, "show": {"read", "state"},
	"follow": {"tail"}, "subscribe": {"tail"}, "watch": {"tail"},
	"list": {"streams"}, "ls": {"streams"},
	"delete": {"erase"}, "remove": {"erase"},
	"start": {"dev", "serve"}, "run": {"dev", "serve"}, "up": {"dev"},
	"status": {"cluster status"}, "nodes": {"cluster status"},
	"version": {"--version"},
}

// similar returns the subcommands that a user may have meant.
func similar(cmd *cobra.Command, word string) []string {
	if !cmd.HasParent() && otherWords[word] != nil {
		return otherWords[word]
	}
	cmd.SuggestionsMinimumDistance = max(1, min(2, len(word)/2))
	return cmd.SuggestionsFor(word)
}
