package main

import (
	"strings"
	"testing"

	"cairn/cmd/cairn/projections"
)

func TestApply_IgnoresFormatting(t *testing.T) {
	t.Parallel()
	const projection = `name: all
match: {category: other}
key: event.stream+'x'
init: {note: 1*1}
parts: {A: "[1+1]"}
when: {A: "{'n': 1+1}"}
ends: {A: 1+1 == 3}
guards: {A: [{rule: 1+1 == 2, message: 1-1}]}`
	const schema = "schema: {}\nupcast: \"{'n': 1+1}\"\ndowncast: \"{'n': 1+1}\"\nexamples: [{old: {}, new: {n: 2}}]"
	n, dir := newTestNode(t), t.TempDir()
	write := func(old, next string) {
		putFiles(t, dir, "projections/all.yaml", strings.ReplaceAll(projection, old, next),
			"schemas/B/1.yaml", "schema: {}", "schemas/B/2.yaml", strings.ReplaceAll(schema, old, next))
	}
	write("", "")
	n.apply(t, dir, "--yes", 0)
	write("+", " + ")
	n.apply(t, dir, "--dry-run --exit-code", 0)
	putFiles(t, dir, "groups/a.yaml", "name: a")
	n.apply(t, dir, "--yes", 0, "applied 1 step")
	write("1*1", "1 * 1")
	n.apply(t, dir, "--dry-run --exit-code", projections.ExitChanges, "/init/note")
	write("1-1", "1 - 1")
	n.apply(t, dir, "--dry-run --exit-code", projections.ExitChanges, "/message")
	write("1+1", "0+2")
	n.apply(t, dir, "--dry-run", 1, "/upcast", "/when/A", "already registered")
}

func TestApply_ReportsMistakes(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.apply(t, shopFolder(t), "--yes", 0)
	for _, c := range []struct {
		file, text, want string
		code             int
	}{
		{"projections/a.yaml", "name: a\nguards:\n  A:\n  - rule: ! state.blocked", "a.yaml: line 4: YAML reads", 1},
		{"processes/a.yaml", "name: a\nkey: tag:loan\nbegins: A", "the key is loan", 1},
		{"groups/a.yaml", "name: a\nlease: 60", `such as "30s"`, 1},
		{"schemas/A/1.yaml", "schema: {requird: [a]}", "warning: schema/requird is not", 0},
		{"projections/a.yaml.txt", "name: a", "a.yaml.txt: ignored", 0},
		{"schemas/A/1", "schema: {}", "1: ignored", 0},
		{"processes/ship.yaml", "name: ship\nkey: order\nbegins: A", `/match/types ["Paid","Placed","ship.Woken"] -> ["A","Paid","Placed","ship.Woken"] keeps`, 0},
	} {
		dir := shopFolder(t)
		putFiles(t, dir, c.file, c.text)
		n.apply(t, dir, "--dry-run", c.code, c.want)
	}
}

func TestDefinitionCommands_WarnOfMistakes(t *testing.T) {
	t.Parallel()
	const schema = "schema: {x-owner: a, default: {b: 1}, properties: {c: {anyOf: [{items: {minimun: 1}}]}}}"
	n := newTestNode(t)
	for _, c := range [][2]string{
		{"schema check A -f -", "schema/properties/c/anyOf/0/items/minimun"},
		{"schema put A 1 -f -", "minimun"},
		{"process define a --key tag:loan --begins B", "the key is loan"},
	} {
		code, _, errs := n.run(t, schema, strings.Fields(c[0])...)
		if code != 0 || strings.Count(errs, "warning") != 1 || !strings.Contains(errs, c[1]) {
			t.Errorf("%s: got exit code %d and %q, want one warning with %q", c[0], code, errs, c[1])
		}
	}
}
