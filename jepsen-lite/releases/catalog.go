package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/jepsen-lite/releases/bank"
)

// requireCatalog reports a violation unless the subject's active schemas and projections equal one of the allowed sets.
func (s *script) requireCatalog(ctx context.Context, violation string, allowed ...*bank.Definitions) {
	var previous bank.Catalog
	for !s.failed() {
		got, err := s.catalog(ctx)
		s.must("list the definitions", err)
		if slices.ContainsFunc(allowed, func(d *bank.Definitions) bool { return maps.Equal(got, d.Catalog()) }) {
			return
		}
		// An interrupted release may become active between the requests of one listing, so a mixture must be seen twice.
		if len(allowed) == 1 || maps.Equal(got, previous) {
			want := allowed[0].Catalog()
			s.failf("%s\n    got  %v\n    want %v", violation, difference(got, want), difference(want, got))
		}
		previous = got
	}
}

// difference returns the entries of a that b lacks.
func difference(a, b bank.Catalog) bank.Catalog {
	a = maps.Clone(a)
	maps.DeleteFunc(a, func(name, value string) bool { return b[name] == value })
	return a
}

func (s *script) catalog(ctx context.Context) (bank.Catalog, error) {
	types, err := s.subject.client.Types(ctx)
	if err != nil {
		return nil, err
	}
	catalog := bank.Catalog{}
	for _, t := range types {
		if strings.HasPrefix(t.Type, s.prefix) && t.Newest > 0 {
			catalog[t.Type] = fmt.Sprint(t.Newest)
		}
	}
	for _, name := range bank.Projections {
		definition, err := s.activeProjection(ctx, name)
		if err != nil {
			return nil, err
		}
		catalog[s.prefix+name] = definition.String()
	}
	return catalog, nil
}

func (s *script) activeProjection(ctx context.Context, name string) (definition bank.Projection, err error) {
	status, err := s.subject.client.Projection(ctx, s.prefix+name)
	if err != nil {
		return definition, err
	}
	text, err := status.FullDefinition()
	if err != nil {
		return definition, err
	}
	err = json.Unmarshal(text, &definition)
	return definition, err
}
