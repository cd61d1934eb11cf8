package archiver_test

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"cairn/feature/archive"
	"cairn/feature/archive/archiver"
	"cairn/server/node/nodetest"
	"cairn/snapshot/datadir"
)

// The disk of a node that may be running appears on another machine. It counts as moved, rather than copied, only if the
// original stops renewing its claim file in the archive.
func TestCopyDetector_WaitsForRenewal(t *testing.T) {
	dir := nodetest.Start(t, "n1", nodetest.OnFiles).Parts().Dir
	host, _ := os.Hostname()
	running := datadir.Archive{Claim: 7, Running: true}
	for name, tt := range map[string]struct {
		note           datadir.Archive
		host, instance string
		waits          bool
	}{
		"another host":       {running, "another host", dir.Instance(), true},
		"the same host name": {running, host, "another boot", true},
		"copied under 0.6":   {datadir.Archive{}, host, "another boot", true},
		"upgraded again":     {datadir.Archive{}, host, dir.Instance(), false},
		"a crashed process":  {running, host, dir.Instance(), false},
		"a rolled-back note": {datadir.Archive{Claim: 3}, host, dir.Instance(), false},
		"a clean reboot":     {datadir.Archive{Claim: 7}, host, "another boot", false},
	} {
		if name == "a rolled-back note" && dir.Instance() == "" { // only Linux identifies a directory
			continue
		}
		if err := dir.SetArchive(tt.note); err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			copied, claim := archiver.CopyDetector(dir, time.Minute), archive.Claim{Serial: 7, Host: tt.host, Path: dir.Path(), Instance: tt.instance}
			if got := copied(claim); got != tt.waits {
				t.Errorf("%s: the node waits: got %v, want %v", name, got, tt.waits)
			}
			if time.Sleep(2 * time.Minute); copied(claim) {
				t.Errorf("%s: a moved node counts as a copy", name)
			}
			if claim.Serial++; !copied(claim) {
				t.Errorf("%s: the node writes although the original has renewed its claim", name)
			}
		})
	}
}
