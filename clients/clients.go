// Package clients embeds the client packages for other languages. Every node serves them, so they can be installed
// without a package registry.
package clients

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"embed"
	"io/fs"
	"strings"
	"sync"
)

//go:embed typescript/package.json typescript/README.md typescript/dist
var sources embed.FS

// tarball is the file name of the TypeScript client.
const tarball = "cairn-events.tgz"

// earlierWheels are the versions in the addresses from which earlier releases served the Python client. Programs have these
// addresses in their requirements, so each of them stays. It serves today's code, under the version that pip expects of its name.
var earlierWheels = []string{"0.3.0", "0.5.0", "0.6.0"}

// packages makes each package when it is first asked for. The same program always makes the same bytes.
var packages = func() map[string]func() []byte {
	all := map[string]func() []byte{tarball: sync.OnceValue(forNPM)}
	for _, number := range append([]string{pyproject("version")}, earlierWheels...) {
		all[wheel(number)] = sync.OnceValue(func() []byte { return forPip(number) })
	}
	return all
}()

// Names returns the file names of this release's packages.
func Names() []string { return []string{tarball, wheel(pyproject("version"))} }

// Package returns the file of a package, or nil. The caller must not change it.
func Package(name string) []byte {
	if read := packages[name]; read != nil {
		return read()
	}
	return nil
}

// forNPM returns what `npm pack` makes of the TypeScript client: its files below the folder package.
func forNPM() []byte {
	var b bytes.Buffer
	zipped := gzip.NewWriter(&b)
	archive := tar.NewWriter(zipped)
	must(fs.WalkDir(sources, "typescript", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := sources.ReadFile(path)
		must(err)
		name := "package/" + strings.TrimPrefix(path, "typescript/")
		must(archive.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(content))}))
		_, err = archive.Write(content)
		return err
	}))
	must(archive.Close())
	must(zipped.Close())
	return b.Bytes()
}

// must panics if memory can't be read or written.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
