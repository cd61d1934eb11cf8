package clients

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cairn/internal/version"
)

// Every file that repeats the version must match internal/version.
func TestVersion(t *testing.T) {
	const (
		inWheel = `cairn_events-([0-9.]+)-py3`
		inJSON  = `"name": "cairn-events",\s+"version": "(.*)"`
	)
	for file, pattern := range map[string]string{
		"python/pyproject.toml":                       `(?m)^version = "(.*)"$`,
		"python/README.md":                            inWheel,
		"typescript/package.json":                     inJSON,
		"typescript/package-lock.json":                inJSON,
		"../examples/booking/package-lock.json":       inJSON,
		"../examples/emmett/package-lock.json":        inJSON,
		"../examples/starter/python/requirements.txt": inWheel,
		"../deploy/chart/Chart.yaml":                  `(?m)^(?:version|appVersion): (.*)$`,
		"../deploy/kubernetes.yaml":                   `image: cairn:(.*)`,
		"../docs/kubernetes.md":                       `example/cairn:([0-9.]+)`,
		"../README.md":                                `This is version ([0-9.]+[0-9])`,
		"../CHANGELOG.md":                             `(?s)\A.*?\n## ([0-9.]+)`,
	} {
		found := regexp.MustCompile(pattern).FindAllStringSubmatch(read(t, file), -1)
		if len(found) == 0 {
			t.Errorf("%s has no version", file)
		}
		for _, m := range found {
			if m[1] != version.Number {
				t.Errorf("%s has the version %s, want %s", file, m[1], version.Number)
			}
		}
	}
}

// The URL of each released wheel still works. pip rejects a wheel whose metadata and file name have different versions.
func TestEarlierWheels(t *testing.T) {
	releases, err := filepath.Glob("../internal/promises/*/python.version")
	if err != nil || len(releases) == 0 {
		t.Fatalf("no release has a wheel: %v", err)
	}
	for _, release := range releases {
		number, _, _ := strings.Cut(read(t, release), " ")
		content := Package(wheel(number))
		archive, err := zip.NewReader(bytes.NewReader(content), int64(len(content)))
		if err != nil {
			t.Fatalf("%s: is %s among earlierWheels? %v", release, number, err)
		}
		about, err := fs.ReadFile(archive, "cairn_events-"+number+".dist-info/METADATA")
		if err != nil || !bytes.Contains(about, []byte("\nVersion: "+number+"\n")) {
			t.Errorf("%s describes itself as %.80q: %v", wheel(number), about, err)
		}
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
