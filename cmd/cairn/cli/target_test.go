package cli

import (
	"bytes"
	"testing"
)

// Only probable typos cause a warning, because Kubernetes also sets CAIRN_ variables.
func TestWarnOfVariables(t *testing.T) {
	var errs bytes.Buffer
	(&App{Stderr: &errs}).warnOfVariables([]string{"CAIRN_NODES=x", "CAIRN_NODE=y", "CAIRN_PORT=tcp://10.0.0.1:7070", "CAIRN_SERVICE_HOST=z", "CAIRN_DATA=d", "NODE=n"})
	if got, want := errs.String(), "cairn: there is no variable CAIRN_NODES; did you mean CAIRN_NODE?\n"; got != want {
		t.Errorf("got %s", got)
	}
}
