package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The functions that an append goes through, as ARCHITECTURE.md lists them, exist under these names.
func TestWalk(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	_, walk, _ := strings.Cut(string(page), "## One append, from top to bottom")
	walk, _, _ = strings.Cut(walk, "\n## Add an option") // includes the section on reads
	directories := map[string]string{
		"appends": "httpapi/appends", "reads": "httpapi/reads", "cluster": "cluster", "storage": "cluster/storage", "fsm": "fsm", "eventlog": "log",
		"request": "httpapi/request", "subscription": "feature/subscription",
	}
	declared := map[string]map[string]bool{}
	named := regexp.MustCompile("`([a-z]+)\\.([A-Za-z.]+)`").FindAllStringSubmatch(walk, -1)
	if len(named) < 15 {
		t.Errorf("the walk names %d functions; has its heading changed?", len(named))
	}
	for _, n := range named {
		name, function := n[1], n[2]
		if declared[name] == nil {
			declared[name] = functionsIn(t, filepath.Join("../..", directories[name]))
		}
		if !declared[name][function] {
			t.Errorf("ARCHITECTURE.md names %s.%s, which is not in %s/", name, function, directories[name])
		}
	}
}

// functionsIn returns the functions of a package, methods as Type.Method.
func functionsIn(t *testing.T, directory string) map[string]bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(directory, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	functions := map[string]bool{}
	for _, path := range files {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok {
				continue
			}
			name := f.Name.Name
			if f.Recv != nil {
				of := f.Recv.List[0].Type
				if pointer, ok := of.(*ast.StarExpr); ok {
					of = pointer.X
				}
				if id, ok := of.(*ast.Ident); ok {
					name = id.Name + "." + name
				}
			}
			functions[name] = true
		}
	}
	return functions
}
