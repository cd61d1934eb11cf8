package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cairn/cmd/cairn/cli"
	"cairn/server"
)

var (
	codeSpan = regexp.MustCompile("`([^`\n]+)`")
	command  = regexp.MustCompile(`^cairn ([a-z].*)$`)
	bareFlag = regexp.MustCompile(`^--([a-z][a-z-]+)(?: |$)`)
	nodeFlag = regexp.MustCompile(`^(?:cairn-node )?-([a-z][a-z-]+)(?: |$)`)
	route    = regexp.MustCompile(`(?:^|(GET|PUT|POST|DELETE|HEAD) )(/v1/[^ ?]*)`)
	source   = regexp.MustCompile(`^[a-z][a-z-]*/([a-z/-]*/|[a-z/_-]+\.[a-z]+)?$`)
)

// Everything that the documents mention inline exists: commands, flags, routes, and the paths in ARCHITECTURE.md. A test in
// cmd/node executes the code blocks.
func TestDocuments_NameWhatExists(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	nodeFlags := map[string]bool{"help": true, "version": true, "check": true}
	server.EachFlag(func(name, _, _, _ string) { nodeFlags[name] = true })
	flags := map[string]bool{"help": true}
	root := newRoot(&cli.App{})
	eachCommand(root, func(c *cobra.Command) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) { flags[f.Name] = true })
	})
	routes := readRoutes(t)
	found := 0
	root.InitDefaultCompletionCmd()
	for _, file := range append(files, "../../README.md", "../../ARCHITECTURE.md", "../../deploy/README.md", "../../examples/cloudevents/README.md") {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range codeSpan.FindAllStringSubmatch(regexp.MustCompile("(?ms)^ *```.*?^ *```$").ReplaceAllString(string(text), ""), -1) {
			span := m[1]
			if m := command.FindStringSubmatch(span); m != nil {
				found++
				if why := missing(root, strings.Fields(m[1])); why != "" {
					t.Errorf("%s: `%s`: %s", file, span, why)
				}
			}
			if m := bareFlag.FindStringSubmatch(span); m != nil {
				found++
				if !flags[m[1]] {
					t.Errorf("%s: no command has a flag --%s", file, m[1])
				}
			}
			if m := nodeFlag.FindStringSubmatch(span); m != nil {
				found++
				if !nodeFlags[m[1]] {
					t.Errorf("%s: cairn-node has no flag -%s", file, m[1])
				}
			}
			if strings.HasSuffix(file, "ARCHITECTURE.md") && source.MatchString(span) {
				found++
				if _, err := os.Stat("../../" + span); err != nil {
					t.Error(file, err)
				}
			}
			if m := route.FindStringSubmatch(span); m != nil {
				found++
				if !routes(m[1], m[2]) {
					t.Errorf("%s: there is no route %s", file, span)
				}
			}
		}
	}
	if found < 100 {
		t.Errorf("only %d commands, flags and routes were found", found)
	}
}

func eachCommand(c *cobra.Command, do func(*cobra.Command)) {
	do(c)
	for _, sub := range c.Commands() {
		eachCommand(sub, do)
	}
}

// missing describes a command or flag in words that does not exist.
func missing(root *cobra.Command, words []string) string {
	c, rest, err := root.Find(words)
	if err != nil {
		return err.Error()
	}
	if c.HasSubCommands() && len(rest) > 0 && !strings.HasPrefix(rest[0], "-") && rest[0] != "…" {
		return "no such command"
	}
	c.InitDefaultHelpFlag()
	for _, word := range words {
		if name, isFlag := strings.CutPrefix(word, "--"); isFlag && name != "" {
			name, _, _ = strings.Cut(name, "=")
			if c.Flag(name) == nil {
				return "it has no flag --" + name
			}
		}
	}
	return ""
}

// readRoutes returns a function that reports whether a route exists. Without a method, it also accepts a path prefix.
func readRoutes(t *testing.T) func(method, path string) bool {
	text, err := os.ReadFile("../../httpapi/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	var api struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal(text, &api); err != nil {
		t.Fatal(err)
	}
	parameter := regexp.MustCompile(`\\\{[a-z_]+\\\}`)
	return func(method, path string) bool {
		family := strings.TrimSuffix(path, "/…") + "/"
		for known, methods := range api.Paths {
			if method == "" && strings.HasPrefix(known, family) {
				return true
			}
			pattern := parameter.ReplaceAllString(regexp.QuoteMeta(known), "[^/]+")
			if _, ok := methods[strings.ToLower(method)]; (ok || method == "") && regexp.MustCompile("^"+pattern+"$").MatchString(path) {
				return true
			}
		}
		return false
	}
}
