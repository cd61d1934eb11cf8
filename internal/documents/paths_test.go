package documents

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Pages and comments name files by their paths from the top of the repository. These must exist.
func TestPaths_Exist(t *testing.T) {
	t.Parallel()
	const top = "../.."
	named := regexp.MustCompile(`(?:^|[\s(` + "`" + `])((?:cluster|cmd|event|feature|fsm|httpapi|internal|log|server|snapshot)/[a-z0-9/_]+\.go)\b`)
	found := 0
	err := fs.WalkDir(os.DirFS(top), ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == "node_modules" || entry.Name() == ".git" || path == "bin"):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, ".md"):
			return nil
		}
		content, err := os.ReadFile(filepath.Join(top, path))
		var candidates []byte // the regular expression would take seconds on all lines
		for line := range bytes.Lines(content) {
			if bytes.Contains(line, []byte(".go")) {
				candidates = append(candidates, line...)
			}
		}
		for _, match := range named.FindAllSubmatch(candidates, -1) {
			found++
			if _, err := os.Stat(filepath.Join(top, string(match[1]))); err != nil {
				t.Errorf("%s names %s, which is not there", path, match[1])
			}
		}
		return err
	})
	if err != nil || found < 20 {
		t.Errorf("%d paths, %v", found, err)
	}
}
