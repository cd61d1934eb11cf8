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
	b.WriteString("\n## Global flags\n\nEvery `cairn` command accepts these. `…` marks a repeatable flag.\n\n")
	for _, f := range flagsOf(root.PersistentFlags()) {
		fmt.Fprintf(&b, "- %s\n", f)
	}
	b.WriteString("\n## Shared flags\n\nEvery command also accepts `--help`, which describes each flag listed below and shows examples.\n\n## Commands\n")
	for _, c := range root.Commands() {
		if c.Name() == "help" {
			continue
		}
		if !c.HasSubCommands() {
			fmt.Fprintf(&b, "\n### `%s`\n\n%s%s.\n", useOf(c), c.Short, flagNames(c))
			continue
		}
		fmt.Fprintf(&b, "\n### `%s`\n", c.CommandPath())
		writeSubcommands(&b, c)
	}
	b.WriteString("\n### `cairn completion`\n\nPrint the completion script for bash, fish, powershell or zsh.\n")
	writeLimits(t, &b)
	return b.String()
}

// writeSubcommands lists the commands below parent. Aliases of top-level commands are only named.
func writeSubcommands(b *strings.Builder, parent *cobra.Command) {
	var items, aliases []string
	for _, sub := range parent.Commands() {
		if short := sub.Annotations[shortName]; short != "" {
			alias := "`" + sub.Name() + "`"
			if short != sub.Name() {
				alias += " (`cairn " + short + "`)"
			}
			aliases = append(aliases, alias)
			continue
		}
		eachCommand(sub, func(c *cobra.Command) {
			if !c.HasSubCommands() {
				items = append(items, fmt.Sprintf("- `%s` %s%s", strings.TrimPrefix(useOf(c), parent.CommandPath()+" "), c.Short, flagNames(c)))
			}
		})
	}
	for _, f := range flagsOf(parent.PersistentFlags()) {
		items = append(items, "- All accept `--"+f.name+"`")
	}
	if len(items) > 0 {
		fmt.Fprintf(b, "\n%s\n", strings.Join(items, "\n"))
	}
	if len(aliases) > 0 {
		fmt.Fprintf(b, "\nAliases of top-level commands: %s.\n", strings.Join(aliases, ", "))
	}
}

// flagNames lists a command's own flags after a colon. The flags of serve have their own section.
func flagNames(c *cobra.Command) string {
	var names []string
	for _, f := range flagsOf(c.LocalFlags()) {
		names = append(names, "`--"+f.name+"`")
	}
	if len(names) == 0 || c.Name() == "serve" {
		return ""
	}
	return ": " + strings.Join(names, ", ")
}

// inCell escapes help text for a Markdown table or list.
var inCell = strings.NewReplacer("|", `\|`, "\n", " ", "<", `\<`)

func useOf(c *cobra.Command) string {
	return strings.TrimSuffix(c.UseLine(), " [flags]")
}

// described is a flag as the reference shows it.
type described struct{ name, value, help string }

func (f described) String() string {
	return fmt.Sprintf("`%s` %s", strings.TrimSpace("--"+f.name+" "+f.value), f.help)
}

// flagsOf describes the flags of a set in their order.
func flagsOf(set *pflag.FlagSet) (all []described) {
	set.SortFlags = false
	set.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		value, help := pflag.UnquoteUsage(f)
		if name, known := values[value]; known {
			value = name
		}
		if text, repeatable := strings.CutSuffix(help, "; repeatable"); repeatable {
			value, help = value+"…", text
		}
		if !slices.Contains([]string{"", "[]", "false", "0", "0s"}, f.DefValue) {
			help += " (default " + f.DefValue + ")"
		}
		all = append(all, described{f.Name, value, inCell.Replace(help)})
	})
	return all
}

// values maps flag types to the placeholders that the reference shows.
var values = map[string]string{
	"string": "TEXT", "strings": "TEXT", "stringArray": "TEXT", "ints": "N", "int": "N", "uint": "N", "uint32": "N", "float": "N",
	"duration": "TIME", "position": "POSITION",
}
