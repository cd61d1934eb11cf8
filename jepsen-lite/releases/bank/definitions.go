package bank

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
)

type object = map[string]any

// Definitions is the content of the application's definitions folder.
type Definitions struct {
	Prefix string // starts every name, so that several applications can share a cluster

	schemas  map[Kind][]version
	sources  map[string]source // by projection name, without Prefix
	indexes  int               // number of indexes of the accounts
	typeTest int               // selects how expressions examine event.type
	work     map[Kind]Form     // forms that the files of the consumer group and the workflow name
}

// New returns the first definitions, in which only the given kinds have a schema.
func New(prefix string, random *rand.Rand, withSchema []Kind) *Definitions {
	d := &Definitions{Prefix: prefix, schemas: map[Kind][]version{}, sources: map[string]source{}, indexes: 1, typeTest: random.IntN(5)}
	for _, kind := range withSchema {
		d.addFirstSchema(kind, false)
	}
	d.work = d.Code().Forms
	for _, name := range Projections {
		d.sources[name] = source{forms: d.work}
	}
	return d
}

func (d *Definitions) clone() *Definitions {
	next := *d
	next.schemas = maps.Clone(d.schemas)
	next.sources = maps.Clone(d.sources)
	return &next
}

func (d *Definitions) original(kind Kind) Form {
	return Form{Type: d.Prefix + string(kind), Path: []string{"amount"}, Scale: 1}
}

func (d *Definitions) latest(kind Kind) version { return d.schemas[kind][len(d.schemas[kind])-1] }

// HasSchema reports whether a kind has a schema.
func (d *Definitions) HasSchema(kind Kind) bool { return len(d.schemas[kind]) > 0 }

// HasChanged reports whether a kind has had more than one form.
func (d *Definitions) HasChanged(kind Kind) bool { return len(d.schemas[kind]) > 1 }

// Form returns the latest form of a kind.
func (d *Definitions) Form(kind Kind) Form {
	if !d.HasSchema(kind) {
		return d.original(kind)
	}
	return d.latest(kind).form
}

// Converts reports whether the field or the unit of a kind has ever changed.
func (d *Definitions) Converts(kind Kind) bool { return !d.Form(kind).sameData(d.original(kind)) }

// names returns all type names of a kind, oldest first.
func (d *Definitions) names(kind Kind) []string {
	names := []string{d.original(kind).Type}
	for _, v := range d.schemas[kind] {
		names = append(names, v.form.Type)
	}
	return slices.Compact(names)
}

// Catalog maps the name of each event type to its latest schema version, and that of each projection to its definition.
type Catalog map[string]string

// Catalog returns what a cluster must report while d is active.
func (d *Definitions) Catalog() Catalog {
	c := Catalog{}
	for _, versions := range d.schemas {
		for _, v := range versions {
			c[v.Type] = fmt.Sprint(v.Number)
		}
	}
	for _, name := range Projections {
		c[d.Prefix+name] = d.projection(name).String()
	}
	return c
}

// Files returns the content of the definitions folder.
func (d *Definitions) Files() Files {
	// The leases are short, because a delivery can be lost with a leader.
	files := Files{
		"groups/rewards.json":   object{"name": d.Prefix + "rewards", "lease": "3s", "match": object{"types": []string{d.work[Withdrawn].Type}}},
		"groups/fulfil.json":    object{"name": d.Prefix + "fulfil", "lease": "3s"},
		"processes/fulfil.json": object{"name": d.Prefix + "fulfil", "key": "of", "begins": d.work[Placed].Type, "hears": []string{d.work[Paid].Type}},
	}
	for _, versions := range d.schemas {
		for _, v := range versions {
			files[v.file()] = v.registration
		}
	}
	for _, name := range Projections {
		files[projectionFile(name)] = d.projection(name)
	}
	return files
}

// Files maps the paths in a definitions folder to values that are stored as JSON.
type Files map[string]any

// Write creates the folder.
func (files Files) Write(folder string) error {
	for name, content := range files {
		path := filepath.Join(folder, name)
		text, err := json.MarshalIndent(content, "", "  ")
		if err != nil {
			return err
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, text, 0o644); err != nil {
			return err
		}
	}
	return nil
}
