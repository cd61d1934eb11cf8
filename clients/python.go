package clients

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
)

//go:embed python/pyproject.toml python/README.md python/cairn_events/*.py python/cairn_events/py.typed
var python embed.FS

// wheel returns the file name of the Python client, from which pip reads the version.
func wheel(number string) string { return "cairn_events-" + number + "-py3-none-any.whl" }

// pyproject returns a string field of pyproject.toml.
func pyproject(name string) string {
	content, err := python.ReadFile("python/pyproject.toml")
	must(err)
	return string(regexp.MustCompile(`(?m)^` + name + ` = "(.*)"$`).FindSubmatch(content)[1])
}

// forPip builds the Python client as `pip wheel` does, with the given version. A wheel is a zip archive with three metadata files.
func forPip(number string) []byte {
	var b, record bytes.Buffer
	archive := zip.NewWriter(&b)
	add := func(name string, content []byte) {
		file, err := archive.Create(name)
		must(err)
		_, err = file.Write(content)
		must(err)
		sum := sha256.Sum256(content)
		fmt.Fprintf(&record, "%s,sha256=%s,%d\n", name, base64.RawURLEncoding.EncodeToString(sum[:]), len(content))
	}
	must(fs.WalkDir(python, "python/cairn_events", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := python.ReadFile(path)
		add(strings.TrimPrefix(path, "python/"), content)
		return err
	}))
	readme, err := python.ReadFile("python/README.md")
	must(err)
	about := "cairn_events-" + number + ".dist-info/"
	add(about+"METADATA", fmt.Appendf(nil, "Metadata-Version: 2.1\nName: %s\nVersion: %s\nSummary: %s\nLicense: Apache-2.0\n"+
		"Requires-Python: %s\nDescription-Content-Type: text/markdown\n\n%s",
		pyproject("name"), number, pyproject("description"), pyproject("requires-python"), readme))
	add(about+"WHEEL", []byte("Wheel-Version: 1.0\nGenerator: cairn\nRoot-Is-Purelib: true\nTag: py3-none-any\n"))
	fmt.Fprintf(&record, "%sRECORD,,\n", about)
	file, err := archive.Create(about + "RECORD")
	must(err)
	_, err = file.Write(record.Bytes())
	must(err)
	must(archive.Close())
	return b.Bytes()
}
