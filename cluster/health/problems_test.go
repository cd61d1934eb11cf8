package health

import "testing"

// The status must not blame the network for a server whose silence has a known cause.
func TestProblems_ExplainedServer(t *testing.T) {
	e := Evidence{
		servers: []string{"a", "b", "c"},
		reports: map[string]report{"a": {Server: "a", Links: map[string]link{"b": linkDown, "c": linkDown}}},
	}
	if got, want := summary(e.Problems()), "link:abc"; got != want {
		t.Errorf("problems = %q, want %q", got, want)
	}
	if got, want := summary(e.Problems("c")), "link:ab"; got != want {
		t.Errorf("problems if c is explained = %q, want %q", got, want)
	}
}
