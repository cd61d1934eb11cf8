package storage

import (
	"fmt"
	"strings"
	"testing"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/feature/backup"
)

// The command suggests --data only if the nodes could not confirm what is committed.
func TestBackup_SuggestsDataWithoutQuorum(t *testing.T) {
	timeout := &client.Problem{Code: client.CodeTimeout, Detail: "it knows no leader"}
	rateLimited := &client.Problem{Code: client.CodeRateLimited, Detail: "too many requests"}
	for err, want := range map[error]bool{
		fmt.Errorf("%w: %w", backup.ErrNotListed, timeout):     true,
		fmt.Errorf("%w: %w", backup.ErrNotListed, rateLimited): false,
		fmt.Errorf("the backup is complete: %w", timeout):      false,
	} {
		got := cli.Explain(explainUnlisted(err))
		if !strings.HasPrefix(got, cli.Explain(err)) || strings.Contains(got, "'cairn backup --data'") != want {
			t.Errorf("got %q, want the cause, and a suggestion: %t", got, want)
		}
	}
}
