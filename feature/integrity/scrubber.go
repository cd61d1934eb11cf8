package integrity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"cairn/client"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/sleep"
	eventlog "cairn/log"
	"cairn/snapshot"
)

const (
	scrubRate  = 2 << 20 // default bytes per second: 1 TiB in six days
	scrubPiece = 256 << 10
	// scrubPause is the pause between two passes over the log.
	scrubPause = time.Minute
)

// Scrubber continuously reads the log's sealed segments at a limited rate, to find disk corruption before a client
// does. It replaces a corrupt segment with a copy from another node.
type Scrubber struct {
	// See ScrubberOptions for these fields.
	machine *fsm.Machine
	fs      vfs.FS
	dir     string
	peers   func() map[string]string
	changed func(end uint64)
	busy    func() bool
	logger  *slog.Logger
	every   time.Duration

	http   *http.Transport
	ctx    context.Context
	cancel context.CancelFunc
	limit  *rate.Limiter
	loop   *task.Loop // nil if scrubbing is disabled

	// Only the loop goroutine accesses these fields.
	pending []snapshot.Segment // the rest of the current pass
	next    time.Time          // start of the next pass
	errs    map[string]error   // by name, the segments that are unreadable or not repaired
	broken  []string           // damaged segments that could not be repaired yet

	bytes, passes, damaged, repaired atomic.Uint64
}

// ScrubberOptions configures a Scrubber.
type ScrubberOptions struct {
	Machine *fsm.Machine
	FS      vfs.FS
	Dir     string                   // scratch directory for downloads; each repair empties it
	Peers   func() map[string]string // returns the URLs of the other live nodes by id
	Dial    task.Dialer              // connects to peers
	Changed func(end uint64)         // called if the 256-event block ending at end no longer matches the Merkle tree; may be nil
	Busy    func() bool              // reports whether appends wait for the disk; nil = never
	Tasks   *task.Runner
	Logger  *slog.Logger
	Rate    int64         // bytes per second; 0 means 2 MiB, and a negative value disables scrubbing
	Pause   time.Duration // delay between passes over the log; 0 means a minute
}

// StartScrubber starts the scrubber of a node.
func StartScrubber(o ScrubberOptions) *Scrubber {
	s := &Scrubber{
		machine: o.Machine, fs: o.FS, dir: o.Dir, peers: o.Peers, changed: o.Changed, busy: o.Busy, logger: o.Logger,
		every: cmp.Or(o.Pause, scrubPause), errs: map[string]error{},
	}
	bytesPerSecond := cmp.Or(o.Rate, scrubRate)
	s.limit = rate.NewLimiter(rate.Limit(bytesPerSecond), scrubPiece)
	s.http = &http.Transport{DialContext: o.Dial, ResponseHeaderTimeout: 10 * time.Second, DisableCompression: true, IdleConnTimeout: time.Minute}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if bytesPerSecond > 0 {
		s.loop = o.Tasks.Start(task.Task{Name: "scrub", Step: s.step, Wait: func(ctx context.Context) { _ = sleep.For(ctx, time.Until(s.next)) }})
	}
	return s
}

// Close cancels the current pass and waits for the scrubber to stop.
func (s *Scrubber) Close() {
	s.cancel()
	s.loop.Close()
	s.http.CloseIdleConnections()
}

// step checks the next segment. It fails for as long as any segment is known to be unreadable.
func (s *Scrubber) step(context.Context) error {
	if !time.Now().Before(s.next) {
		s.advance()
	}
	if s.ctx.Err() != nil {
		return task.ErrDone
	}
	return errors.Join(slices.Collect(maps.Values(s.errs))...)
}

// advance begins each pass with a random segment. Otherwise a node that is restarted more often than a
// pass takes would never check the last ones.
func (s *Scrubber) advance() {
	if len(s.pending) == 0 {
		segments := s.machine.Storage().DurableSegments()
		first := rand.IntN(len(segments) + 1)
		s.pending = slices.Concat(segments[first:], segments[:first])
		maps.DeleteFunc(s.errs, func(name string, _ error) bool { _, err := s.find(name); return err != nil })
	}
	if len(s.pending) > 0 {
		s.repairBroken()
		s.scrub(s.pending[0].Name)
		s.compareWithTree(s.pending[0])
		s.pending = s.pending[1:]
	}
	if len(s.pending) == 0 && s.ctx.Err() == nil {
		s.compareWithTree(s.newest(s.machine.Storage().DurableSegments()))
		s.passes.Add(1)
		s.next = time.Now().Add(s.every)
	}
}

// newest describes the durable part of the active segment. Startup verifies its checksums, but does not detect events
// that were modified along with their checksums.
func (s *Scrubber) newest(sealed []snapshot.Segment) snapshot.Segment {
	base := uint64(1)
	if len(sealed) > 0 {
		base = sealed[len(sealed)-1].Last + 1
	}
	_, position := s.machine.Durable()
	f, size, err := s.machine.Storage().OpenSegment(eventlog.SegmentName(base))
	if err != nil || position < base {
		return snapshot.Segment{Base: base, Last: base - 1}
	}
	_ = f.Close() // nothing was written, so errors don't matter
	return snapshot.Segment{Base: base, Last: position, Size: size}
}

// scrub checks a segment, and repairs it if it is damaged.
func (s *Scrubber) scrub(name string) {
	delete(s.errs, name)
	err := s.machine.Storage().VerifySegment(slowFS{s.fs, s}, name)
	switch {
	case s.ctx.Err() != nil, errors.Is(err, eventlog.ErrNotFound): // a snapshot has replaced the log
		return
	case err == nil:
		return
	case !lost(err):
		s.errs[name] = fmt.Errorf("read segment %s: %w", name, err)
		return
	}
	s.damaged.Add(1)
	s.logger.Error("segment is damaged", "segment", name, "error", err)
	// Retry with backoff, because the peers are not yet known just after startup.
	err = s.repair(name)
	for wait := s.every / 512; repeats(err) && s.ctx.Err() == nil && wait < s.every/2; wait *= 2 {
		_ = sleep.For(s.ctx, wait)
		err = s.repair(name)
	}
	if err != nil && s.ctx.Err() == nil && !errors.Is(err, eventlog.ErrNotFound) {
		s.logger.Error("segment not repaired: the node stops when it is read", "segment", name, "error", err)
		s.errs[name] = fmt.Errorf("repair corrupt segment %s: %w", name, err)
		if repeats(err) && !slices.Contains(s.broken, name) {
			s.broken = append(s.broken, name)
		}
	}
}

// repairBroken retries failed repairs, because peers may have been unreachable and the next pass over a large log is
// days away.
func (s *Scrubber) repairBroken() {
	broken := s.broken
	s.broken = nil
	for _, name := range broken {
		if repeats(s.repair(name)) {
			s.broken = append(s.broken, name)
		}
	}
}

// errBadCopy means that another node has sent a whole segment that can't replace the damaged one.
var errBadCopy = errors.New("the copy is not usable")

// repeats reports whether a failed repair should be retried before the next pass. An unusable copy is not downloaded
// again so soon, because joining nodes need the peers' transfer bandwidth.
func repeats(err error) bool {
	return err != nil && !errors.Is(err, errBadCopy) && !errors.Is(err, eventlog.ErrNotFound) // a snapshot has replaced the log
}

// compareWithTree detects events that were modified along with their checksums, by comparing them with the Merkle tree,
// which has the hashes computed at apply time.
func (s *Scrubber) compareWithTree(segment snapshot.Segment) {
	const block = 256
	size := block * segment.Size / int64(max(1, segment.Last+1-segment.Base))
	for end := (segment.Base + block - 1) / block * block; end <= segment.Last && s.changed != nil; end += block {
		for left := size; left > 0; left -= scrubPiece {
			if s.wait(int(min(left, scrubPiece))) != nil {
				return
			}
		}
		if changed, err := s.machine.BlockChanged(end); changed && err == nil { // an error means damage, which scrub has handled
			s.changed(end)
			return
		}
	}
}

// lost reports whether an error means that the disk no longer has a segment as it was written. Some
// disks report that with EIO.
func lost(err error) bool {
	return errors.As(err, new(*eventlog.CorruptError)) || errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.EIO)
}

// repair fetches a segment from the other nodes in turn.
func (s *Scrubber) repair(name string) error {
	if err := s.fs.RemoveAll(s.dir); err != nil {
		return fmt.Errorf("remove %s: %w", s.dir, err)
	}
	if err := snapshot.MakeDir(s.fs, s.dir, 0o700); err != nil {
		return err
	}
	peers := s.peers()
	urls := slices.Sorted(maps.Values(peers))
	if len(urls) == 0 {
		return task.ErrNoPeers
	}
	segment, err := s.find(name)
	if err != nil {
		return err
	}
	path := s.fs.PathJoin(s.dir, name)
	d := snapshot.Download{
		FS: s.fs, Path: path, Part: path + ".part", Size: segment.Size,
		Open: func(ctx context.Context, offset int64, attempt int) (io.ReadCloser, error) {
			files, err := client.NewFiles(urls[attempt%len(urls)], s.http)
			if err != nil {
				return nil, err
			}
			return snapshot.OpenSegment(ctx, files, segment, offset, attempt, func(int) {})
		},
		Verify: func() error {
			if err := s.machine.Storage().ReplaceSegment(name, path); err != nil {
				return fmt.Errorf("%w: %w", errBadCopy, err)
			}
			return nil
		},
	}
	if err := errors.Join(d.Run(s.ctx, new(snapshot.Progress)), s.fs.RemoveAll(s.dir)); err != nil {
		return err
	}
	delete(s.errs, name)
	s.repaired.Add(1)
	s.logger.Info("segment repaired", "segment", name)
	return nil
}

func (s *Scrubber) find(name string) (snapshot.Segment, error) {
	for _, segment := range s.machine.Storage().DurableSegments() {
		if segment.Name == name {
			return segment, nil
		}
	}
	return snapshot.Segment{}, fmt.Errorf("segment %s: %w", name, eventlog.ErrNotFound)
}

// Collectors returns the metrics of the scrubber.
func (s *Scrubber) Collectors() []prometheus.Collector {
	counter := func(name, help string, value *atomic.Uint64) prometheus.Collector {
		return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(value.Load()) })
	}
	return []prometheus.Collector{
		counter("cairn_scrub_bytes_total", "Bytes of sealed segments read by the scrubber.", &s.bytes),
		counter("cairn_scrub_passes_total", "Completed scrubber passes over all sealed segments.", &s.passes),
		counter("cairn_scrub_damaged_segments_total", "Corrupt segments found by the scrubber.", &s.damaged),
		counter("cairn_scrub_repaired_segments_total", "Corrupt segments replaced with a copy from another node.", &s.repaired),
	}
}

// slowFS rate-limits reads. It drops each file from the page cache on open, so that reads reach the disk, and on close,
// so that scrubbing does not evict useful pages.
type slowFS struct {
	vfs.FS
	scrubber *Scrubber
}

// Open opens a file for rate-limited reading.
func (f slowFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	dropCache(file)
	return slowFile{file, f.scrubber}, nil
}

type slowFile struct {
	vfs.File
	scrubber *Scrubber
}

// Close drops the file from the page cache and closes it.
func (f slowFile) Close() error {
	dropCache(f.File)
	return f.File.Close()
}

// Read waits for the rate limiter, and reads at most scrubPiece bytes.
func (f slowFile) Read(p []byte) (int, error) {
	p = p[:min(len(p), scrubPiece)]
	if err := f.scrubber.wait(len(p)); err != nil {
		return 0, err
	}
	return f.File.Read(p)
}

// ReadAt waits for the rate limiter before reading.
func (f slowFile) ReadAt(p []byte, off int64) (int, error) {
	for at := 0; at < len(p); at += scrubPiece {
		if err := f.scrubber.wait(min(len(p)-at, scrubPiece)); err != nil {
			return 0, err
		}
	}
	return f.File.ReadAt(p, off)
}

// wait returns when n more bytes may be read.
func (s *Scrubber) wait(n int) error {
	s.bytes.Add(uint64(n))
	times := 1
	if s.busy != nil && s.busy() {
		times = task.BusyShare
	}
	for range times {
		if err := s.limit.WaitN(s.ctx, n); err != nil {
			return err
		}
	}
	return nil
}
