package definitions

import (
	"encoding/json/v2"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Reader returns the documents of a YAML or JSON file, each as JSON. Its errors name the file.
type Reader func(file string) ([][]byte, error)

// Document is one definition as it appears in a file.
type Document struct {
	File   string
	Source string // file name and place within the file, for messages
	Name   string
	JSON   []byte
}

// Named returns the documents of a file with their names. There must be at least one, and each must have a name.
func Named(file string, documents [][]byte) ([]Document, error) {
	if len(documents) == 0 {
		return nil, fmt.Errorf("%s: contains no definition", file)
	}
	list := make([]Document, len(documents))
	for i, doc := range documents {
		source := file
		if len(documents) > 1 {
			source = fmt.Sprintf("%s, document %d", file, i+1)
		}
		var form struct {
			Name string `json:"name"`
		}
		if err := json.Unmarshal(doc, &form); err != nil || form.Name == "" {
			return nil, fmt.Errorf("%s: must be an object with a \"name\"", source)
		}
		list[i] = Document{File: file, Source: source + ", " + form.Name, Name: form.Name, JSON: doc}
	}
	return list, nil
}

// IsTest reports whether a file has a name such as account.test.yaml.
func IsTest(file string) bool { return strings.EqualFold(filepath.Ext(Stem(file)), ".test") }

// Stem returns the name of a file without its folder and its last extension.
func Stem(file string) string { return strings.TrimSuffix(filepath.Base(file), filepath.Ext(file)) }

// Files returns the YAML and JSON files below dir in lexical order. It follows symbolic links, and skips hidden entries
// and node_modules.
func Files(dir string) ([]string, error) {
	files, err := filesBelow(dir, nil)
	return slices.DeleteFunc(files, hasOtherFormat), err
}

func hasOtherFormat(file string) bool {
	return !slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(file)))
}

// isMisnamed reports whether a file is where dir keeps definitions, but is neither YAML, JSON nor Markdown.
func isMisnamed(dir, file string) bool {
	if !hasOtherFormat(file) || strings.EqualFold(filepath.Ext(file), ".md") {
		return false
	}
	return slices.ContainsFunc([]string{"schemas", "projections", "groups", "processes"}, func(kind string) bool {
		return strings.HasPrefix(file, filepath.Join(dir, kind)+string(filepath.Separator))
	})
}

func filesBelow(path string, parents []fs.FileInfo) (files []string, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	if slices.ContainsFunc(parents, func(p fs.FileInfo) bool { return os.SameFile(p, info) }) {
		return nil, nil // a link to a folder that is already being listed
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") || e.Name() == "node_modules" {
			continue
		}
		more, err := filesBelow(filepath.Join(path, e.Name()), append(parents, info))
		if err != nil {
			return nil, err
		}
		files = append(files, more...)
	}
	return files, nil
}
