// Package mistakes injects deliberate bugs into a node, to verify that the fault-injection tests detect them.
//
// The node's source contains none of these bugs. Each one is a set of patches, and Overlay writes patched copies of the
// files for go build -overlay. The resulting binary contains all bugs, and an environment variable enables one. The
// repository is never modified.
//
// Overlay needs the Go toolchain and the source tree. All functions may be called concurrently.
package mistakes

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Variable is the environment variable that selects the active bug in a patched binary.
const Variable = "CAIRN_FAULT_BUG"

// Mistake is a deliberate bug that the checkers must detect.
type Mistake struct {
	Name    string
	Does    string
	patches []patch
}

// patch replaces a piece of the node's source. It names no file, so files can be moved and renamed.
type patch struct {
	old  string // occurs exactly once in the source
	new  string // OLD stands for the old text, and WRONG is true if this mistake is switched on
	adds string // optional: imports and declarations that the new text needs; they become a file of the same package
}

type file struct{ pkg, text string }

// switchText is added to each package that is patched.
const switchText = `import "os"

var chosenMistake = os.Getenv("` + Variable + `")
`

// Overlay writes the patched files into a directory, and returns the name of the file for go build -overlay.
// The working directory must be in the repository.
func Overlay(dir string) (string, error) {
	source, err := readSource()
	if err != nil {
		return "", err
	}
	patched, err := apply(All(), source)
	if err != nil {
		return "", err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	copies := map[string]string{}
	for i, path := range slices.Sorted(maps.Keys(patched)) {
		// The name does not end in .go, so that the directory is no package if it is in the repository.
		copies[path] = filepath.Join(dir, fmt.Sprintf("%d-%s.txt", i, filepath.Base(path)))
		if err := os.WriteFile(copies[path], []byte(patched[path]), 0o644); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(map[string]any{"Replace": copies})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, list, 0o644)
}

// readSource returns the files of this repository that cairn-node is built from, by their paths.
func readSource() (map[string]file, error) {
	var complaint bytes.Buffer
	list := exec.Command("go", "list", "-deps", "-buildvcs=false", "-json=Name,Dir,GoFiles,Module", "cairn/cmd/node")
	list.Stderr = &complaint
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list the source of cairn-node (run this in the repository): %w\n%s", err, &complaint)
	}
	source := map[string]file{}
	for packages := json.NewDecoder(bytes.NewReader(out)); ; {
		var p struct {
			Name, Dir string
			GoFiles   []string
			Module    struct{ Main bool }
		}
		if err := packages.Decode(&p); errors.Is(err, io.EOF) {
			return source, nil
		} else if err != nil {
			return nil, fmt.Errorf("read the output of go list: %w", err)
		}
		if !p.Module.Main {
			continue
		}
		for _, name := range p.GoFiles {
			path := filepath.Join(p.Dir, name)
			content, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			source[path] = file{p.Name, string(content)}
		}
	}
}

// apply returns the changed and the added files, by their paths. Its error names every patch that does not fit.
func apply(all []Mistake, source map[string]file) (map[string]string, error) {
	source = maps.Clone(source)
	patched := map[string]string{}
	var misfits []error
	for _, m := range all {
		for i, p := range m.patches {
			path, err := find(source, p.old)
			if err != nil {
				misfits = append(misfits, fmt.Errorf("mistake %s in jepsen-lite/mistakes/list.go: %w", m.Name, err))
				continue
			}
			f, dir := source[path], filepath.Dir(path)
			words := strings.NewReplacer("OLD", p.old, "WRONG", fmt.Sprintf("(chosenMistake == %q)", m.Name))
			f.text = strings.Replace(f.text, p.old, words.Replace(p.new), 1)
			source[path], patched[path] = f, f.text
			header := "package " + f.pkg + "\n\n"
			patched[filepath.Join(dir, "chosenmistake.go")] = header + switchText
			if p.adds != "" {
				patched[filepath.Join(dir, fmt.Sprintf("mistake-%s-%d.go", m.Name, i))] = header + p.adds
			}
		}
	}
	return patched, errors.Join(misfits...)
}

// find returns the path of the only file that has a piece of text, once.
func find(source map[string]file, piece string) (string, error) {
	var paths []string
	for path, f := range source {
		for range strings.Count(f.text, piece) {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	switch len(paths) {
	case 0:
		return "", fmt.Errorf("the source no longer has %#q: find what became of it with git log -S, and write that into the patch", piece)
	case 1:
		return paths[0], nil
	}
	return "", fmt.Errorf("%#q is in %s: make the patch's text longer, so that it occurs once", piece, strings.Join(paths, " and in "))
}
