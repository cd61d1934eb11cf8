// Package fileschemas holds JSON Schemas for the files of a definition folder, for 'cairn schema editor' and 'cairn init'. They
// describe the structure of a file, but not its expressions, and Cairn itself does not validate with them. 'make generate'
// derives them from the OpenAPI document. The package is safe for concurrent use.
package fileschemas

import (
	"embed"
	"path"
	"path/filepath"

	"cairn/cmd/cairn/textfile"
)

//go:embed json
var files embed.FS

// Folder is where Write stores the schemas. It is hidden, so that 'cairn apply' ignores it.
const Folder = ".editor"

// patterns holds the files that each schema describes, as globs for yaml-language-server.
var patterns = map[string]string{
	"cairn.json":      "cairn.yaml",
	"schema.json":     "schemas/**/+([0-9]).{yaml,yml}",
	"projection.json": "projections/**/!(*.test).{yaml,yml}",
	"group.json":      "groups/**/!(*.test).{yaml,yml}",
	"workflow.json":   "processes/**/!(*.test).{yaml,yml}",
	"test.json":       "**/*.test.{yaml,yml}",
}

// Files returns the schemas for the definition folder dir by their slash-separated paths.
func Files(dir string) (map[string][]byte, error) {
	schemas := map[string][]byte{}
	for name := range patterns {
		content, err := files.ReadFile("json/" + name)
		if err != nil {
			return nil, err
		}
		schemas[pathOf(dir, name)] = content
	}
	return schemas, nil
}

// Globs returns a glob for the described files by the path of each schema.
func Globs(dir string) map[string]string {
	globs := map[string]string{}
	for name, pattern := range patterns {
		globs[pathOf(dir, name)] = path.Join(filepath.ToSlash(dir), pattern)
	}
	return globs
}

func pathOf(dir, name string) string { return filepath.ToSlash(filepath.Join(dir, Folder, name)) }

// Write stores the schemas below the definition folder dir, and returns their [Globs].
func Write(dir string) (map[string]string, error) {
	schemas, err := Files(dir)
	if err != nil {
		return nil, err
	}
	for file, content := range schemas {
		if err := textfile.WritePublic(filepath.FromSlash(file), content); err != nil {
			return nil, err
		}
	}
	return Globs(dir), nil
}
