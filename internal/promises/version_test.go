package promises

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A client whose code has changed since a release must have a new version, or pip would silently keep the installed one. Each
// release records its version and digest, so the test needs no git history.
func TestClientVersions(t *testing.T) {
	for _, c := range []struct{ client, description, version, code string }{
		{"python", "pyproject.toml", `(?m)^version = "(.*)"$`, "cairn_events/*.py"},
		{"typescript", "package.json", `(?m)^  "version": "(.*)",$`, "dist/*"},
	} {
		dir, name := filepath.Join("../../clients", c.client), c.client+".version"
		found := regexp.MustCompile(c.version).FindSubmatch(contentOf(t, filepath.Join(dir, c.description)))
		if found == nil {
			t.Fatalf("%s has no version", c.description)
		}
		version, code := string(found[1]), digest(t, filepath.Join(dir, c.code))
		if *newRelease != "" {
			if err := os.WriteFile(filepath.Join(*newRelease, name), fmt.Appendln(nil, version, code), 0o666); err != nil {
				t.Fatal(err)
			}
		}
		for _, file := range matching(t, "*/"+name) {
			versionThen, codeThen, _ := strings.Cut(strings.TrimSpace(string(contentOf(t, file))), " ")
			if versionThen == version && codeThen != code {
				t.Errorf("release %s has other code in clients/%s, with the same version %s: raise Number in internal/version",
					filepath.Dir(file), c.client, version)
			}
		}
	}
}

// digest returns what `sha256sum * | sha256sum` prints for the files of a pattern.
func digest(t *testing.T, pattern string) string {
	t.Helper()
	var list []byte
	for _, file := range matching(t, pattern) {
		list = fmt.Appendf(list, "%x  %s\n", sha256.Sum256(contentOf(t, file)), filepath.Base(file))
	}
	return fmt.Sprintf("%x", sha256.Sum256(list))
}

// matching returns the files of a pattern in order, at least one.
func matching(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("there is no %s: %v", pattern, err)
	}
	return files
}

func contentOf(t *testing.T, file string) []byte {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return content
}
