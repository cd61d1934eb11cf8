package release

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"cairn/client"
	"cairn/cmd/cairn/definitions"
	"cairn/feature/process"
)

// Export writes the definitions that the token can see to a new folder, in the layout that definitions.Load reads. The warnings
// concern the folder's edition.
func Export(ctx context.Context, c *client.Client, read definitions.Reader, dir string) (warnings []string, err error) {
	all, err := inventory(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := os.Mkdir(dir, 0o755); err != nil { // an existing folder could hold outdated definitions
		return nil, err
	}
	editions := map[string]uint32{}
	for _, s := range unmanaged(all, nil) {
		if err := export(ctx, c, dir, s, editions); err != nil {
			return nil, fmt.Errorf("export %s: %w", s, err)
		}
	}
	return exportEdition(read, dir, editions)
}

// exportEdition gives the folder the edition of its projections, which editions lists by name. It does so only if they all have
// the same one, because an edition can change the rows of a projection that was released without it.
func exportEdition(read definitions.Reader, dir string, editions map[string]uint32) (warnings []string, err error) {
	var edition uint32
	for _, e := range editions {
		edition = max(edition, e)
	}
	if edition == 0 {
		return nil, nil
	}
	omitted := fmt.Sprintf("the folder has no %s, so its releases lack the checks of edition %d", definitions.EditionFile, edition)
	maps.DeleteFunc(editions, func(_ string, e uint32) bool { return e == edition })
	if len(editions) > 0 {
		others := strings.Join(slices.Sorted(maps.Keys(editions)), ", ")
		return []string{fmt.Sprintf("%s: not every projection has that edition (%s); see 'cairn apply edition'", omitted, others)}, nil
	}
	set, err := definitions.Load(read, dir)
	if err == nil {
		err = set.Adopt(int(edition))
	}
	if err != nil { // a "*" rule may reach a type of another folder, without stating its version
		return []string{fmt.Sprintf("%s: %v", omitted, err)}, nil
	}

	// A cluster does not record which findings were marked as intended. Without the marks, the folder could not be applied.
	text := fmt.Appendf(nil, "edition: %d\n", edition)
	for i, f := range set.Findings() {
		if i == 0 {
			text = append(text, "intended:\n"...)
		}
		text = fmt.Appendf(text, "- %q\n", f.ID)
		warnings = append(warnings, fmt.Sprintf("%s marks this finding as intended: %s: %s", definitions.EditionFile, f.Source, f.Message))
	}
	return warnings, os.WriteFile(filepath.Join(dir, definitions.EditionFile), text, 0o644)
}

// export writes the files of one definition. If that is a projection, it adds its edition to editions.
func export(ctx context.Context, c *client.Client, dir string, s *Step, editions map[string]uint32) error {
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
		newest := cmp.Or(p.Next, &p)
		editions[s.Name] = newest.Edition
		definition, err := newest.FullDefinition()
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
