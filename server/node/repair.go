package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"
	"time"

	"cairn/client"
	"cairn/feature/offline"
	"cairn/fsm"
	"cairn/internal/sleep"
	"cairn/internal/space"
	eventlog "cairn/log"
	"cairn/snapshot/datadir"
)

// A node cannot run if startup or Apply needs corrupt data. classify names the damage (damage.go), plan chooses each action
// (repairplan.go), and repair.run executes them. Files are repaired before anything opens them. That takes a new process, because
// a failed index cannot be closed.

// peerPatience is how long one process waits for other nodes, which may be starting too.
const peerPatience = 30 * time.Second

// RestartError is a fatal error or a failed start that the next start will try to repair.
type RestartError struct{ error }

func (e *RestartError) Unwrap() error { return e.error }

// ErrNoQuorum is the cause of a *RestartError if the node must rejoin, but cannot yet.
var ErrNoQuorum = errors.New("the other nodes have not confirmed a quorum")

// RejoinError is returned by Start if the data cannot be repaired, but the other nodes have a quorum without this one.
// The caller should move the data aside and start the node again. Node is "" if a generated node ID was lost with the data.
type RejoinError struct{ Node string }

func (e *RejoinError) Error() string {
	return "the data directory is corrupt, so " + cmp.Or(e.Node, "this node") + " must rejoin the other nodes"
}

// repair is the repair of one start. Only the goroutine of Start changes it.
type repair struct {
	situation
	node     *Node
	report   repairReport
	identity identity
	file     string    // the damaged file
	cause    error     // the error that revealed the damage
	unasked  error     // why the other nodes have not confirmed a quorum
	sawPeers bool      // the cluster is known to have other nodes
	allSent  bool      // every peer has delivered its copy to the last merge
	deadline time.Time // when timedOut becomes true; zero before the first wait

	// These fields do not change once the node opens its data, so that any goroutine can call noteDamage.
	handled []damage // what this start has tried to repair
	failure error    // why that has failed
	noting  sync.Mutex
}

// repairMetadata restores the small files that can be derived or have a copy. That needs no other node.
func (n *Node) repairMetadata() error {
	return offline.RepairMetadata(n.options.FS, n.options.Dir, n.repaired)
}

// repaired logs and counts a repair at startup.
func (n *Node) repaired(part, cause string) {
	n.repairs++
	n.options.Logger.Warn("repaired corrupt data at startup", "part", part, "cause", cause)
}

// beforeOpen repairs the damage that the previous process has noted, if any.
func (r *repair) beforeOpen(ctx context.Context) error {
	note := r.node.note(damagedFile)
	if _, err := note.FS.Stat(note.Path); err == nil {
		r.report.serveClients(r.node.options)
	}
	b, err := note.Load()
	if err != nil || b == nil {
		return nil //nolint:nilerr // openData explains why the directory is unreadable
	}
	d, cause := decodeDamage(b)
	r.handled = append(r.handled, d)
	r.begin(d, cause)
	if err := r.run(ctx); err != nil {
		return err
	}
	return note.Save(nil)
}

// afterFailure returns the error of a failed start. If the cause is damage, the result tells the caller what to do.
func (r *repair) afterFailure(ctx context.Context, err error) error {
	d := classify(err)
	if d.kind == undamaged {
		return errors.Join(err, r.failure)
	}
	r.begin(d, err)
	r.opened = true
	if r.exhausted(d) {
		r.tried = slices.Clone(remedies[d.kind])
	}
	return r.run(ctx)
}

// noteDamage schedules a repair if a fatal error reports damage.
func (r *repair) noteDamage(err error) error {
	d := classify(err)
	if d.kind == undamaged || r.exhausted(d) {
		return errors.Join(err, r.failure)
	}
	return r.restart(d, err)
}

// exhausted reports whether an immediate restart would only repeat what this start has tried.
func (r *repair) exhausted(d damage) bool {
	same := func(h damage) bool { return h == d || h.kind == damagedMetadata && d.kind == damagedMetadata }
	return r.failure != nil || slices.ContainsFunc(r.handled, same)
}

// restart passes damage to the next process.
func (r *repair) restart(d damage, cause error) error {
	r.noting.Lock()
	defer r.noting.Unlock()
	if err := r.node.note(damagedFile).Save(encodeDamage(d, cause)); err != nil {
		return errors.Join(cause, err)
	}
	return &RestartError{cause}
}

func (r *repair) begin(d damage, cause error) {
	r.kind, r.file = d.kind, d.file
	r.needed = r.needed || d.kind == outdatedState // the data would open, but Apply would fail again
	r.cause = cause
	r.tried = nil
	r.allSent = false
}

// run executes the plan. It returns nil if the node should open its data.
func (r *repair) run(ctx context.Context) (err error) {
	if r.identity, err = r.node.survivingIdentity(); err != nil {
		return err
	}
	defer r.report.closePeerPort() // the cluster needs it
	for {
		switch next := plan(r.situation); next {
		case actOpen:
			return nil
		case actStop:
			return errors.Join(r.cause, r.failure, r.unasked)
		case actRejoin:
			r.prepareRejoin(ctx)
			return errors.Join(r.cause, r.failure, &RejoinError{r.identity.Node})
		case actRestart:
			if r.remedy() == "" {
				return r.noQuorum()
			}
			return r.restart(damage{r.kind, r.file}, r.cause)
		case actAsk:
			r.ask(ctx)
		case actWait:
			err = r.wait(ctx)
		default:
			err = r.try(ctx, next)
		}
		if err != nil {
			return err
		}
	}
}

func (r *repair) noQuorum() error {
	return &RestartError{errors.Join(r.cause, r.failure, ErrNoQuorum, r.unasked)}
}

// ask finds out whether the other nodes have a quorum, which a linearizable read proves. It ignores the stored keys, because the
// emptied node will have only the configured secret.
func (r *repair) ask(ctx context.Context) {
	r.announce(forQuorum)
	r.unasked = r.askPeers(ctx, "", func(peer *client.Files) error {
		_, err := peer.Log(ctx)
		return err
	})
	r.quorum = r.unasked == nil
	r.tried = append(r.tried, actAsk)
}

// wait pauses, and lets the plan repeat the actions that depend on other nodes.
func (r *repair) wait(ctx context.Context) error {
	if r.deadline.IsZero() {
		r.deadline = time.Now().Add(peerPatience)
		status := r.report.current()
		r.node.options.Logger.Warn("corrupt data: waiting for other nodes", "file", r.file, "waits_for", status.waitsFor, "cause", r.cause, "hint", status.next)
	}
	if err := sleep.For(ctx, time.Second); err != nil {
		return errors.Join(r.noQuorum(), err)
	}
	r.timedOut = time.Now().After(r.deadline)
	futile := r.allSent && !r.timedOut // the last round checks whether a peer has repaired its copy
	r.tried = slices.DeleteFunc(r.tried, func(a action) bool {
		downloads := a == actFetch || a == actMerge
		return a == actAsk || downloads && !r.opened && !futile
	})
	return nil
}

// try applies a remedy, and updates the situation. It returns an error only if the start must end.
func (r *repair) try(ctx context.Context, remedy action) error {
	err := r.apply(ctx, remedy)
	if ctx.Err() != nil || errors.Is(err, datadir.ErrInUse) {
		return errors.Join(ctx.Err(), err)
	}
	if err == nil {
		r.succeeded()
		return nil
	}
	r.tried = append(r.tried, remedy)
	// The failure only explains the damage. It wraps no error that would change the advice or the exit code, except for a full disk.
	reason := errors.New(err.Error())
	if space.IsFull(err) {
		r.diskFull = true
		reason = syscall.ENOSPC
	}
	r.failure = fmt.Errorf("the automatic repair of %s failed: %w", r.file, reason)
	if remedy == actRebuild {
		r.rebuildFailed(err)
	}
	return nil
}

func (r *repair) succeeded() {
	r.node.repaired(r.file, r.cause.Error())
	r.failure = nil
	r.diskFull = false
	if r.needed && r.kind != damagedState { // the rebuild was waiting for this file
		r.begin(stateDamage, fsm.ErrStateCorrupt)
	} else {
		r.begin(damage{}, nil)
	}
}

// rebuildFailed turns to the damaged file of the event log that has stopped a rebuild, if there is one.
func (r *repair) rebuildFailed(err error) {
	d := classify(err)
	r.needed = d.kind != undamaged || errors.Is(err, fsm.ErrOverwritten)
	if len(remedies[d.kind]) > 0 && !slices.Contains(r.handled, d) {
		r.handled = append(r.handled, d)
		r.begin(d, err)
	}
}

func (r *repair) apply(ctx context.Context, remedy action) error {
	o := r.node.options
	switch remedy {
	case actCorrect:
		r.announce(forItself)
		return offline.CorrectFile(o.FS, o.Dir, r.file)
	case actFetch:
		r.announce(forCopy)
		return r.askPeers(ctx, r.keyFile(), func(peer *client.Files) error {
			_, err := offline.Repair(ctx, offline.RepairOptions{FS: o.FS, Dir: o.Dir, From: []offline.Peer{peer}})
			return err
		})
	case actMerge:
		peers, err := r.findPeers(ctx, r.keyFile())
		if err != nil {
			return err
		}
		return offline.MergeSegment(o.FS, o.Dir, r.file, r.watch(copiesOf(ctx, peers, r.file, 0)))
	}
	r.announce(forItself)
	o.Logger.Info("rebuilding the corrupt state from the event log")
	_, err := offline.Rebuild(ctx, offline.RebuildOptions{FS: o.FS, Dir: o.Dir, Agreed: true})
	return err
}

// watch returns copies that set allSent once all of them have been delivered.
func (r *repair) watch(copies []eventlog.Copy) (watched []eventlog.Copy) {
	sent := 0
	for _, write := range copies {
		watched = append(watched, func(w io.Writer) error {
			err := write(w)
			if err == nil {
				sent++
			}
			r.allSent = sent == len(copies)
			return err
		})
	}
	return watched
}

func (r *repair) keyFile() string { return r.node.note("keys.json").Path }
