package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/testbin"
)

// operator executes a section of the manual on a terminal. It runs the shell commands, and checks that the quoted output appears.
// Italic text and non-shell code blocks count as quotes.
type operator struct {
	t      *testing.T
	lines  []string // commands not yet run
	quotes []string // quotes not yet seen
	places []string // pairs of a documented path or name and its replacement
	env    []string
}

// commandBinary builds the CLI once and returns its path.
var commandBinary = sync.OnceValues(func() (string, error) {
	name := filepath.Join(filepath.Dir(nodeBinary), "cairn")
	return name, testbin.Cairn(name)
})

var (
	bold    = regexp.MustCompile(`\*\*[^*]+\*\*`)
	italics = regexp.MustCompile(`\*([^*]+)\*`)
)

// newOperator loads the section of a document under heading. places lists pairs of a documented path and its replacement.
func newOperator(t *testing.T, document, heading string, places ...string) *operator {
	t.Helper()
	binary, err := commandBinary()
	must(t, err)
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", document))
	must(t, err)
	_, section, found := strings.Cut(string(text), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", document, heading)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	o := &operator{t: t, places: places, env: append(plainEnvironment(), "PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"))}
	for i, part := range strings.Split(section, "\n```") {
		kind, block, _ := strings.Cut(part, "\n")
		switch {
		case i%2 == 0:
			for _, words := range italics.FindAllStringSubmatch(bold.ReplaceAllString(part, ""), -1) {
				o.quotes = append(o.quotes, strings.Join(strings.Fields(words[1]), " "))
			}
		case kind == "sh":
			for line := range strings.Lines(block + "\n") { // sudo is unnecessary, because the test owns the directories
				o.lines = append(o.lines, strings.TrimSuffix(strings.TrimPrefix(strings.TrimSuffix(line, "\n"), "sudo "), " &&"))
			}
		default:
			o.quotes = append(o.quotes, strings.Split(block, "\n")...)
		}
	}
	return o
}

// here replaces the documented paths in text with those of node p.
func (o *operator) here(p *process, text string) string {
	return strings.NewReplacer(append(slices.Clone(o.places), "/var/lib/cairn", p.dir)...).Replace(text)
}

// next returns the next documented command, which must start with command.
func (o *operator) next(command string) string {
	o.t.Helper()
	if len(o.lines) == 0 || !strings.HasPrefix(o.lines[0], command) {
		o.t.Fatalf("the document goes on with %q, not with %s", o.lines, command)
	}
	line := o.lines[0]
	o.lines = o.lines[1:]
	return line
}

// service consumes the next command, which must be a systemctl call. The caller starts or stops the node itself.
func (o *operator) service(verb string) {
	o.t.Helper()
	o.next("systemctl " + verb + " cairn-node")
}

// aside returns the newest timestamped directory to which a documented command moved the node's data.
func aside(p *process) string {
	p.t.Helper()
	found, err := filepath.Glob(p.dir + ".20*")
	if err != nil || len(found) == 0 {
		p.t.Fatalf("%s was not moved: %v, %v", p.dir, found, err)
	}
	return found[len(found)-1]
}

// run runs a command for node p, with answer as terminal input. It returns the output and whether the command succeeded.
func (o *operator) run(p *process, line, answer string) (screen string, ok bool) {
	o.t.Helper()
	cmd := exec.CommandContext(o.t.Context(), "sh", "-c", o.here(p, line))
	cmd.Env = append(slices.Clone(o.env), "CAIRN_NODE="+p.http, "CAIRN_ID="+p.name) // on a real host, node.env sets CAIRN_ID
	screen, err := onTerminal(o.t, cmd, answer)
	o.reads(p, screen)
	return screen, err == nil
}

// does runs a command that must succeed and print want.
func (o *operator) does(p *process, line, answer, want string) {
	o.t.Helper()
	if screen, ok := o.run(p, line, answer); !ok || !strings.Contains(screen, want) {
		o.t.Fatalf("%s: it succeeded: %v; no %q in\n%s", line, ok, want, screen)
	}
}

// fails runs a command that must fail and print want.
func (o *operator) fails(p *process, line, answer, want string) {
	o.t.Helper()
	if screen, ok := o.run(p, line, answer); ok || !strings.Contains(screen, want) {
		o.t.Fatalf("%s: it succeeded: %v; no %q in\n%s", line, ok, want, screen)
	}
}

// sees repeats a command until it prints want.
func (o *operator) sees(p *process, line, want string) {
	o.t.Helper()
	screen := ""
	eventually.TrueOr(o.t, func() bool {
		screen, _ = o.run(p, line, "")
		return strings.Contains(screen, want)
	}, func() string { return fmt.Sprintf("%s: no %q in\n%s", line, want, screen) })
}

// example matches the numbers and IDs in a quote, which vary between runs.
var example = regexp.MustCompile(`[0-9a-f]*[0-9][0-9a-f]*`)

// reads marks each output quoted in the manual as seen if it occurs in text.
func (o *operator) reads(p *process, text string) {
	o.quotes = slices.DeleteFunc(o.quotes, func(quote string) bool {
		pattern := example.ReplaceAllString(regexp.QuoteMeta(o.here(p, quote)), "[0-9a-f]+")
		return regexp.MustCompile(strings.ReplaceAll(pattern, "…", ".*")).MatchString(text)
	})
}

// hears waits until the node logs the message from the manual that starts with begin.
func (o *operator) hears(p *process, begin string) {
	o.t.Helper()
	quoted := func(quote string) bool { return strings.HasPrefix(quote, begin) }
	if !slices.ContainsFunc(o.quotes, quoted) {
		o.t.Fatalf("the document does not quote %q, but %q", begin, o.quotes)
	}
	eventually.TrueOr(o.t, func() bool {
		o.reads(p, p.out())
		return !slices.ContainsFunc(o.quotes, quoted)
	}, func() string { return fmt.Sprintf("%s does not say %q:\n%s", p.name, o.quotes, tail(p.out())) })
}

// done checks that all of the manual's commands were run and all of its quoted output appeared.
func (o *operator) done() {
	o.t.Helper()
	if len(o.lines) > 0 || len(o.quotes) > 0 {
		o.t.Errorf("nobody typed %q or read %q", o.lines, o.quotes)
	}
}
