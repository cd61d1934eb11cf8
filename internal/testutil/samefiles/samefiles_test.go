package samefiles

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestSeen_Again(t *testing.T) {
	var s Seen
	fs := vfs.NewMem()
	ask := func(what string, want bool, expected ...any) {
		t.Helper()
		if got := s.Again(t, fs, expected...); got != want {
			t.Errorf("%s: %v", what, got)
		}
	}
	write := func(path, text string) {
		t.Helper()
		f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
		if err == nil {
			_, err = f.Write([]byte(text))
		}
		if err != nil || f.Close() != nil {
			t.Fatal(err)
		}
	}
	ask("nothing", false)
	ask("nothing, again", true)
	ask("nothing, of which more is expected", false, 1)
	if err := fs.MkdirAll("a/b", 0o755); err != nil {
		t.Fatal(err)
	}
	ask("an empty directory", false)
	write("a/b/file", "one")
	ask("a file", false)
	write("a/b/file", "two")
	ask("other contents", false)
	write("a/b/file", "one")
	ask("the first contents, again", true)
	if err := fs.Rename("a/b/file", "a/file"); err != nil {
		t.Fatal(err)
	}
	ask("another place", false)
}
