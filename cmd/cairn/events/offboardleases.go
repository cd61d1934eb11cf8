package events

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"cairn/cmd/cairn/words"
	"cairn/internal/sleep"
)

const (
	leaseWaitTime     = time.Minute // twice the default duration of a lease
	leasePollInterval = time.Second // each poll makes the node plan the tenant's erasure
)

// awaitLeases waits until no worker holds a lease from before a tenant's erasure, because such a worker may still have the
// erased data and append a copy. leasingGroups returns the consumer groups that have such leases.
func awaitLeases(ctx context.Context, leasingGroups func() ([]string, error), progress io.Writer) error {
	groups, err := leasingGroups()
	if err != nil || len(groups) == 0 {
		return err
	}
	fmt.Fprintf(progress, "cairn: waiting up to a minute for workers to finish the tenant's events in %s\n", groupsText(groups))

	for deadline := time.Now().Add(leaseWaitTime); time.Now().Before(deadline); {
		if err := sleep.For(ctx, leasePollInterval); err != nil {
			return err
		}
		groups, err = leasingGroups()
		if err != nil || len(groups) == 0 {
			return err
		}
	}
	return fmt.Errorf("workers still hold leases on the tenant's events in %s, and may store their data again; "+
		"if those workers are stopped or their tokens revoked, add --ignore-leases", groupsText(groups))
}

func groupsText(names []string) string {
	return words.Counted(len(names), "consumer group") + " (" + words.Printable(strings.Join(names, ", ")) + ")"
}
