package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"cairn/feature/archive"
	"cairn/internal/sleep"
	"cairn/snapshot/datadir"
)

const (
	// archiveLast is how long a stopping node may take for its last upload.
	archiveLast = 15 * time.Second
	// archiveLastTries is the number of attempts for the final upload, which can conflict with other nodes that shut
	// down and upload the same events.
	archiveLastTries = 3
)

// errStopped means that the archive is ahead of this node, which can no longer catch up.
var errStopped = errors.New("the node has left the cluster")

// UnarchivedError means that a node shut down with events that the archive may lack.
type UnarchivedError struct {
	Place       string
	First, Last uint64 // range of positions that may be missing from the archive
	Err         error
}

func (e *UnarchivedError) Error() string {
	return fmt.Sprintf("the archive %s may lack the events at positions %d to %d, so keep the data directory until a node has stored them: %v", e.Place, e.First, e.Last, e.Err)
}

func (e *UnarchivedError) Unwrap() error { return e.Err }

// Close stops the loop, waiting at most archiveLeave.
func (a *Archiver) Close() {
	if a == nil || a.Loop == nil {
		return
	}
	if a.cluster.Ready() == nil { // the node may have become ready after the last step
		a.ready.Store(true)
	}
	a.hangs = !endsWithin(archiveLeave, func() {
		a.Loop.Close()
		a.dropState()
	})
}

// endsWithin runs work on another goroutine and reports whether it returned within limit. It abandons the goroutine
// otherwise, because a mounted directory may hang.
func endsWithin(limit time.Duration, work func()) bool {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		work()
	}()
	select {
	case <-ended:
		return true
	case <-time.After(limit):
		return false
	}
}

// Finish performs the final upload. Call it after Close, once no more entries are applied. Every node does this,
// because it cannot know whether the others will keep running, and the leader may have events that the active uploader
// never receives. Finish also checks an archive that should be complete, in case it has lost files.
func (a *Archiver) Finish() *UnarchivedError {
	if a == nil || a.Loop == nil {
		return nil
	}
	_, position := a.machine.Applied()
	if position == 0 {
		return nil
	}

	a.stopped.Store(true)
	stored := a.archived.Load()
	type outcome struct {
		seen bool
		err  error
	}

	ended := make(chan outcome, 1)
	result := outcome{err: errors.New("it does not respond")}
	upload := func() {
		ctx, cancel := context.WithTimeout(context.Background(), archiveLast)
		defer cancel()
		seen, err := a.storeLast(ctx, position)
		ended <- outcome{seen, err}
	}
	if !a.hangs {
		a.hangs = !endsWithin(archiveLast+time.Second, upload)
	}
	if !a.hangs {
		result = <-ended
	}

	switch {
	case result.err == nil:
		return nil
	case stored < position:
		return &UnarchivedError{a.archive.Place(), stored + 1, position, result.err}
	case result.seen:
		return &UnarchivedError{a.archive.Place(), 1, position, result.err}
	}
	return nil // the archive is unreachable now, but was complete when last checked
}

// NoteStop records a clean shutdown in the data directory, with the time of the last upload that may still take effect.
// Call it after Finish.
func (a *Archiver) NoteStop(dir *datadir.Dir) error {
	if a == nil || a.hangs {
		return nil
	}
	err := a.noteLastUpload(dir)
	endsWithin(archiveLeave, a.deregister)
	return err
}

// deregister tells the other nodes that they need not wait for this one's uploads if it never returns.
func (a *Archiver) deregister() {
	ctx, cancel := context.WithTimeout(context.Background(), archiveLeave)
	defer cancel()
	if err := a.archive.Deregister(ctx); err != nil {
		a.logger.Info("cannot record the shutdown in the archive", "error", err)
	}
}

// NoteRestart is like NoteStop for a process that is about to restart itself without shutting down, for example for a repair.
// The next run would otherwise assume a crash during an upload, and delay erasures until that can no longer take effect.
// If an upload is in progress, the delay is needed. Any goroutine may call NoteRestart, which waits at most archiveLeave.
func (a *Archiver) NoteRestart() {
	if a == nil || !archive.IsBucket(a.place) || !a.archive.StopUploads() {
		return
	}
	endsWithin(archiveLeave, func() {
		if err := a.noteLastUpload(a.dir); err != nil {
			a.logger.Info("cannot record that no upload is in progress", "error", err)
		}
		a.deregister()
	})
}

// noteLastUpload records that this run uploads nothing more.
func (a *Archiver) noteLastUpload(dir *datadir.Dir) error {
	note := dir.Archive()
	// Until this node has stored a claim, the run from which it may have been cloned can still be active.
	undecided := a.copies.last.Running && note.Claim > 0 && note.Claim == a.copies.last.Claim
	if undecided || !note.Running {
		return nil
	}
	note.Running = false
	note.CutOff = a.archive.LastCutOff()
	return dir.SetArchive(note)
}

// storeLast uploads the events up to position. seen reports whether the archive was readable.
func (a *Archiver) storeLast(ctx context.Context, position uint64) (seen bool, err error) {
	if !a.ready.Load() { // the node may have missed an erasure, so it must not upload
		last, err := a.archive.Last(ctx)
		if err != nil {
			return false, err
		}
		if last < position {
			return false, errors.New("the node has not been ready since its start")
		}
		return false, nil
	}

	a.archive.Forget()
	for range archiveLastTries {
		_, err = a.archive.UploadLast(ctx)
		seen = seen || a.archive.WasRead()
		for err == nil && !a.archive.Restorable() {
			_, err = a.archive.StoreOld(ctx, time.Time{})
			err = cmp.Or(err, ctx.Err())
		}
		switch {
		case errors.Is(err, errStopped) && a.own.Failure != "": // the archive's later events may belong to a divergent history
			return seen, errors.New(a.own.Failure)
		case errors.Is(err, errStopped):
			return seen, nil
		case err == nil:
			if err := a.storeBeat(ctx); err != nil { // the heartbeat lets a check detect the loss of the last file
				a.logger.Info("cannot store the final heartbeat in the archive", "error", err)
			}
			return seen, nil
		}
		if sleep.For(ctx, archivePoll/10) != nil {
			break
		}
	}
	return seen, err
}
