package pattern

import "testing"

func TestResembles(t *testing.T) {
	for name, want := range map[string]bool{
		"a.b": false, "a*b": false, "acme*": true, "*": true, "acme.*": true, "*@acme": true, "task-*.7": true,
	} {
		if got := Resembles(name); got != want {
			t.Errorf("Resembles(%q) = %t, want %t", name, got, want)
		}
	}
}
