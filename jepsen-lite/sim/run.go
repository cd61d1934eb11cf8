package sim

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"cairn/client"
	"cairn/feature/removal"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/check"
	"cairn/jepsen-lite/final"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/partial"
	"cairn/jepsen-lite/workload"
	eventlog "cairn/log"
)

const (
	formTime     = 30 * time.Second // timeout for forming a new cluster
	quietTime    = 6 * time.Second  // how long clients continue after all faults are healed
	recoveryTime = time.Minute      // timeout for all nodes to become ready after that
	rate         = 20               // operations a second, of all clients together
	// permitTimeout is the limit until all deletions have a wipe permit. The leader pauses long after each removal of data.
	permitTimeout = 20 * time.Minute
)

// Options configure Run.
type Options struct {
	Seed   uint64        // every third run has five nodes, the others have three
	Length time.Duration // of the part with faults; 0 = 55 s, or 25 s for a partial fault
	Level  slog.Level    // minimum level of the log lines that are stored
	Fault  string        // the only one of Faults that happens; "" = all but the partial ones
}

// lasting reports whether the run has one partial fault instead of many short faults.
func (o Options) lasting() bool { return slices.Contains(partial.Names(), o.Fault) }

// idle reports whether the cluster has no traffic when the partial fault begins.
func (o Options) idle() bool { return o.lasting() && o.Seed%2 == 0 }

// Result is the result of a run.
type Result struct {
	Options  Options
	History  *history.History
	Verdicts []check.Verdict
	Failures []string           // problems outside the verdicts, such as fatal errors and failed starts
	Virtual  time.Duration      // until the clients had ended
	Totals   map[string]float64 // metrics of all nodes, added up
	log      *journal
}

// Valid reports whether the run had no failures and passed all checkers.
func (r *Result) Valid() bool { return len(r.Failures) == 0 && check.Valid(r.Verdicts) }

// WriteLog writes the log lines of all nodes.
func (r *Result) WriteLog(w io.Writer) error {
	_, err := r.log.WriteTo(w)
	return err
}

// Run simulates one cluster. Call it in a bubble of synctest. It leaves no goroutine behind, unless
// a node had a fatal error.
func Run(o Options) *Result {
	if o.lasting() {
		o.Length = cmp.Or(o.Length, 25*time.Second)
	}
	o.Length = cmp.Or(o.Length, 55*time.Second)
	nodes := 3
	if o.Seed%3 == 0 {
		nodes = 5
	}
	result := &Result{Options: o, log: &journal{began: time.Now(), level: o.Level}}
	w := newWorld(o.Seed, nodes, result.log)
	watching, stop := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() { w.durability.watch(watching) })
	h := w.live(o)
	stop()
	watcher.Wait()
	w.stopAll(h)
	if len(h.Nodes) > 0 {
		var err error
		if result.History, err = w.rec.Finish(*h); err != nil {
			w.fail("%v", err)
		}
		result.Verdicts = check.All(result.History, check.Options{Rate: -1, Worked: []string{}})
	}
	result.Failures = w.failures()
	result.Totals = w.totals
	result.Totals[lateRequests] = float64(w.net.stragglers.arrived.Load())
	result.Totals[lateRequests+" dead"] = float64(w.net.stragglers.ofDead.Load())
	result.Totals[lateRequests+" snapshot"] = float64(w.net.stragglers.snapshots.Load())
	result.Totals[preparedSnapshots] = float64(w.net.prepared.Load())
	result.Virtual = w.ended
	return result
}

// live runs the cluster until all faults are healed.
func (w *world) live(o Options) *history.History {
	h := &history.History{Seed: o.Seed, Command: fmt.Sprintf("make sim SEED=%d SEEDS=1", o.Seed), NoOverdraft: true}
	if o.Fault != "" {
		h.Command += " SIMFLAGS=-fault=" + o.Fault
	}
	if o.Fault == overstay {
		w.slow = w.hosts[0]
	}
	load := workload.Options{Names: w.workloads(), Rate: rate, Seed: o.Seed, Recorder: w.rec, Dial: w.dial}
	if o.lasting() {
		// Liveness is promised for the default sizes. A simulated node cannot exit, so it outlasts a hung disk.
		w.sizes = sizes{segment: 1 << 20, commitTimeout: w.sizes.commitTimeout, stallTimeout: time.Hour}
		load.Names, load.Rate = []string{"append", "retry"}, rate/4
	}
	if o.Fault == "full-disk" { // so that several entries are in flight at the moment when the leader notices
		load.Rate = 5 * rate
	}
	if o.idle() {
		load.Names = nil
	}
	for _, host := range w.hosts {
		host.start(noPowerLoss)
	}
	if err := w.awaitReady(formTime); err != nil {
		w.fail("the cluster did not form: %v", err)
		return h
	}
	for _, host := range w.hosts {
		load.Nodes = append(load.Nodes, host.node())
	}
	work, err := workload.Start(context.Background(), load)
	if err != nil {
		w.fail("%v", err)
		return h
	}
	h.Length = w.rec.Now() + o.Length
	if o.lasting() {
		w.lasting(o, work)
	} else {
		w.breakThings(o)
	}
	w.log.note("all is healed")
	h.Healed = w.rec.Now()
	time.Sleep(quietTime)
	work.Stop()
	w.ended = w.rec.Now()
	w.net.awaitStragglers()
	if err := w.awaitReady(recoveryTime); err != nil {
		w.fail("the cluster did not recover: %v", err)
	}
	w.readBack(h, work)
	return h
}

// breakThings runs two nemeses for the length of the run, and returns when they have healed their faults.
func (w *world) breakThings(o Options) {
	ctx, cancel := context.WithTimeout(context.Background(), o.Length)
	defer cancel()
	var nemeses sync.WaitGroup
	if o.Fault == "" && o.Seed/4%2 == 0 { // so that late requests also meet the faults of the network's nemesis, and every start
		w.net.stragglers.usual.Store(1)
		defer w.net.stragglers.usual.Store(0)
	}
	// The seed decides which nemesis owns the network faults.
	division := []string{"process network", "other"}
	if o.Seed/2%2 == 1 {
		division = []string{"process", "network other"}
	}
	for _, groups := range division {
		n := &nemesis{w: w, rng: w.fork(), groups: groups, only: o.Fault}
		nemeses.Go(func() { n.work(ctx) })
	}
	nemeses.Wait()
	<-ctx.Done()
}

// workloads chooses about half of the workloads, so that each has enough operations. Reuse needs a leader that does not
// know its successor, so it runs with the fault overstay, and only then. Decisions needs real processes.
func (w *world) workloads() []string {
	return slices.DeleteFunc(workload.All(), func(name string) bool {
		if name == workload.Reuse {
			return w.slow == nil
		}
		return name == workload.Decisions || w.random(2) == 0
	})
}

// readBack reads everything from every node after the last change.
func (w *world) readBack(h *history.History, work *workload.Run) {
	var projections []string
	position := uint64(0)
	err := w.leader().ask(permitTimeout, func(ctx context.Context, c *client.Client) (err error) {
		if err := final.AwaitErased(ctx, c); err != nil {
			return err
		}
		if projections, err = final.AwaitLive(ctx, c); err != nil {
			return err
		}
		if h.WorkDone, err = workload.FinishWork(ctx, c, func(int) {}); err != nil {
			return err
		}
		position, err = w.removed(ctx, c)
		return err
	})
	if err != nil {
		w.fail("when all was healed: %v", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTime)
	defer cancel()
	h.Followers = work.Finish(ctx, position)
	for _, host := range w.hosts {
		err := host.current().ask(recoveryTime, func(ctx context.Context, c *client.Client) error {
			n, err := final.ReadBack(ctx, c, projections, position)
			n.Name = host.name
			h.Nodes = append(h.Nodes, n)
			return err
		})
		if err != nil {
			w.fail("read everything back from %s: %v", host.name, err)
		}
	}
}

// removed waits until no deletion lacks a possible permit and every node has wiped the permitted ones: nodes stop one after the
// other, and their files must be the same. It returns the position of the last event.
func (w *world) removed(ctx context.Context, c *client.Client) (position uint64, err error) {
	for {
		before := position
		if position, _, err = c.Position(ctx); err != nil {
			return 0, err
		}
		pending := 1
		if leader := w.leader(); leader != nil {
			found, err := removal.FindPermitCandidates(ctx, leader.node.Machine(), 0, position, time.Hour)
			if err != nil {
				return 0, err
			}
			pending = len(found.Positions)
		}
		for _, h := range w.hosts {
			r := h.current()
			if r == nil {
				pending++
			} else if through, _ := r.node.Machine().Storage().WipeTarget(); r.node.Machine().Storage().WipedPosition() < through {
				pending++
			}
		}
		if position == before && pending == 0 {
			return position, nil
		}
		if sleep.For(ctx, quietTime) != nil {
			return 0, fmt.Errorf("the data of deleted events are still there: %w", context.Cause(ctx))
		}
	}
}

// stopAll stops the nodes cleanly, after which all their data is durable, and reads their segments.
func (w *world) stopAll(h *history.History) {
	for _, host := range w.hosts {
		if err := host.stop(); err != nil {
			w.fail("%s does not stop cleanly: %v", host.name, err)
		}
		// A node that was down is not in the history.
		if i := slices.IndexFunc(h.Nodes, func(n history.Node) bool { return n.Name == host.name }); i >= 0 {
			if _, err := final.ReadSegments(&h.Nodes[i], eventlog.Unpacked(host.fs), dataDir); err != nil {
				w.fail("segments of %s: %v", host.name, err)
			}
		}
	}
	for _, host := range w.hosts {
		host.past.Wait()
	}
	time.Sleep(time.Minute) // for goroutines of Raft and the gossip that still wait
}
