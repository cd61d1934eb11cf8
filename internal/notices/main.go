// Command notices writes the licences and notices of the modules that are linked into cairn and cairn-node to a file, which the
// packages and the image contain. Run it in the root of the repository:
//
//	go run ./internal/notices FILE
//
// 'go mod vendor' finds the legal files of each package, including those in its parent directories.
package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const introduction = `Cairn contains the Go standard library and the following modules. Each is unmodified, and remains under its own
licence. Its source code is available from the repository that its name identifies, or with
'go mod download NAME@VERSION'.
`

// legalName matches the names of the files that 'go mod vendor' keeps for legal reasons.
var legalName = regexp.MustCompile(`(?i)^(AUTHORS|CONTRIBUTORS|COPYLEFT|COPYING|COPYRIGHT|LEGAL|LICENSE|NOTICE|PATENTS)`)

// licenceName matches those of which a module must have one.
var licenceName = regexp.MustCompile(`(?i)^(COPYING|LICENSE)`)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: notices FILE")
		os.Exit(2)
	}
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintf(os.Stderr, "notices: %v\n", err)
		os.Exit(1)
	}
}

func run(out string) error {
	modules, err := linked()
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "cairn-notices-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	vendor := filepath.Join(work, "vendor")
	if _, err := goCommand("", "mod", "vendor", "-o", vendor); err != nil {
		return err
	}
	text, err := notices(os.DirFS(vendor), modules)
	if err != nil {
		return err
	}
	return os.WriteFile(out, text, 0o644)
}

// goCommand runs go for an operating system, or for this one if system is "", and returns its output.
func goCommand(system string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+system)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, &stderr)
	}
	return string(out), nil
}

// linked returns the packages that the programs import on any released system, by their module's NAME@VERSION.
func linked() (map[string][]string, error) {
	const format = `{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}} {{$.ImportPath}}{{end}}{{end}}`
	modules := map[string][]string{}
	for _, system := range []string{"linux", "darwin", "windows"} {
		out, err := goCommand(system, "list", "-e", "-deps", "-f", format, "./cmd/cairn", "./cmd/node") // -e, because Windows has no server
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(out) {
			if module, pkg, found := strings.Cut(strings.TrimSpace(line), " "); found {
				modules[module] = append(modules[module], pkg)
			}
		}
	}
	if len(modules) == 0 {
		return nil, errors.New("the programs link no module: run this in the root of the repository")
	}
	return modules, nil
}

// notices joins the legal files of the modules in a vendor directory. It fails if a module has no licence.
func notices(vendor fs.FS, modules map[string][]string) ([]byte, error) {
	text := bytes.NewBufferString(introduction)
	text.WriteString("\nThe standard library has the same licence as golang.org/x/sys.\n")
	for _, module := range slices.Sorted(maps.Keys(modules)) {
		root, _, _ := strings.Cut(module, "@")
		files, err := legalFiles(vendor, root, modules[module])
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(files, func(file string) bool { return licenceName.MatchString(path.Base(file)) }) {
			return nil, fmt.Errorf("%s has no licence file", module)
		}
		for _, file := range files {
			contents, err := fs.ReadFile(vendor, file)
			if err != nil {
				return nil, err
			}
			fmt.Fprintf(text, "\n======== %s: %s\n\n%s\n", module, strings.TrimPrefix(file, root+"/"), bytes.TrimRight(contents, "\n"))
		}
	}
	return text.Bytes(), nil
}

// legalFiles returns the sorted legal files in the directories of packages, and in their parents up to the module's root.
func legalFiles(vendor fs.FS, root string, packages []string) (files []string, err error) {
	dirs := map[string]bool{}
	for _, dir := range packages {
		for ; len(dir) >= len(root); dir = path.Dir(dir) {
			dirs[dir] = true
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		entries, err := fs.ReadDir(vendor, dir)
		if err != nil {
			return nil, err
		}
		for _, entry := range entries {
			if !entry.IsDir() && path.Ext(entry.Name()) != ".go" && legalName.MatchString(entry.Name()) {
				files = append(files, path.Join(dir, entry.Name()))
			}
		}
	}
	return files, nil
}
