package release

import (
	"context"
	"fmt"
	"slices"

	"cairn/client"
	"cairn/cmd/cairn/definitions"
	"cairn/fsm/projection/schema"
)

// Statement is a setting that a definition omits, and that it must state to keep its meaning under an edition.
type Statement struct {
	File  string   `json:"file"`
	Name  string   `json:"name"` // of the definition
	Path  []string `json:"path"`
	Value string   `json:"value"` // JSON
}

// Statements returns what the cluster has recorded for the omissions of a set that is applied to it. It modifies the set.
func Statements(ctx context.Context, c *client.Client, set *definitions.Set) (all []Statement, err error) {
	p := &planner{target: target{c: c}}
	if err := p.loadSchemas(ctx); err != nil {
		return nil, err
	}
	folder, err := set.Types()
	if err != nil {
		return nil, fmt.Errorf("under an edition, a folder must have all earlier versions of its schemas: %w", err)
	}
	for _, d := range set.Projections {
		versions, err := p.recordedVersions(ctx, &d, folder)
		if err != nil {
			return nil, err
		}
		for _, v := range versions {
			all = append(all, Statement{d.File, d.Name, []string{"schemas", v.Type}, fmt.Sprint(v.Number)})
		}
	}
	for _, d := range slices.Concat(set.Groups, impliedGroups(set)) {
		current, _, err := p.currentGroup(ctx, d.Name)
		if err != nil {
			return nil, err
		}
		if current == nil {
			return nil, fmt.Errorf("group %s: %w", d.Name, errConcurrent)
		}
		settings, err := inheritedSettings(&d, current)
		if err != nil {
			return nil, err
		}
		if d.File == "" && len(settings) > 0 {
			return nil, fmt.Errorf("no file was changed, because the settings of workflow %s need a file: "+
				"create groups/%[1]s.yaml with the line 'name: %[1]s', and run the command again", d.Name)
		}
		for _, setting := range settings {
			all = append(all, Statement{d.File, d.Name, []string{setting.Name}, string(setting.Value)})
		}
	}
	return all, nil
}

// recordedVersions returns the versions that a projection receives of the types for which an edition demands a statement.
func (p *planner) recordedVersions(ctx context.Context, d *definitions.Projection, folder *schema.Registry) (versions []schema.Version, err error) {
	current, _, err := p.currentProjection(ctx, d.Name)
	if err != nil {
		return nil, err
	}
	compiled, err := d.PinSoleVersions(folder)
	if err != nil {
		return nil, err
	}
	types, _ := compiled.AmbiguousTypes(p.registered)
	types = append(types, compiled.UnstatedTypes(folder)...)
	slices.Sort(types)
	for _, typ := range slices.Compact(types) {
		version, isPinned := p.registered.PinOf(current.Schemas, typ)
		if !isPinned {
			version = p.registered.Latest(typ)
		}
		// After a rollback, a projection may have kept an equivalent later version, which a new cluster would lack.
		if folder.Newest(typ) > 0 && p.registered.Precedes(folder.Latest(typ), version) {
			version = folder.Latest(typ)
		}
		versions = append(versions, p.registered.AsPin(version))
	}
	return versions, nil
}
