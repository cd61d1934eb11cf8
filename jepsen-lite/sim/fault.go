package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"cairn/internal/sleep"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/lab"
	"cairn/jepsen-lite/partial"
)

// fault breaks part of the cluster temporarily, and heals it no later than when ctx is done. It returns a description, the affected hosts,
// and counters of its effects.
type fault func(n *nemesis, ctx context.Context) (what string, hosts []*host, effects map[string]int64)

// faults lists all faults. Those in one group would interfere, so a single injector (nemesis) runs them sequentially. A fault in two groups
// occurs only in simulations where one injector owns both.
var faults = []struct {
	name, group string
	weight      int
	do          fault
}{
	{"kill", "process", 8, (*nemesis).kill},
	{"kill-all", "process", 1, (*nemesis).killAll},
	{"power", "process", 6, (*nemesis).power},
	{"bare-majority", "process network", 3, (*nemesis).bareMajority},
	{"restart", "process", 3, (*nemesis).restart},
	{"away", "process", 2, (*nemesis).away},
	{"replaced", "process", 2, (*nemesis).replaced},
	{"replaced-two", "process", 1, (*nemesis).replacedTwo},
	{"rolled-back", "process", 2, (*nemesis).rolledBack},
	{amnesia, "process", 1, (*nemesis).amnesia},
	{"partition", "network", 6, (*nemesis).partition},
	{"one-way", "network", 3, (*nemesis).oneWay},
	{"ring", "network", 2, (*nemesis).ring},
	{"pause", "network", 5, (*nemesis).pause},
	{"slow-net", "network", 3, (*nemesis).slowNet},
	{"late", "network", 5, (*nemesis).straggle},
	{"usurp", "network", 2, (*nemesis).usurp},
	{overstay, "network", 1, (*nemesis).overstay},
	{"slow-disk", "other", 3, (*nemesis).slowDisk},
	{"full-disk", "other", 3, (*nemesis).fullDisk},
	{"clock", "other", 3, (*nemesis).clock},
	{"transfer", "other", 3, (*nemesis).transfer},
}

// nemesis is a fault injector, as in Jepsen. It injects the faults of its groups one at a time.
type nemesis struct {
	w      *world
	rng    *rand.Rand
	groups string // names of its fault groups, separated by spaces
	only   string // if set, the name of the only fault to inject
}

// overstay names the fault in which a deposed leader keeps leading. It runs only on request, because it needs a longer leader lease.
const overstay = "overstay"

// causes reports whether this nemesis injects the named fault.
func (n *nemesis) causes(name, group string) bool {
	byDefault := n.only == "" && name != overstay && name != amnesia
	return strings.Contains(n.groups, group) && (n.only == name || byDefault)
}

// Faults returns the names of all faults.
func Faults() (names []string) {
	for _, f := range faults {
		names = append(names, f.name)
	}
	return append(names, partial.Names()...)
}

// work injects faults until ctx is done, and heals the last one before it returns.
func (n *nemesis) work(ctx context.Context) {
	var deck []int // indexes into faults, each repeated according to its weight
	for i, f := range faults {
		if n.causes(f.name, f.group) {
			deck = append(deck, slices.Repeat([]int{i}, f.weight)...)
		}
	}
	for len(deck) > 0 && n.wait(ctx, 300*time.Millisecond, 4*time.Second) {
		f := faults[deck[n.rng.IntN(len(deck))]]
		n.run(ctx, f.name, f.do)
	}
}

func (n *nemesis) run(ctx context.Context, name string, do fault) {
	start := n.w.rec.Now()
	n.w.log.note("nemesis: %s", name)
	what, hosts, effects := do(n, ctx)
	f := history.Fault{Nemesis: name, What: what, Start: start, End: n.w.rec.Now(), Bit: effects}
	if !f.TookEffect() {
		n.w.log.note("nemesis: %s came to nothing, because of another fault", name)
		return
	}
	for _, h := range hosts {
		f.Nodes = append(f.Nodes, h.name)
	}
	n.w.log.note("nemesis: healed %s: %s", name, what)
	n.w.rec.Fault(f)
}

// wait sleeps for a random time between least and most, and returns false if ctx has ended.
func (n *nemesis) wait(ctx context.Context, least, most time.Duration) bool {
	return sleep.For(ctx, least+time.Duration(n.rng.Int64N(int64(most-least)))) == nil && ctx.Err() == nil
}

// some randomly chooses the hosts for a fault: one (the most likely), a minority, a majority or all.
func (n *nemesis) some() []*host {
	size := len(n.w.hosts)
	count := []int{1, 1, 1, size / 2, size/2 + 1, size}[n.rng.IntN(6)]
	return n.pick(count)
}

// pick returns count random hosts. Half of the time, it picks the leader first.
func (n *nemesis) pick(count int) []*host {
	var chosen []*host
	leader := n.w.leader()
	if n.rng.IntN(2) == 0 && leader != nil {
		chosen = append(chosen, leader.host)
	}
	for _, i := range n.rng.Perm(len(n.w.hosts)) {
		if h := n.w.hosts[i]; len(chosen) < count && (len(chosen) == 0 || h != chosen[0]) {
			chosen = append(chosen, h)
		}
	}
	return chosen
}

func hostNames(hosts []*host) string {
	var names []string
	for _, h := range hosts {
		names = append(names, h.name)
	}
	return strings.Join(names, ",")
}

// fuseLength returns a random number of disk modifications after which a host is to lose power.
func (n *nemesis) fuseLength() int64 { return 1 + n.rng.Int64N(150) }

// kill crashes some randomly chosen nodes, and restarts them.
func (n *nemesis) kill(ctx context.Context) (string, []*host, map[string]int64) {
	return n.killThese(ctx, n.some())
}

func (n *nemesis) killAll(ctx context.Context) (string, []*host, map[string]int64) {
	return n.killThese(ctx, n.w.hosts)
}

func (n *nemesis) killThese(ctx context.Context, hosts []*host) (string, []*host, map[string]int64) {
	percent := []int{0, 50, 100}[n.rng.IntN(3)]
	ended := int64(0)
	for _, h := range hosts {
		if h.kill(percent, n.w.fork()) {
			ended++
		}
	}
	n.wait(ctx, 10*time.Millisecond, 5*time.Second)
	for _, h := range hosts {
		h.start(noPowerLoss)
	}
	return fmt.Sprintf("kill %s, %d%% of what was not synced kept", hostNames(hosts), percent), hosts, map[string]int64{"ended": ended}
}

// power cuts the power of some nodes in the middle of a write, or at an arbitrary time if they do not write. In half of the cases, it cuts
// the power again while they restart.
func (n *nemesis) power(ctx context.Context) (string, []*host, map[string]int64) {
	hosts := n.some()
	ended := int64(0)
	before := n.w.losses.Load()
	for _, h := range hosts {
		if r := h.starting(); r != nil {
			r.disk.fuse.Store(n.fuseLength())
		}
	}
	n.wait(ctx, 500*time.Millisecond, 3*time.Second)
	for _, h := range hosts {
		if h.kill(loseUnsynced, n.w.fork()) {
			ended++
		}
		if n.rng.IntN(2) == 0 {
			h.start(n.fuseLength())
		}
	}
	n.wait(ctx, 100*time.Millisecond, 2*time.Second)
	for _, h := range hosts {
		if r := h.starting(); r != nil {
			r.disk.fuse.Store(0)
		}
		h.start(noPowerLoss)
	}
	burnt := n.w.losses.Load() - before
	return "power loss of " + hostNames(hosts), hosts, map[string]int64{"ended": ended, "in a write": burnt}
}

// bareMajority isolates the largest possible minority and slows the leader's disk. The leader then loses power and restarts with that minority,
// while the other nodes are isolated. The two quorums then overlap only in the leader, so any commit that it had not synced is lost.
func (n *nemesis) bareMajority(ctx context.Context) (string, []*host, map[string]int64) {
	leader := n.w.leader()
	if leader == nil {
		return "", nil, nil
	}
	followers := slices.DeleteFunc(slices.Clone(n.w.hosts), func(h *host) bool { return h == leader.host })
	n.rng.Shuffle(len(followers), func(i, j int) { followers[i], followers[j] = followers[j], followers[i] })
	first, second := followers[:len(followers)/2], followers[len(followers)/2:]

	n.w.net.set(n.cutOff(second))
	leader.host.stall.Store(int64(time.Second))
	n.wait(ctx, 500*time.Millisecond, 3*time.Second)
	leader.host.kill(loseUnsynced, n.w.fork())
	leader.host.stall.Store(0)
	leader.host.start(noPowerLoss)
	effects := n.disturb(ctx, n.cutOff(first))
	return fmt.Sprintf("%s leads with %s, loses power, and goes on with %s", leader.host.name, hostNames(first), hostNames(second)), n.w.hosts, effects
}

// restart stops nodes cleanly and starts them again, one after the other.
func (n *nemesis) restart(ctx context.Context) (string, []*host, map[string]int64) {
	hosts := n.some()
	ended := int64(0)
	for _, h := range hosts {
		if h.current() == nil {
			continue
		}
		if err := h.stop(); err != nil {
			n.w.fail("%s does not stop cleanly: %v", h.name, err)
		}
		ended++
		n.wait(ctx, 10*time.Millisecond, time.Second)
		h.start(noPowerLoss)
	}
	return "rolling restart of " + hostNames(hosts), hosts, map[string]int64{"ended": ended}
}

// away keeps a node down for so long that it needs a snapshot.
func (n *nemesis) away(ctx context.Context) (string, []*host, map[string]int64) {
	h := n.w.hosts[n.rng.IntN(len(n.w.hosts))]
	ended := int64(0)
	if h.kill(keepUnsynced, n.w.fork()) {
		ended++
	}
	n.wait(ctx, 8*time.Second, 15*time.Second)
	h.start(noPowerLoss)
	return h.name + " is away", []*host{h}, map[string]int64{"ended": ended}
}

// disturb applies the given link faults for a random time, and returns how many messages they blocked, dropped and delayed.
func (n *nemesis) disturb(ctx context.Context, links map[way]quality) map[string]int64 {
	held := n.w.net.held.Load()
	lost := n.w.net.lost.Load()
	slowed := n.w.net.slowed.Load()
	n.w.net.set(links)
	n.wait(ctx, 500*time.Millisecond, 8*time.Second)
	n.w.net.set(map[way]quality{})
	return map[string]int64{"held": n.w.net.held.Load() - held, "lost": n.w.net.lost.Load() - lost, "slowed": n.w.net.slowed.Load() - slowed}
}

// degraded returns link faults that apply the impairment q to each of the given links.
func (n *nemesis) degraded(q quality, links []lab.Link) map[way]quality {
	ways := map[way]quality{}
	for _, l := range links {
		ways[way{n.w.hosts[l.From-1].address, n.w.hosts[l.To-1].address}] = q
	}
	return ways
}

// numbers returns the 1-based number of each host that is not in except.
func numbers(hosts []*host, except ...*host) (found []int) {
	for _, h := range hosts {
		if !slices.Contains(except, h) {
			found = append(found, h.number)
		}
	}
	return found
}

// cutOff returns link faults that isolate the hosts in part from all others.
func (n *nemesis) cutOff(part []*host) map[way]quality {
	return n.degraded(quality{cut: true}, lab.Between(numbers(part), numbers(n.w.hosts, part...)))
}

// partition cuts the cluster into two parts.
func (n *nemesis) partition(ctx context.Context) (string, []*host, map[string]int64) {
	part := n.pick(1 + n.rng.IntN(len(n.w.hosts)-1))
	return "cut off " + hostNames(part), part, n.disturb(ctx, n.cutOff(part))
}

// oneWay cuts all messages from some nodes to the others, or all in the other direction.
func (n *nemesis) oneWay(ctx context.Context) (string, []*host, map[string]int64) {
	part := n.pick(1 + n.rng.IntN(len(n.w.hosts)/2))
	what := "nothing leaves "
	from := numbers(part)
	to := numbers(n.w.hosts, part...)
	if n.rng.IntN(2) == 0 {
		what = "nothing reaches "
		from, to = to, from
	}
	return what + hostNames(part), part, n.disturb(ctx, n.degraded(quality{cut: true}, lab.OneWay(from, to)))
}

// ring lets each node reach only two neighbours. With three nodes it cuts one link.
func (n *nemesis) ring(ctx context.Context) (string, []*host, map[string]int64) {
	effects := n.disturb(ctx, n.degraded(quality{cut: true}, lab.Ring(numbers(n.pick(len(n.w.hosts))))))
	return "a ring in which each node reaches only its neighbours", n.w.hosts, effects
}

// pause approximates SIGSTOP: the nodes neither send nor receive, and their disk writes hang, so that Raft does not notice that time has
// passed.
func (n *nemesis) pause(ctx context.Context) (string, []*host, map[string]int64) {
	part := n.some()
	for _, h := range part {
		h.stall.Store(int64(5 * time.Second))
	}
	effects := n.disturb(ctx, n.degraded(quality{cut: true}, lab.Between(numbers(part), numbers(n.w.hosts))))
	for _, h := range part {
		h.stall.Store(0)
	}
	return "frozen " + hostNames(part), part, effects
}

// slowNet delays messages and loses some.
func (n *nemesis) slowNet(ctx context.Context) (string, []*host, map[string]int64) {
	q := quality{delay: time.Duration(1+n.rng.Int64N(200)) * time.Millisecond, loss: n.rng.IntN(30)}
	effects := n.disturb(ctx, n.degraded(q, lab.Between(numbers(n.some()), numbers(n.w.hosts))))
	return fmt.Sprintf("links take up to %s more and lose %d%%", q.delay, q.loss), n.w.hosts, effects
}

// slowDisk delays the fsync calls of some hosts.
func (n *nemesis) slowDisk(ctx context.Context) (string, []*host, map[string]int64) {
	hosts := n.some()
	longest := 50*time.Millisecond + time.Duration(n.rng.Int64N(int64(2*time.Second)))
	before := int64(0)
	for _, h := range hosts {
		before += h.stalled.Load()
		h.stall.Store(int64(longest))
	}
	n.wait(ctx, time.Second, 8*time.Second)
	after := int64(0)
	for _, h := range hosts {
		h.stall.Store(0)
		after += h.stalled.Load()
	}
	return fmt.Sprintf("syncs of %s take up to %s", hostNames(hosts), longest), hosts, map[string]int64{"stalled": after - before}
}

// fullDisk uses up a part of the disk reserve of some hosts, or all of it. Their writes still succeed.
func (n *nemesis) fullDisk(ctx context.Context) (string, []*host, map[string]int64) {
	hosts := n.some()
	free := n.rng.Int64N(diskReserve / 2)
	for _, h := range hosts {
		h.free.Store(free)
	}
	n.wait(ctx, 3*time.Second, 6*time.Second) // nodes look every two seconds
	running := int64(0)
	for _, h := range hosts {
		h.free.Store(plentyOfSpace)
		if h.current() != nil {
			running++
		}
	}
	return fmt.Sprintf("the disks of %s have %d bytes free", hostNames(hosts), free), hosts, map[string]int64{"running nodes": running}
}

// clock changes the clocks of some nodes.
func (n *nemesis) clock(ctx context.Context) (string, []*host, map[string]int64) {
	hosts := n.some()
	offset := time.Duration(n.rng.Int64N(int64(2*time.Hour))) - time.Hour
	if n.rng.IntN(2) == 0 {
		offset = time.Duration(n.rng.Int64N(int64(10*time.Second))) - 5*time.Second
	}
	for _, h := range hosts {
		h.skew.Store(int64(offset))
	}
	n.wait(ctx, time.Second, 8*time.Second)
	for _, h := range hosts {
		h.skew.Store(0)
	}
	return fmt.Sprintf("clocks of %s off by %s", hostNames(hosts), offset), hosts, map[string]int64{"set": int64(len(hosts))}
}

// transfer moves the Raft leadership to another node a few times.
func (n *nemesis) transfer(ctx context.Context) (string, []*host, map[string]int64) {
	moved := int64(0)
	for range 1 + n.rng.IntN(5) {
		if n.w.leader().transfer("") == nil {
			moved++
		}
		if !n.wait(ctx, 10*time.Millisecond, time.Second) {
			break
		}
	}
	return fmt.Sprintf("leadership transferred %d times", moved), nil, map[string]int64{"moved": moved}
}

// usurp isolates the leader during a leadership transfer, so that for a while it does not know that it has been replaced.
func (n *nemesis) usurp(ctx context.Context) (string, []*host, map[string]int64) {
	r := n.w.leader()
	if r == nil {
		return "", nil, nil
	}
	var transfer sync.WaitGroup
	transfer.Go(func() { _ = r.transfer("") }) // may fail, because the old leader is isolated before the response arrives
	time.Sleep(time.Duration(n.rng.Int64N(int64(4 * time.Millisecond))))
	effects := n.disturb(ctx, n.cutOff([]*host{r.host}))
	transfer.Wait()
	return r.host.name + " is cut off while it transfers leadership", []*host{r.host}, effects
}

// overstay makes the node with the long lease the leader and isolates it. Like a node with a slow clock, it still considers itself the
// leader after its successor has committed entries.
func (n *nemesis) overstay(ctx context.Context) (string, []*host, map[string]int64) {
	r, slow := n.w.leader(), n.w.slow
	if r == nil || r.transfer(slow.name) != nil || !n.wait(ctx, 200*time.Millisecond, time.Second) {
		return "", nil, nil
	}
	effects := n.disturb(ctx, n.cutOff([]*host{slow}))
	return slow.name + " is cut off, and leads on for a while", []*host{slow}, effects
}
