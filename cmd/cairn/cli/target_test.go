package cli

import (
	"bytes"
	"testing"
)

// An unknown CAIRN_ environment variable causes a warning only if it is a probable typo, because Kubernetes also sets such
// variables.
func TestWarnOfVariables(t *testing.T) {
	var errs bytes.Buffer
	(&App{Stderr: &errs}).warnOfVariables([]string{"CAIRN_NODES=x", "CAIRN_NODE=y", "CAIRN_ZONE=a", "CAIRN_PORT=tcp://10.0.0.1:7070", "CAIRN_SERVICE_HOST=z", "CAIRN_DATA=d", "NODE=n"})
	if got, want := errs.String(), "cairn: there is no variable CAIRN_NODES; did you mean CAIRN_NODE?\n"; got != want {
		t.Errorf("got %s", got)
	}
}

func TestTarget_Label(t *testing.T) {
	for want, target := range map[string]Target{
		"the local cluster": {Nodes: defaultNodes},
		"a, b":              {Nodes: []string{"a", "b"}, Explicit: true},
		"prod (a)":          {Nodes: []string{"a"}, Explicit: true, Context: "prod"},
	} {
		if got := target.Label(); got != want {
			t.Errorf("label = %q, want %q", got, want)
		}
	}
}
