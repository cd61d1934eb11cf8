package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cairn/cmd/cairn/cli"
	"cairn/server"
)

var writeReference = flag.Bool("write-reference", false, "regenerate the generated pages in docs/")

// docs/reference.md lists every command, flag and limit. `make generate` writes it.
func TestReference(t *testing.T) { checkGenerated(t, "../../docs/reference.md", reference(t)) }

// checkGenerated compares a documentation page with its generated text. With -write-reference, it writes the page first.
func checkGenerated(t *testing.T, file, want string) {
	if *writeReference {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if readText(t, file) != want {
		t.Errorf("%s is out of date; run make generate", file)
	}
}

func reference(t *testing.T) string {
	var b strings.Builder
	b.WriteString("# Commands, flags and limits\n\nThis page is generated from the source.\n\n" +
		"## A node\n\n`cairn-node` and `cairn serve` are the same command. " +
		"In the config file, use underscores in setting names, as in `advertise_http: …`.\n\n" +
		"| Flag | Environment variable | Description |\n|---|---|---|\n")
	server.EachFlag(func(name, value, variable, help string) {
		if variable != "" {
			variable = "`" + variable + "`"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", strings.TrimSpace("-"+name+" "+value), variable, inCell.Replace(help))
	})
	root := newRoot(&cli.App{})
	b.WriteString("\n## Global flags\n\nEvery `cairn` command accepts these. `…` marks a repeatable flag.\n")
	writeFlags(t, &b, root, root.PersistentFlags())
	b.WriteString("\n## Commands\n\nRun a command with `--help` for a longer explanation and examples.\n")
	for _, c := range root.Commands() {
		if c.Name() != "help" {
			writeCommand(t, &b, c, "###")
		}
	}
	b.WriteString("\n### `cairn completion`\n\nPrint the completion script for bash, fish, powershell or zsh.\n")
	writeLimits(t, &b)
	return b.String()
}

// writeCommand describes c and the commands below it. Aliases of top-level commands are only named.
func writeCommand(t *testing.T, b *strings.Builder, c *cobra.Command, heading string) {
	fmt.Fprintf(b, "\n%s `%s`\n\n%s.\n", heading, useOf(c), c.Short)
	if c.Name() == "serve" {
		b.WriteString("\nIt accepts [the flags of a node](#a-node).\n")
		return
	}
	if !c.HasSubCommands() {
		writeFlags(t, b, c, c.LocalFlags())
		return
	}
	writeFlags(t, b, c, c.LocalNonPersistentFlags()) // a command may also run without a subcommand, as apply does

	var subcommands []*cobra.Command
	var aliases []string
	for _, sub := range c.Commands() {
		switch short := sub.Annotations[shortName]; short {
		case "":
			subcommands = append(subcommands, sub)
		case sub.Name():
			aliases = append(aliases, "`"+short+"`")
		default:
			aliases = append(aliases, fmt.Sprintf("`%s` (`cairn %s`)", sub.Name(), short))
		}
	}
	if len(aliases) > 0 {
		fmt.Fprintf(b, "\nThese subcommands are aliases of top-level commands: %s.\n", strings.Join(aliases, ", "))
	}
	if c.HasAvailablePersistentFlags() {
		b.WriteString("\nAll subcommands accept:\n")
		writeFlags(t, b, c, c.PersistentFlags())
	}
	for _, sub := range subcommands {
		writeCommand(t, b, sub, "####")
	}
}

// writeFlags writes a table of the flags in set, which belongs to c. It fails the test if a flag has no description.
func writeFlags(t *testing.T, b *strings.Builder, c *cobra.Command, set *pflag.FlagSet) {
	var rows []string
	set.SortFlags = false
	set.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		if f.Usage == "" {
			t.Errorf("%s --%s has no description", c.CommandPath(), f.Name)
		}
		rows = append(rows, flagRow(f))
	})
	if len(rows) > 0 {
		fmt.Fprintf(b, "\n| Flag | Description |\n|---|---|\n%s\n", strings.Join(rows, "\n"))
	}
}

// inCell escapes help text for a Markdown table.
var inCell = strings.NewReplacer("|", `\|`, "\n", " ", "<", `\<`, "*", `\*`)

func useOf(c *cobra.Command) string {
	return strings.TrimSuffix(c.UseLine(), " [flags]")
}

// flagRow returns the table row of a flag, with its type, short form, description and default.
func flagRow(f *pflag.Flag) string {
	value, help := pflag.UnquoteUsage(f)
	if name, known := values[value]; known {
		value = name
	}
	value = strings.ToUpper(value)
	help, repeatable := strings.CutSuffix(help, "; repeatable")
	if repeatable {
		value += "…"
	}
	if !slices.Contains([]string{"", "[]", "false", "0", "0s"}, f.DefValue) {
		help += " (default " + f.DefValue + ")"
	}
	names := "`" + strings.TrimSpace("--"+f.Name+" "+value) + "`"
	if f.Shorthand != "" {
		names += ", `-" + f.Shorthand + "`"
	}
	return fmt.Sprintf("| %s | %s |", inCell.Replace(names), inCell.Replace(help))
}

// values maps flag types to the placeholders that the reference shows.
var values = map[string]string{
	"string": "TEXT", "strings": "TEXT", "stringArray": "TEXT", "ints": "N", "int": "N", "uint": "N", "uint16": "N", "uint32": "N",
	"float": "N", "duration": "TIME",
}
