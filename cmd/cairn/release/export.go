package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"cairn/client"
	"cairn/cmd/cairn/definitions"
	"cairn/feature/process"
)

// Export writes the definitions that the token can see to a new folder, in the layout that definitions.Load reads.
func Export(ctx context.Context, c *client.Client, dir string) error {
	all, err := inventory(ctx, c)
	if err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil { // an existing folder could hold outdated definitions
		return err
	}
	for _, s := range unmanaged(all, nil) {
		if err := export(ctx, c, dir, s); err != nil {
			return fmt.Errorf("export %s: %w", s, err)
		}
	}
	return nil
}

func export(ctx context.Context, c *client.Client, dir string, s *Step) error {
	switch s.Kind {
	case "schema":
		typ, version := path.Split(s.Name)
		number, _ := strconv.ParseUint(version, 10, 32) // inventory has formatted it
		registration, err := c.Schema(ctx, strings.TrimSuffix(typ, "/"), uint32(number))
		if err != nil {
			return err
		}
		return writeDefinition(dir, "schemas/"+s.Name, registration)
	case "projection":
		p, err := c.Projection(ctx, s.Name)
		if err != nil {
			return err
		}
		definition, err := cmp.Or(p.Next, &p).FullDefinition()
		if err != nil {
			return err
		}
		return writeDefinition(dir, "projections/"+s.Name, definition)
	}
	g, status, err := (&planner{target: target{c: c}}).currentGroup(ctx, s.Name)
	if g == nil {
		return err // nil if the group has been deleted since
	}
	settings := map[string]any{"name": s.Name, "lease": g.Lease, "attempts": g.Attempts, "on_failure": g.OnFailure}
	if g.History {
		settings["history"] = true
	}
	if p := process.GroupOf(s.Name, g.Key, g.Match.Types); p != nil {
		types := p.Types
		if len(types) > 1 {
			types = slices.DeleteFunc(types, func(typ string) bool { return typ == p.Own(process.TypeWoken) })
		}
		begins := cmp.Or(status.Begins, types[0]) // clusters before version 9 treat "begins" and "hears" alike
		hears := slices.DeleteFunc(types, func(typ string) bool { return typ == begins })
		err = writeDefinition(dir, "processes/"+s.Name, map[string]any{"name": s.Name, "key": p.Key, "begins": begins, "hears": hears})
	} else {
		settings["key"] = g.Key
		settings["match"] = jsontext.Value(g.MatchForm())
	}
	return errors.Join(err, writeDefinition(dir, "groups/"+s.Name, settings))
}

// writeDefinition creates a file. It rejects a name that leaves the folder or that definitions.Load would skip.
func writeDefinition(dir, name string, definition any) error {
	name += ".json"
	local, err := filepath.Localize(name)
	if err != nil || strings.Contains(name, "/.") || definitions.IsTest(name) {
		return fmt.Errorf("a definition folder can't contain the file %q", name)
	}
	file := filepath.Join(dir, local)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644) // names may differ only in case
	if err != nil {
		return err
	}
	encoder := jsontext.NewEncoder(f, jsontext.WithIndent("  "))
	err = json.MarshalEncode(encoder, definition, json.Deterministic(true))
	return errors.Join(err, f.Close())
}
