package archiver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"cairn/feature/archive"
	"cairn/feature/archive/archiver"
	"cairn/server/node/nodetest"
	"cairn/snapshot/datadir"
)

// The disk of a running node appears on another host. It counts as moved, rather than copied, only if the original stops
// renewing its claim file in the archive.
func TestCopyDetector_WaitsForRenewal(t *testing.T) {
	dir := nodetest.Start(t, "n1", nodetest.OnFiles).Parts().Dir
	if err := dir.SetArchive(datadir.Archive{Claim: 7, Running: true}); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		copied, claim := archiver.CopyDetector(dir, time.Minute), archive.Claim{Serial: 7, Host: "another host", Path: dir.Path()}
		if !copied(claim) {
			t.Error("the node writes before the original could renew its claim")
		}
		if time.Sleep(2 * time.Minute); copied(claim) {
			t.Error("a moved node counts as a copy")
		}
		if claim.Serial++; !copied(claim) {
			t.Error("the node writes although the original has renewed its claim")
		}
	})
}
