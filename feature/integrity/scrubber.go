package integrity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/sleep"
	"cairn/internal/watchdog"
	eventlog "cairn/log"
	"cairn/snapshot"
)

const (
	scrubRate  = 2 << 20 // default bytes per second: 1 TiB in six days
	scrubPiece = 256 << 10
	// scrubPause is the pause between two passes over the log.
	scrubPause = time.Minute
)

// Scrubber continuously reads the segments and the state at a limited rate, to find disk corruption before a client
// does. It also repairs corrupt segments, whichever reader has found them.
//
// It runs up to three tasks. "scrub" verifies one segment per step, "state-scrub" verifies the state files, and "repair"
// fixes the segments that are suspected to be corrupt (repair.go). The first two share one rate limit.
type Scrubber struct {
	// See ScrubberOptions for these fields.
	machine  *fsm.Machine
	fs       vfs.FS
	dir      string
	peers    func() map[string]string
	archived func(ctx context.Context, name string) ([]byte, error)
	merge    func(ctx context.Context, path string) error
	changed  func(end uint64)
	busy     func() bool
	logger   *slog.Logger
	every    time.Duration

	http  *http.Transport
	limit *rate.Limiter
	loops []*task.Loop

	broken map[string]*damage // by segment name; owned by the repair task

	// Only the scrub task accesses these fields.
	pending []snapshot.Segment // the rest of the current pass
	next    time.Time          // start of the next pass
	errs    map[string]error   // by name, the segments that could not be verified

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
	Rate    int64         // bytes per second; 0 means 2 MiB, and a negative value leaves only the repairs
	Pause   time.Duration // delay between passes over the log; 0 means a minute

	Archived func(ctx context.Context, name string) ([]byte, error) // returns a sealed segment from the archive; may be nil
	Merge    func(ctx context.Context, path string) error           // assembles a sealed segment from damaged copies; may be nil
	State    func(context.Context, vfs.FS) error                    // verifies the state through a rate-limited FS; may be nil
}

// StartScrubber starts the scrubber of a node.
func StartScrubber(o ScrubberOptions) *Scrubber {
	s := &Scrubber{
		machine: o.Machine, fs: o.FS, dir: o.Dir, peers: o.Peers, changed: o.Changed, busy: o.Busy, logger: o.Logger,
		every: cmp.Or(o.Pause, scrubPause), errs: map[string]error{}, archived: o.Archived, merge: o.Merge, broken: map[string]*damage{},
	}
	bytesPerSecond := cmp.Or(o.Rate, scrubRate)
	s.limit = rate.NewLimiter(rate.Limit(bytesPerSecond), scrubPiece)
	s.http = &http.Transport{
		DialContext:           o.Dial,
		ResponseHeaderTimeout: 10 * time.Second,
		DisableCompression:    true,
		IdleConnTimeout:       time.Minute,
	}

	start := func(t task.Task) { s.loops = append(s.loops, o.Tasks.Start(t)) }
	start(task.Task{Name: "repair", Step: s.repairAll, Every: min(repairEvery, s.every)})
	if bytesPerSecond > 0 {
		start(task.Task{Name: "scrub", Step: s.step, Wait: func(ctx context.Context) { _ = sleep.For(ctx, time.Until(s.next)) }})
	}
	if bytesPerSecond > 0 && o.State != nil {
		start(task.Task{
			Name: "state-scrub", Step: func(ctx context.Context) error { return o.State(ctx, s.slow(ctx, s.fs)) },
			Wait: func(ctx context.Context) { _ = sleep.For(ctx, s.every) }, MaxBackoff: s.every,
		})
	}
	return s
}

// CountRepairs adds the repairs that happened at startup to the metrics. No alert would fire for them otherwise.
func (s *Scrubber) CountRepairs(n int) {
	s.damaged.Add(uint64(n))
	s.repaired.Add(uint64(n))
}

// Close cancels the current pass and waits for the scrubber to stop.
func (s *Scrubber) Close() {
	var closing sync.WaitGroup
	for _, loop := range s.loops {
		closing.Go(loop.Close)
	}
	closing.Wait()
	s.http.CloseIdleConnections()
}

// step checks the next segment. It fails for as long as any segment is known to be unreadable.
func (s *Scrubber) step(ctx context.Context) error {
	if !time.Now().Before(s.next) {
		s.advance(ctx)
	}
	return errors.Join(slices.Collect(maps.Values(s.errs))...)
}

// advance begins each pass with a random segment. Otherwise a node that is restarted more often than a
// pass takes would never check the last ones.
func (s *Scrubber) advance(ctx context.Context) {
	if len(s.pending) == 0 {
		segments := s.machine.Storage().DurableSegments()
		first := rand.IntN(len(segments) + 1)
		s.pending = slices.Concat(segments[first:], segments[:first])
		maps.DeleteFunc(s.errs, func(name string, _ error) bool {
			_, err := s.find(name)
			return err != nil
		})
	}
	if len(s.pending) > 0 {
		s.scrub(ctx, s.pending[0].Name)
		s.compareWithTree(ctx, s.pending[0])
		s.pending = s.pending[1:]
	}
	if len(s.pending) == 0 && ctx.Err() == nil {
		active := s.newest(s.machine.Storage().DurableSegments())
		s.scrub(ctx, eventlog.SegmentName(active.Base))
		s.compareWithTree(ctx, active)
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
	if err == nil {
		_ = f.Close() // nothing was written, so errors don't matter
	}
	if err != nil || position < base {
		return snapshot.Segment{Base: base, Last: base - 1}
	}
	return snapshot.Segment{Base: base, Last: position, Size: size}
}

// scrub verifies a segment, which queues a repair if it is corrupt.
func (s *Scrubber) scrub(ctx context.Context, name string) {
	delete(s.errs, name)
	verify := func(bypass func(vfs.File) vfs.File) error {
		disk := uncachedFS{eventlog.Unpacked(s.fs).Unwrap(), bypass}
		return s.machine.Storage().VerifySegment(s.slow(ctx, eventlog.Unpacked(disk)), name)
	}
	err := verify(readDirectly)
	if err != nil && !errors.Is(err, eventlog.ErrNotFound) { // a repair reads through the page cache, and must see the damage too
		err = verify(evict)
	}
	if err != nil && !eventlog.Lost(err) && !errors.Is(err, eventlog.ErrNotFound) { // a snapshot may have replaced the log
		s.errs[name] = fmt.Errorf("read segment %s: %w", name, err)
	}
}

// compareWithTree detects events that were modified along with their checksums, by comparing them with the Merkle tree,
// which has the hashes computed at apply time.
func (s *Scrubber) compareWithTree(ctx context.Context, segment snapshot.Segment) {
	const block = 256 // events per stored hash of the tree
	bytesPerBlock := block * segment.Size / int64(max(1, segment.Last+1-segment.Base))
	firstEnd := (segment.Base + block - 1) / block * block
	for end := firstEnd; end <= segment.Last && s.changed != nil; end += block {
		for left := bytesPerBlock; left > 0; left -= scrubPiece {
			if s.wait(ctx, int(min(left, scrubPiece))) != nil {
				return
			}
		}
		changed, err := s.machine.BlockChanged(end)
		if changed && err == nil { // an error means damage, whose repair is now queued
			s.changed(end)
			return
		}
	}
}

func (s *Scrubber) find(name string) (snapshot.Segment, error) {
	for _, segment := range s.machine.Storage().DurableSegments() {
		if segment.Name == name {
			return segment, nil
		}
	}
	return snapshot.Segment{}, fmt.Errorf("segment %s is not sealed and durable yet", name)
}

// Collectors returns the metrics of the scrubber.
func (s *Scrubber) Collectors() []prometheus.Collector {
	counter := func(name, help string, value *atomic.Uint64) prometheus.Collector {
		return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(value.Load()) })
	}
	return []prometheus.Collector{
		counter("cairn_scrub_bytes_total", "Bytes of sealed segments and state files read by the scrubber.", &s.bytes),
		counter("cairn_scrub_passes_total", "Completed scrubber passes over all sealed segments.", &s.passes),
		counter("cairn_scrub_damaged_segments_total", "Corrupt segments found by the scrubber or another reader. Each repair at startup counts as one.", &s.damaged),
		counter("cairn_scrub_repaired_segments_total", "Corrupt segments corrected in place or replaced with a copy.", &s.repaired),
	}
}

// uncachedFS reads from the disk, because cached pages would mask corruption.
type uncachedFS struct {
	vfs.FS
	bypass func(vfs.File) vfs.File
}

// Open opens a file whose reads bypass the page cache.
func (f uncachedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	return f.bypass(file), nil
}

// slowFS rate-limits reads.
type slowFS struct {
	vfs.FS
	wait func(bytes int) error
}

// slow returns a file system whose reads obey the rate limit, and fail once ctx is done.
func (s *Scrubber) slow(ctx context.Context, fs vfs.FS) slowFS {
	return slowFS{fs, func(bytes int) error { return s.wait(ctx, bytes) }}
}

// Open opens a file for rate-limited reading.
func (f slowFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	return slowFile{file, f.wait}, nil
}

type slowFile struct {
	vfs.File
	wait func(bytes int) error
}

// Read waits for the rate limiter, and reads at most scrubPiece bytes.
func (f slowFile) Read(p []byte) (int, error) {
	p = p[:min(len(p), scrubPiece)]
	if err := f.wait(len(p)); err != nil {
		return 0, err
	}
	return f.File.Read(p)
}

// ReadAt waits for the rate limiter before reading.
func (f slowFile) ReadAt(p []byte, off int64) (int, error) {
	for at := 0; at < len(p); at += scrubPiece {
		if err := f.wait(min(len(p)-at, scrubPiece)); err != nil {
			return 0, err
		}
	}
	return f.File.ReadAt(p, off)
}

// wait returns when n more bytes may be read.
func (s *Scrubber) wait(ctx context.Context, n int) error {
	s.bytes.Add(uint64(n))
	times := 1
	if s.busy != nil && s.busy() {
		times = task.BusyShare
	}
	// Wait for about a second at a time, so that the task shows progress however low the rate is.
	atOnce := int(max(1, min(s.limit.Limit(), scrubPiece)))
	for left := times * n; left > 0; left -= atOnce {
		if err := s.limit.WaitN(ctx, min(left, atOnce)); err != nil {
			return err
		}
		watchdog.NoteProgress(ctx)
	}
	return nil
}
