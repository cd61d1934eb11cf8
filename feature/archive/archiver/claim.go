package archiver

import (
	"context"
	"os"
	"time"

	"cairn/feature/archive"
	"cairn/snapshot/datadir"
)

// copyDetector returns archive.Archiver.Copied for a node that is starting in dir. Claims are renewed once per period.
func copyDetector(dir *datadir.Dir, period time.Duration) func(archive.Claim) bool {
	last, started := dir.Archive(), time.Now()
	host, _ := os.Hostname() // the serial number alone still detects older copies
	return func(c archive.Claim) bool {
		outdated := c.Serial > last.Claim && (last.Claim > 0 || c.Host != host) // release 0.6 stores no serial number
		// Either the node has moved after a crash, or the original is running and will soon renew its claim.
		undecided := last.Running && c.Host != host && time.Since(started) < 2*period
		return outdated || undecided || dir.IsCopyOf(c.Path)
	}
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
	err := a.dir.SetArchive(note)
	if err == nil {
		err = a.archive.StoreClaim(ctx, archive.Claim{Serial: note.Claim, Host: host, Path: a.dir.Path()})
	}
	if err != nil && ctx.Err() == nil {
		a.logger.Info("cannot renew the claim on the archive", "error", err)
	}
}
