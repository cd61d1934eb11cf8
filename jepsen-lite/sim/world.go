package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"cairn/internal/launch"
	"cairn/jepsen-lite/history"
	"cairn/server/node"
)

// world is one simulated cluster.
type world struct {
	sizes sizes
	net   *network
	hosts []*host
	slow  *host // it has a long lease; nil = none has
	log   *journal
	rec   *history.Recorder
	ended time.Duration // when the clients had ended

	durability *durability
	configure  func(*run, *node.Options) // changes the options of each run; may be nil

	losses atomic.Int64 // number of power losses during a write

	mu     sync.Mutex
	rng    *rand.Rand         // under mu
	faults []string           // problems beside those in the history; under mu
	totals map[string]float64 // metrics of all runs that have ended; under mu
}

// sizes are so small that nodes roll segments, save, take snapshots and compact many times a
// minute.
type sizes struct {
	segment, savepoint, snapshot, trailing int64
	commitTimeout, stallTimeout            time.Duration
}

// roundTrips are the distances between the nodes, by seed. Their number is prime to those of the seed's other choices.
var roundTrips = []time.Duration{0, 60 * time.Millisecond, 0, 20 * time.Millisecond, 2 * time.Millisecond}

func newWorld(seed uint64, nodes int, log *journal) *world {
	rng := rand.New(rand.NewPCG(seed, 0xCA1))
	w := &world{
		log: log, rec: history.InMemory(), rng: rng, totals: map[string]float64{},
		net: newNetwork(rand.New(rand.NewPCG(seed, 0x2E7))),
		sizes: sizes{
			segment: 4 << 10, savepoint: 64 << 10 << rng.IntN(3), snapshot: 32 << 10 << rng.IntN(3), trailing: 1,
			commitTimeout: 100 * time.Millisecond,
		},
	}
	w.durability = newDurability(w)
	w.net.roundTrip = roundTrips[seed%uint64(len(roundTrips))]
	for i := range nodes {
		w.hosts = append(w.hosts, newHost(w, i))
	}
	return w
}

// random returns a random number below n.
func (w *world) random(n int64) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rng.Int64N(n)
}

// fork returns a new source of random numbers.
func (w *world) fork() *rand.Rand {
	w.mu.Lock()
	defer w.mu.Unlock()
	return rand.New(rand.NewPCG(w.rng.Uint64(), w.rng.Uint64()))
}

// fail reports something that must not happen.
func (w *world) fail(format string, args ...any) {
	fault := fmt.Sprintf(format, args...)
	w.log.note("FAILED: %s", fault)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.faults = append(w.faults, fmt.Sprintf("at %.3fs: %s", w.rec.Now().Seconds(), fault))
}

func (w *world) failures() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]string(nil), w.faults...)
}

func (w *world) gossipAddresses() []string {
	var all []string
	for _, h := range w.hosts {
		all = append(all, gossipAddress(h.address))
	}
	return all
}

// powerLoss ends the run of a host whose fuse has burnt. A part of the data that was not synced is
// lost.
func (w *world) powerLoss(h *host) {
	rng := w.fork()
	percent := []int{0, 50, 100}[rng.IntN(3)]
	if h.kill(percent, rng) {
		w.log.note("%s loses power in the middle of a write, %d%% of what is not synced is kept", h.name, percent)
		w.losses.Add(1)
	}
}

// count adds the metrics of a run that ends.
func (w *world) count(n *node.Node) {
	families, err := n.Metrics().Gather()
	if err != nil {
		w.fail("metrics: %v", err)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, f := range families {
		for _, m := range f.Metric {
			if c := m.GetCounter(); c != nil {
				w.totals[f.GetName()] += c.GetValue()
				for _, label := range m.Label {
					w.totals[f.GetName()+" "+label.GetValue()] += c.GetValue()
				}
			}
		}
	}
}

// up returns the runs whose nodes are up.
func (w *world) up() []*run {
	var all []*run
	for _, h := range w.hosts {
		if r := h.current(); r != nil {
			all = append(all, r)
		}
	}
	return all
}

// leader returns the run whose node is the leader in its own view, nil if there is none.
func (w *world) leader() *run {
	for _, r := range w.up() {
		if id, _ := r.node.Cluster().Leader(); id == r.node.Server() {
			return r
		}
	}
	return nil
}

// awaitReady waits until all nodes are up and ready.
func (w *world) awaitReady(within time.Duration) error {
	return launch.Await(context.Background(), within, 50*time.Millisecond, func(context.Context) error {
		var errs []error
		for _, h := range w.hosts {
			if r := h.current(); r == nil {
				errs = append(errs, fmt.Errorf("%s is not up", h.name))
			} else if err := r.node.Cluster().Ready(); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", h.name, err))
			}
		}
		return errors.Join(errs...)
	})
}
