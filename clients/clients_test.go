package clients

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"strings"
	"testing"
)

// The npm package contains every file that its package.json references.
func TestForNPM(t *testing.T) {
	zipped, err := gzip.NewReader(bytes.NewReader(Package("cairn-events.tgz")))
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	for archive := tar.NewReader(zipped); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if files[header.Name], err = io.ReadAll(archive); err != nil {
			t.Fatal(err)
		}
	}
	var description struct {
		Name    string
		Exports map[string]map[string]any
	}
	if err := json.Unmarshal(files["package/package.json"], &description); err != nil {
		t.Fatal(err)
	}
	if description.Name != "cairn-events" || len(description.Exports["."]) < 3 || len(files["package/README.md"]) == 0 {
		t.Errorf("got %+v", description)
	}
	for _, m := range regexp.MustCompile(`"\./(\w+/[^"]+)"`).FindAllSubmatch(files["package/package.json"], -1) {
		if len(files["package/"+string(m[1])]) == 0 {
			t.Errorf("%s is missing", m[1])
		}
	}
	moduleSyntax := regexp.MustCompile(`(?m)^(import|export) .*|\bimport(\(|\.meta)`)
	for name, content := range files {
		if strings.HasPrefix(name, "package/cjs/") && strings.HasSuffix(name, ".js") && moduleSyntax.Match(content) {
			t.Errorf("%s: commonJS did not convert %s", name, moduleSyntax.Find(content))
		}
	}
}
