package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client"
	"cairn/cluster"
	"cairn/event"
	"cairn/feature/task"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	eventlog "cairn/log"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// usedBytes returns a file without the zeros that were preallocated.
func usedBytes(t *testing.T, path string) []byte {
	t.Helper()
	f, err := os.Open(path)
	noError(t, err)
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, 1<<20))
	noError(t, err)
	return bytes.TrimRight(b, "\x00")
}

// invert flips bits in place. A negative offset counts from the end.
func invert(t *testing.T, path string, offset int, mask byte) {
	t.Helper()
	b := usedBytes(t, path)
	offset = (offset + len(b)) % len(b)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	noError(t, err)
	_, err = f.WriteAt([]byte{b[offset] ^ mask}, int64(offset))
	noError(t, errors.Join(err, f.Close()))
}

// victim is a node with an erasure, a projection, a snapshot and compressed segments, which is restarted as package
// server would.
type victim struct {
	*nodetest.Node
	peers  []*nodetest.Node
	answer string
}

func newVictim(t *testing.T, nodes int, change func(*node.Options)) *victim {
	v := &victim{}
	var join []string
	secret := func(o *node.Options) { o.Cluster.Secret = bytes.Repeat([]byte("s"), 32) }
	for i := 1; i < nodes; i++ {
		v.peers = append(v.peers, nodetest.Start(t, fmt.Sprint("n", i), secret, join...))
		join = []string{v.peers[0].Gossip}
	}
	v.Node = nodetest.Start(t, "victim", func(o *node.Options) { secret(o); change(o) }, join...)
	eventually.True(t, "all voters", func() bool { return v.Voters() == nodes })
	v.Define("names", nodetest.GuardedNames)
	v.Name("Secretia", "customer:1", 1)
	v.Name("Kept", "customer:2", 2)
	v.Append(200)
	v.AwaitGone(v.Erase("customer:1").ID, nodes)
	v.Compact()
	v.AwaitPacked()
	v.Append(10)
	v.awaitAddresses()
	eventually.True(t, "the events", func() bool { v.answer = v.read(); return v.answer != "" })
	if !strings.HasPrefix(v.answer, `"name":"Kept 2"`) || strings.Count(v.answer, "\n") != 212 {
		t.Fatalf("the node serves %s", v.answer)
	}
	return v
}

// read returns the clients' events and a row, or "" if a request fails.
func (v *victim) read() string {
	c, err := client.New(client.Config{Nodes: []string{v.URL()}, Fixed: true, RetryFor: time.Millisecond})
	noError(v.T, err)
	defer c.Close()
	page, err := c.Events(v.T.Context(), event.Filter{}, client.ReadOptions{Limit: 1000})
	if err != nil {
		return ""
	}
	status, row := v.Get("/v1/projections/names/rows/person-2", "")
	if status >= 500 {
		return ""
	}
	all := []byte(regexp.MustCompile(`"name":"[^"]*"`).FindString(row))
	for _, e := range page.Events {
		if !event.IsSystem(e.Stream) && e.Stream != "tick" {
			all = fmt.Appendln(all, e.Position, e.Stream, e.Version, e.ID, string(e.Data))
		}
	}
	return string(all)
}

// breakPipeline makes an idle leader notice that the victim has stopped. Otherwise its pipeline would fail just when a rejoin
// changes the old server's address, which hashicorp/raft v1.7.3 then reads for a log message without its lock.
func (v *victim) breakPipeline() {
	if len(v.peers) == 0 {
		return
	}
	for range 3 { // the first write to a closed connection succeeds
		v.peers[0].Propose("tick", "T", 0)
	}
}

// revive starts the node until it serves what it served before, or returns why it refuses to start.
func (v *victim) revive() (rejoined bool, err error) {
	t := v.T
	for range 5 {
		// A failed index keeps its path locked for the life of the process.
		moved := filepath.Join(t.TempDir(), "data")
		if errors.As(err, new(*node.RejoinError)) {
			rejoined = true
			v.breakPipeline()
		} else {
			noError(t, os.Rename(v.Options.Dir, moved))
		}
		var fatal atomic.Pointer[error]
		var scrubbed atomic.Bool
		v.Options.Dir, v.Options.OnFatal = moved, func(err error) { fatal.CompareAndSwap(nil, &err) }
		v.Options.InterceptTask = func(k *task.Task) {
			if step := k.Step; k.Name == "state-scrub" {
				k.Step = func(ctx context.Context) error { defer scrubbed.Store(true); return step(ctx) }
			}
		}
		if err = v.TryStart(); err == nil {
			if len(v.peers) > 0 { // an idle follower cannot take a snapshot
				v.peers[0].Propose("tick", "T", 0)
			}
			eventually.True(t, "the node to serve or fail", func() bool {
				if fatal.Load() != nil || v.Cluster().Ready() != nil {
					return fatal.Load() != nil
				}
				got := v.read()
				if got != "" && got != v.answer {
					t.Fatalf("the node serves\n%s\nnot\n%s", got, v.answer)
				}
				return got != "" && (scrubbed.Load() || v.Options.ScrubRate < 0) && v.Voters() == len(v.peers)+1
			})
			if fatal.Load() == nil {
				return rejoined, nil
			}
			_ = v.Node.Node.Stop() // Stop only returns the same fatal error
			v.Node.Node = nil
		}
		if first := fatal.Load(); first != nil {
			err = *first
		}
		t.Logf("the node stopped: %v", err)
		if !errors.As(err, new(*node.RestartError)) && !errors.As(err, new(*node.RejoinError)) && !errors.As(err, new(*cluster.RolledBackError)) {
			return rejoined, err
		}
	}
	t.Fatalf("the node keeps restarting: %v", err)
	return false, nil
}

func (v *victim) mustRevive() {
	v.T.Helper()
	if rejoined, err := v.revive(); rejoined || err != nil {
		v.T.Fatalf("rejoined: %t, error: %v", rejoined, err)
	}
}

func (v *victim) awaitIntact() {
	v.T.Helper()
	eventually.Succeeds(v.T, func() (err error) {
		for _, s := range v.Machine().Storage().DurableSegments() {
			_, corrupt := eventlog.VerifySegment(eventlog.Disk, v.Path(s.Name))
			err = errors.Join(err, corrupt)
		}
		_, corrupt := v.Parts().Snapshots.VerifyState(eventlog.Disk)
		return errors.Join(err, corrupt, v.Machine().Storage().VerifyTables(v.T.Context(), eventlog.Disk))
	})
}

// kinds groups the non-empty files by path pattern, in which N replaces each number.
func (v *victim) kinds() map[string][]string {
	kinds, number := map[string][]string{}, regexp.MustCompile(`[0-9][-0-9a-f]*`)
	noError(v.T, fs.WalkDir(os.DirFS(v.Options.Dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && len(usedBytes(v.T, filepath.Join(v.Options.Dir, name))) > 0 {
			kind := number.ReplaceAllString(name, "N")
			kinds[kind] = append(kinds[kind], name)
		}
		return err
	}))
	return kinds
}

// inSnapshot reports whether the newest snapshot has a hard link to a file of the state.
func (v *victim) inSnapshot(name string) bool {
	live, err := os.Stat(filepath.Join(v.Options.Dir, name))
	noError(v.T, err)
	links, err := filepath.Glob(filepath.Join(v.Options.Dir, "raft", "snapshots", "*", "state", live.Name()))
	noError(v.T, err)
	return slices.ContainsFunc(links, func(link string) bool {
		saved, err := os.Stat(link)
		return err == nil && os.SameFile(live, saved)
	})
}

func (v *victim) awaitAddresses() {
	eventually.True(v.T, "the addresses of the peers", func() bool {
		b, _ := os.ReadFile(filepath.Join(v.Options.Dir, "raft", "addresses.json"))
		return len(b) > 0 && bytes.Count(b, []byte("~")) >= len(v.peers)
	})
}

func (v *victim) awaitWiped() {
	eventually.True(v.T, "erased payloads to be overwritten", func() bool { return v.Machine().Storage().WipedPosition() > 0 })
	nodetest.ExpectNowhere(v.T, filepath.Join(v.Options.Dir, "logs"), "Secretia")
}

// expectRepair checks that this start has logged and counted a repair, which is the node's nth.
func (v *victim) expectRepair(nth int) {
	v.T.Helper()
	v.Expect("repaired corrupt data at startup", nth)
	if _, metrics := v.Get("/metrics", ""); !regexp.MustCompile(`\ncairn_scrub_damaged_segments_total [1-9]`).MatchString(metrics) {
		v.T.Error("the metrics do not count the damage")
	}
}

func TestRepair_CorrectionsAreReported(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	v := newVictim(t, 1, nodetest.OnFiles)
	for i, name := range []string{"runs.json", "raft/stable.db", "raft/wal/wal-meta.db"} {
		v.Stop()
		invert(t, filepath.Join(v.Options.Dir, name), 20, 1)
		v.mustRevive()
		v.expectRepair(i + 1)
	}
}

// With background scrubbing off, a read that finds a corrupt sstable must trigger a rebuild of the state.
func TestRepair_NewStateTable(t *testing.T) {
	t.Parallel()
	v := newVictim(t, 1, func(o *node.Options) { o.ScrubRate = -1 })
	v.Stop()
	v.mustRevive() // Pebble flushes its write-ahead log when it opens
	v.Stop()
	for _, name := range slices.DeleteFunc(v.kinds()["logs/main/gen-N/state/N.sst"], v.inSnapshot) {
		invert(t, filepath.Join(v.Options.Dir, name), -80, 1) // in the blocks that every read of the table needs
	}
	v.mustRevive()
	v.expectRepair(1)
	v.awaitWiped()
}

// Corrupts the first segment, whose system events are read at startup. A single node can correct one flipped bit, and a node with
// peers survives worse corruption.
func TestRepair_PartsOfASegment(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	for nodes, mask := range map[int]byte{1: 0x10, 3: 0xff} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			t.Parallel()
			v := newVictim(t, nodes, func(o *node.Options) { o.ScrubRate = -1 })
			const header, dictionary, trailer = 20, 100, -50
			for i, offset := range []int{header, dictionary, trailer} {
				v.AwaitPacked() // a copy from a peer may be uncompressed, and then has no dictionary
				v.Stop()
				invert(t, v.Path(eventlog.SegmentName(1)), offset, mask)
				v.mustRevive()
				v.expectRepair(i + 1)
				v.awaitIntact()
				v.awaitWiped()
			}
		})
	}
}

// With background scrubbing off, a request or a projection that reads a corrupt segment triggers its repair. Until then, a client
// reads from another node.
func TestRepair_OnDemand(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	var paused atomic.Bool
	v := newVictim(t, 3, func(o *node.Options) {
		o.ScrubRate, o.StreamCache = -1, 0
		o.InterceptTask = func(k *task.Task) {
			if step := k.Step; k.Name == "repair" {
				k.Step = func(ctx context.Context) error {
					if paused.Load() {
						return nil
					}
					return step(ctx)
				}
			}
		}
	})
	segments := v.Machine().Storage().DurableSegments()
	paused.Store(true)
	v.Stop()
	invert(t, v.Path(segments[1].Name), 100, 0xff)
	invert(t, v.Path(segments[2].Name), 100, 1)
	v.Start()
	v.Await(v.peers[0])
	if status, body := v.Get(fmt.Sprint("/v1/events/", segments[1].Base), ""); status != 500 || !strings.Contains(body, "corrupt") {
		t.Errorf("got %d %s", status, body)
	}
	c, err := client.New(client.Config{Nodes: []string{v.URL(), v.peers[0].URL()}, Fixed: true})
	noError(t, err)
	defer c.Close()
	_, err = c.Event(t.Context(), segments[1].Base)
	noError(t, err)
	paused.Store(false)
	eventually.True(t, "a repair", func() bool { return v.Log.Count("segment repaired") > 0 })

	v.peers[0].Define("counts", `{"match":{"category":"s"},"init":{"n":0},"when":{"T":"{'n': state.n + 1}"}}`)
	eventually.True(t, "the row", func() bool {
		_, row := v.Get("/v1/projections/counts/rows/s-1", "")
		return strings.Contains(row, `"n":21`)
	})
	v.awaitIntact()
}

// A missing segment is fetched from the archive, whose copy still contains an erased payload. The repair must not bring that
// payload back.
func TestRepair_FromArchive(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	archive, name := t.TempDir(), eventlog.SegmentName(1)
	v := &victim{Node: nodetest.Start(t, "n1", nodetest.Archiving(archive))}
	v.Name("Secretia", "customer:1", 1)
	v.Append(100)
	before := v.Read(name)
	v.AwaitGone(v.Erase("customer:1").ID, 1)
	v.AwaitPacked()
	v.AwaitArchive()
	noError(t, os.WriteFile(filepath.Join(archive, v.Machine().LogID(), "log", name), before, 0o600))
	noError(t, os.Remove(v.Path(name)))
	v.Append(10)
	v.Compact() // the snapshot finds that the file is missing, and succeeds after the repair
	if status, body := v.Get("/v1/streams/person-1/events", ""); status != 200 || strings.Contains(body, "Secretia") {
		t.Errorf("got %d %s", status, body)
	}
	v.awaitWiped()
}

// Apply must compare a retried append with the stored event. If that event is unreadable, the node stops instead of guessing the
// outcome.
func TestRepair_Apply(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	fatal := make(chan error, 16)
	w := nodetest.Start(t, "n1", func(o *node.Options) { o.OnFatal = func(err error) { fatal <- err } })
	w.Append(10)
	propose := func(ctx context.Context) (event.Outcome, error) {
		return w.Cluster().Propose(ctx, &event.Append{Events: []event.Event{{Stream: "a", Type: "T", ID: "once", IDChosen: true, Data: []byte(`"marker"`)}}})
	}
	_, err := propose(t.Context())
	noError(t, err)
	w.Compact()
	path := w.Path(eventlog.SegmentName(1))
	invert(t, path, bytes.Index(usedBytes(t, path), []byte("marker")), 1)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if out, err := propose(ctx); err == nil {
		t.Fatalf("the retry was decided: %+v", out)
	}
	if err := <-fatal; !errors.As(err, new(*node.RestartError)) {
		t.Fatalf("got %v, want a restart", err)
	}
	_ = w.Node.Stop() // Stop only returns the same fatal error
	w.Start()
	w.Append(10)
	if _, body := w.Get("/v1/streams/a/events", ""); strings.Count(body, "marker") != 1 {
		t.Errorf("got %s, want one event", body)
	}
}

// A node whose Raft log has lost entries must not vote under its old identity. It keeps its data if the damage is gone.
func TestRepair_RaftLog(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	v := newVictim(t, 3, nodetest.OnFiles)
	server := v.Server()
	v.Stop()
	noError(t, os.WriteFile(filepath.Join(v.Options.Dir, "raft", "DAMAGED"), []byte("metadata\na transient read error"), 0o600))
	v.mustRevive()
	v.awaitAddresses()
	v.Stop()
	invert(t, filepath.Join(v.Options.Dir, slices.Max(v.kinds()["raft/wal/N.wal"])), -40, 1)
	if rejoined, err := v.revive(); !rejoined || err != nil || v.Server() == server {
		t.Fatalf("rejoined: %t, error: %v, want a new server", rejoined, err)
	}
	v.awaitWiped()
}

// A flipped bit in the active segment must be repaired even if no local read finds it, because it would keep other nodes from
// joining.
func TestRepair_UnsealedSegment(t *testing.T) {
	t.Parallel()
	corrupted := make(chan struct{})
	w := nodetest.Start(t, "n1", func(o *node.Options) {
		o.InterceptTask = func(k *task.Task) {
			if step := k.Step; k.Name == "scrub" {
				k.Step = func(ctx context.Context) error {
					select {
					case <-corrupted:
					case <-ctx.Done():
					}
					return step(ctx)
				}
			}
		}
	})
	w.Name("marker", "customer:1", 1)
	w.Append(10)
	w.Compact()
	path := w.Path(eventlog.SegmentName(1))
	invert(t, path, bytes.Index(usedBytes(t, path), []byte("marker")), 1)
	close(corrupted)
	eventually.True(t, "a repair", func() bool { return w.Log.Count("segment repaired") > 0 })
}

// A node discards a corrupt bootstrap promise or list of former peers, and reports that.
func TestRepair_PromiseAndFormerPeers(t *testing.T) {
	t.Parallel()
	v := &victim{Node: nodetest.Start(t, "n1", nodetest.OnFiles)}
	eventually.True(t, "the log exists", func() bool { return v.Machine().LogID() != "" }) // until then, the node needs its promise
	for i, name := range []string{"former.json", "pledge.json"} {
		v.Stop()
		path := filepath.Join(v.Options.Dir, "raft", name)
		noError(t, os.WriteFile(path, []byte(`{"servers":[`), 0o600))
		v.Start()
		v.expectRepair(i + 1)
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s was not deleted: %v", name, err)
		}
	}
}
