//go:build unix

package abspath

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestOfStored_BehindSymlink(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err := errors.Join(err, os.MkdirAll(root+"/real/a", 0o700), os.Symlink("real/a", root+"/link")); err != nil {
		t.Fatal(err)
	}
	t.Chdir(root + "/link")
	for _, test := range []struct {
		path   string
		stored []string
		want   string
	}{
		{"d", nil, "/link/d"},
		{"..d", nil, "/link/..d"},
		{root + "/d", nil, "/d"},
		{"..", nil, "/real"},
		{"./../d", nil, "/real/d"},
		{"../d", []string{root + "/d"}, "/d"},
		{"../d", []string{root + "/d", root + "/real/d"}, "/real/d"},
	} {
		got, err := OfStored(test.path, func(path string) bool { return slices.Contains(test.stored, path) })
		if err != nil || got != root+test.want {
			t.Errorf("%s with data in %q = %s (%v), want %s", test.path, test.stored, got, err, root+test.want)
		}
	}
}
