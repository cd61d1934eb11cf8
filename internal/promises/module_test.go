package promises

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The Go program in docs/start.md works in its own module. It runs with a local clone of Cairn, and builds from a git repository.
func TestFirstProgram(t *testing.T) {
	page, err := os.ReadFile("../../docs/start.md")
	if err != nil {
		t.Fatal(err)
	}
	rule, section, _ := strings.Cut(string(page), "\n## Go\n")
	block := func(text, language string, n int) string {
		all := regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(text, -1)
		if len(all) <= n {
			t.Fatalf("docs/start.md has only %d blocks of %s", len(all), language)
		}
		return all[n][1]
	}
	here, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	program, repository := filepath.Join(dir, "bank"), filepath.Join(dir, "cairn.git")
	run := func(name string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = program
		// Redirect the example URL to the local repository.
		cmd.Env = append(os.Environ(), "GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://"+repository+".insteadOf",
			"GIT_CONFIG_VALUE_0=https://git.example.com/team/cairn", "GIT_TERMINAL_PROMPT=0", "PATH="+dir+":"+os.Getenv("PATH"))
		cmd.Env = append(cmd.Env, "GONOSUMDB=*") // the repository's go.sum has verified the same modules, so the test needs no network
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", name, err, out)
		}
		return string(out)
	}
	if err := os.MkdirAll(filepath.Join(program, "definitions", "projections"), 0o755); err != nil {
		t.Fatal(err)
	}
	files := map[string]string{
		"main.go":                              block(section, "go", 0),
		"definitions/cairn.yaml":               "edition: 2027\n",
		"definitions/projections/account.yaml": block(rule, "yaml", 0),
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(program, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	provide(t, dir, "cairn")

	lines := `sed -i.orig "s|http://127.0.0.1:7010|$CAIRN_NODE|" main.go` + "\n" + block(rule, "sh", 1) +
		strings.Replace(block(section, "sh", 0), "cairn=..", "cairn='"+here+"'", 1)
	if got, want := run(filepath.Join(dir, "cairn"), "dev", "--single", "--", "bash", "-ec", lines), block(section, "text", 0); !strings.Contains(got, want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}

	run("git", "clone", "--quiet", "--bare", here, repository)
	run("git", "-C", repository, "update-ref", "--no-deref", "refs/heads/main", "HEAD")
	run("bash", "-ec", block(section, "sh", 1)+"go build")
	if _, err := os.Stat(filepath.Join(program, "bank")); err != nil {
		t.Error(err)
	}
}
