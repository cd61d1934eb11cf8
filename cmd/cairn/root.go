package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

// execute runs one command line.
func execute(ctx context.Context, a *cli.App, args []string, in io.Reader, stdout, stderr io.Writer) error {
	a.SetStreams(ctx, in, stdout, stderr)
	root := newRoot(a)
	if err := registerCompletions(root, args); err != nil {
		return err
	}
	root.SetArgs(args)
	root.SetIn(a.Stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.ExecuteContext(client.WithWarnings(ctx, warningPrinter(a.Stderr)))
	return a.NoteOlderNode(err)
}

// runNested runs a command line as a step of another command, whose global flags do not apply to it.
func runNested(ctx context.Context, args []string, in io.Reader, stdout, stderr io.Writer) error {
	return execute(ctx, new(cli.App), args, in, stdout, stderr)
}

// registerCompletions adds the completion of flag values if a shell asks for completions. Cobra keeps each registration,
// and with it the command's state, in a global map, so a process that executes many command lines would never free them.
func registerCompletions(root *cobra.Command, args []string) error {
	if !slices.Contains(args, cobra.ShellCompRequestCmd) && !slices.Contains(args, cobra.ShellCompNoDescRequestCmd) {
		return nil
	}
	return root.RegisterFlagCompletionFunc("context", func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return cli.CompleteContext(cmd, nil, typed)
	})
}

// warningPrinter returns a function that prints the warnings of nodes. It skips repetitions, which each page of a read causes.
func warningPrinter(w io.Writer) func(string) {
	var last atomic.Value
	return func(warning string) {
		previous := last.Swap(warning)
		if previous != warning {
			fmt.Fprintf(w, "cairn: warning: %s\n", words.Printable(warning))
		}
	}
}

func newRoot(a *cli.App) *cobra.Command {
	a.Version = version
	root := &cobra.Command{
		Use:   "cairn",
		Short: "Append, read and subscribe to events in a Cairn cluster",
		Long: `cairn is the command-line client for Cairn, an event store replicated with Raft.

It prints tables on a terminal and NDJSON (one JSON document per line) in a pipe. The exit
code is 0 on success, 1 on an error, 2 on a usage error, and 3 if an append was rejected
because it conflicts with events in the log.

Some commands have a short name, which the manual uses: 'cairn erase' is 'cairn log erase'.
Others are apply, delete, expire, export, find, import, mirror, recover, ui, verify, why and work.`,
		Example: `  cairn init bank --language python    # write a new application
  cairn dev                            # start a cluster on this machine
  cairn append account-42 --type FundsDeposited --data '{"amount":100}'
  cairn read account-42
  cairn cluster status`,
		Version:       version,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetVersionTemplate("cairn {{.Version}}\n")
	cli.AsParent(root)
	acceptVersion(root)
	a.AddGlobalFlags(root)
	root.SetFlagErrorFunc(badFlag)
	addCommands(a, root)
	root.SetHelpCommandGroupID("Help:")
	root.InitDefaultHelpCmd()
	if help, _, err := root.Find([]string{"help"}); err == nil {
		help.PreRunE = func(_ *cobra.Command, args []string) error { // reject unknown commands, for which cobra would show the root help
			about, rest, err := root.Find(args)
			if err == nil && len(rest) > 0 && about.HasSubCommands() {
				err = about.Args(about, rest)
			}
			return err
		}
	}
	root.SetCompletionCommandGroupID("Help:")
	cli.RejectRepeatedFlags(root)
	return root
}

// acceptVersion makes 'cairn version' equivalent to 'cairn --version', without adding a command to the help.
func acceptVersion(root *cobra.Command) {
	checkArgs, printHelp := root.Args, root.RunE
	asksVersion := func(args []string) bool { return slices.Equal(args, []string{"version"}) }
	root.Args = func(cmd *cobra.Command, args []string) error {
		if asksVersion(args) {
			return nil
		}
		return checkArgs(cmd, args)
	}
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if !asksVersion(args) {
			return printHelp(cmd, args)
		}
		_, err := fmt.Fprintf(cmd.OutOrStdout(), "cairn %s\n", cmd.Version)
		return err
	}
}

// badFlag explains why the flags of a command can't be parsed.
func badFlag(cmd *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return cli.Usagef(cmd, "%v", err)
	}
	word := cmp.Or(unknown.GetSpecifiedShortnames(), unknown.GetSpecifiedName())
	word, _, _ = strings.Cut(word, "=")
	var like []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if len(word) > 1 && !f.Hidden && strings.HasPrefix(f.Name, word) {
			like = append(like, "--"+f.Name)
		}
	})
	if len(like) == 0 {
		return cli.Usagef(cmd, "%v", err)
	}
	return cli.Usagef(cmd, "%v (did you mean %s?)", err, strings.Join(like, " or "))
}
