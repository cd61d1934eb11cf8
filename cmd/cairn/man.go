package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/textfile"
	"cairn/cmd/cairn/words"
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
			pages := manPages{"cairn-node.1": []byte(nodePage)}
			if err := pages.add(root); err != nil {
				return err
			}
			return pages.write(args[0])
		},
	}
}

// nodePage is the page of cairn-node, which redirects to that of the equivalent command.
const nodePage = ".so man1/cairn-serve.1\n"

// manPages holds the text of manual pages by file name.
type manPages map[string][]byte

// Cobra prints every flag with its default. The pages omit a zero default as --help does, because it means that the flag is
// not set, which may differ from passing zero.
var (
	zeroSwitch = regexp.MustCompile(`(?m)(\\fB--[\w-]+\\fP)\[=false\]$`)
	zeroValue  = regexp.MustCompile(`(?m)(\\fB--[\w-]+\\fP)=(0|0s|""|\[\])?$`)
)

// add generates the pages of cmd and its subcommands.
func (p manPages) add(cmd *cobra.Command) error {
	for _, sub := range cmd.Commands() {
		if !sub.IsAvailableCommand() {
			continue
		}
		if err := p.add(sub); err != nil {
			return err
		}
	}
	var page bytes.Buffer
	if err := doc.GenMan(cmd, &doc.GenManHeader{Section: "1", Source: "Cairn " + version, Manual: "Cairn"}, &page); err != nil {
		return err
	}
	text := zeroSwitch.ReplaceAll(page.Bytes(), []byte("$1"))
	p[strings.ReplaceAll(cmd.CommandPath(), " ", "-")+".1"] = zeroValue.ReplaceAll(text, []byte(`$1=\fIVALUE\fP`))
	return nil
}

// write stores the pages in dir. It replaces the pages of any release, and writes nothing if another file has a page's name.
func (p manPages) write(dir string) error {
	for name := range p {
		path := filepath.Join(dir, name)
		old, _ := os.ReadFile(path) // the file usually does not exist, and writing reports other errors
		isPage := bytes.Contains(old, []byte(`.TH "CAIRN`)) || string(old) == nodePage
		if len(old) > 0 && !isPage {
			return fmt.Errorf("%s is not a manual page of Cairn: move it, or use another directory", words.Printable(path))
		}
	}
	for name, text := range p {
		if err := textfile.WritePublic(filepath.Join(dir, name), text); err != nil {
			return err
		}
	}
	return nil
}
