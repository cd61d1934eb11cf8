package mistakes

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Every patch that injects a bug matches exactly one place in the source. TestDiverged_WrongProgram in cmd/node compiles the
// result.
func TestOverlay_AllPatchesFit(t *testing.T) {
	if _, err := Overlay(t.TempDir()); err != nil {
		t.Fatal(err)
	}
	for _, m := range All() {
		if !slices.ContainsFunc(m.patches, func(p patch) bool { return strings.Contains(p.new, "WRONG") }) {
			t.Errorf("%s can't be switched on and off: no patch of it has WRONG", m.Name)
		}
	}
}

func TestApply(t *testing.T) {
	a, b := filepath.Join("a", "a.go"), filepath.Join("b", "b.go")
	source := map[string]file{a: {"one", "x++; y++; z++; z++"}, b: {"two", "y++"}}
	got, err := apply([]Mistake{
		{Name: "less", patches: []patch{{old: "x++", new: "if !WRONG { OLD }", adds: "var v int"}}},
		{Name: "more", patches: []patch{{old: "z++; z++", new: "OLD; if WRONG { z++ }"}}},
	}, source)
	want := map[string]string{
		a: `if !(chosenMistake == "less") { x++ }; y++; z++; z++; if (chosenMistake == "more") { z++ }`,

		filepath.Join("a", "chosenmistake.go"):  "package one\n\n" + switchText,
		filepath.Join("a", "mistake-less-0.go"): "package one\n\nvar v int",
	}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
	for old, want := range map[string]string{"w++": "no longer has", "y++": a + " and in " + b, "z++": a + " and in " + a} {
		_, err := apply([]Mistake{{Name: "misfit", patches: []patch{{old: old}}}}, source)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "misfit") {
			t.Errorf("%s: got %v, want an error with %q", old, err, want)
		}
	}
}
