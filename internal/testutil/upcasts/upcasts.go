// Package upcasts generates upcasts, and payloads for them, for property tests.
package upcasts

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pgregory.net/rapid"
)

// Fields are the fields that the upcasts read and yield.
var Fields = []string{"a", "b", "c"}

// Literal is an upcast that is a map literal. It holds the source of each entry by the entry's name.
type Literal map[string]string

func (l Literal) String() string {
	return "{" + strings.Join(slices.Sorted(maps.Values(l)), ", ") + "}"
}

// Redraw replaces the entry with the given name by a random one, or removes it.
func (l Literal) Redraw(t *rapid.T, name string) {
	source := rapid.SampledFrom([]string{name, name, name, "a", "b", "c"}).Draw(t, "source")
	l[name] = rapid.SampledFrom([]string{
		fmt.Sprintf("?'%s': data.?%s", name, source), // rapid prefers the first, and harmless replacements need entries that cannot fail
		fmt.Sprintf("'%s': data.%s", name, source),
		fmt.Sprintf("'%s': data.?%s.orValue(0)", name, source),
		fmt.Sprintf("'%s': data.%s * 10", name, source),
		fmt.Sprintf("'%s': data.%s / 4", name, source),
		fmt.Sprintf("'%s': data.%s / 0", name, source),
		fmt.Sprintf("'%s': data.%s * data.c", name, source),
		fmt.Sprintf("'%s': 1", name),
		fmt.Sprintf("'%s': 2", name),
		"",
	}).Draw(t, "entry")
	if l[name] == "" {
		delete(l, name)
	}
}

// Draw returns a random upcast, which may be empty.
func Draw(t *rapid.T) Literal {
	l := Literal{}
	for _, name := range Fields {
		l.Redraw(t, name)
	}
	return l
}

// AsEdit returns the edit that equals l for data with only Fields.
func (l Literal) AsEdit() string {
	changes := maps.Clone(l)
	source := "data.without('unused')"
	for _, name := range Fields {
		switch l[name] {
		case "":
			source += fmt.Sprintf(".without('%s')", name)
		case fmt.Sprintf("?'%s': data.?%[1]s", name):
			delete(changes, name)
		}
	}
	if len(changes) > 0 {
		source += ".with(" + changes.String() + ")"
	}
	return source
}

// Payloads returns an object for each subset of Fields, and objects in which one field is not a number.
func Payloads() []string {
	payloads := []string{`{"a":"x","b":5,"c":7}`, `{"a":3,"b":"x","c":7}`, `{"a":3,"b":5,"c":"x"}`}
	members := []string{`"a":3`, `"b":5`, `"c":7`}
	for subset := range 1 << len(members) {
		var chosen []string
		for i, member := range members {
			if subset&(1<<i) != 0 {
				chosen = append(chosen, member)
			}
		}
		payloads = append(payloads, "{"+strings.Join(chosen, ",")+"}")
	}
	return payloads
}
