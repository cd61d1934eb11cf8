package archiver

import (
	"time"

	"cairn/feature/archive"
	"cairn/snapshot/datadir"
)

func (a *Archiver) Archived() uint64 { return a.archived.Load() }
func (a *Archiver) Place() string    { return a.archive.Place() }
func (a *Archiver) ForgetReady()     { a.ready.Store(false) }

// LeftInEarlierLogs returns the reason why the last search left erased payloads in the archives of other logs.
func (a *Archiver) LeftInEarlierLogs() error {
	if known := a.relatedResult.Load(); known != nil {
		return known.remainingErr()
	}
	return nil
}

// EndLateUploads pretends that the uploads of former members can no longer arrive. A step of the loop may undo that.
func (a *Archiver) EndLateUploads() {
	known := a.departed.Load()
	if known == nil {
		return
	}
	expired := &departures{members: known.members, err: known.err}
	for _, u := range known.left {
		expired.left = append(expired.left, departure{Uploader: u.Uploader})
	}
	a.departed.CompareAndSwap(known, expired)
}

func CopyDetector(dir *datadir.Dir, period time.Duration) func(archive.Claim) bool {
	d := newCopyDetector(dir, period)
	return func(c archive.Claim) bool { return d.check(c) != nil }
}

// LateUploadsEnd returns when the last upload of a former member can arrive, or zero if the node knows of none.
func (a *Archiver) LateUploadsEnd() time.Time {
	if known := a.departed.Load(); known != nil && len(known.left) > 0 {
		return known.left[0].lastArrival
	}
	return time.Time{}
}
