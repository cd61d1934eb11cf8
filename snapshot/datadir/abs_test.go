package datadir

import (
	"os"
	"path/filepath"
	"testing"
)

// Behind a symbolic link, releases up to 0.8 resolved ".." against the link. A node stays where they put its data.
func TestAbs_EarlierLocation(t *testing.T) {
	for left, want := range map[string]string{
		"":                                     "real/data",
		"data/notes":                           "real/data",
		"data/node.json":                       "links/data",
		"data/raft":                            "links/data",
		"data/.old-1/logs/main/gen-000001/log": "links/data",
	} {
		t.Run(left, func(t *testing.T) {
			root, err := filepath.EvalSymlinks(t.TempDir())
			must(t, err)
			must(t, os.MkdirAll(filepath.Join(root, "real/work"), 0o700))
			must(t, os.MkdirAll(filepath.Join(root, "links", left), 0o700))
			must(t, os.Symlink("../real/work", filepath.Join(root, "links/work")))
			t.Chdir(filepath.Join(root, "links/work"))
			if got, err := Abs("../data"); err != nil || got != filepath.Join(root, want) {
				t.Errorf("got %s (%v), want %s", got, err, want)
			}
		})
	}
}
