package textfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestCreatePublic_KeepsExistingFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "new", "file")
	if err := CreatePublic(file, []byte("first")); err != nil {
		t.Fatal(err)
	}
	if err := CreatePublic(file, []byte("second")); !errors.Is(err, fs.ErrExist) {
		t.Errorf("the second call returned %v, want %v", err, fs.ErrExist)
	}
	if content, err := os.ReadFile(file); err != nil || string(content) != "first" {
		t.Errorf("the file contains %q (%v), want the first content", content, err)
	}
}
