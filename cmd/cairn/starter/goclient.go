package starter

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"

	"cairn"
)

// goDependencies lists the modules that the Go client imports. scripts/client-deps.sh allows no others.
var goDependencies = []string{"github.com/google/uuid", "golang.org/x/sync"}

const (
	goClientDir = clientDir + "/cairn"

	// Both templates take the Go version and the requirements. They are in the form that 'go mod tidy' leaves unchanged.
	clientModule      = "module cairn\n\ngo %s\n\nrequire (\n%s)\n"
	applicationModule = "module example.com/bank\n\ngo %s\n\nrequire cairn v0.0.0\n\nrequire (\n%s)\n\nreplace cairn => ./" + goClientDir + "\n"
)

// addGoClient adds the client as a module of its own, because Cairn's module is not published, and the application's go.mod and
// go.sum. The versions and checksums are those with which this program was built.
func (f Files) addGoClient() error {
	source := Files{}
	if err := source.addFolder(cairn.GoClient, ".", "."); err != nil {
		return err
	}
	maps.DeleteFunc(source, func(name string, _ []byte) bool { return strings.HasSuffix(name, "_test.go") })
	module, err := modfile.ParseLax("go.mod", source["go.mod"], nil)
	if err != nil {
		return err
	}

	var requirements string
	var checksums []byte
	for _, required := range module.Require {
		if slices.Contains(goDependencies, required.Mod.Path) {
			version := required.Mod.Path + " " + required.Mod.Version
			requirements += "\t" + version + "\n"
			checksums = appendChecksums(checksums, source["go.sum"], version)
		}
	}
	source["go.mod"] = fmt.Appendf(nil, clientModule, module.Go.Version, requirements)
	source["go.sum"] = checksums
	for name, content := range source {
		f[goClientDir+"/"+name] = content
	}
	f["go.mod"] = fmt.Appendf(nil, applicationModule, module.Go.Version, strings.ReplaceAll(requirements, "\n", " // indirect\n"))
	f["go.sum"] = checksums
	return nil
}

// appendChecksums appends the lines of a go.sum for version, which is a module's path and version.
func appendChecksums(checksums, goSum []byte, version string) []byte {
	for line := range strings.Lines(string(goSum)) {
		if strings.HasPrefix(line, version+" ") || strings.HasPrefix(line, version+"/go.mod ") {
			checksums = append(checksums, line...)
		}
	}
	return checksums
}

// InGoWorkspace reports whether the go command would use a go.work file in dir. It then rejects a module that the file does not list.
func InGoWorkspace(dir string) bool {
	if setting := os.Getenv("GOWORK"); setting != "" && setting != "auto" {
		return setting != "off"
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return false // without a working directory, Write fails too
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.work")); err == nil {
			return true
		}
		if dir == filepath.Dir(dir) {
			return false
		}
		dir = filepath.Dir(dir)
	}
}
