// Package definitions loads schemas, projections, consumer groups and processes from files, for 'cairn apply' and
// 'cairn projection test'. It parses them with the server's parsers, but checks nothing that depends on a cluster's
// state. A loaded Set is read-only and safe for concurrent use.
package definitions

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm/group"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	"cairn/internal/abspath"
	"cairn/internal/jsonparts"
)

// Set is a collection of definitions whose names are unique within each kind.
type Set struct {
	Edition     int      // 0 = none
	Schemas     []Schema // in the order in which they must be registered
	Projections []Projection
	Groups      []Group
	Processes   []Process
	Ignored     []string // files that may be definitions with a wrong extension
	Intended    []string // the findings of CheckNames that the author accepts

	sources map[string]string // Document.Source by kind and name
}

// Schema is one schema version. Its name is TYPE/NUMBER.
type Schema struct {
	Document
	Registration schema.Registration
}

// Projection is a projection definition with its defaults filled in.
type Projection struct {
	Document
	Definition *projection.Definition
}

// Group is a consumer group definition. It stays unparsed, because omitted settings depend on the existing group.
type Group struct {
	Document
	Fields []string // the fields that the document specifies
}

// Process is a durable workflow definition.
type Process struct {
	Document
	Definition api.ProcessDefinition
}

const layout = "a definition folder has " + EditionFile + ", schemas/TYPE/NUMBER.yaml, projections/, groups/ and processes/"

// Load reads definition folders and single files. A single file contains projections, unless its path ends with
// schemas/TYPE/NUMBER.yaml.
func Load(read Reader, paths ...string) (*Set, error) {
	s := &Set{sources: map[string]string{}}
	for _, path := range paths {
		if err := s.addPath(read, path); err != nil {
			return nil, err
		}
	}
	if err := s.CheckProcessNames(s.HasProcess); err != nil {
		return nil, err
	}
	s.sortSchemas()
	if s.Edition > 0 {
		if err := s.Adopt(s.Edition); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *Set) addPath(read Reader, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if info.IsDir() {
		return s.addFolder(read, path)
	}
	dir, err := abspath.Of(filepath.Dir(path))
	if err != nil {
		return err
	}
	if filepath.Base(filepath.Dir(dir)) == "schemas" {
		return s.addSchema(read, path, filepath.Base(dir))
	}
	return s.addNamed(read, path, "projection", s.addProjection)
}

func (s *Set) addFolder(read Reader, dir string) error {
	files, err := filesBelow(dir, nil)
	if err != nil {
		return err
	}
	if err := s.readEdition(read, dir); err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(file string) bool { return file == filepath.Join(dir, EditionFile) })
	for _, file := range files {
		if isMisnamed(dir, file) {
			s.Ignored = append(s.Ignored, file)
		}
	}
	files = slices.DeleteFunc(files, hasOtherFormat)
	if files = slices.DeleteFunc(files, IsTest); len(files) == 0 {
		return fmt.Errorf("%s: contains no definitions in .yaml, .yml or .json files; %s", dir, layout)
	}
	for _, file := range files {
		folder, err := filepath.Rel(dir, filepath.Dir(file))
		if err != nil {
			return err
		}
		switch kind, rest, _ := strings.Cut(filepath.ToSlash(folder), "/"); kind {
		case "schemas":
			err = s.addSchema(read, file, rest)
		case "projections":
			err = s.addNamed(read, file, "projection", s.addProjection)
		case "groups":
			err = s.addNamed(read, file, "group", s.addGroup)
		case "processes":
			err = s.addNamed(read, file, "workflow", s.addProcess)
		default:
			err = fmt.Errorf("%s: its place in %s does not identify its kind; %s", file, dir, layout)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// claim records the name of a definition, and rejects it if another one of its kind has that name.
func (s *Set) claim(kind string, d Document) error {
	key := kind + " " + d.Name
	if other, taken := s.sources[key]; taken {
		return fmt.Errorf("%s is defined twice (%s and %s); remove one definition", key, other, d.Source)
	}
	s.sources[key] = d.Source
	return nil
}

// HasProcess reports whether the set defines a process, which owns the group and the projection of the same name.
func (s *Set) HasProcess(name string) bool { return s.sources["workflow "+name] != "" }

func (s *Set) addSchema(read Reader, file, typ string) error {
	number, err := strconv.ParseUint(Stem(file), 10, 32)
	if err != nil || typ == "" {
		return fmt.Errorf("%s: a schema's path must be schemas/TYPE/NUMBER.yaml, such as schemas/OrderPlaced/1.yaml", file)
	}
	documents, err := read(file)
	if err != nil {
		return err
	}
	if len(documents) != 1 {
		return fmt.Errorf("%s: must hold one schema, not %d documents", file, len(documents))
	}
	r, err := schema.Parse(typ, uint32(number), documents[0])
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	d := Document{File: file, Source: file, Name: fmt.Sprintf("%s/%d", typ, number), JSON: documents[0]}
	s.Schemas = append(s.Schemas, Schema{d, *r})
	return s.claim("schema", d)
}

func (s *Set) addNamed(read Reader, file, kind string, add func(Document) error) error {
	documents, err := read(file)
	if err != nil {
		return err
	}
	named, err := Named(file, documents)
	if err != nil {
		return err
	}
	for _, d := range named {
		if err := add(d); err != nil {
			return fmt.Errorf("%s: %w", d.Source, err)
		}
		if err := s.claim(kind, d); err != nil {
			return err
		}
	}
	return nil
}

func (s *Set) addProjection(d Document) error {
	parsed, err := projection.ParseDefinition(d.Name, d.JSON)
	s.Projections = append(s.Projections, Projection{d, parsed})
	return err
}

func (s *Set) addGroup(d Document) error {
	if _, _, err := group.Parse(d.Name, d.JSON, nil); err != nil {
		return err
	}
	g := Group{Document: d}
	fields, err := jsonparts.Of(d.JSON)
	for _, f := range fields {
		g.Fields = append(g.Fields, f.Name)
	}
	s.Groups = append(s.Groups, g)
	return err
}

// ProcessKeyWarnings reports a process key that is legal but was probably written in the syntax of a tag or of a
// consumer group's key. No event would start such a process, and its key cannot be changed.
func ProcessKeyWarnings(key string) []string {
	meant := strings.TrimSuffix(strings.TrimPrefix(key, "tag:"), ":")
	if meant == key {
		return nil
	}
	return []string{fmt.Sprintf("the key %s selects tags such as %[1]s:71; the key is %[2]s for tags such as %[2]s:71", key, meant)}
}

func (s *Set) addProcess(d Document) error {
	var p api.ProcessDefinition
	err := event.DecodeObject(d.JSON, func(field string, dec *event.Decoder) error {
		switch field {
		case "name":
			return dec.Text(new(string))
		case "key":
			return dec.Text(&p.Key)
		case "begins":
			return dec.Text(&p.Begins)
		case "hears":
			return dec.Texts(&p.Hears, projection.MaxDefinition)
		}
		return event.ErrUnknownMember
	})
	if err == nil && strings.HasSuffix(p.Key, ":") {
		err = errors.New("key: omit the final ':'; the key is order for tags such as order:71")
	}
	s.Processes = append(s.Processes, Process{d, p})
	return cmp.Or(err, process.Check(d.Name, &p))
}

// CheckProcessNames rejects definitions that would overwrite what a process defines. isProcess reports whether a process
// has the given name.
func (s *Set) CheckProcessNames(isProcess func(name string) bool) error {
	for _, p := range s.Projections {
		if isProcess(p.Name) {
			return fmt.Errorf("%s: the workflow of this name has its own projection; rename one of them", p.Source)
		}
	}
	for _, g := range s.Groups {
		for _, field := range []string{"match", "key", "start"} {
			if isProcess(g.Name) && slices.Contains(g.Fields, field) {
				return fmt.Errorf("%s: the workflow of this name determines the group's %q; omit it, or rename the group", g.Source, field)
			}
		}
	}
	return nil
}

// sortSchemas sorts by type and number, but puts a renamed type before its new name, because a name continues the old
// type only if it has no schemas yet.
func (s *Set) sortSchemas() {
	renamed := map[string]string{}
	for _, d := range s.Schemas {
		if r := &d.Registration; r.Renamed != "" {
			renamed[r.Type] = r.Renamed
		}
	}
	renames := func(typ string) (n int) {
		for ; renamed[typ] != "" && n < len(renamed); n++ { // the bound ends a cycle, which registration rejects
			typ = renamed[typ]
		}
		return n
	}
	slices.SortFunc(s.Schemas, func(x, y Schema) int {
		a, b := &x.Registration, &y.Registration
		return cmp.Or(renames(b.Type)-renames(a.Type), cmp.Compare(a.Type, b.Type), cmp.Compare(a.Number, b.Number))
	})
}
