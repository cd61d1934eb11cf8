package offline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/fsm"
	"cairn/internal/jsonsum"
	"cairn/internal/parallel"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// FormerPeersFile, in the raft directory of a recovered node, holds FormerPeers as JSON with a checksum.
const FormerPeersFile = "former.json"

// FormerPeers lists the other servers of the cluster from which a node was recovered.
type FormerPeers struct {
	Servers []raft.Server `json:"servers"`
}

// RecoverOptions are the options of BeginRecovery.
type RecoverOptions struct {
	FS  vfs.FS
	Dir string // the data directory of a node
	// Ask probes another server of the cluster, and returns nil if that server is lost. It is called concurrently for
	// all servers, and must enforce its own timeout.
	Ask func(ctx context.Context, logID string, s raft.Server) *Survivor
	// Raft replaces Raft's files in Dir. If it is nil, they must be in the operating system's file system.
	Raft     RaftFiles
	Now      func() time.Time
	Progress func(Progress) // called regularly on the caller's goroutine; may be nil
	// EvenAlone makes BeginRecovery set Recovery.Alone instead of failing with it, so that the caller can try Extend.
	EvenAlone bool
}

// Recovery turns a stopped node into a new single-node cluster. It applies the node's Raft entries to a staged copy of
// the data, so the node remains a member of the old cluster until Finish. It is not safe for concurrent use.
type Recovery struct {
	NodeID   string
	LogID    string          // ID of the old log
	Extent                   // the old and the new log are identical up to Applied
	LastTime string          // time of the event at Position, RFC 3339
	NodeTime string          // time of the node's last event before Extend, RFC 3339
	Others   []raft.Server   // the other members of the old cluster
	NonVoter bool            // the node was a non-voter, so appends were acknowledged without it
	Archived uint64          // number of events that Extend has added
	Archive  datadir.Archive // the archive that the node last used
	// PeersUnknown is true if damage hides whether the cluster has other members, so that none could be asked.
	PeersUnknown bool
	// Alone is not nil if the node needs no recovery unless Extend adds events.
	Alone *AloneError

	o       RecoverOptions
	dir     *datadir.Dir
	salvage *salvage
	store   *snapshot.Store
	current *snapshot.Images
	staged  *snapshot.Images // staged copy of the log and state; nil if Close has nothing to discard
	machine *machine         // state machine of the staged copy; nil while closed

	own        raft.Server // this node's entry in the Raft configuration
	term, last uint64      // the newest term and the last index in any file
}

// Recovered is the result of Finish.
type Recovered struct {
	NodeID   string `json:"node"`
	LogID    string `json:"log"`             // ID of the new log
	From     string `json:"from"`            // ID of the old log
	Common   uint64 `json:"common_position"` // last position that is certainly the same in both logs
	Position uint64 `json:"position"`        // position of the last recovered event
	LastTime string `json:"last_time"`       // time of the last recovered event, RFC 3339
	Archived uint64 `json:"from_archive"`    // number of events that came from the archive
	Loss
	Kept string `json:"kept,omitempty"` // the directory with the old files, if the new log is incomplete
}

// AloneError means that a node is already the only member of its cluster, so there is nothing to recover.
type AloneError struct{ NodeID, LogID string }

// Error returns the message.
func (e *AloneError) Error() string {
	return fmt.Sprintf("node %s is already the only member of a cluster, with log %s: start it", e.NodeID, e.LogID)
}

// BeginRecovery salvages and verifies the log of a stopped node, which may be damaged. It fails while another server of the
// cluster is alive. The caller must close the result, and should not call Finish without consent if it is Incomplete or
// has PeersUnknown.
func BeginRecovery(ctx context.Context, o RecoverOptions) (*Recovery, error) {
	if o.Progress == nil {
		o.Progress = func(Progress) {}
	}
	o.FS = eventlog.Unpacked(o.FS)
	if err := RepairMetadata(o.FS, o.Dir, func(string, string) {}); err != nil {
		return nil, err
	}
	in, err := inspect(o.FS, o.Dir)
	if err != nil {
		return nil, err
	}
	if o.Raft == nil {
		files := raftFiles{o.FS, in.dir}
		files.correct()
		o.Raft = files
	}
	r := &Recovery{Archive: in.dir.Archive(), o: o, dir: in.dir}
	// This frees the space of an interrupted recovery. If the directory is damaged, it fails before it removes anything.
	_, _ = snapshot.OpenImages(o.FS, r.dir.Log(), r.dir.Snapshots())
	if r.salvage, err = newSalvage(ctx, in, o.Raft, o.Progress); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	r.readMembers()
	for _, step := range []func(context.Context) error{r.stage, r.build, r.checkAlone, r.checkOthers} {
		if err := step(ctx); err != nil {
			return nil, errors.Join(err, r.Close())
		}
	}
	return r, nil
}

// ArchiveWasAhead reports whether the node found, when it last ran, that its archive has events that its log lacks.
func (r *Recovery) ArchiveWasAhead() bool {
	return r.Archive.AheadOf != "" && r.Archive.AheadOf == r.LogID
}

// Ancestors returns the logs from which the old log was restored or recovered, oldest first. Call it before Extend.
func (r *Recovery) Ancestors() []event.Ancestor { return r.machine.Ancestors() }

// Finish makes the node the only member of a new cluster. The log gets a new ID and an event that records the recovery,
// and Raft restarts in a later term. The change is atomic with respect to crashes, but a damaged node may need another recovery
// after one. If the new log is incomplete, the old segments and Raft log are kept.
func (r *Recovery) Finish(ctx context.Context) (Recovered, error) {
	if r.Resurrects {
		return Recovered{}, ErrResurrects
	}
	// The log ID sorts by time, so that the later of two recoveries can yield to the earlier.
	done := Recovered{
		NodeID:   r.NodeID,
		LogID:    event.NewID(),
		From:     r.LogID,
		Common:   r.Applied,
		Position: r.Position,
		LastTime: r.LastTime,
		Archived: r.Archived,
	}
	done.Loss = r.Loss
	parting := event.LogRestored{LogID: done.LogID, From: done.From, Position: done.Common, Recovered: true}
	version, copies := r.machine.ClusterVersion(), r.copies()
	err := r.machine.Recover(&raft.Log{Index: r.last + 1, Term: r.term + 1}, r.o.Now().UnixNano(), parting)
	if err = errors.Join(err, r.closeMachine()); err != nil {
		return done, err
	}
	if copies {
		if err := r.relabel(ctx, done.LogID); err != nil {
			return done, err
		}
	}
	draft, err := fsm.Describe(r.o.FS, r.staged)
	if err != nil {
		return done, err
	}
	// Check again, because another node may have started while the operator was deciding.
	if err := r.checkOthers(ctx); err != nil {
		return done, err
	}
	if r.Incomplete() {
		if done.Kept, err = r.dir.KeepAside(r.salvage.found.Image); err != nil {
			return done, err
		}
	}
	if err := r.dir.Recreate(string(r.own.ID)); err != nil {
		return done, err
	}
	former, _ := json.Marshal(FormerPeers{r.Others}) // plain fields cannot fail to encode
	if err := snapshot.ReplaceFile(r.o.FS, r.dir.Path("raft", FormerPeersFile), jsonsum.Add(former)); err != nil {
		return done, err
	}
	// These writes leave the node usable in the old cluster if the process crashes here.
	if err := errors.Join(r.dir.RaiseMinVersion(version), r.dir.ForgetLogID()); err != nil {
		return done, err
	}
	if err := r.commit(draft); err != nil {
		return done, err
	}
	return done, r.dir.SetLogID(done.LogID)
}

// commit makes the staged copy the node's data. It replaces damaged Raft files only afterwards, because the node must never
// start in the old cluster without its vote or its entries.
func (r *Recovery) commit(draft *snapshot.Manifest) error {
	term := r.term + 1
	reset := r.salvage.raft.LogDamaged || r.salvage.raft.VoteDamaged || r.Incomplete() // the kept files must not change
	if !reset {
		if err := r.o.Raft.SetTerm(term); err != nil {
			return err
		}
	}
	r.staged = nil // the snapshot store now owns the staged copy, even if Succeed fails
	r.own.Suffrage = raft.Voter
	if err := r.store.Succeed(draft, term, raft.Configuration{Servers: []raft.Server{r.own}}); err != nil {
		return err
	}
	if reset {
		if err := r.o.Raft.Reset(term); err != nil {
			return err
		}
	}
	return errors.Join(r.store.DropPredecessors(), r.dropWatermark())
}

// Close releases the directory. Unless Finish was called, the node is unchanged except for repairs that a start would make too.
func (r *Recovery) Close() error {
	err := r.closeMachine()
	if r.staged != nil {
		err = errors.Join(err, r.current.Discard(r.staged.Current()))
		r.staged = nil
	}
	return errors.Join(err, r.dir.Close())
}

// closeMachine closes the machine, which makes its state durable.
func (r *Recovery) closeMachine() error {
	if r.machine == nil {
		return nil
	}
	err := r.machine.close()
	r.machine = nil
	return err
}

// checkOthers asks all other servers at the same time whether they are alive.
func (r *Recovery) checkOthers(ctx context.Context) error {
	r.o.Progress(Progress{Stage: "looking for other nodes of the cluster"})
	var alive []Survivor
	for _, s := range parallel.Map(r.Others, func(s raft.Server) *Survivor { return r.o.Ask(ctx, r.LogID, s) }) {
		if s != nil {
			alive = append(alive, *s)
		}
	}
	if len(alive) > 0 {
		return &SurvivorsError{alive}
	}
	return ctx.Err()
}
