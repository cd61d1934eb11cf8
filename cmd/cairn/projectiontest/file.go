// Package projectiontest runs given/when/then cases for 'cairn projection test'. Each case gets its own state machine on
// an in-memory file system, so it follows the rules of the newest cluster version, is deterministic, and contacts no
// node. Cases may run concurrently.
package projectiontest

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"cairn/cmd/cairn/definitions"
	"cairn/internal/abspath"
)

// fileForm is one document of a test file.
type fileForm struct {
	Definitions []string   `json:"definitions"`
	Projection  string     `json:"projection"`
	Tests       []caseForm `json:"tests"`
}

type caseForm struct {
	Name       string      `json:"name"`
	Projection string      `json:"projection"`
	Given      []eventForm `json:"given"`
	When       []eventForm `json:"when"`
	// Refused and Rows stay raw, so that an empty value is an error rather than an omitted check.
	Then *struct {
		Refused jsontext.Value    `json:"refused"`
		Rows    jsontext.Value    `json:"rows"`
		Stopped map[string]string `json:"stopped"`
	} `json:"then"`
}

// Load reads the cases of test files, and of the test files below folders. Each path must have at least one case, or
// contain a folder with an edition, whose names CheckNames checks.
func Load(read definitions.Reader, paths []string) (cases []*Case, err error) {
	for _, path := range paths {
		files, err := testFiles(path)
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			documents, err := read(file)
			if err != nil {
				return nil, err
			}
			if len(documents) == 0 {
				return nil, fmt.Errorf("%s: %w", file, errNoTests)
			}
			for _, doc := range documents {
				more, err := parse(read, file, doc)
				if err != nil {
					return nil, fmt.Errorf("%s: %w", file, err)
				}
				cases = append(cases, more...)
			}
		}
	}
	return cases, nil
}

const seeHelp = "see 'cairn projection test --help'"

var errNoTests = errors.New(`has no "tests"; ` + seeHelp)

func testFiles(path string) ([]string, error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return []string{path}, err
	}
	files, err := definitions.Files(path)
	files = slices.DeleteFunc(files, func(file string) bool { return !definitions.IsTest(file) })
	if err == nil && len(files) == 0 && editionFoldersBelow(path) == nil {
		err = fmt.Errorf("%s: contains no *.test.yaml files; %s", path, seeHelp)
	}
	return files, err
}

func parse(read definitions.Reader, file string, doc []byte) ([]*Case, error) {
	var f fileForm
	if err := json.Unmarshal(doc, &f, json.RejectUnknownMembers(true)); err != nil {
		return nil, explain(err)
	}
	if len(f.Tests) == 0 {
		return nil, errNoTests
	}
	paths, err := definitionPaths(filepath.Dir(file), f.Definitions)
	if err != nil {
		return nil, err
	}
	set, err := definitions.Load(read, paths...)
	if err != nil {
		return nil, err
	}
	cases := make([]*Case, len(f.Tests))
	for i, t := range f.Tests {
		c := &Case{file: file, name: cmp.Or(t.Name, fmt.Sprintf("test %d", i+1)), set: set, paths: paths, projection: cmp.Or(t.Projection, f.Projection)}
		if err := cmp.Or(c.setEvents(&t), c.setExpectations(&t), c.chooseProjection()); err != nil {
			return nil, fmt.Errorf("%s: %w", c.name, err)
		}
		cases[i] = c
	}
	return cases, nil
}

// explain rewords a decoding error without the names of Go types.
func explain(err error) error {
	semantic, ok := errors.AsType[*json.SemanticError](err)
	switch {
	case !ok:
		return err
	case errors.Is(err, json.ErrUnknownName):
		return fmt.Errorf("%s: unknown field; %s", semantic.JSONPointer, seeHelp)
	}
	return fmt.Errorf("%s: has the wrong type; %s", cmp.Or(semantic.JSONPointer, "the document"), seeHelp)
}

// definitionPaths resolves the listed paths against dir. Without any, it returns the nearest enclosing definition folder.
func definitionPaths(dir string, listed []string) (paths []string, err error) {
	for _, path := range listed {
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		paths = append(paths, path)
	}
	if len(paths) > 0 {
		return paths, nil
	}
	if dir, err = abspath.Of(dir); err != nil {
		return nil, err
	}
	for last := ""; dir != last; last, dir = dir, filepath.Dir(dir) {
		if info, err := os.Stat(filepath.Join(dir, "projections")); err == nil && info.IsDir() {
			return []string{dir}, nil
		}
	}
	return nil, errors.New(`no enclosing folder has projections/; list the files to test in "definitions"`)
}

func (c *Case) setExpectations(t *caseForm) error {
	if t.Then == nil {
		return errors.New(`"then" is missing; write "then: {}" to check only that the events are accepted`)
	}
	if v := t.Then.Refused; v != nil {
		if json.Unmarshal(v, &c.refused) != nil || c.refused == "" {
			return errors.New("then.refused: must be part of the reason, such as a guard's message")
		}
		if len(t.When) == 0 {
			return errors.New(`then.refused: put the events that should be rejected in "when"`)
		}
	}
	if v := t.Then.Rows; v != nil && (json.Unmarshal(v, &c.rows) != nil || c.rows == nil) {
		return errors.New("then.rows: must map row keys to states; write {} for no rows")
	}
	c.stopped = t.Then.Stopped
	return nil
}

// chooseProjection determines the projection whose rows the case describes.
func (c *Case) chooseProjection() error {
	var names []string
	for _, p := range c.set.Projections {
		names = append(names, p.Name)
	}
	switch {
	case c.projection != "":
	case c.rows == nil:
		return nil
	case len(names) == 1:
		c.projection = names[0]
	default:
		c.projection = definitions.Stem(definitions.Stem(c.file))
	}
	if !slices.Contains(names, c.projection) {
		return fmt.Errorf(`there is no projection %q; set "projection" to one of [%s], or add it to "definitions"`, c.projection, strings.Join(names, ", "))
	}
	return nil
}
