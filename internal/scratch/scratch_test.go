//go:build linux || darwin

package scratch

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestWith_RemovesOnlyAbandonedDirectories(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	t.Chdir(os.TempDir())
	for _, dir := range []string{prefix + "killed/log", prefix + "starting", "other/log"} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	err := With(func(dir string) error {
		if _, err := os.Stat(prefix + "killed"); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the abandoned directory: got %v, want it to be gone", err)
		}
		file := filepath.Join(dir, "segment")
		if err := errors.Join(os.WriteFile(file, nil, 0o600), Sweep()); err != nil {
			return err
		}
		_, err := os.Stat(file)
		return err
	})
	if err != nil {
		t.Errorf("a sweep while a directory is in use: got %v, want its files to remain", err)
	}
	want := []string{prefix + "starting", "other"}
	if got, err := filepath.Glob("*"); err != nil || !slices.Equal(got, want) {
		t.Errorf("remaining directories = %q (%v), want %q", got, err, want)
	}
}
