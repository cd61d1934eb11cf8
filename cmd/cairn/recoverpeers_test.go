package main

import (
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
)

// Contacting peers requires the cluster secret, so the command reads it from the same places as 'cairn token'.
func TestRecover_SecretOfEnvironment(t *testing.T) {
	n := newTestNode(t)
	t.Setenv("CAIRN_SECRET_FILE", "no-such-secret")
	if code, _, errs := n.run(t, "", "recover", "--data", t.TempDir()); code != cli.ExitUsage || !strings.Contains(errs, "no-such-secret") {
		t.Errorf("exit %d, %s", code, errs)
	}
}
