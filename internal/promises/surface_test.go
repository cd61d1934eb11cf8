package promises

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestSurface checks that no released flag, route or route parameter has been removed.
func TestSurface(t *testing.T) {
	now := slices.Concat(flags(t), routes(t))
	slices.Sort(now)
	onlyAdded(t, "surface.txt", now, func(now, then string) bool { return now == then })
}

// onlyAdded checks that each API line recorded for a release has a compatible current line, according to the function keeps. With
// -new, it first records the current lines.
func onlyAdded(t *testing.T, name string, now []string, keeps func(now, then string) bool) {
	t.Helper()
	if *newRelease != "" {
		if err := os.WriteFile(filepath.Join(*newRelease, name), []byte(strings.Join(now, "\n")+"\n"), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	files, err := filepath.Glob("*/" + name)
	if err != nil || len(files) == 0 {
		t.Fatalf("no release has %s: %v", name, err)
	}
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(b)) {
			line = strings.TrimSpace(line)
			if !slices.ContainsFunc(now, func(now string) bool { return keeps(now, line) }) {
				t.Errorf("%s: %q is gone, or asks for more", filepath.Dir(file), line)
			}
		}
	}
}

var (
	flagLine    = regexp.MustCompile(`(?m)^ +(?:-\w, )?(--?[\w-]+)(?: (\S+))? `)
	commandLine = regexp.MustCompile(`(?m)^  ([\w-]+) +\S`)
)

// flags returns the flags of both binaries, as listed in their help.
func flags(t *testing.T) []string {
	t.Helper()
	bin := t.TempDir()
	provide(t, bin, "cairn")
	provide(t, bin, "node")
	var all []string
	var walk func(program string, command ...string)
	walk = func(program string, command ...string) {
		out, err := exec.Command(filepath.Join(bin, program), append(command, "--help")...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s %v --help: %v\n%s", program, command, err, out)
		}
		help, name := string(out), strings.Join(append([]string{program}, command...), " ")
		all = append(all, name)
		_, flags, _ := strings.Cut(help, "\nFlags:\n")
		flags, _, _ = strings.Cut(flags, "\nGlobal Flags:\n")
		for _, f := range flagLine.FindAllStringSubmatch(flags, -1) {
			if f[2] != "" {
				f[1] += " VALUE"
			}
			all = append(all, name+" "+f[1])
		}
		description, _, _ := strings.Cut(help, "\nFlags:\n")
		if !strings.Contains(description, " [command]\n") {
			return
		}
		// Subcommands appear in one or more titled lists.
		for list := range strings.SplitSeq(description, "\n\n") {
			title, commands, _ := strings.Cut(list, "\n")
			if !strings.HasSuffix(title, ":") || title == "Usage:" || title == "Examples:" {
				continue
			}
			for _, c := range commandLine.FindAllStringSubmatch(commands, -1) {
				if len(command) > 0 && c[1] != "help" {
					walk(program, append(slices.Clone(command), c[1])...)
				}
			}
		}
	}
	walk("cairn")
	// The top-level help omits the commands' short names, but shell completion lists them.
	names, err := exec.Command(filepath.Join(bin, "cairn"), "__complete", "").Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(names)) {
		if name, _, found := strings.Cut(line, "\t"); found && name != "help" {
			walk("cairn", name)
		}
	}
	walk("cairn", "process") // an alias, which completion omits
	walk("node")
	return all
}

// routes returns the HTTP routes and their parameters, as the OpenAPI document has them.
func routes(t *testing.T) []string {
	t.Helper()
	b, err := os.ReadFile("../../httpapi/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	type parameter struct {
		Name, In string
		Ref      string `json:"$ref"`
	}
	var doc struct {
		Paths      map[string]map[string]json.RawMessage
		Components struct{ Parameters map[string]parameter }
	}
	if err := json.Unmarshal(b, &doc); err != nil {
		t.Fatal(err)
	}
	named := func(raw json.RawMessage) (all []string) {
		var list []parameter
		if err := json.Unmarshal(raw, &list); err != nil {
			t.Fatal(err)
		}
		for _, p := range list {
			if p.Ref != "" {
				p = doc.Components.Parameters[strings.TrimPrefix(p.Ref, "#/components/parameters/")]
			}
			if p.In != "path" && p.Name != "Accept" { // OpenAPI ignores a header parameter named Accept
				all = append(all, " "+p.In+" "+p.Name)
			}
		}
		return all
	}
	var all []string
	for path, item := range doc.Paths {
		var shared []string
		if raw, ok := item["parameters"]; ok {
			shared = named(raw)
			delete(item, "parameters")
		}
		for method, raw := range item {
			var operation struct{ Parameters json.RawMessage }
			if json.Unmarshal(raw, &operation) != nil {
				continue // this key is a description, not an operation
			}
			route := strings.ToUpper(method) + " " + path
			all = append(all, route)
			own := shared
			if operation.Parameters != nil {
				own = slices.Concat(shared, named(operation.Parameters))
			}
			for _, p := range own {
				all = append(all, route+p)
			}
		}
	}
	return all
}

// provide puts the program in cmd/name into dir. `make modules` has already built it, and names it in TEST_CAIRN or TEST_NODE.
func provide(t *testing.T, dir, name string) {
	t.Helper()
	if built := os.Getenv("TEST_" + strings.ToUpper(name)); built != "" {
		if err := os.Symlink(built, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
		return
	}
	build := exec.CommandContext(t.Context(), "go", "build", "-C", "../..", "-ldflags=-s", "-o", dir, "./cmd/"+name)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
}
