package rows

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"cairn/event"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/fsm/access"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/internal/sleep"
)

const (
	// liveEvery is the interval of the Activator's loop.
	liveEvery = 100 * time.Millisecond
	// builtEvery is the interval at which the leader checks, between iterations, whether it has finished a build.
	builtEvery = 5 * time.Millisecond
	// liveLag is the maximum lag, in events, at which a projection generation is activated. Apply then processes the
	// remaining events synchronously on every node. The state machine rejects more than twice this lag.
	liveLag = 5000
	// liveTimeout limits one activation attempt.
	liveTimeout = 2 * time.Second
	// liveGrace is how long a locally built generation or schema may remain inactive before a warning is logged.
	liveGrace = 10 * time.Second
)

// Cluster is the subset of *cluster.Node that the Activator uses.
type Cluster interface {
	task.Proposer
	task.Members
	// Leader returns the leader known to this node, or "" if there is none.
	Leader() (id, httpURL string)
}

// Activator activates releases, new schemas and new generations (builds) of projections. It runs on the leader and waits until
// the live voters have built them. It ignores unresponsive voters as long as a majority responds.
//
// Nodes build a new definition in the background. Once they are within liveLag events of the end of the log, the Activator proposes
// an event that makes it live, so that all nodes switch at the same position. A release is a set of schemas and projections that
// become live together.
type Activator struct {
	machine   *fsm.Machine
	cluster   Cluster
	id        string
	voters    *Voters
	logger    *slog.Logger
	delays    delays       // accessed only by the loop goroutine
	unchanged unchanged    // accessed only by the loop goroutine
	release   ReleaseCheck // accessed only by the loop goroutine
	builds    BuildChecks  // accessed only by the loop goroutine
	unbuilt   []uint64     // generations that this node was building when the last step began; accessed only by the loop goroutine
	*task.Loop
}

// delays tracks the generations and schemas that are built locally but not yet active, by the position of their
// defining event.
type delays map[uint64]*delay

type delay struct {
	since  time.Time
	logged bool
}

// note records the result of an activation attempt. It returns true once, when a warning is due: after liveGrace, or
// immediately for a blocked generation, which does not recover by itself.
func (h delays) note(id uint64, err error, now time.Time) bool {
	if err == nil || errors.Is(err, errNotBuilt) {
		delete(h, id)
		return false
	}
	if h[id] == nil {
		h[id] = &delay{since: now}
	}
	d := h[id]
	shouldWarn := !d.logged && (now.Sub(d.since) >= liveGrace || errors.As(err, new(*fold.BlockedError)))
	d.logged = d.logged || shouldWarn
	return shouldWarn
}

// keep deletes all entries except those in ids.
func (h delays) keep(ids []uint64) {
	for id := range h {
		if !slices.Contains(ids, id) {
			delete(h, id)
		}
	}
}

// errNotBuilt indicates that this node is still building a generation.
var errNotBuilt = task.Waiting("it is being built here")

// StartActivator starts an Activator. id is this server's ID.
func StartActivator(tasks *task.Runner, machine *fsm.Machine, c Cluster, id string, peers *task.PeerClient, logger *slog.Logger) *Activator {
	l := &Activator{machine: machine, cluster: c, id: id, voters: NewVoters(machine, c, id, peers), logger: logger, delays: delays{}}
	idle := func() bool { return machine.Catalog().Complete() }
	l.Loop = tasks.Start(task.Task{
		Name:       "activation",
		Step:       l.putInForce,
		Wait:       task.WhileIdle(machine.SystemChanged, idle),
		Every:      liveEvery,
		Pause:      func(ctx context.Context, d time.Duration) { pauseUntilBuilt(ctx, d, l.unbuilt, l.isBuilt) },
		MaxBackoff: time.Second,
	})
	return l
}

// pauseUntilBuilt sleeps for d, or until one of the generations is built. It polls, because the state machine would give a
// generation that has a waiter priority over the live projections.
func pauseUntilBuilt(ctx context.Context, d time.Duration, generations []uint64, isBuilt func(uint64) bool) {
	if len(generations) == 0 {
		_ = sleep.For(ctx, d)
		return
	}
	for end := time.Now().Add(d); time.Now().Before(end); {
		if sleep.For(ctx, builtEvery) != nil || slices.ContainsFunc(generations, isBuilt) {
			return
		}
	}
}

// isBuilt reports whether this node has built a generation far enough to activate it. Even in a short log, the build must have
// passed its own definition, because a live generation no longer pauses if its rows outgrow the disk.
func (l *Activator) isBuilt(generation uint64) bool {
	s := l.machine.Folds().Folded(generation)
	return s.Position >= generation && s.Head-s.Position <= liveLag
}

// putInForce activates all generations and schemas that are ready. The next iteration retries any failures.
func (l *Activator) putInForce(ctx context.Context) error {
	l.unbuilt = nil
	leader, _ := l.cluster.Leader()
	if leader != l.id {
		clear(l.delays)
		return nil
	}

	catalog := l.machine.Catalog()
	for _, g := range catalog.Generations() {
		if g.Live == 0 && !l.isBuilt(g.ID) {
			l.unbuilt = append(l.unbuilt, g.ID)
		}
	}

	var ids []uint64
	var errs []error
	try := func(what string, id uint64, put func(context.Context) error) {
		ids = append(ids, id)
		ctx, cancel := context.WithTimeout(ctx, liveTimeout)
		defer cancel()
		err := put(ctx)
		shouldWarn := l.delays.note(id, err, time.Now())
		var blocked *fold.BlockedError
		switch {
		case err == nil, errors.Is(err, errNotBuilt), errors.Is(ctx.Err(), context.Canceled): // success, still building, or shutting down
		case shouldWarn && errors.As(err, &blocked):
			l.logger.Warn("not activated: one event would make its guards reject every append",
				"what", what, "position", id, "event", blocked.Position, "reason", blocked.Reason)
		case shouldWarn:
			l.logger.Warn("not activated, although it is ready on this node", "what", what, "position", id, "reason", err)
		}
		if err != nil && !errors.As(err, &blocked) { // a blocked definition is its author's problem, and appears in the projection's status
			errs = append(errs, fmt.Errorf("activate %s: %w", what, err))
		}
	}

	pending, _, builtForPending := catalog.Pending()
	if pending != nil {
		try(pending.String(), pending.ID, func(context.Context) error { return l.activatePending(ctx, catalog) })
	}
	for _, g := range catalog.Generations() {
		if g.Live > 0 || slices.Contains(builtForPending, g) {
			continue
		}
		check, err := l.builds.Check(ctx, l.machine, catalog, g) // called outside of try, because it may exceed try's timeout
		try("projection "+g.Name, g.ID, func(ctx context.Context) error {
			switch {
			case err != nil:
				return err
			case check.DropsDeleted:
				return l.dropDeleted(ctx, g)
			case check.Fault != "":
				return l.abandon(ctx, g.Defined, check.Fault)
			}
			return l.enforce(ctx, []*projection.Generation{g}, func(built uint64) (event.Command, error) { return check.LiveCommand(g, built) })
		})
	}

	for _, g := range catalog.Erasing() {
		command, err := EraseCommand(ctx, l.machine, catalog, g) // called outside of try, because it may exceed try's timeout
		try("projection "+g.Name+" without what was erased", g.ID, func(ctx context.Context) error {
			if err != nil {
				return err
			}
			return l.define(ctx, command)
		})
	}

	l.delays.keep(ids)
	return errors.Join(errs...)
}

// activatePending takes the next step towards activating the pending schema or release of c, or abandons the release. ctx
// must have no timeout, because scanning the log may take longer than one attempt.
func (l *Activator) activatePending(ctx context.Context, c *projection.Catalog) error {
	pending, lacking, builtForPending := c.Pending()
	checked, reformed, err := l.unchanged.check(ctx, l.machine, pending.ID, lacking)
	if err != nil {
		return err
	}
	// A single definition that waits for the schemas has its own consent, which must not make their check fail.
	for _, g := range builtForPending {
		if pending.Release.Defines(g.Name) {
			continue
		}
		check, err := checkRetained(ctx, l.machine, c, g, &l.release.retained)
		if err != nil {
			return err
		}
		if check.DropsDeleted {
			return l.dropDeleted(ctx, g)
		}
	}

	faulty, fault, err := l.builds.FaultOfWaiting(ctx, l.machine, c)
	if err != nil {
		return err
	}
	mayAbandon := pending.Release != nil || l.machine.ClusterVersion() >= event.ClusterVersionSingleReleases
	if fault == "" && mayAbandon {
		faulty = pending.ID
		fault, err = l.faultOfRelease(ctx, c, reformed)
		if err != nil {
			return err
		}
	}

	ctx, cancel := context.WithTimeout(ctx, liveTimeout)
	defer cancel()
	switch {
	case fault != "":
		return l.abandon(ctx, faulty, fault)
	case len(reformed) > 0:
		return l.again(ctx, c, reformed)
	}

	ready, later, err := l.later(builtForPending)
	if err != nil {
		return err
	}
	return l.enforce(ctx, ready, func(built uint64) (event.Command, error) {
		converted := l.release.Limit(c, built)
		if built-converted > liveLag {
			return event.Command{}, task.Waiting("its upcasts are checked to position %d of %d", converted, built)
		}
		return l.release.LiveCommand(pending, min(converted, checked), lacking, later)
	})
}

// faultOfRelease returns the reason to abandon the staged release, or "". reformed lists the projections that still need a
// generation for it. A schema that an earlier cluster version left pending has not recorded what its author accepted, so
// it is abandoned only if it can never become active.
func (l *Activator) faultOfRelease(ctx context.Context, c *projection.Catalog, reformed []string) (string, error) {
	pending, _, builtForPending := c.Pending()
	for _, name := range c.Names() {
		live, next := c.Find(name)
		if live == nil || next == nil || pending.Release.Defines(name) {
			continue
		}
		// A redefinition that excludes the converted types is not rebuilt, so the release waits until it is live.
		awaited := slices.Contains(reformed, name) && !pending.Converts(next)
		if !awaited && !slices.Contains(builtForPending, next) {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, liveTimeout)
		err := l.unblocked(limited, []*projection.Generation{next})
		cancel()
		if blocked, ok := errors.AsType[*fold.BlockedError](err); ok {
			return blockedText(next, blocked), nil
		}
		if err != nil {
			return "", err
		}
	}
	if len(reformed) > 0 || pending.Release == nil {
		return "", nil
	}
	return l.release.Run(ctx, l.machine, c)
}

func (l *Activator) abandon(ctx context.Context, release uint64, reason string) error {
	command, err := AbandonCommand(release, reason)
	if err != nil {
		return err
	}
	if _, err := task.Propose(ctx, l.cluster, command); err != nil {
		return err
	}
	l.logger.Info("release is abandoned", "release", release, "reason", reason)
	return nil
}

func (l *Activator) dropDeleted(ctx context.Context, g *projection.Generation) error {
	ctx, cancel := context.WithTimeout(ctx, liveTimeout)
	defer cancel()
	command, err := DropDeletedCommand(l.machine, g)
	if err != nil {
		return err
	}
	return l.define(ctx, command)
}

// again resubmits the unchanged definitions of the named projections, to rebuild them for the pending schema or without
// erased events.
func (l *Activator) again(ctx context.Context, c *projection.Catalog, names []string) error {
	var errs []error
	for _, name := range names {
		command, err := RedefineCommand(l.machine, c.Newest(name))
		if err == nil {
			err = l.define(ctx, command)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("define projection %s for it: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

// define proposes a projection definition on behalf of the node itself.
func (l *Activator) define(ctx context.Context, c event.Command) error {
	if l.machine.Access().Required() && l.machine.ClusterVersion() < event.ClusterVersionOwnDefinitions {
		c.Append.ByNumber = access.Node.Number
	}
	_, err := task.Propose(ctx, l.cluster, c)
	return err
}

// enforce proposes the activation command if the voters have built all the given generations to within liveLag of the
// head.
func (l *Activator) enforce(ctx context.Context, all []*projection.Generation, command func(built uint64) (event.Command, error)) error {
	if err := l.unblocked(ctx, all); err != nil {
		return err
	}

	head := l.machine.Folds().Folded(0).Head
	leastBuilt := head
	for _, g := range all {
		position, err := l.least(ctx, g)
		if err != nil {
			return err
		}
		leastBuilt = min(leastBuilt, position)
	}
	if head-leastBuilt > liveLag {
		return task.Waiting("a voter has built it to position %d of %d", leastBuilt, head)
	}

	c, err := command(leastBuilt)
	if err != nil {
		return err
	}
	out, err := task.Propose(ctx, l.cluster, c)
	if err != nil {
		return err
	}
	for _, g := range all {
		l.logger.Info("projection is live", "projection", g.Name, "generation", g.ID, "position", out.First)
	}
	return nil
}

// later splits the projections that were rebuilt for a pending schema. Those in ready are activated together with the schema. names lists
// new projections that a failing event keeps from being activated, and which must not delay the schema.
func (l *Activator) later(with []*projection.Generation) (ready []*projection.Generation, names []string, err error) {
	c := l.machine.Catalog()
	for _, g := range with {
		live, _ := c.Find(g.Name)
		if live == nil && l.machine.ClusterVersion() >= event.ClusterVersionLater {
			blocked, err := Blocked(l.machine, g)
			if err != nil {
				return nil, nil, err
			}
			if blocked != nil {
				names = append(names, g.Name)
				continue
			}
		}
		ready = append(ready, g)
	}
	return ready, names, nil
}

// unblocked returns a *fold.BlockedError if any of the generations is blocked, meaning that its guards would reject
// every append. In three cases it starts a rebuild and returns errNotBuilt instead:
//
//   - Events were erased since the definition. A rebuild without them may not be blocked.
//   - An erasure is waiting for the generation. The active definition replaces it.
//   - A schema is waiting for the generation, which belongs to a team. The active definition replaces it.
func (l *Activator) unblocked(ctx context.Context, all []*projection.Generation) error {
	for _, g := range all {
		blocked, err := Blocked(l.machine, g)
		if err != nil {
			return err
		}
		if blocked != nil {
			return l.rebuildBlocked(ctx, g, all, blocked)
		}
	}
	return nil
}

// rebuildBlocked starts a rebuild of g and returns errNotBuilt in the cases that unblocked lists. Otherwise it returns blocked.
func (l *Activator) rebuildBlocked(ctx context.Context, g *projection.Generation, all []*projection.Generation, blocked *fold.BlockedError) error {
	c := l.machine.Catalog()
	live := c.InsteadOf(g, all)
	switch {
	case !c.Has(g.ID):
		return blocked
	case c.HasErased(g):
		if err := l.again(ctx, c, []string{g.Name}); err != nil {
			return err
		}
	case live != nil && blocked.Position > 0:
		if err := l.withdraw(ctx, live, g, blocked); err != nil {
			return err
		}
		l.logger.Warn("a blocked definition is withdrawn, because an erasure waits for the old one to be built again",
			"projection", g.Name, "position", g.ID, "event", blocked.Position)
	case blocked.Position > 0 && l.holdsUpTeams(c, g):
		live, _ = c.Find(g.Name)
		if err := l.withdraw(ctx, live, g, blocked); err != nil {
			return err
		}
		l.logger.Info("a team's blocked definition is withdrawn, because a schema waits for it",
			"projection", g.Name, "position", g.ID, "event", blocked.Position)
	default:
		return blocked
	}
	return errNotBuilt
}

// withdraw replaces a blocked definition by resubmitting the active one.
func (l *Activator) withdraw(ctx context.Context, live, blocked *projection.Generation, by *fold.BlockedError) error {
	c, err := WithdrawCommand(l.machine, live, blocked, by)
	if err != nil {
		return err
	}
	if l.machine.Access().Required() { // without a caller, Apply accepts only an unchanged definition
		c.Append.ByNumber = access.Node.Number
	}
	return l.define(ctx, c)
}

// holdsUpTeams reports whether a team's new projection definition should be reverted to the active one, because it cannot be activated and
// the pending schema waits for it. Other teams' schemas queue behind that schema, and those teams cannot fix the definition.
//
// The active definition may fail on the new schema version, and its guards would then reject appends. Reverting is therefore limited to
// definitions that the team may change, which guard only its own streams. An admin's projections are left for the admin to fix.
func (l *Activator) holdsUpTeams(c *projection.Catalog, blocked *projection.Generation) bool {
	_, _, builtForPending := c.Pending()
	live, _ := c.Find(blocked.Name)
	if live == nil || c.Defines(live.Definition()) || !slices.Contains(builtForPending, blocked) {
		return false
	}
	return slices.ContainsFunc(l.machine.Access().Callers(), func(team *access.Caller) bool {
		mayChange := func(g *projection.Generation) bool {
			return team.MissingToChange(g.Definition().Match.Reach(), g.Guarding()) == ""
		}
		return team.DefinesSome() && team.MayDefine(blocked.Name) && mayChange(live) && mayChange(blocked)
	})
}

// least returns the lowest position to which a responding voter has built g.
func (l *Activator) least(ctx context.Context, g *projection.Generation) (uint64, error) {
	if !l.isBuilt(g.ID) || l.machine.Folds().IsPaused(g) {
		return 0, errNotBuilt // no need to query the other voters yet
	}

	own := l.machine.Folds().Folded(g.ID).Position
	ctx, cancel := context.WithTimeout(ctx, task.AskTimeout)
	defer cancel()
	others := slices.DeleteFunc(l.voters.askAll(ctx, g), func(v *voter) bool { return v.id == l.id })
	return leastOf(own, others)
}

// leastOf returns the lowest position among this node and the responding voters. It returns an error if a live voter
// did not respond and the responders are not a majority.
func leastOf(own uint64, others []*voter) (uint64, error) {
	least := own
	answered := 1 // this node
	var errs []error
	for _, v := range others {
		switch {
		case !v.alive:
		case v.err != nil:
			errs = append(errs, fmt.Errorf("ask %s: %w", v.id, v.err))
		case v.isPaused:
			return 0, task.Waiting("%s has paused the build, because its disk is nearly full", v.id)
		default:
			least = min(least, v.built)
			answered++
		}
	}

	hasMajority := 2*answered > len(others)+1
	if len(errs) > 0 && !hasMajority {
		return 0, errors.Join(errs...)
	}
	return least, nil
}
