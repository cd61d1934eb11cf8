package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"cairn/feature/archive"
	"cairn/internal/sleep"
)

// A cluster whose disks were reverted to older copies has lost events that its archive still has. If it accepted appends, it would
// reuse their positions, and neither history would be complete. Its reads would miss acknowledged events and erasures. So it
// accepts no appends or linearizable reads until the operator has chosen a history.
//
// The full comparison needs a node that is up to date, and clients may append before it ends. A node therefore first reads how far
// the archive reaches. A leader has every committed event, so it waits for the comparison only if the archive has more.

// archiveGlance is how long appends and linearizable reads wait at startup for an archive that does not respond.
const archiveGlance = 5 * time.Second

// glanceRetry is the pause after a failed listing, for example while credentials are not ready.
const glanceRetry = 200 * time.Millisecond

// coveredPoll is how often a waiting read checks whether the comparison has ended.
const coveredPoll = 10 * time.Millisecond

// MayAppend returns an error if the archive has events that the log lacks, or may have some. It implements
// membership.Config.MayAppend.
func (a *Archiver) MayAppend(leads bool) error {
	if leads {
		return a.Covered()
	}
	return a.Ahead()
}

// Ahead returns an error if the archive is known to have events that the log lacks. A nil Archiver returns nil.
func (a *Archiver) Ahead() error {
	if a == nil || a.matched.Load() || !a.ahead.Load() {
		return nil
	}
	return fmt.Errorf("this log accepts no appends or linearizable reads, because the archive %s has events that it lacks. To keep them, stop the nodes, "+
		"move their data aside and run 'cairn restore', or run 'cairn recover' on a single node. A restore drops any acknowledged events that only the nodes have, so first save those "+
		"with 'cairn export --data'. To continue without the archive's events, start the nodes with a different -archive "+
		"(docs/recovery.md#the-archive-is-ahead)", a.place)
}

// Covered is like Ahead, but also returns an error while the archive may have events that this node has not applied.
func (a *Archiver) Covered() error {
	if a == nil || a.matched.Load() {
		return nil
	}
	if err := a.Ahead(); err != nil {
		return err
	}
	_, position := a.machine.Applied()
	until := a.glanceEnds.Load()
	glancing := until == nil || time.Now().Before(*until)
	if glancing || position < a.reach.Load() {
		return fmt.Errorf("appends and linearizable reads wait until the log has been compared with the archive %s", a.place)
	}
	return nil
}

// AwaitCovered is like Covered, but first waits for the comparison, at most for as long as a glance can take.
func (a *Archiver) AwaitCovered(ctx context.Context) error {
	if a.Covered() == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, archiveGlance)
	defer cancel()
	for a.Covered() != nil && a.Ahead() == nil {
		if sleep.For(ctx, coveredPoll) != nil {
			break
		}
	}
	return a.Covered()
}

// glance reads how far the archive reaches, once per start.
func (a *Archiver) glance(ctx context.Context) {
	if a.glanceEnds.Load() != nil {
		return
	}
	a.glanceEnds.Store(new(time.Now().Add(archiveGlance)))
	defer a.glanceEnds.Store(new(time.Time))

	log := cmp.Or(a.machine.LogID(), a.dir.LogID())
	if log == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, archiveGlance)
	defer cancel()
	// An outage of the archive must not stop the cluster. The first upload or probe reports the error.
	for {
		last, err := a.archive.LastOf(ctx, log)
		if err == nil {
			a.reach.Store(last)
			return
		}
		if sleep.For(ctx, glanceRetry) != nil {
			return
		}
	}
}

// mayCompare reports whether the node may upload or probe. An archive that was ahead must still reach as far as it did. Otherwise
// an empty mount point would match the log.
func (a *Archiver) mayCompare(ctx context.Context) bool {
	if !a.ahead.Load() {
		return true
	}
	if !a.storing.due() {
		return false
	}

	last, err := a.archive.LastOf(ctx, a.machine.LogID())
	if err != nil {
		a.failed(ctx, err)
		return false
	}
	aheadTo := a.dir.Archive().AheadTo
	if last < aheadTo {
		a.failed(ctx, fmt.Errorf("the archive %s had events up to position %d, but now ends at %d: check that it is mounted", a.place, aheadTo, last))
		return false
	}
	return true
}

// noteComparison records what the result of an upload or a probe shows about the archive's history. Once that has matched, a
// conflict is caused by a clone, and this node continues in another directory of the archive.
func (a *Archiver) noteComparison(ctx context.Context, err error) {
	switch {
	case a.matched.Load():
	case err == nil:
		a.matched.Store(true)
		a.setAhead(ctx, false)
	case errors.Is(err, archive.ErrNotAdopted): // the events match, but the original may still add some
		a.reach.Store(0)
		a.setAhead(ctx, false)
	case errors.Is(err, archive.ErrHistory):
		a.setAhead(ctx, true)
	}
}

// setAhead also stores the finding, so that it survives a restart during an outage of the archive.
func (a *Archiver) setAhead(ctx context.Context, ahead bool) {
	if a.ahead.Load() == ahead {
		return
	}
	a.ahead.Store(ahead)

	note := a.dir.Archive()
	note.AheadOf, note.AheadTo = "", 0
	if ahead {
		note.AheadOf = a.machine.LogID()
		last, _ := a.archive.LastOf(ctx, note.AheadOf) // after an error, a lower bound still reveals an empty directory
		note.AheadTo = max(last, a.reach.Load(), 1)
	}
	if err := a.dir.SetArchive(note); err != nil {
		a.logger.Warn("cannot record whether the archive is ahead", "error", err, "hint", "check the disk of the data directory")
	}
}
