package storage

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/types"
)

// logOverhead is the approximate size of a Raft entry in bytes, excluding its data.
const logOverhead = 48

func logSize(l *raft.Log) int64 { return int64(len(l.Data) + logOverhead) }

// Log wraps a raft.LogStore. It adds a checksum to each entry on write, verifies it on read, and counts the bytes
// written. A write that fails or stalls is fatal and is never retried, because the content of the disk is unknown after
// a failed fsync.
//
// Writes come from Raft's main goroutine or, on the leader, from the pendingWrites goroutine. Compaction deletes
// entries concurrently, and any goroutine may read.
type Log struct {
	under  raft.LogStore
	fatal  failer
	stored func(entries int, bytes int64, took time.Duration)
	// accepted is called after entries were written or queued for writing.
	accepted func()
	// chained reports whether the cluster version supports checksums that are chained to the previous entry.
	chained   func() bool
	diskSpace *diskSpace
	mark      *acknowledged

	pace  pace
	Sizes Sizes

	writeError atomic.Pointer[error] // nil unless the latest call of StoreLogs failed
	cut        atomic.Bool           // the log's tail was truncated, and nothing has been written since

	mu     sync.Mutex  // serializes writes
	stalls *stallWatch // guarded by mu; fails the node if a write stalls

	end           atomic.Pointer[end] // checksum chain state of the last entry; nil if unknown
	pendingWrites pendingWrites
}

var (
	_ raft.LogStore          = (*Log)(nil)
	_ raft.MonotonicLogStore = (*Log)(nil)
)

// NewLog returns a Log over a store. stored is called after each write.
func NewLog(under raft.LogStore, f failer, stall time.Duration, stored func(int, int64, time.Duration)) *Log {
	s := &Log{
		under:     under,
		fatal:     f,
		stored:    stored,
		accepted:  func() {},
		chained:   func() bool { return false },
		diskSpace: &diskSpace{},
	}
	s.Sizes.Full = make(chan struct{}, 1)
	s.pendingWrites.init()
	s.stalls = newStallWatch(stall, func() {
		_ = f.Fail(fmt.Errorf("writing Raft's log has taken more than %s: the disk stalls", stall))
	})
	return s
}

// FirstIndex returns the index of the first entry, 0 if there is none.
func (s *Log) FirstIndex() (uint64, error) { return s.under.FirstIndex() }

// LastIndex returns the index of the last entry, 0 if there is none.
func (s *Log) LastIndex() (uint64, error) { return s.under.LastIndex() }

// IsMonotonic reports whether the store forbids gaps between indexes. Without this signal, Raft would keep old entries
// after installing a snapshot, and every later write would fail.
func (s *Log) IsMonotonic() bool {
	m, ok := s.under.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

// GetLog reads and verifies an entry. If the entry does not exist, it returns raft.ErrLogNotFound unwrapped, because
// Raft compares it with ==.
func (s *Log) GetLog(index uint64, l *raft.Log) error {
	if err := s.under.GetLog(index, l); err != nil {
		if errors.Is(err, raft.ErrLogNotFound) {
			return raft.ErrLogNotFound
		}
		return fmt.Errorf("read entry %d of Raft's log: %w", index, err)
	}
	if l.Index != index {
		return fmt.Errorf("read entry %d of Raft's log: found entry %d: %w", index, l.Index, ErrCheck)
	}
	if err := VerifyEntry(l); err != nil {
		return fmt.Errorf("read Raft's log: %w", err)
	}
	return nil
}

// StoreLog writes one entry durably.
func (s *Log) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs writes entries durably, except that the leader writes command entries asynchronously (see pendingWrites).
// It adds checksums to locally created entries and verifies those received from the leader.
func (s *Log) StoreLogs(logs []*raft.Log) error {
	if err := s.store(logs); err != nil {
		s.writeError.Store(&err)
		return err
	}
	s.writeError.Store(nil)
	return nil
}

// WriteError returns the result of the latest call of StoreLogs. A leader steps down if that call fails.
func (s *Log) WriteError() error {
	if err := s.writeError.Load(); err != nil {
		return *err
	}
	return nil
}

func (s *Log) store(logs []*raft.Log) error {
	if err := s.fatal.Check(); err != nil {
		return err
	}
	defer s.accepted()
	refusable := s.refusable(logs)
	for _, l := range logs {
		if err := s.link(l); err != nil {
			return s.fatal.Fail(fmt.Errorf("write Raft's log: %w", err))
		}
	}
	if s.pendingWrites.mayDefer(logs) && !s.diskSpace.tight() { // on a nearly full disk, write synchronously so that ErrNoSpace can be returned
		return s.pendingWrites.add(logs, func(logs []*raft.Log) error { return s.write(logs, false /* refusable */) })
	}
	if err := s.pendingWrites.wait(logs[len(logs)-1].Index); err != nil {
		return err
	}
	return s.write(logs, refusable)
}

// write writes entries. If refusable is set and the disk is full, it writes nothing and returns
// ErrNoSpace.
func (s *Log) write(logs []*raft.Log, refusable bool) error {
	var bytes int64
	for _, l := range logs {
		bytes += logSize(l)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	start := time.Now()
	s.stalls.begin()
	s.diskSpace.refuse.Store(refusable)
	err := s.under.StoreLogs(logs)
	s.diskSpace.refuse.Store(false)
	last := logs[len(logs)-1]
	if err == nil {
		err = s.mark.raise(func(p *Progress) { p.Last = EntryID{last.Term, last.Index} })
	}
	s.stalls.end()

	if refusable && errors.Is(err, ErrNoSpace) {
		s.end.Store(nil) // link has already advanced the checksum chain past the unwritten entries
		return err
	}
	if errors.Is(err, types.ErrSealed) {
		// If a background file rotation fails, raft-wal returns only ErrSealed to the next writer, so add the likely
		// cause.
		err = fmt.Errorf("%w: the next file could not be created, most often because the disk is full: free some space and start the node again; all acknowledged events are intact", err)
	}
	if err != nil {
		return s.fatal.Fail(fmt.Errorf("write Raft's log: %w", err))
	}

	s.cut.Store(false)
	now := time.Now()
	s.pace.note(now, now.Sub(start), bytes)
	s.stored(len(logs), bytes, now.Sub(start))
	for _, l := range logs {
		s.Sizes.add(l.Index, logSize(l))
	}
	return nil
}

// refusable reports whether Raft stays correct if storing these entries fails with ErrNoSpace. Normally a follower
// receives them again, and a leader steps down and reports them as not written. There are two exceptions: a leader
// treats a configuration change as stored whatever StoreLogs returns, and a follower that truncated its log for these
// entries continues as if it still had the truncated ones. Both would then handle votes incorrectly, so these writes
// wait for free space, and fail the node if none appears in time.
func (s *Log) refusable(logs []*raft.Log) bool {
	return !s.cut.Load() && !slices.ContainsFunc(logs, func(l *raft.Log) bool {
		return l.Type == raft.LogConfiguration && len(l.Extensions) == 0 // no checksum yet, so this node created the entry
	})
}

// WritePace returns moving averages of the write latency, including fsync, and of the write throughput. Both are 0 if
// there was no recent write.
func (s *Log) WritePace() (took time.Duration, bytesPerSecond int64) {
	return s.pace.get(time.Now())
}

// DeleteRange removes entries from either end.
func (s *Log) DeleteRange(first, last uint64) error {
	if err := s.fatal.Check(); err != nil {
		return err
	}
	if err := s.pendingWrites.wait(last); err != nil {
		return err
	}
	if e := s.end.Load(); e != nil && first <= e.index && e.index <= last {
		s.end.Store(nil)
	}
	if end, err := s.LastIndex(); err != nil || end <= last {
		s.cut.Store(true)
		var kept raft.Log
		if s.GetLog(first-1, &kept) != nil { // the log becomes empty
			kept = raft.Log{}
		}
		if err := s.diskSpace.wait(func() error { return s.mark.lower(EntryID{kept.Term, kept.Index}) }); err != nil {
			return s.fatal.Fail(fmt.Errorf("lower the watermark of Raft's log: %w", err))
		}
	}
	if err := s.under.DeleteRange(first, last); err != nil {
		return s.fatal.Fail(fmt.Errorf("remove entries %d to %d of Raft's log: %w", first, last, err))
	}
	return nil
}

// pace tracks exponential moving averages of the latency, interval and size of Raft log writes.
type pace struct {
	mu                sync.Mutex
	took, gap, amount float64   // duration of a write in seconds, seconds from one write to the next, bytes of a write
	last              time.Time // when the last write finished
}

// note adds a completed write to the averages.
func (p *pace) note(now time.Time, took time.Duration, bytes int64) {
	const share = 1. / 8 // weight of the newest write
	p.mu.Lock()
	defer p.mu.Unlock()
	p.took += (took.Seconds() - p.took) * share
	p.gap += (min(now.Sub(p.last), paceEnd).Seconds() - p.gap) * share
	p.amount += (float64(bytes) - p.amount) * share
	p.last = now
}

// paceEnd is the idle time after which the write averages are reported as zero.
const paceEnd = time.Second

// get returns the average write latency and throughput, or zeros if there was no recent write.
func (p *pace) get(now time.Time) (took time.Duration, bytesPerSecond int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.last) > paceEnd || p.gap <= 0 {
		return 0, 0
	}
	return time.Duration(p.took * float64(time.Second)), int64(p.amount / p.gap)
}

// markBytes is the interval, in bytes written, at which Sizes samples the Raft index.
const markBytes = 256 << 10

// Sizes tracks the bytes written to the Raft log, so that snapshots and compaction can be driven by size. Raft itself
// counts only entries. To convert bytes to an index without remembering every entry, Sizes keeps a sample (a mark) of
// the index and the running total about every markBytes.
type Sizes struct {
	Full  chan struct{} // receives a token when Fresh reaches Limit
	Limit atomic.Int64  // bytes after which a snapshot is due; 0 = never
	Fresh atomic.Int64  // bytes written since the last snapshot began; restored if that snapshot fails

	mu    sync.Mutex
	total int64  // guarded by mu; bytes written since startup
	last  uint64 // guarded by mu; index of the newest entry
	marks []mark // guarded by mu, ascending; one every markBytes
}

// mark records that total bytes had been written before the entry at index.
type mark struct {
	index uint64
	total int64
}

// add counts a written entry. Entries that replace a truncated tail are counted again, which only makes the next
// snapshot due sooner.
func (s *Sizes) add(index uint64, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n := len(s.marks); n > 0 && s.marks[n-1].index >= index; n-- {
		s.marks = s.marks[:n-1]
	}
	if n := len(s.marks); n == 0 || s.total-s.marks[n-1].total >= markBytes {
		s.marks = append(s.marks, mark{index, s.total})
	}
	s.total += bytes
	s.Fresh.Add(bytes)
	s.last = index
	if s.Due() {
		select {
		case s.Full <- struct{}{}:
		default:
		}
	}
}

// KeepFrom returns the index of the first entry that compaction must keep. It keeps at least the newest least bytes
// and at most the newest most bytes, both rounded down to a mark. Within these limits, if needed is not 0, it keeps
// entries from needed-1, whose term Raft sends along with entry needed.
func (s *Sizes) KeepFrom(least, most int64, needed uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	keep := 0
	for s.markAt(keep).total < s.total-most {
		keep++
	}
	for s.markAt(keep).total < s.total-least {
		if needed > 0 && s.markAt(keep+1).index >= needed {
			break
		}
		keep++
	}
	return s.markAt(keep).index
}

// markAt returns the mark with a number, or one for the end of the log if there are fewer. The caller must hold mu.
func (s *Sizes) markAt(i int) mark {
	if i < len(s.marks) {
		return s.marks[i]
	}
	return mark{s.last + 1, s.total}
}

// Compacted discards the marks that the entries from first on do not need. It retains the last one before them, because
// a later KeepFrom with higher limits may keep all of these entries.
func (s *Sizes) Compacted(first uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	drop := 0
	for drop+1 < len(s.marks) && s.marks[drop+1].index <= first {
		drop++
	}
	s.marks = append(s.marks[:0], s.marks[drop:]...)
}

// Total returns the size of the entries that the log had at startup or has received since.
func (s *Sizes) Total() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total
}

// Due reports whether enough bytes have been written for the next snapshot.
func (s *Sizes) Due() bool {
	limit := s.Limit.Load()
	return limit > 0 && s.Fresh.Load() >= limit
}

// reset clears the counters after the log was emptied.
func (s *Sizes) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Fresh.Store(0)
	s.total = 0
	s.last = 0
	s.marks = nil
}
