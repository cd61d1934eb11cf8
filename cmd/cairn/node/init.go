package node

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/starter"
	"cairn/cmd/cairn/words"
	"cairn/snapshot"
)

// NewInit returns the command that writes a new application.
func NewInit(a *cli.App) *cobra.Command {
	var language string
	cmd := &cobra.Command{
		Use:   "init DIRECTORY --language LANGUAGE",
		Short: "Write a new application in Python, TypeScript or Go",
		Long: `Write a small, working application to start from, and print the commands that test and run it.
It has a definitions folder, a pinned client, a guard, a list, a workflow with its worker, and
tests. Cairn's client is included, so it needs no package registry.

The command creates DIRECTORY if necessary, and never changes an existing file. If README.md,
.gitignore or .vscode/settings.json exists, it writes its own with the suffix .new, for you to
merge. If any other of its files exists, it writes nothing. It contacts no node.`,
		Example: `  cairn init bank --language python
  cairn init . --language go`,
		Args: cli.ExactArgs(1, "a directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !slices.Contains(starter.Languages, language) {
				return cli.Usagef(cmd, "set --language to python, typescript or go")
			}
			return writeStarter(a, filepath.Clean(args[0]), language)
		},
	}
	cmd.Flags().StringVar(&language, "language", "", "python, typescript or go")
	return cmd
}

// initResult is the JSON output of 'cairn init'. The paths are relative to the directory, in which the commands also run.
type initResult struct {
	Directory string   `json:"directory"`
	Files     []string `json:"files"`
	Kept      []string `json:"kept,omitempty"` // the user's files, beside each of which Files has one to merge
	Commands  []string `json:"commands"`
}

func writeStarter(a *cli.App, dir, language string) error {
	files, err := starter.New(language)
	if err != nil {
		return err
	}
	result := initResult{Directory: dir, Commands: files.Commands()}
	if language == "go" && starter.InGoWorkspace(dir) {
		result.Commands = slices.Insert(result.Commands, 0, "go work use .")
	}
	result.Kept = files.KeepExisting(dir)
	result.Files = files.Paths()
	if err := snapshot.WithUserUmask(func() error { return files.Write(dir) }); err != nil {
		return err
	}
	return a.PrintDone(result, "%s", result.text())
}

func (r initResult) text() string {
	var merges string
	for _, name := range r.Kept {
		merges += fmt.Sprintf("Your %s is unchanged. Merge %s into it.\n", name, name+starter.NewSuffix)
	}
	steps := r.Commands
	if dir := r.Directory; dir != "." {
		if strings.HasPrefix(dir, "-") {
			dir = "./" + dir // or cd would read it as an option
		}
		steps = append([]string{"cd " + words.Printable(words.ShellQuote(dir))}, steps...)
	}
	return merges + "Wrote the application, which its README describes. To test and run it:\n\n  " + strings.Join(steps, "\n  ") + "\n"
}
