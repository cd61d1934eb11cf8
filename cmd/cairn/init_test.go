package main

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cairn/cmd/cairn/starter"
)

// filesBelow returns the relative paths of everything below dir that is not a directory.
func filesBelow(t *testing.T, dir string) (names []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(names)
	return names
}

// The command writes every file of the examples unchanged. TestFirstProgram in internal/promises runs the result.
func TestInit_WritesExamples(t *testing.T) {
	t.Parallel()
	const examples = "../../examples/starter"
	for _, language := range starter.Languages {
		dir := filepath.Join(t.TempDir(), "new", "bank")
		code, out, errs := offlineRun(t.Context(), "init", dir, "--language", language)
		var result struct{ Files []string }
		if err := json.Unmarshal([]byte(out), &result); code != 0 || err != nil {
			t.Fatalf("%s: exit code %d, output %q (%v), want JSON: %s", language, code, out, err, errs)
		}
		if written := filesBelow(t, dir); !slices.Equal(written, result.Files) {
			t.Errorf("%s: wrote %v, but reported %v", language, written, result.Files)
		}
		for from, to := range map[string]string{language: ".", "definitions": "definitions"} {
			for _, name := range filesBelow(t, filepath.Join(examples, from)) {
				if name == "repository_test.go" || strings.Contains(name, "__pycache__") {
					continue
				}
				if readText(t, filepath.Join(dir, to, name)) != readText(t, filepath.Join(examples, from, name)) {
					t.Errorf("%s: %s differs from the example's file", language, name)
				}
			}
		}
		var settings map[string]map[string]string
		err := json.Unmarshal([]byte(readText(t, filepath.Join(dir, ".vscode/settings.json"))), &settings)
		if err != nil || len(settings["yaml.schemas"]) == 0 {
			t.Errorf("%s: the editor's settings are %v (%v), want schemas", language, settings, err)
		}
		for schema := range settings["yaml.schemas"] {
			if !slices.Contains(result.Files, schema) {
				t.Errorf("%s: the editor's settings name %s, which was not written", language, schema)
			}
		}
	}
}

// If anything is in the way, the directory keeps exactly the files that it had.
func TestInit_NeverOverwrites(t *testing.T) {
	t.Parallel()
	file := func(path string) error { return os.WriteFile(path, []byte("mine"), 0o600) }
	brokenLink := func(path string) error { return os.Symlink("missing", path) }
	linkToDir := func(path string) error { return os.Symlink(t.TempDir(), path) }
	for _, c := range []struct {
		name   string
		create func(path string) error
		want   string
	}{
		{"main.py", file, "already has main.py"},
		{"main.py", brokenLink, "already has main.py"},
		{"third_party", file, "already has third_party;"},
		{"third_party", brokenLink, "already has third_party;"},
		{"definitions", linkToDir, "already has definitions;"},
	} {
		dir := t.TempDir()
		if err := c.create(filepath.Join(dir, c.name)); err != nil {
			t.Fatal(err)
		}
		if code, _, errs := offlineRun(t.Context(), "init", dir, "--language", "python"); code != 1 || !strings.Contains(errs, c.want) {
			t.Errorf("%s is in the way: exit code %d and %q, want 1 and %q", c.name, code, errs, c.want)
		}
		if got := filesBelow(t, dir); !slices.Equal(got, []string{c.name}) {
			t.Errorf("the directory has %v, want only %s", got, c.name)
		}
		if content, err := os.ReadFile(filepath.Join(dir, c.name)); err == nil && string(content) != "mine" {
			t.Errorf("%s was overwritten with %.40q", c.name, content)
		}
	}
}

// A hosting service creates a repository with a README and a .gitignore.
func TestInit_KeepsRepositoryFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	own := []string{".gitignore", "README.md"}
	for _, name := range own {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("mine"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	code, out, errs := offlineRun(t.Context(), "init", dir, "--language", "python", "-o", "text")
	if code != 0 {
		t.Fatalf("exit code %d, want 0: %s", code, errs)
	}
	for _, name := range own {
		if got := readText(t, filepath.Join(dir, name)); got != "mine" {
			t.Errorf("%s was overwritten with %.40q", name, got)
		}
		if readText(t, filepath.Join(dir, name+".new")) != readText(t, "../../examples/starter/python/"+name) {
			t.Errorf("%s.new differs from the example's file", name)
		}
		if want := "Merge " + name + ".new"; !strings.Contains(out, want) {
			t.Errorf("the output is %q, want %q in it", out, want)
		}
	}
}

func TestInit_PrintsCommandsThatFitTheDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("go.work", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ dir, language, gowork, want string }{
		{"-my bank", "python", "", "cd './-my bank'\n  python3"},
		{"services/bank", "go", "", "cd services/bank\n  go work use .\n  go test"},
		{"alone", "go", "off", "cd alone\n  go test"},
	} {
		t.Setenv("GOWORK", c.gowork)
		_, out, errs := offlineRun(t.Context(), "init", "--language", c.language, "-o", "text", "--", c.dir)
		if !strings.Contains(out, c.want) {
			t.Errorf("%s: the output is %q (%s), want %q in it", c.dir, out, errs, c.want)
		}
	}
}

func TestInit_NeedsLanguage(t *testing.T) {
	t.Parallel()
	for _, flags := range [][]string{nil, {"--language", "definitions"}} {
		code, _, errs := offlineRun(t.Context(), append([]string{"init", t.TempDir()}, flags...)...)
		if code != 2 || !strings.Contains(errs, "python, typescript or go") {
			t.Errorf("with %q: exit code %d and %q, want 2 and the languages", flags, code, errs)
		}
	}
}
