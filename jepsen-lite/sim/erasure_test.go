package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client"
	"cairn/feature/offline"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
	"cairn/jepsen-lite/history"
	"cairn/server/node"
	"cairn/snapshot"
)

const (
	// interruptTime is how long a run starts faults that block erasures.
	interruptTime = 20 * time.Second
	// erasureBound is the time within which an erasure must complete under load, counted from its request or from the
	// end of the last fault that blocks erasures.
	erasureBound = 2 * time.Minute
	// calmErasures is the number of erasures requested after that fault that a run waits for.
	calmErasures = 3
)

// erasureRun is a simulated cluster with an archive and continuous erasures.
type erasureRun struct {
	*world
	seed                   uint64
	archive                vfs.FS
	archiveDown, overQuota atomic.Bool
	interrupted            atomic.Bool               // a fault that blocks erasures is in progress
	healed                 atomic.Pointer[time.Time] // when the last blocking fault ended
	turn                   chan struct{}             // held during each request of the load
	requested              chan *person              // acknowledged erasures, in log order

	// Only the goroutine that calls check uses these fields.
	scanner *scanner
	gone    map[string]*person // by marker; their erasures were reported complete
	slowest time.Duration

	counts map[string]int // what has happened; under world.mu
}

// TestErasure checks that no file has a payload once its erasure is reported complete, and that erasures complete
// within erasureBound while the load continues. It ends with the checks of `cairn check` on every node.
func TestErasure(t *testing.T) {
	sample.Long(t)
	var mu sync.Mutex
	counts, slowest := map[string]int{}, time.Duration(0)
	t.Cleanup(func() { fmt.Printf("slowest erasure %s, %v\n", slowest.Round(time.Second), counts) })
	for _, seed := range chosenSeeds(t) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			var e *erasureRun
			place := t.TempDir()
			synctest.Test(t, func(*testing.T) {
				e = newErasureRun(seed, place)
				e.run()
				e.stopAll(&history.History{})
				e.checkFiles(context.Background())
			})
			mu.Lock()
			defer mu.Unlock()
			slowest = max(slowest, e.slowest)
			for name, n := range e.counts {
				counts[name] += n
			}
			failures := e.failures()
			if len(failures) > 0 || *debug {
				_, _ = e.log.WriteTo(os.Stdout)
			}
			if len(failures) > 0 {
				t.Errorf("%s\nrun it again: go test ./jepsen-lite/sim -run TestErasure -seed %d -seeds 1 -debug", failures[0], seed)
			}
		})
	}
}

// newErasureRun returns a cluster that has not started. place is an empty directory, which stands for the archive.
func newErasureRun(seed uint64, place string) *erasureRun {
	e := &erasureRun{
		world: newWorld(seed, 3, &journal{began: time.Now(), level: options(seed, "").Level}), seed: seed, archive: crashfs.New(),
		turn: make(chan struct{}, 1), requested: make(chan *person, 1<<12),
		scanner: newScanner(), gone: map[string]*person{}, counts: map[string]int{},
	}
	e.must(snapshot.MakeDir(e.archive, archiveDir, 0o700))
	e.sizes.snapshot, e.sizes.trailing = 0, 0 // with the defaults, only erasures compact the Raft log
	e.configure = func(r *run, o *node.Options) {
		o.Archive, o.ArchiveStore, o.ArchiveEvery = place, e.storeOf(r), 2*time.Second
	}
	return e
}

func (e *erasureRun) must(err error) {
	if err != nil {
		e.fail("%v", err)
	}
}

func (e *erasureRun) tally(name string, n int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.counts[name] += n
}

func (e *erasureRun) run() {
	for _, h := range e.hosts {
		h.start(0)
	}
	e.must(e.awaitReady(formTime))
	e.must(e.anyNode().ask(formTime, defineErasureLoad))
	if e.seed%2 == 0 { // a late snapshot or forwarded append may carry erased payloads
		e.net.stragglers.usual.Store(1)
		defer e.net.stragglers.usual.Store(0)
	}
	var actors sync.WaitGroup
	defer actors.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	interrupt := func(ctx context.Context, n *nemesis) {
		ctx, cancel := context.WithTimeout(ctx, interruptTime)
		defer cancel()
		e.interrupt(ctx, n)
		e.healed.Store(new(time.Now()))
	}
	for _, act := range []func(context.Context, *nemesis){e.load, e.hinder, interrupt} {
		n := &nemesis{w: e.world, rng: e.fork()}
		actors.Go(func() { act(ctx, n) })
	}
	e.check()
}

// check follows the erasures in order until enough have completed, or the run has failed.
func (e *erasureRun) check() {
	for calm := 0; calm < calmErasures && len(e.failures()) == 0; {
		select {
		case p := <-e.requested:
			e.await(p)
			if healed := e.healed.Load(); healed != nil && p.erased.After(*healed) {
				calm++
			}
		case <-time.After(erasureBound):
			e.fail("the load has stopped")
		}
	}
	for _, kind := range []string{".seg", ".wal", "packed", "table"} {
		if e.scanner.kinds[kind] == 0 {
			e.fail("the scanner has never found a marker in a file of the kind %q", kind)
		}
	}
}

// checkFiles compares the state and the rows of each stopped node with a fold of its log.
func (e *erasureRun) checkFiles(ctx context.Context) {
	for _, h := range e.hosts {
		checked, err := offline.Check(ctx, offline.CheckOptions{FS: h.disk(), Dir: dataDir})
		if err != nil || len(checked.Findings) > 0 || checked.Position == 0 {
			e.fail("the check of %s has found %+v up to position %d (%v), want events and no findings", h.name, checked.Findings, checked.Position, err)
		}
		e.tally("checked nodes", 1)
	}
}

// await polls random nodes until one reports the erasure of p as complete. It scans the files at that moment, and once a
// second for the markers of earlier erasures.
func (e *erasureRun) await(p *person) {
	for poll := 1; len(e.failures()) == 0; poll++ {
		var status client.Erasure
		err := e.anyNode().ask(3*time.Second, func(ctx context.Context, c *client.Client) (err error) {
			status, err = c.Erasure(ctx, p.erasure.ID)
			return err
		})
		if healed := e.healed.Load(); healed != nil {
			if e.slowest = max(e.slowest, min(time.Since(*healed), time.Since(p.erased))); e.slowest > erasureBound {
				nodes, _ := json.Marshal(status.Nodes)
				e.fail("the erasure of %s is incomplete after %s: %s, %v", p.tag, erasureBound, nodes, err)
			}
		}
		if err == nil && status.Gone {
			e.log.note("checker: the erasure of %s is complete on %d nodes", p.tag, len(status.Nodes))
			for _, marker := range p.markers {
				e.gone[marker] = p
			}
			e.tally("erasures", 1)
			e.scan(false)
			e.scan(true)
			return
		}
		if poll%4 == 0 {
			e.scan(false)
		}
		time.Sleep(time.Second / 4)
	}
}

// scan searches all disks and the archive at one instant of virtual time. With powerLoss, it searches what a power failure
// would leave of them, which includes the files whose deletion is not durable.
func (e *erasureRun) scan(powerLoss bool) {
	synctest.Wait()
	disks := map[string]vfs.FS{"the archive": e.archive}
	for _, h := range e.hosts {
		disks[h.name] = h.disk()
	}
	for name, fs := range disks {
		if powerLoss {
			name, fs = name+", after a power failure,", fs.(*crashfs.MemFS).CrashClone(vfs.CrashCloneCfg{})
		}
		e.must(e.scanner.walk(fs, "/", func(file, marker string) {
			if p := e.gone[marker]; p != nil {
				e.fail("the erasure of %s was reported complete, but %s has its payload in %s", p.tag, name, file)
			}
		}))
	}
}
