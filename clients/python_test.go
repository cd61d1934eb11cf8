package clients

import (
	"archive/zip"
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/internal/version"
)

// The wheel is complete. If PIP_WHEELS names a directory with a wheel that pip built, their contents must match.
func TestForPip(t *testing.T) {
	content := Package(wheel(version.Number))
	archive, err := zip.NewReader(bytes.NewReader(content), int64(len(content)))
	if err != nil {
		t.Fatalf("%v among %v", err, Names())
	}
	record, err := archive.Open("cairn_events-" + version.Number + ".dist-info/RECORD")
	if err != nil {
		t.Fatal(err)
	}
	list, err := io.ReadAll(record)
	if err != nil {
		t.Fatal(err)
	}
	if lines := strings.Count(string(list), "\n"); lines != len(archive.File) || lines < 20 {
		t.Errorf("RECORD has %d lines for %d files:\n%s", lines, len(archive.File), list)
	}
	if directory := os.Getenv("PIP_WHEELS"); directory != "" {
		pip, err := zip.OpenReader(filepath.Join(directory, wheel(version.Number)))
		if err != nil {
			t.Fatal(err)
		}
		defer pip.Close()
		for _, file := range pip.File {
			if name := filepath.Base(file.Name); name == "RECORD" || name == "WHEEL" || name == "top_level.txt" {
				continue
			}
			want, err := fs.ReadFile(pip, file.Name)
			got, err2 := fs.ReadFile(archive, file.Name)
			if err != nil || err2 != nil || !bytes.Equal(want, got) {
				t.Errorf("%s: pip makes something else: %v, %v", file.Name, err, err2)
			}
		}
	}
}
