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

// earlierWheels are the versions of earlier Python clients. Applications have their URLs in requirements files, so each URL
// still serves the current code, labelled with the version that pip expects from the file name.
var earlierWheels = []string{"0.3.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", "0.10.0"}

// packages builds each package on first use. The bytes are reproducible.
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

// forNPM returns the TypeScript client in the format of `npm pack`, with a CommonJS version of dist in cjs.
func forNPM() []byte {
	var b bytes.Buffer
	zipped := gzip.NewWriter(&b)
	archive := tar.NewWriter(zipped)
	add := func(name, content string) {
		must(archive.WriteHeader(&tar.Header{Name: "package/" + name, Mode: 0o644, Size: int64(len(content))}))
		_, err := archive.Write([]byte(content))
		must(err)
	}
	add("cjs/package.json", `{"type":"commonjs","sideEffects":false}`)
	must(fs.WalkDir(sources, "typescript", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := sources.ReadFile(path)
		must(err)
		if name, ok := strings.CutPrefix(path, "typescript/dist/"); ok {
			esm, cjs := bothFormats(name, string(content))
			add("dist/"+name, esm)
			add("cjs/"+name, cjs)
		} else {
			add(entry.Name(), string(content))
		}
		return nil
	}))
	must(archive.Close())
	must(zipped.Close())
	return b.Bytes()
}

// must panics on an error, which cannot occur with embedded files and in-memory buffers.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
