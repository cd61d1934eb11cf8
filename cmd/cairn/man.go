package main

import (
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"cairn/cmd/cairn/cli"
)

// newMan returns the command that writes the manual pages. Packages contain them.
func newMan(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "man DIRECTORY",
		Short:   "Write manual pages into a directory",
		Example: `  cairn man /usr/local/share/man/man1`,
		Args:    cli.ExactArgs(1, "a directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			root := cmd.Root()
			root.DisableAutoGenTag = true // without the date, the pages depend on the version alone
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			if err := doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: "Cairn " + version, Manual: "Cairn"}, args[0]); err != nil {
				return err
			}
			return os.WriteFile(filepath.Join(args[0], "cairn-node.1"), []byte(".so man1/cairn-serve.1\n"), 0o644)
		},
	}
}
