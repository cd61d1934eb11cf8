package main

import (
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
)

// Nodes respond only to those who know the secret, so the command reads it where 'cairn token' does.
func TestRecover_SecretOfEnvironment(t *testing.T) {
	n := newTestNode(t)
	t.Setenv("CAIRN_SECRET_FILE", "no-such-secret")
	if code, _, errs := n.run(t, "", "recover", "--data", t.TempDir()); code != cli.ExitUsage || !strings.Contains(errs, "no-such-secret") {
		t.Errorf("exit %d, %s", code, errs)
	}
}
