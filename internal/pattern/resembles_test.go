package pattern

import "testing"

func TestResembles(t *testing.T) {
	for name, want := range map[string][2]bool{
		"a.b": {false, false}, "a*b": {false, false}, "user-bob*": {true, false},
		"*": {true, true}, "acme.*": {true, true}, "*@acme": {true, true}, "task-*.7": {true, true},
	} {
		if got := [2]bool{Resembles(name), HasStarPart(name)}; got != want {
			t.Errorf("Resembles and HasStarPart of %q = %v, want %v", name, got, want)
		}
	}
}
