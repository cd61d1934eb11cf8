package projections

import (
	"encoding/json"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/fileschemas"
	"cairn/cmd/cairn/words"
)

func newSchemaEditor(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "editor DIR",
		Short: "Let an editor validate and complete definition files",
		Long: `Write JSON Schemas for the files of a definition folder to DIR/.editor, and print the setting
with which yaml-language-server uses them. For Visual Studio Code, install its YAML extension
and add the setting to .vscode/settings.json.

Run the command in your project's root, and again after upgrading cairn. It contacts no node.`,
		Example: `  cairn schema editor definitions
  cairn schema editor services/billing/definitions`,
		Args: cli.ExactArgs(1, "a definition folder"),
		RunE: func(_ *cobra.Command, args []string) error { return writeFileSchemas(a, args[0]) },
	}
}

func writeFileSchemas(a *cli.App, dir string) error {
	if _, err := os.Stat(dir); err != nil {
		return err
	}
	globs, err := fileschemas.Write(dir)
	if err != nil {
		return fmt.Errorf("write the schemas: %w", err)
	}
	setting := map[string]any{"yaml.schemas": globs}
	text, err := json.MarshalIndent(setting, "", "  ")
	if err != nil {
		return err
	}
	return a.PrintDone(setting, "%s\n", words.PrintableLines(string(text)))
}
