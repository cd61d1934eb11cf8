package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cairn/event"
	"cairn/internal/sleep"
	eventlog "cairn/log"
	"cairn/snapshot"
)

const (
	// mergeAt is the number of recent files that putRecent merges into a new one.
	mergeAt = 3
	// maxMergeRatio keeps a few small events from causing another upload of as many large ones: a merge absorbs no file that has
	// over this many times the bytes of all later ones.
	maxMergeRatio = 8
	// worth sets the re-upload threshold: an archived segment is replaced once the local file is smaller by 1/worth, a
	// quarter.
	worth = 4
)

// ErrHistory means that the store holds a divergent history under this log's ID. Either a disk was rolled back and new
// events replaced the lost ones, or a cloned machine uses the same store. The Archiver does not modify the store in
// that case.
var ErrHistory = errors.New("the archive has another history under the same log id. If this machine is a clone and the original is still running, " +
	"start the clone with a different -archive. If disks were rolled back, the archive has the lost events: restore it, or start the nodes with a different -archive")

// ErrNotRead means that the Archiver has no valid cached listing of the store. The next Upload reloads it.
var ErrNotRead = errors.New("the archive was not read yet")

// Log is the log of a running node; *fsm.Machine implements it.
type Log interface {
	LogID() string
	Ancestors() []event.Ancestor // the logs from which this one was restored or recovered
	// Sealed returns the sealed segments that end before the last applied position, and that position.
	Sealed() (segments []snapshot.Segment, position uint64, err error)
	// Excerpt returns the events first to last of one segment: see eventlog.Log.Excerpt.
	Excerpt(first, last uint64, whole bool) (*eventlog.Excerpt, error)
	// Header returns the record header of an event: see eventlog.Log.Header.
	Header(position uint64) ([]byte, error)
}

// Archiver uploads a log to a Store. Its methods are serialized, except that StoreOld, StoreState, Audit, Remove and
// EraseEarlier let the other methods run while they transfer large files. Those transfers therefore do not delay the
// upload of new events.
type Archiver struct {
	Log   Log
	Store Store
	// Late is how long an upload may still take effect after its connection was lost. Zero means 15 minutes, after
	// which S3 rejects the request's signature.
	Late time.Duration
	// CutOff is the last time at which a previous run of this node may have left an upload with an unknown outcome, or
	// zero if there was none.
	CutOff time.Time
	// Sync returns nil when the log has all events that were acknowledged before the call.
	Sync func(context.Context) error
	// Inherited returns the last position before the log was restored or recovered. If it is nil, the Archiver uses the
	// last position shared with an ancestor. The two can differ, because a recovery may also keep events that are not
	// known to be committed.
	Inherited func() (uint64, error)
	// Removed reports whether an event's payload has been, or is being, removed from the log. Nil means that the log
	// has all payloads.
	Removed func(position uint64) bool
	// Missing, if not nil, is called by Upload and Complete when they find that the store has lost a file.
	Missing func()
	Logger  *slog.Logger
	// CheckCopy, if not nil, returns an error if this node may be a copy. The Archiver then writes nothing. The argument is
	// the claim stored under the ID Server, or zero if there is none.
	CheckCopy func(Claim) error
	Server    string
	// Run identifies this process in the archive's record of uploaders (see uploaders.go). It is empty for a store whose
	// writes end with the process, which needs no such record.
	Run string
	// Swept returns the position up to which this node has completed all erasures, in its own files and in the archive.
	// Erased returns the events that the erasures up to a position have erased. Both are nil if there are none.
	Swept  func() uint64
	Erased func(through uint64) []uint64

	registration registration

	// otherDir is this log's directory if another cluster has taken over the one named after the log ID, and nil
	// otherwise. It is written under mu.
	otherDir   atomic.Pointer[string]
	cold       atomic.Int64 // number of event files in cold storage at the last listing
	fetching   atomic.Bool  // a read that ReadSegment started has not returned
	unanswered sync.Map     // uploads that got no response and may still take effect: full file name → time.Time of the failure
	sending    atomic.Int64 // number of uploads in progress
	refusing   atomic.Bool  // set by StopUploads

	slow     sleep.Mutex     // held by the methods that transfer large files; acquired before mu
	sums     map[File]string // caches the MD5 of downloaded files during an erasure
	unpurged map[string]bool // full names of the files in which an audit found erased payloads, until their old versions are deleted

	mu       sleep.Mutex
	reads    int             // counts calls of read, so that aside can detect a reload
	log      string          // ID of the log whose listing is cached in stored; "" forces a reload
	matched  string          // ID of the log whose archive this process has found to match; "" if it has only seen a divergent history
	writer   string          // writer ID that this process put in BACKUP; the next node to upload overwrites it there
	stored   map[part]int64  // sizes of archived files; 0 if the file is corrupt or redundant, or if its Put failed but may have taken effect
	looks    map[string]look // audit results, by full file name
	last     uint64          // last position in the store
	head     []byte          // the signed tree head that this node last uploaded, or nil
	loan     *loan           // contents of loanFile; nil until borrow has written it
	repaid   bool            // this node has deleted loanFile, because all inherited segments are uploaded
	noDelete bool            // the store has rejected a delete with ErrReadOnly

	rejectedIn  string // the directory in which checkClaim has rejected this node; guarded by mu
	oldAdoption []byte // contents of its adoptedFile at the first rejection; guarded by mu
}

// lockSlow acquires slow and then mu, for a method that transfers large files.
func (a *Archiver) lockSlow() (unlock func()) {
	a.slow.Lock()
	a.mu.Lock()
	return func() {
		a.mu.Unlock()
		a.slow.Unlock()
	}
}

// aside runs move with mu released, so that Upload can run concurrently; move must not use fields that mu guards. It
// returns ErrNotRead if Upload reloaded the listing in the meantime, because files may be gone or the log's directory
// may have changed.
func (a *Archiver) aside(move func() error) error {
	reads := a.reads
	a.mu.Unlock()
	err := move()
	a.mu.Lock()
	if a.reads != reads {
		return ErrNotRead
	}
	return err
}

// Probe returns nil if Upload would succeed. It stores no events.
func (a *Archiver) Probe(ctx context.Context) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer func() { a.log = "" }()
	if err := a.takeOver(ctx); err != nil {
		return err
	}
	m, err := a.ownMark(ctx)
	if err != nil {
		return err
	}
	return a.putMark(ctx, a.dir(), m)
}

// Forget invalidates the cached listing, so that the next Upload reloads it. Call it when another node may have
// uploaded files.
func (a *Archiver) Forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.log = ""
}

// WasRead reports whether the Archiver has a cached listing of the store.
func (a *Archiver) WasRead() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.log != ""
}

// Upload uploads the events that the store lacks, up to the last applied position, and returns that position. It leaves
// segments that predate a restore or recovery to StoreOld. It is safe to retry after an error.
func (a *Archiver) Upload(ctx context.Context) (position uint64, err error) {
	return a.upload(ctx, true)
}

// UploadLast is Upload for a node that is shutting down. It only adds events, without merging or replacing files. That
// is faster, and cannot reintroduce payloads that other nodes have already erased.
func (a *Archiver) UploadLast(ctx context.Context) (position uint64, err error) {
	return a.upload(ctx, false)
}

// upload stores each sealed segment as a "finished" file, except those inherited by a restore (see StoreOld), and the
// events after the last one as "recent" files.
//
// If tidy is true, it also merges recent files, deletes redundant ones, and replaces segments that have shrunk.
func (a *Archiver) upload(ctx context.Context, tidy bool) (position uint64, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	segments, position, err := a.Log.Sealed()
	if err != nil || position == 0 {
		return 0, err
	}
	if a.log != "" {
		if err := a.checkWriter(ctx); err != nil {
			return 0, err
		}
	}
	if a.log == "" || a.log != a.Log.LogID() {
		if err := a.takeOver(ctx); err != nil {
			return 0, err
		}
		if err := a.beginWriting(ctx); err != nil {
			a.log = ""
			return 0, err
		}
		a.Logger.Info("this node archives the log", "place", a.Place(), "position", a.last)
		if segments, position, err = a.Log.Sealed(); err != nil {
			return 0, err
		}
	}
	sealed := uint64(0)
	if n := len(segments); n > 0 {
		sealed = segments[n-1].Last
	}
	old, segments, err := a.splitOld(segments)
	if err != nil {
		return 0, err
	}
	if a.last == 0 { // borrow first, because a restore selects this log as soon as it has an event
		if err := a.borrow(ctx, old, func() bool { return false }); err != nil { // do not delay new events; StoreOld retries and reports the error
			a.Logger.Debug("old segments are not borrowed yet", "error", err)
		}
	}
	for _, s := range segments {
		if !tidy && !a.lacks(s) {
			continue
		}
		if err := a.put(ctx, finishedPart(s), a.send); err != nil {
			return 0, err
		}
	}
	recent := a.storedAfter(sealed)
	if n := len(recent); n > 0 {
		sealed = recent[n-1].last
	}
	next := part{first: sealed + 1, last: position}
	switch {
	case sealed >= position:
	case tidy:
		recent, err = a.putRecent(ctx, recent, next)
	default:
		err = a.put(ctx, next, a.send)
	}
	if err != nil {
		return 0, err
	}
	a.last = position
	if tidy {
		a.deleteUnneeded(ctx, recent)
	}
	return position, nil
}

// putRecent uploads the newest events and returns the recent files that are still needed. A few large files restore
// faster than many small ones, so the new file absorbs its predecessors whenever mergeAt of them are no larger than it
// is. As in size-tiered compaction, each event is uploaded a few times and few files remain.
func (a *Archiver) putRecent(ctx context.Context, recent []part, next part) ([]part, error) {
	newest, err := a.Log.Excerpt(next.first, next.last, false /* finished */)
	if err != nil {
		return recent, err
	}
	laterBytes := newest.Size()
	needed := len(recent)
	for from := needed; from > 0 && !recent[from-1].finished && recent[from-1].events() <= next.events(); {
		from--
		if a.stored[recent[from]] > maxMergeRatio*laterBytes {
			break
		}
		laterBytes += a.stored[recent[from]]
		if needed-from == mergeAt {
			needed = from
			next.first = recent[from].first
		}
	}
	return append(recent[:needed], next), a.put(ctx, next, a.send)
}

// StoreHead stores the signed tree head of events that Upload has stored.
func (a *Archiver) StoreHead(ctx context.Context, signed []byte) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	err := a.send(ctx, HeadFile, bytes.NewReader(signed), false)
	if err == nil {
		a.head = signed
	}
	return err
}

// storedAfter returns a gapless sequence of archived files that covers the events after position, as far as the store
// has them.
func (a *Archiver) storedAfter(position uint64) []part {
	var parts []part
	for p, size := range a.stored {
		if size > 0 && p.last > position {
			parts = append(parts, p)
		}
	}
	slices.SortFunc(parts, func(a, b part) int { return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(a.last, b.last)) })
	return chain(parts, position)
}

// put uploads p if the store lacks it. Nodes compress segments some time after sealing them, and remove deleted data
// from them. If that has made the local file much smaller (see worth), put replaces the archived file.
func (a *Archiver) put(ctx context.Context, p part, send sender) error {
	storedSize := a.stored[p]
	if storedSize > 0 && !p.finished {
		return nil
	}
	excerpt, err := a.Log.Excerpt(p.first, p.last, p.finished)
	if err != nil {
		return err
	}
	if storedSize > 0 && excerpt.Size() > storedSize-storedSize/worth {
		return nil
	}

	a.stored[p] = storedSize // record the file first, because a failed upload may still take effect
	size := excerpt.Size()
	fresh := storedSize == 0
	err = send(ctx, p.name(), excerpt, fresh)
	if errors.Is(err, fs.ErrExist) { // the response to an earlier Put was lost, the file is corrupt, or another cluster has the same log ID
		size, err = a.replaceDamaged(ctx, p, excerpt, send)
	}
	if err != nil {
		return err
	}
	a.stored[p] = size
	delete(a.looks, a.dir()+"/"+p.name())
	return nil
}

// replaceDamaged uploads p again if the archived file is corrupt. It returns the resulting size of the archived file.
func (a *Archiver) replaceDamaged(ctx context.Context, p part, e *eventlog.Excerpt, send sender) (size int64, err error) {
	listed, err := a.list(ctx)
	if err != nil {
		return 0, err
	}
	f := listed.files[p.name()]
	same, err := a.same(ctx, f, p)
	if same || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return f.Size, err
	}
	return e.Size(), send(ctx, p.name(), e, false)
}

type sender func(ctx context.Context, name string, data Contents, fresh bool) error

// send stores a file in the directory of this log.
func (a *Archiver) send(ctx context.Context, name string, data Contents, fresh bool) error {
	return a.sendTo(ctx, a.dir()+"/"+name, data, fresh)
}

// sendAside is like send, but releases mu during the transfer so that it does not delay new events.
func (a *Archiver) sendAside(ctx context.Context, name string, data Contents, fresh bool) error {
	name = a.dir() + "/" + name
	return a.aside(func() error { return a.sendTo(ctx, name, data, fresh) })
}

// sendTo uploads a file under its full name, and records the upload if its outcome is unknown. It needs no lock.
func (a *Archiver) sendTo(ctx context.Context, name string, data Contents, fresh bool) error {
	a.sending.Add(1) // increment first, so that either StopUploads sees this upload or the check below sees the stop
	defer a.sending.Add(-1)
	if a.refusing.Load() {
		return fmt.Errorf("store %s: the node is restarting", a.Store.String(name))
	}
	mayHavePayloads := strings.Count(name, "/") > 1 // events and rows are in subdirectories of a log's directory
	if mayHavePayloads {
		if err := a.register(ctx); err != nil {
			return err
		}
	}
	err := a.Store.Put(ctx, name, data, fresh)
	if errors.Is(err, ErrUnknown) {
		a.unanswered.Store(name, time.Now())
	}
	if err != nil {
		return fmt.Errorf("store %s: %w", a.Store.String(name), err)
	}
	return nil
}

// StopUploads makes all later uploads of events and state fail. It does not block. If it returns true, no such
// upload is in progress either, so the result of LastCutOff is final.
func (a *Archiver) StopUploads() (isIdle bool) {
	a.refusing.Store(true)
	return a.sending.Load() == 0
}

// deleteUnneeded deletes, on a best-effort basis, recent files whose events are all covered by other files.
func (a *Archiver) deleteUnneeded(ctx context.Context, needed []part) {
	for p := range a.stored {
		if p.finished || p.last > a.last || slices.Contains(needed, p) {
			continue
		}
		delete(a.stored, p)
		a.discard(ctx, p.name())
	}
}

// discard deletes a redundant file. Failures are only logged, because keeping the file is harmless.
func (a *Archiver) discard(ctx context.Context, name string) {
	if a.noDelete {
		return
	}
	if err := a.Store.Delete(ctx, a.dir()+"/"+name); err != nil {
		a.noDelete = errors.Is(err, ErrReadOnly)
		a.Logger.Info("cannot delete a redundant archive file", "file", name, "error", err)
	}
}

// read reloads the listing of the log's directory, which another node may have written, and checks it against the local
// log.
func (a *Archiver) read(ctx context.Context) error {
	a.reads++
	a.registration.doubted.Store(true) // the store may have lost the record, or another node may have dismissed it
	log := a.Log.LogID()
	m, err := a.readMark(ctx)
	if err == nil && m.Format != Format {
		err = errors.New("it has a backup of another kind")
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("open the archive %s: %w", a.Place(), err)
	}
	files, err := a.inspect(ctx)
	if err != nil {
		return err
	}
	if err := a.compareNewest(ctx, files); err != nil {
		return err
	}
	if err := a.checkClaim(ctx); err != nil {
		return err
	}

	a.log = log
	a.matched = log
	a.head = nil
	a.loan = nil
	a.repaid = false
	return nil
}

// same reports whether an archived file matches the local log. It returns false if the file is corrupt or failed an
// audit, and ErrHistory if it contains different events.
func (a *Archiver) same(ctx context.Context, f File, p part) (bool, error) {
	place := a.Store.String(f.Name)
	storedHash, err := check(ctx, a.Store, f, p)
	if errors.As(err, new(*eventlog.CorruptError)) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read %s: %w", place, err)
	}
	divergedErr := fmt.Errorf("positions %d to %d in %s differ from the cluster's events: %w", p.first, p.last, place, ErrHistory)
	own, err := a.Log.Excerpt(p.first, p.last, false)
	switch {
	case errors.Is(err, eventlog.ErrInsideFrame), errors.Is(err, eventlog.ErrNotFound):
		return false, divergedErr
	case err != nil:
		return false, err
	}
	want, err := own.Check()
	if err == nil && storedHash != want.Hash {
		err = divergedErr
	}
	return err == nil && !a.lacking(f), err
}

// check verifies a file, and returns the hash of its events.
func check(ctx context.Context, store Store, f File, p part) (hash [32]byte, err error) {
	if p.finished {
		info, err := eventlog.VerifySegment(onlyFile(ctx, store, f))
		return info.Hash, err
	}
	excerpt, err := eventlog.CheckExcerpt(store.String(f.Name), newReader(ctx, store, f), f.Size, false)
	return excerpt.Hash, err
}
