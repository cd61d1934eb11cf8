package nemesis

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"cairn/internal/sleep"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/lab"
)

// fault is an active fault.
type fault struct {
	what   string
	nodes  []*lab.Node
	lasts  time.Duration // 0 = a random time of a few seconds
	last   bool          // healing it needs a majority, so other faults are healed before
	leader bool          // it hit the leader
	// paused is history.Fault.Paused.
	paused [2]time.Duration
	// heal ends the fault and returns counters of its effects. It is called once.
	heal func(ctx context.Context) (effects map[string]int64, err error)
}

// struck is a fault with its entry for the history.
type struck struct {
	*fault
	kind  string
	start time.Duration
}

// strike begins a fault of a kind. It returns nil if there is no suitable target.
type strike func(w *World, ctx context.Context) (*fault, error)

func strikes() map[string]strike {
	return map[string]strike{
		"kill": (*World).kill, "pause": (*World).pause, "partition": (*World).partition, "slow": (*World).slow,
		"power": (*World).power, "disk": (*World).failDisk, "usurp": (*World).usurp, "membership": (*World).membership,
		"install": (*World).absence, "restart": (*World).restart, "upgrade": (*World).upgrade, "full": (*World).fillDisks,
		"archive": (*World).unmount, "corrupt": (*World).corrupt, "damage": (*World).damageFiles, "recover": (*World).survivor,
		"late-raft": (*World).lateRaft,
	}
}

// Run injects and heals faults for length, and up to three times as long until each kind has occurred. One or two faults are active at a time,
// and every kind occurs before any repeats. It returns a *Find, the context's error or a harness error.
func (w *World) Run(ctx context.Context, kinds []string, length time.Duration, seed uint64) error {
	w.rng = rand.New(rand.NewPCG(seed, 0))
	w.busy = map[int]bool{}
	w.active = map[string]bool{}
	w.renamed = map[int]int{}
	w.repaired = map[int]int{}
	if len(kinds) == 0 {
		return sleep.For(ctx, length)
	}
	deck := &deck{kinds: kinds, rng: w.rng}
	for begun := time.Now(); ; {
		elapsed := time.Since(begun)
		allKindsOccurred := deck.turns > 0
		if elapsed >= 3*length || (elapsed >= length && allKindsOccurred) {
			return nil
		}
		if sleep.For(ctx, w.between(time.Second, 3*time.Second)) != nil {
			return ctx.Err()
		}
		if err := w.round(ctx, deck); err != nil {
			return err
		}
		if w.rng.IntN(4) > 0 { // sometimes too short for the cluster to recover
			_ = sleep.For(ctx, 5*time.Second)
		}
	}
}

// round causes one or two faults, heals them, and waits until the cluster has recovered.
func (w *World) round(ctx context.Context, deck *deck) error {
	var active []*struck
	for range 1 + w.rng.IntN(2) {
		kind := deck.draw()
		s, err := w.strike(ctx, kind)
		if err != nil {
			return err
		}
		if s == nil {
			if kind != "upgrade" || w.Lab.Node(1).Command().Binary != w.Present { // an upgrade is possible once
				deck.putBack(kind)
			}
			continue
		}
		active = append(active, s)
		_ = sleep.For(ctx, w.between(0, time.Second))
	}
	slices.SortStableFunc(active, func(a, b *struck) int { return b2i(a.last) - b2i(b.last) })
	for _, s := range active {
		if sleep.For(ctx, s.lasts) != nil {
			return ctx.Err() // the lab ends, so nothing needs to be healed
		}
		if err := w.heal(ctx, s); err != nil {
			return fmt.Errorf("heal %s: %w", s.what, err)
		}
	}
	if err := w.whole(ctx); err != nil {
		return fmt.Errorf("when all was healed: %w", err)
	}
	return w.noRepairs()
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

// deck returns the kinds in random order, each once before one is repeated.
type deck struct {
	kinds []string
	rng   *rand.Rand
	left  []string
	turns int // how often every kind has occurred
}

func (d *deck) draw() string {
	if len(d.left) == 0 {
		d.left = slices.Clone(d.kinds)
		d.rng.Shuffle(len(d.left), func(i, j int) { d.left[i], d.left[j] = d.left[j], d.left[i] })
	}
	next := d.left[0]
	d.left = d.left[1:]
	if len(d.left) == 0 {
		d.turns++
	}
	return next
}

// putBack requeues a kind that found no target, behind the next one.
func (d *deck) putBack(kind string) {
	if len(d.left) == 0 {
		d.turns--
	}
	d.left = slices.Insert(d.left, min(1, len(d.left)), kind)
}

// strike begins a fault of a kind, if there is a target.
func (w *World) strike(ctx context.Context, kind string) (*struck, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if w.active[family(kind)] {
		return nil, nil
	}
	start := w.Recorder.Now()
	f, err := strikes()[kind](w, ctx)
	if err != nil {
		return nil, fmt.Errorf("nemesis %s: %w", kind, err)
	}
	if f == nil {
		return nil, nil
	}
	if f.lasts == 0 {
		f.lasts = w.between(time.Second, 5*time.Second)
	}
	for _, n := range f.nodes {
		w.busy[n.Number()] = true
	}
	if family := family(kind); family != "" {
		w.active[family] = true
	}
	w.Logger.Info("fault", "nemesis", kind, "what", f.what)
	return &struck{f, kind, start}, nil
}

// family returns the name shared by mutually exclusive kinds, or "" if kind may overlap with any other.
func family(kind string) string {
	switch kind {
	case "partition", "slow", "usurp":
		return "links"
	case "install", "late-raft": // each keeps a node away, and healing one would end the other
		return "absence"
	}
	return ""
}

// heal ends a fault and records it.
func (w *World) heal(ctx context.Context, s *struck) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute) // a rolling restart waits for each node
	defer cancel()
	effects, err := s.fault.heal(ctx)
	if err != nil {
		return err
	}
	record := history.Fault{
		Nemesis: s.kind,
		What:    s.what,
		Start:   s.start,
		End:     w.Recorder.Now(),
		Bit:     effects,
		Leader:  s.leader,
		Paused:  s.paused,
	}
	for _, n := range s.nodes {
		record.Nodes = append(record.Nodes, n.Name())
		delete(w.busy, n.Number())
	}
	delete(w.active, family(s.kind))
	w.Recorder.Fault(record)
	w.Logger.Info("healed", "nemesis", s.kind, "what", s.what, "showed", show(effects))
	return nil
}

func show(effects map[string]int64) string {
	text := ""
	for _, k := range slices.Sorted(maps.Keys(effects)) {
		text += fmt.Sprintf("%d %s, ", effects[k], k)
	}
	return text[:max(0, len(text)-2)]
}

// between returns a random duration.
func (w *World) between(least, most time.Duration) time.Duration {
	return least + time.Duration(w.rng.Int64N(int64(most-least)))
}

func names(nodes []*lab.Node) string {
	text := ""
	for _, n := range nodes {
		text += n.Name() + ", "
	}
	return text[:max(0, len(text)-2)]
}

func numbers(nodes []*lab.Node) []int {
	var found []int
	for _, n := range nodes {
		found = append(found, n.Number())
	}
	return found
}
