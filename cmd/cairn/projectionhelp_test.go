package main

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/projections"
)

// The help of projections lists the functions that expressions can call.
func TestProjection_HelpHasFunctions(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../fsm/projection/expr/*.go")
	if err != nil {
		t.Fatal(err)
	}
	listed, found := strings.Fields(projections.NewProjection(new(cli.App)).Long), 0
	for _, file := range files {
		for _, m := range regexp.MustCompile(`\b(?:free|methods|over)\["([A-Za-z.]*[A-Za-z])"\]`).FindAllStringSubmatch(readText(t, file), -1) {
			if found++; !slices.Contains(listed, m[1]) {
				t.Errorf("the help lacks %s", m[1])
			}
		}
	}
	if found < 20 {
		t.Errorf("only %d functions were found", found)
	}
}
