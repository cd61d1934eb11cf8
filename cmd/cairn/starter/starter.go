// Package starter assembles and writes the applications of 'cairn init': a folder of examples/starter, the shared definitions, the
// editor's schemas and the client. It needs no network, and never replaces a file. It is safe for concurrent use.
package starter

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"strings"

	"cairn"
	"cairn/clients"
	"cairn/cmd/cairn/fileschemas"
)

// Languages lists the folders of examples/starter that have an application.
var Languages = []string{"python", "typescript", "go"}

const (
	definitionsDir = "definitions"
	// clientDir holds Cairn's client. It is not called vendor, because the go command reserves that name.
	clientDir = "third_party"
)

// Files holds the contents of an application's files by their relative, slash-separated paths.
type Files map[string][]byte

// New returns the application for one of [Languages].
func New(language string) (Files, error) {
	files := Files{}
	if err := files.addFolder(cairn.Starters, "examples/starter/"+language, "."); err != nil {
		return nil, err
	}
	if err := files.addFolder(cairn.Starters, "examples/starter/"+definitionsDir, definitionsDir); err != nil {
		return nil, err
	}
	if err := files.addEditorSchemas(); err != nil {
		return nil, fmt.Errorf("add the editor's schemas: %w", err)
	}
	if err := files.addClient(language); err != nil {
		return nil, fmt.Errorf("add the client: %w", err)
	}
	return files, nil
}

var shellBlock = regexp.MustCompile("(?s)```sh\r?\n(.*?)\r?\n```")

// Commands returns the commands that test and run the application. They are the first code block of its README.
func (f Files) Commands() []string {
	block := shellBlock.FindSubmatch(f["README.md"])
	return strings.FieldsFunc(string(block[1]), func(r rune) bool { return r == '\r' || r == '\n' })
}

// addFolder copies the files below the folder from of source to the folder to.
func (f Files) addFolder(source fs.FS, from, to string) error {
	folder, err := fs.Sub(source, from)
	if err != nil {
		return err
	}
	return fs.WalkDir(folder, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		f[path.Join(to, name)], err = fs.ReadFile(folder, name)
		return err
	})
}

// addEditorSchemas adds what 'cairn schema editor' writes, and the setting that it prints.
func (f Files) addEditorSchemas() error {
	schemas, err := fileschemas.Files(definitionsDir)
	if err != nil {
		return err
	}
	maps.Copy(f, schemas)
	settings, err := json.MarshalIndent(map[string]any{"yaml.schemas": fileschemas.Globs(definitionsDir)}, "", "  ")
	f[".vscode/settings.json"] = append(settings, '\n')
	return err
}

// addClient adds the package that nodes serve, or for Go the client's source.
func (f Files) addClient(language string) error {
	if language == "go" {
		return f.addGoClient()
	}
	extension := map[string]string{"python": ".whl", "typescript": ".tgz"}[language]
	for _, name := range clients.Names() {
		if path.Ext(name) == extension {
			f[path.Join(clientDir, name)] = clients.Package(name)
		}
	}
	return nil
}
