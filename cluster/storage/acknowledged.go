package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/space"
	"cairn/internal/watermark"
)

// A Raft log that has lost its newest entries still looks valid, but a node that votes with it can help to elect a leader
// that lacks committed entries. The watermark is a small separate file that records how far the stores had advanced. For
// example, if it records entry 120 and the log ends with entry 100 of the same term, CheckProgress fails at startup.

// AcknowledgedFile is the name of the watermark of Raft's stores, next to the stable store. See DESIGN.md.
const AcknowledgedFile = "ACKNOWLEDGED"

// MarkFiles returns the paths of the watermark at path and of its copy.
func MarkFiles(path string) []string { return []string{path, path + ".copy"} }

// ReadMark returns the furthest progress that the watermark at path or its copy records. One of them may be missing or corrupt.
func ReadMark(disk vfs.FS, path string) (mark Progress, err error) {
	err = watermark.Read(disk, path, &mark)
	if err != nil && !isLost(err) {
		return mark, err
	}
	var copied Progress
	if watermark.Read(disk, MarkFiles(path)[1], &copied) != nil {
		return mark, err
	}
	if mark.Last.Before(copied.Last) {
		mark.Last = copied.Last
	}
	mark.Term = max(mark.Term, copied.Term)
	mark.VoteTerm = max(mark.VoteTerm, copied.VoteTerm)
	return mark, nil
}

func isLost(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, watermark.ErrCorrupt)
}

// markSyncDelay bounds how far a power failure can set the watermark back. Appends do not wait for that sync.
const markSyncDelay = time.Second

// EntryID identifies an entry of Raft's log.
type EntryID struct{ Term, Index uint64 }

// Before reports whether a log that ends with e is less up to date than one that ends with other, as in an election.
func (e EntryID) Before(other EntryID) bool {
	return e.Term < other.Term || e.Term == other.Term && e.Index < other.Index
}

// Progress is what Raft's stores hold durably, and so what the node may have acknowledged. It is the watermark's value.
type Progress struct {
	Last           EntryID
	Term, VoteTerm uint64
}

// CheckProgress returns a *StartError if the stable store, or a log that ends with last, lacks anything that the watermark
// at path records. If the node is the only member, its votes do not matter.
func CheckProgress(disk vfs.FS, path string, stable *Stable, last EntryID, alone bool) (Progress, error) {
	term, summed, err := stable.readTerm()
	if err != nil && !isMiss(err) {
		return Progress{}, err
	}
	voteTerm, _, err := stable.vote()
	if err != nil && !isMiss(err) && !alone {
		return Progress{}, err
	}
	had, err := ReadMark(disk, path)
	switch unknown := isLost(err); {
	case unknown && !summed: // only a node that has a watermark writes a term with a checksum
		err = nil
	case unknown:
		err = mustRejoin(fileMark, fmt.Sprintf("this node cannot tell whether it has lost data that it had acknowledged: %v", err))
	case last.Before(had.Last):
		err = lostData(fileWAL, "Raft's log ends with entry %d of term %d, but %s records entry %d of term %d", last.Index, last.Term, path, had.Last.Index, had.Last.Term)
	case !alone && (term < had.Term || voteTerm < had.VoteTerm):
		err = lostData(fileStable, "Raft's stable store has term %d and a vote of term %d, but %s records %d and %d", term, voteTerm, path, had.Term, had.VoteTerm)
	}
	return Progress{last, term, voteTerm}, err
}

// acknowledged keeps the watermark current. It is nil until Stores.Prepare has checked the stores, and for stores in memory.
type acknowledged struct {
	fatal failer
	syncs sync.WaitGroup // counts scheduled and running syncs
	turn  chan struct{}  // holds a token while a sync runs

	mu      sync.Mutex
	files   []*watermark.File // the watermark and its copy, if any; only copyMark changes it, under mu
	now     Progress          // guarded by mu
	timer   *time.Timer       // guarded by mu; nil unless now was raised after the last sync began
	syncing *watermark.File   // guarded by mu; the file that is being synced, or nil
}

func newAcknowledged(fatal failer, now Progress) *acknowledged {
	return &acknowledged{fatal: fatal, turn: make(chan struct{}, 1), now: now}
}

// create durably replaces the watermark at path, and its copy if that exists.
func (a *acknowledged) create(disk vfs.FS, path string) error {
	a.files = nil
	paths := MarkFiles(path)
	if _, err := disk.Stat(paths[1]); errors.Is(err, fs.ErrNotExist) {
		paths = paths[:1]
	}
	for _, path := range paths {
		f, err := watermark.Create(disk, path, a.now)
		if err != nil {
			return errors.Join(err, each(a.files, (*watermark.File).Close))
		}
		a.files = append(a.files, f)
	}
	return nil
}

// copyMark creates the watermark's copy as soon as no release can run that would leave it outdated. A full disk postpones that.
func (s *Stores) copyMark() {
	mark := s.stable.mark
	o := &s.options
	if mark == nil || len(mark.files) > 1 || o.Copied == nil || !o.Copied() {
		return
	}

	mark.mu.Lock()
	defer mark.mu.Unlock()
	copyPath := MarkFiles(o.FS.PathJoin(o.Dir, AcknowledgedFile))[1]
	f, err := watermark.Create(o.FS, copyPath, mark.now)
	switch {
	case err == nil:
		mark.files = append(mark.files, f)
	case space.IsFull(err):
		// The copy exists if only the sync of its directory failed, and lower would skip it. The next attempt replaces it anyway.
		_ = o.FS.Remove(copyPath)
	default:
		_ = mark.fatal.Fail(fmt.Errorf("copy the watermark of Raft's log: %w", err))
	}
}

func each(files []*watermark.File, do func(*watermark.File) error) (err error) {
	for _, f := range files {
		err = errors.Join(err, do(f))
	}
	return err
}

func (a *acknowledged) setLocked(f *watermark.File) error { return f.Set(&a.now) }

// raise records a durable write, before the node acknowledges it.
//
// Some file systems block a write to a file until its sync has ended. raise therefore skips the file that is being synced,
// if the other one can record the write.
func (a *acknowledged) raise(change func(*Progress)) error {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.timer == nil {
		a.syncs.Add(1)
		a.timer = time.AfterFunc(markSyncDelay, a.sync)
	}
	change(&a.now)
	for _, f := range a.files {
		if f == a.syncing && len(a.files) > 1 {
			continue
		}
		if err := unlessFull(a.setLocked(f)); err != nil {
			return err
		}
	}
	return nil
}

// sync syncs one file at a time, so that raise can always write the other.
func (a *acknowledged) sync() {
	defer a.syncs.Done()
	a.turn <- struct{}{}
	defer func() { <-a.turn }()
	a.mu.Lock()
	a.timer = nil
	files := a.files
	a.mu.Unlock()
	if err := each(files, a.syncFile); err != nil {
		_ = a.fatal.Fail(fmt.Errorf("sync the watermark of Raft's log: %w", err))
	}
}

// syncFile syncs a file, and then writes what raise has skipped meanwhile. The next sync makes that durable.
func (a *acknowledged) syncFile(f *watermark.File) error {
	a.mu.Lock()
	a.syncing = f
	a.mu.Unlock()
	err := unlessFull(f.SyncData())

	a.mu.Lock()
	defer a.mu.Unlock()
	a.syncing = nil
	if err != nil || a.timer == nil {
		return err
	}
	return unlessFull(a.setLocked(f))
}

// unlessFull drops the error of a full disk, which only leaves the watermark outdated.
func unlessFull(err error) error {
	if space.IsFull(err) {
		return nil
	}
	return err
}

// lower durably gives up the entries after last, before they are deleted.
func (a *acknowledged) lower(last EntryID) error {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.now.Last = last
	if err := each(a.files, a.setLocked); err != nil {
		return err
	}
	return each(a.files, (*watermark.File).SyncData)
}

// close syncs and closes the watermark, after the last write.
func (a *acknowledged) close() error {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	wasScheduled := a.timer != nil && a.timer.Stop()
	a.mu.Unlock()
	if wasScheduled {
		a.sync()
	}
	a.syncs.Wait()
	return each(a.files, (*watermark.File).Close)
}
