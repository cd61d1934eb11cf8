package archive

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"cairn/event"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// After a restore or recovery, the log has a new archive directory, and uploading all of it may take hours. To avoid
// delaying new events, Upload skips the inherited ("old") segments, which contain only events of an ancestor log, and
// StoreOld uploads them concurrently. Until then, readers borrow them from the ancestor's directory, if the store has
// it.

// loanFile records which inherited segments must be read from an ancestor's directory. It is deleted once the log's own
// directory has them all.
const loanFile = "borrowed"

// loan is the contents of loanFile.
type loan struct {
	Dir     string `json:"directory"`
	Through uint64 `json:"through"` // Dir's segments up to this position have the same events as this log's
	// Rewritten indicates that the borrowed files differ from this log's, because the restore re-encoded the events.
	Rewritten bool `json:"rewritten,omitempty"`
}

// Backlog reports the progress of StoreOld.
type Backlog struct {
	Restorable bool // every inherited segment is in this log's directory or can be borrowed from an ancestor's
	Done       bool // every inherited segment is in this log's directory
}

// splitOld separates the segments inherited from an ancestor log from the rest.
func (a *Archiver) splitOld(segments []snapshot.Segment) (old, own []snapshot.Segment, err error) {
	inherited := uint64(0)
	for _, ancestor := range a.Log.Ancestors() {
		inherited = max(inherited, ancestor.Position)
	}
	if inherited > 0 && a.Inherited != nil {
		inherited, err = a.Inherited()
	}

	n := slices.IndexFunc(segments, func(s snapshot.Segment) bool { return s.Last > inherited })
	if n < 0 {
		n = len(segments)
	}
	return segments[:n], segments[n:], err
}

// oldSegments returns the segments inherited from an ancestor log, or ErrNotRead if no listing of the store is cached.
func (a *Archiver) oldSegments() (old []snapshot.Segment, err error) {
	if a.log == "" || a.log != a.Log.LogID() {
		return nil, ErrNotRead
	}
	segments, _, err := a.Log.Sealed()
	if err != nil {
		return nil, err
	}
	old, _, err = a.splitOld(segments)
	return old, err
}

// lent returns how many leading segments of old are borrowed from an ancestor's directory.
func (a *Archiver) lent(old []snapshot.Segment) (n int) {
	for a.loan != nil && n < len(old) && old[n].Last <= a.loan.Through {
		n++
	}
	return n
}

// Restorable computes Backlog.Restorable from cached state. It neither accesses the store nor waits for StoreOld.
func (a *Archiver) Restorable() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	old, err := a.oldSegments()
	return err == nil && a.restorable(old)
}

func (a *Archiver) restorable(old []snapshot.Segment) bool {
	return !slices.ContainsFunc(old[a.lent(old):], a.lacks)
}

// StoreOld uploads the inherited segments that the store lacks, starting with those that cannot be borrowed. It uploads
// or reads at least one, and starts no more after the deadline. It returns ErrNotRead unless an Upload has succeeded.
// The Backlog is valid even on error.
func (a *Archiver) StoreOld(ctx context.Context, deadline time.Time) (Backlog, error) {
	defer a.lockSlow()()
	old, err := a.oldSegments()
	if err != nil {
		return Backlog{}, err
	}
	if len(old) == 0 {
		return Backlog{Restorable: true, Done: true}, nil
	}

	filesRead := 0
	mayRead := func() bool {
		filesRead++
		return filesRead == 1 || time.Now().Before(deadline)
	}
	err = a.borrow(ctx, old, mayRead)
	if errors.Is(err, errUnread) {
		return Backlog{}, nil
	}
	if err != nil {
		return Backlog{}, err
	}

	lent := a.lent(old)
	sent := false
	for _, s := range slices.Concat(old[lent:], old[:lent]) {
		if sent && time.Now().After(deadline) {
			return Backlog{Restorable: a.restorable(old)}, nil
		}
		before := a.stored[finishedPart(s)]
		if err := a.put(ctx, finishedPart(s), a.sendAside); err != nil {
			return Backlog{Restorable: a.restorable(old)}, err
		}
		sent = sent || a.stored[finishedPart(s)] != before
	}

	if !a.repaid { // delete loanFile even if another node wrote it
		a.loan = nil
		a.repaid = true
		a.discard(ctx, loanFile)
	}
	return Backlog{Restorable: true, Done: true}, nil
}

func finishedPart(s snapshot.Segment) part { return part{s.Base, s.Last, true} }

func (a *Archiver) lacks(s snapshot.Segment) bool { return a.stored[finishedPart(s)] == 0 }

// borrow finds the ancestor directory with the most inherited segments and records it in loanFile. It does nothing if
// that is already done or no segment is missing. Before reading a whole file, which requires both slow and mu, it calls
// mayRead, and returns errUnread if the result is false.
func (a *Archiver) borrow(ctx context.Context, old []snapshot.Segment, mayRead func() bool) error {
	if a.loan != nil || !slices.ContainsFunc(old, a.lacks) {
		return nil
	}

	var best loan
	for _, ancestor := range slices.Backward(a.Log.Ancestors()) {
		listed, err := list(ctx, a.Store, ancestor.Log)
		if errors.Is(err, ErrCold) {
			continue
		}
		if err != nil {
			return err
		}

		canLend := func(i int) bool {
			p := listed.finished[i]
			return old[i].Last <= ancestor.Position && p == finishedPart(old[i]) && !listed.files[p.name()].Cold
		}
		lendable := 0
		for lendable < min(len(old), len(listed.finished)) && canLend(lendable) {
			lendable++
		}
		if lendable == 0 || old[lendable-1].Last <= best.Through {
			continue
		}

		lastFile := listed.files[listed.finished[lendable-1].name()]
		same, rewritten, err := a.sameEnd(ctx, lastFile, old[lendable-1])
		if err != nil && !errors.As(err, new(*eventlog.CorruptError)) && !errors.Is(err, ErrCold) {
			return err
		}
		if err != nil || !same {
			continue
		}
		lendable, err = a.unwiped(ctx, ancestor, listed, lendable, mayRead)
		if err != nil {
			return err
		}
		if lendable > 0 && old[lendable-1].Last > best.Through {
			best = loan{Dir: ancestor.Log, Through: old[lendable-1].Last, Rewritten: rewritten}
		}
	}

	a.repaid = false
	b, err := json.Marshal(best)
	if err != nil {
		return err
	}
	if err := a.send(ctx, loanFile, bytes.NewReader(b), false); err != nil {
		return err
	}
	a.loan = &best
	return nil
}

// errUnread means that borrow must read more files to determine which segments can be borrowed.
var errUnread = errors.New("files of the earlier log are not read yet")

// unwiped returns how many leading segments of an ancestor, at most n, still have every payload that this log has. The
// ancestor may have deleted or erased payloads after the logs diverged, and another descendant may have erased some in
// its archive.
func (a *Archiver) unwiped(ctx context.Context, ancestor event.Ancestor, listed listing, n int, mayRead func() bool) (int, error) {
	m, err := readMark(ctx, a.Store, ancestor.Log)
	delete(m.Erased, a.Log.LogID())
	if err == nil && len(m.Erased) == 0 && listed.last <= ancestor.Position {
		return n, nil
	}

	for i, p := range listed.finished[:n] {
		f := listed.files[p.name()]
		if a.packedAlike(f, p) {
			continue
		}
		if !a.wasRead(f) && !mayRead() {
			return 0, errUnread
		}

		err := a.lookAt(ctx, f, p, nil /* erased */)
		if errors.Is(err, ErrCold) {
			return i, nil
		}
		if err != nil {
			return 0, err
		}
		if a.lacking(f) {
			return i, nil
		}
	}
	return n, nil
}

// sameEnd reports whether f ends with the same event as segment s, which implies that all earlier events match too. An
// ancestor's directory may hold a divergent history if a cloned machine wrote to it.
func (a *Archiver) sameEnd(ctx context.Context, f File, s snapshot.Segment) (same, rewritten bool, err error) {
	files, path := onlyFile(ctx, a.Store, f)
	info, err := eventlog.SealedInfo(files, path)
	if err != nil {
		return false, false, err
	}
	if hex.EncodeToString(info.Hash[:]) == s.Hash {
		return true, false, nil
	}

	own, err := a.Log.Header(s.Last)
	if err != nil {
		return false, false, err
	}
	err = eventlog.Dump(files, path, func(p eventlog.Piece) error {
		if p.Record != nil && bytes.Equal(p.Record.Header, own) {
			same = true
		}
		return nil
	})
	return same, true, err
}

// listBorrowed is like list, but includes the inherited segments that are borrowed from an ancestor's directory.
func listBorrowed(ctx context.Context, store Store, dir string, m mark) (listing, error) {
	var borrowed loan
	if len(m.Ancestors) > 0 { // read loanFile before listing, because it is deleted once all segments are uploaded
		b, err := store.Get(ctx, dir+"/"+loanFile, 0, maxMarker)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return listing{}, err
		}
		if json.Unmarshal(b, &borrowed) != nil || uuid.Validate(borrowed.Dir) != nil {
			borrowed = loan{} // ignore an invalid file; callers that need the segments report them as missing
		}
	}

	if borrowed.Through == 0 {
		return list(ctx, store, dir)
	}
	lent, err := store.List(ctx, borrowed.Dir+"/"+finishedDir)
	if err != nil {
		return listing{}, err
	}
	lent = slices.DeleteFunc(lent, func(f File) bool {
		p, ok := parseName(inLog(f))
		return !ok || p.first > borrowed.Through
	})

	listed, err := list(ctx, store, dir, lent...)
	for _, f := range listed.files {
		isBorrowed := !strings.HasPrefix(f.Name, dir+"/")
		if borrowed.Rewritten && isBorrowed {
			listed.rewritten = true
		}
	}
	return listed, err
}
