package main

import (
	"strings"
	"testing"
)

// bringBack runs the command that a deletion has printed.
func bringBack(t *testing.T, f *testNode, printed string) {
	t.Helper()
	_, command, _ := strings.Cut(printed, "to recreate it, without deleted events:\n\n  cairn ")
	command, document, ok := strings.Cut(command, " <<'END'\n")
	document, end, _ := strings.Cut(document, "\nEND\n")
	if !ok || end != "" {
		t.Fatalf("it says %s", printed)
	}
	f.ok(t, document, strings.Fields(command)...)
}

// The command that a deletion prints recreates the definition.
func TestUndo_RecreatesDefinitions(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.ok(t, "", "projection", "apply", "-f", writeFile(t, "account.yaml", definitionYAML))
	definition := func() string { return f.ok(t, "", "projection", "status", "account", "-o", "json") }
	before := definition()
	bringBack(t, f, f.ok(t, "", "projection", "delete", "account", "-o", "text"))
	of := func(status string) string {
		_, d, _ := strings.Cut(status, `"definition":`)
		return d
	}
	if now := definition(); of(now) == "" || of(now) != of(before) {
		t.Errorf("got  %s\nwant %s", now, before)
	}
}
