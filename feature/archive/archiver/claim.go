package archiver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"cairn/cluster/membership"
	"cairn/feature/archive"
	"cairn/snapshot/datadir"
)

// copyDetector decides whether a node may be running from a copy of a data directory.
//
// A copy has the same identity as its original, so both would write to the same archive. Each node therefore renews a
// claim: a record in the archive with its host, its path and an increasing serial number, which it first stores in its
// data directory. A claim with a higher number than the directory knows suggests that the node has also run elsewhere.
type copyDetector struct {
	dir         *datadir.Dir
	last        datadir.Archive // what the previous run stored
	period      time.Duration   // interval between renewals of a claim
	started     time.Time
	serial      int64       // the newest claim that may have come from this directory; used only by check
	firstRead   time.Time   // when that claim was first read; used only by check
	amongCopies atomic.Bool // other members were rejected as copies, and none was accepted
}

func newCopyDetector(dir *datadir.Dir, period time.Duration) *copyDetector {
	return &copyDetector{dir: dir, last: dir.Archive(), period: period, started: time.Now(), serial: dir.Archive().Claim}
}

// check implements archive.Archiver.CheckCopy.
func (d *copyDetector) check(claim archive.Claim) error {
	if claim.Serial == 0 { // a server that has joined a copied cluster has no original
		if d.amongCopies.Load() {
			return errors.New("other nodes run from copied data directories")
		}
		return nil
	}

	host, _ := os.Hostname() // the serial number alone still detects older copies
	// Release 0.6 drops the serial number, and the file that holds it can be rolled back. Then watch whether the claim changes.
	fromHere := d.firstRead.IsZero() && claim.Instance != "" && claim.Instance == d.dir.Instance()
	if claim.Host == host && (d.serial == 0 || fromHere) {
		d.serial = max(d.serial, claim.Serial)
	}
	if claim.Serial > d.serial || d.dir.IsCopyOf(claim.Path) {
		return fmt.Errorf("this node has also run in %s on %s", claim.Path, claim.Host)
	}
	if d.firstRead.IsZero() {
		d.firstRead = time.Now()
	}

	// Either the claim's owner has crashed, or it is running elsewhere and will soon renew the claim.
	ownerMayBeRunning := d.last.Running || d.last.Claim == 0
	elsewhere := claim.Host != host || claim.Instance != d.dir.Instance()
	if ownerMayBeRunning && elsewhere && time.Since(d.firstRead) < 2*d.period {
		return fmt.Errorf("this node continues by itself after %s, unless its previous run on %s is still active", 2*d.period, claim.Host)
	}
	return nil
}

// observe records whether the other members have been rejected as copies. It returns false while a server without a claim
// should still wait for the leader's status.
func (d *copyDetector) observe(members []membership.Member) (decided bool) {
	var rejected, accepted, awaitsLeader bool
	for _, m := range members {
		if m.ID == d.dir.Server() {
			continue
		}
		if m.Role == membership.RoleLeader && m.Applied == 0 {
			awaitsLeader = true
		}
		if m.Archive != nil {
			rejected = rejected || strings.Contains(m.Archive.Failure, archive.ErrNotAdopted.Error())
			accepted = accepted || m.Archive.Reached
		}
	}
	d.amongCopies.Store(rejected && !accepted)
	return !awaitsLeader || d.last.Claim > 0 || time.Since(d.started) > 2*d.period
}

// renewClaim renews this node's claim on the archive, if that is due. A failure must not stop uploads.
func (a *Archiver) renewClaim(ctx context.Context) {
	if !a.own.Reached || time.Now().Before(a.nextClaim) {
		return
	}
	a.nextClaim = time.Now().Add(archiveHeads * a.every)
	host, _ := os.Hostname()
	note := a.dir.Archive()
	note.Claim = max(note.Claim+1, time.Now().UnixMilli())
	note.SafeAt = a.safeAt.Load().UTC()
	err := a.dir.SetArchive(note)
	if err == nil {
		err = a.archive.StoreClaim(ctx, archive.Claim{Serial: note.Claim, Host: host, Path: a.dir.Path(), Instance: a.dir.Instance()})
	}
	if errors.Is(err, archive.ErrIdle) { // uploads have waited for this request
		a.failed(ctx, err)
	} else if err != nil && ctx.Err() == nil {
		a.logger.Info("cannot renew the claim on the archive", "error", err)
	}
}
