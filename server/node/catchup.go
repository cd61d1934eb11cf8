package node

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cairn/client"
	"cairn/cluster"
	"cairn/cluster/storage"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/sleep"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// catchUp downloads the snapshots that the leader offers to a lagging node. It fetches event log segments from any
// node, and state files from the leader, because only the leader has that snapshot. It implements cluster.Preparer.
type catchUp struct {
	store  *snapshot.Store
	peers  func() map[string]string // returns the URLs of the other live nodes by ID
	http   *http.Transport
	logger *slog.Logger

	received atomic.Int64 // total bytes downloaded since startup, including repeats

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu            sync.Mutex
	job           *fetchJob            // the current or last download; mu guards this and the following fields
	offered       time.Time            // when the last offer came
	left          bool                 // an earlier download may have left files behind
	failed        int                  // how many fetches in a row have failed
	failing       time.Time            // when the current streak of failed downloads began
	patience      time.Duration        // minimum time of failures before falling back to streaming: maxWait, except in tests
	unknownLeader string               // a leader whose URL is not known yet
	asked         time.Time            // when unknownLeader made its first offer
	full          *snapshot.SpaceError // why the last download did not begin, or nil
	closed        bool
}

// Thresholds for falling back to Raft's slower snapshot streaming.
const (
	maxFailed = 3                // failed fetches in a row
	maxWait   = 10 * time.Second // time since the first failure; also the time allowed for gossip to supply the leader's URL
)

// offerEnd is how long after the leader's last offer a download is abandoned. The leader repeats its offer five times a
// second until the snapshot is ready.
const offerEnd = time.Minute

// noIntactCopyAdvice explains to the operator how to resolve snapshot.ErrNoIntactCopy.
const noIntactCopyAdvice = "keep this node's data, because its Raft log may have the last copy of the events; " +
	"make a node or an archive with the intact segment reachable, or see 'Damaged data' in docs/recovery.md"

// fetchJob is the download of one offered snapshot.
type fetchJob struct {
	offer    cluster.Offer
	progress snapshot.Progress
	cancel   context.CancelFunc
	done     chan struct{} // closed when the download has finished and err is set
	err      error
}

// isFor reports whether an offer repeats the one that the job fetches. A repeated offer may lack the manifest.
func (j *fetchJob) isFor(o cluster.Offer) bool {
	sameSnapshot := j.offer.Leader == o.Leader && j.offer.Snapshot == o.Snapshot
	return sameSnapshot && (len(o.Manifest) == 0 || bytes.Equal(j.offer.Manifest, o.Manifest))
}

func newCatchUp(store *snapshot.Store, peers func() map[string]string, dial task.Dialer, logger *slog.Logger) *catchUp {
	c := &catchUp{store: store, peers: peers, logger: logger, left: true, patience: maxWait, http: &http.Transport{
		DialContext:         dial,
		MaxIdleConnsPerHost: 8, IdleConnTimeout: time.Minute, ResponseHeaderTimeout: 10 * time.Second, DisableCompression: true,
		ReadBufferSize: 256 << 10,
	}}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Offered starts downloading a snapshot or returns the progress. An offer of a different snapshot cancels the current
// download, because the leader has changed or has a newer snapshot.
func (c *catchUp) Offered(o cluster.Offer) cluster.Preparation {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return cluster.Preparation{Error: "the node is stopping"}
	}
	c.offered = time.Now()
	if c.failed >= maxFailed && time.Since(c.failing) >= c.patience { // fall back to streaming for this snapshot only
		c.failed, c.offered = 0, time.Time{}
		return cluster.Preparation{Stream: true}
	}
	if c.peers()[o.Leader] == "" {
		if c.unknownLeader != o.Leader {
			c.unknownLeader, c.asked = o.Leader, time.Now()
		}
		return cluster.Preparation{Stream: time.Since(c.asked) > maxWait}
	}
	c.unknownLeader = ""
	j := c.job
	same := j != nil && j.isFor(o)
	if !same && len(o.Manifest) == 0 {
		return cluster.Preparation{} // the leader repeats the offer with its manifest
	}
	if j == nil {
		c.beginLocked(o)
		return cluster.Preparation{Known: true}
	}
	if !same {
		j.cancel()
	}
	select {
	case <-j.done:
	default:
		return cluster.Preparation{Known: same, Fetched: j.progress.Fetched.Load(), Total: j.progress.Total.Load()}
	}
	c.job = nil
	c.full, _ = errors.AsType[*snapshot.SpaceError](j.err)
	switch {
	case !same:
		c.beginLocked(o)
		return cluster.Preparation{Known: true}
	case j.err != nil:
		// A full disk does not count towards the fallback, because a streamed snapshot would not fit either. Nor does a
		// segment without an intact copy, because the stream would contain the leader's damaged one.
		if c.full == nil && !errors.Is(j.err, snapshot.ErrNoIntactCopy) {
			if c.failed == 0 {
				c.failing = time.Now()
			}
			c.failed++
		}
		return cluster.Preparation{Error: j.err.Error()}
	}
	c.failed = 0
	return cluster.Preparation{Ready: true, Total: j.progress.Total.Load()}
}

func (c *catchUp) beginLocked(o cluster.Offer) {
	ctx, cancel := context.WithCancel(c.ctx)
	j := &fetchJob{offer: o, cancel: cancel, done: make(chan struct{})}
	c.job, c.left = j, true
	c.running.Go(func() {
		defer close(j.done)
		defer cancel()
		begun := time.Now()
		c.logger.Info("fetching a snapshot", "leader", o.Leader, "snapshot", o.Snapshot)
		j.err = c.store.Prepare(ctx, o.Manifest, &source{c, o}, &j.progress)
		if errors.Is(j.err, snapshot.ErrNoIntactCopy) {
			j.err = fmt.Errorf("%w; %s", j.err, noIntactCopyAdvice)
		}
		if j.err != nil && ctx.Err() == nil {
			c.logger.Warn("snapshot not fetched", "leader", o.Leader, "snapshot", o.Snapshot, "error", j.err)
		}
		if j.err == nil {
			c.logger.Info("snapshot fetched", "leader", o.Leader, "snapshot", o.Snapshot, "bytes", j.progress.Total.Load(), "took", time.Since(begun))
		}
	})
}

// lackOfSpace returns an error while the snapshot that the leader offers does not fit on the disk.
func (c *catchUp) lackOfSpace() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	downloading := c.job != nil && c.job.progress.Total.Load() > 0
	if c.full == nil || downloading || time.Since(c.offered) > offerEnd {
		return nil
	}
	return fmt.Errorf("this node cannot catch up: %w", c.full)
}

// bytes returns the downloaded and total bytes of the current snapshot download.
func (c *catchUp) bytes() (fetched, total int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.job == nil {
		return 0, 0
	}
	return c.job.progress.Fetched.Load(), c.job.progress.Total.Load()
}

// forget cancels a download that no leader has polled for offerEnd, and removes the files of earlier downloads. It is
// called when the node is up to date.
func (c *catchUp) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || !c.left || time.Since(c.offered) < offerEnd {
		return
	}
	if j := c.job; j != nil {
		j.cancel()
		select {
		case <-j.done:
			c.job = nil
		default:
			return // the next call tries again
		}
	}
	c.failed = 0
	if err := c.store.RemoveIncoming(); err != nil {
		c.logger.Warn("could not remove the files of an earlier snapshot download", "error", err)
		return
	}
	c.left = false
}

// Close cancels any download in progress and waits for it to stop.
func (c *catchUp) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.cancel()
	c.running.Wait()
	c.http.CloseIdleConnections()
}

// source reads the files of an offered snapshot from other nodes. It implements snapshot.Source.
type source struct {
	*catchUp
	offer cluster.Offer
}

// retryPause is the step of the linear backoff between attempts to download a file.
const retryPause = 50 * time.Millisecond

// Segment opens an event log segment on a peer, trying a different node on each attempt. First attempts are spread over
// the followers, to keep load off the leader.
func (s *source) Segment(ctx context.Context, segment snapshot.Segment, offset int64, attempt int) (io.ReadCloser, error) {
	if err := sleep.For(ctx, time.Duration(attempt)*retryPause); err != nil {
		return nil, err
	}
	peers := maps.Clone(s.peers())
	leader := peers[s.offer.Leader]
	delete(peers, s.offer.Leader)
	ids := slices.Sorted(maps.Keys(peers))
	var urls []string
	for i := range ids {
		urls = append(urls, peers[ids[(i+int(crc32.ChecksumIEEE([]byte(segment.Name))))%len(ids)]])
	}
	if leader != "" { // try the leader second, because only it is certain to have every segment
		urls = slices.Insert(urls, min(1, len(urls)), leader)
	}
	if len(urls) == 0 {
		return nil, task.ErrNoPeers
	}
	files, err := client.NewFiles(urls[attempt%len(urls)], s.http)
	if err != nil {
		return nil, err
	}
	return snapshot.OpenSegment(ctx, files, segment, offset, attempt, s.count)
}

func (c *catchUp) count(n int) { c.received.Add(int64(n)) }

// State opens one of the snapshot's state files on the leader.
func (s *source) State(ctx context.Context, name string, offset, size int64, attempt int) (io.ReadCloser, error) {
	if err := sleep.For(ctx, time.Duration(attempt)*retryPause); err != nil {
		return nil, err
	}
	files, err := s.leader()
	if err != nil {
		return nil, err
	}
	body, err := files.State(ctx, s.offer.Snapshot, name, offset, size)
	return snapshot.Counted(body, err, s.count)
}

// Stored returns the size of the event log on the leader's disk.
func (s *source) Stored(ctx context.Context) (int64, error) {
	files, err := s.leader()
	if err != nil {
		return 0, err
	}
	log, err := files.LocalLog(ctx)
	return log.Stored, err
}

func (s *source) leader() (*client.Files, error) {
	url := s.peers()[s.offer.Leader]
	if url == "" {
		return nil, fmt.Errorf("the leader %s is no longer reachable", s.offer.Leader)
	}
	return client.NewFiles(url, s.http)
}

// acceptManifest refuses a snapshot of another log, or one that is older than what this node has
// applied. It is called before anything of the snapshot is written.
func (n *Node) acceptManifest(m *snapshot.Manifest) error {
	if known := n.dir.LogID(); known != "" && m.LogID != known {
		return fmt.Errorf("snapshot of log %s offered to a node of log %s", m.LogID, known)
	}
	if index, _ := n.machine.Applied(); m.Index < index {
		return fmt.Errorf("snapshot as of index %d offered to a node that has applied index %d", m.Index, index)
	}
	return nil
}

// checkStaged stops the node for good if a received snapshot lacks an event that it has applied.
func (n *Node) checkStaged(m *snapshot.Manifest) error {
	err := n.machine.CheckStaged(m)
	if lost, ok := errors.AsType[*fsm.LostEventError](err); ok {
		err = fmt.Errorf("the leader's snapshot lacks the event at position %d: %w", lost.Position, storage.ErrDiverged)
		n.options.OnFatal(err)
	}
	return err
}

// foldAhead rebuilds the state of a snapshot being downloaded by applying its events locally.
func (n *Node) foldAhead(ctx context.Context, m *snapshot.Manifest, logDir, stateDir string) (bool, error) {
	return n.machine.FoldToSnapshot(ctx, m, logDir, stateDir)
}

// verifyActive verifies the first size bytes of an unsealed segment.
func (n *Node) verifyActive(path string, size int64) error {
	return eventlog.VerifyPrefix(n.options.FS, path, size)
}

// verifySegment checks a sealed segment and returns its hash as text.
func (n *Node) verifySegment(path string) (string, error) {
	info, err := eventlog.VerifySegment(n.options.FS, path)
	if err != nil {
		return "", err
	}
	return hex.EncodeToString(info.Hash[:]), nil
}
