package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/fsm"
	"cairn/fsm/removed"
	"cairn/internal/positions"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// RestoreOptions are the options of Restore.
type RestoreOptions struct {
	FS   vfs.FS
	From string // directory of the backup
	// FromFS is the file system of From, as Open returns it; nil = FS.
	FromFS vfs.FS
	Data   string // data directory of the new node; must be missing, empty, or that of a node without a log

	// Position and Time set the restore point: the last position and time to restore. Zero values restore everything.
	// An append is restored completely or not at all.
	Position uint64
	// PositionLog is the id of the log that Position belongs to; "" = that of the backup.
	PositionLog string
	Time        time.Time

	// KeepTokens keeps the old log's access tokens valid. By default they are invalidated, because an old backup would
	// revive revoked tokens, and a test copy would accept production tokens. Tokens whose later revocation is recorded
	// in the backup location stay revoked.
	KeepTokens bool

	// Erasures are $erasures events that are newer than the backup, in log order. The restore omits the payloads that
	// they erase. Events from before event.ClusterVersionNamedErasures do not identify their log, so ErasuresLog must;
	// otherwise Restore returns ErrUnnamedErasures.
	Erasures    []event.Event
	ErasuresLog string

	// WithoutLost allows a restore even if a projection's rows cannot be rebuilt as of the restore point, because its
	// definition changed later and payloads that it needs are gone. The rows then omit those events. Without this
	// option, Restore returns an *UncoveredError.
	WithoutLost bool

	NodeID string // ID of the new node; "" generates one
	Raft   string // host:port for other nodes; may change later
	// Build creates raft/stable.db and an empty log in raft/wal. SetTerm stores a term in the
	// former. nil = raft-boltdb and raft-wal, which need the operating system's file system.
	Build   func(dir string) error
	SetTerm func(stableDB string, term uint64) error

	// Own changes the owner of a path to the user that will run the node. It is called for Data or the files and
	// directories created in it, before they are used. Nil keeps the current user.
	Own func(path string) error

	Now func() time.Time
	// Progress, if not nil, is called with the current step, the position it has reached, and the position at which it
	// ends.
	Progress func(step string, position, last uint64)
	// Announce, if not nil, is called with an estimate before the work starts, and again if more work turns out to be
	// needed.
	Announce func(Plan)

	copied string // directory for fetched files; create sets it

	// survey describes the logs in the archive location, and chosen is the one at From. Find sets both. They are nil
	// for a standalone backup.
	survey *archive.Survey
	chosen *archive.Summary
}

// Restored is the result of Restore.
type Restored struct {
	NodeID   string `json:"node"`
	Log      string `json:"log"`       // the new log id
	From     string `json:"from"`      // ID of the backed-up log
	Position uint64 `json:"position"`  // position of the last restored event
	Left     uint64 `json:"left"`      // number of events in the backup after Position
	LastTime string `json:"last_time"` // time of the last restored event, RFC 3339
	// CompleteUntil is the time (RFC 3339) up to which the backup is known to have all events, according to its last
	// event or a heartbeat. The cluster may have acknowledged more events afterwards. It is empty if the backup is
	// known to cover the requested restore point.
	CompleteUntil string `json:"complete_until,omitzero"`
	// EndsEarly is true if a time or position was asked for, and the backup is not known to reach it.
	EndsEarly bool `json:"ends_early,omitzero"`
	// HistoryLost is true if corruption hides where the backup's log diverged from its ancestors. Positions from any of
	// those logs are then invalid in the new log.
	HistoryLost bool `json:"history_lost,omitzero"`
	// Foreign is the number of positions in RestoreOptions.Erasures that denote different events in the backup's log,
	// because the logs diverged earlier. Those events are not erased.
	Foreign int `json:"foreign_erasures,omitzero"`
	// Deleted is the number of streams whose events were deleted after the restore point but stay deleted, because the
	// backup no longer has their data.
	Deleted int `json:"deleted_streams,omitzero"`
	// Lost is the number of events that the restore marked as erased because their payloads are missing. See WithoutLost.
	Lost int `json:"deleted_data,omitzero"`
	// VoidTokens is true if the old log had access tokens and they are invalid in the new one.
	VoidTokens bool `json:"void_tokens,omitzero"`
	// Revoked is the number of tokens that were revoked after the restore point and stay revoked.
	Revoked int `json:"revoked_tokens,omitzero"`
	// Rivals lists the directories of logs that ran concurrently with this one or a successor. The restore ignored
	// their erasures and revocations.
	Rivals []string `json:"rival_logs,omitempty"`
	// Unseen is the reason why other logs in the location could not be read, or empty.
	Unseen string `json:"unseen_logs,omitzero"`
	// State is the position of the archived state from which the restore started, or 0 if it rebuilt the state from the
	// log. In that case, nodes build the rows of unguarded projections after startup. StateUnused is the reason why an
	// existing archived state was not used.
	State       uint64 `json:"state_position,omitzero"`
	StateUnused string `json:"state_unused,omitzero"`
	// Damaged lists corruption in the backup that did not affect the restored events.
	Damaged []Finding `json:"damaged,omitempty"`
}

// restore holds the progress of one Restore or Check. The restore point is the last event that it takes from the backup.
// There are two ways to build the new log:
//
//   - Copy whole segment files, and cut the log at the restore point (restorefiles.go). This is faster, so it is preferred.
//   - Rewrite the events one by one (restorelog.go), for example to omit payloads that were erased after the backup.
//
// Both then fold the log, which means replaying it to build the state, and write a savepoint: the Raft index and position
// that this state covers.
type restore struct {
	RestoreOptions
	manifest *Manifest
	until    int64  // RestoreOptions.Time in Unix nanoseconds
	id       string // ID of the new log
	wanted   uint64 // the requested position, which may be beyond the end of the backup

	restorePosition uint64 // position of the last event to restore
	lastTime        int64
	damaged         []Finding

	state       *archive.State // the archived state to start from, or nil
	stateUnused string         // why the archived state was not used
	stateDamage *Finding       // corruption found in the archived state, or nil
	wiped       *positions.Set // positions whose payloads are absent from the copied segment files
	lent        *lentFS        // overlay file system used by Check; nil in a real restore

	laterExtracts map[uint64]event.Extract // extracts that later logs have stored for shared events, by their positions

	laterErasures   []event.Event     // erasures from later logs, limited to the positions shared with the backup
	revoked         revocations       // token revocations after the restore point
	bannedElsewhere []event.UserAdded // users that later logs both added and revoked
	stillRevoked    int               // number of tokens that were revoked after the restore point and stay revoked
	rivals          []string          // directories of logs that ran concurrently with this one, and are ignored
	unseen          error             // why the other logs in the location could not be read
	wipedByLogID    string            // ID of another log that erased data in this archive; see UncoveredError

	logStreamEvents                                            []event.Event     // the backup's $log events
	history                                                    event.History     // ID and ancestors of the backup's log
	historyLost                                                bool              // corruption hides where the backup's log diverged from its ancestors
	knownErasures                                              *removed.Erasures // all known erasures
	ownErasures                                                *removed.Erasures // erasures in the backup's log
	restoredErasures                                           *removed.Erasures // erasures in the restored events
	erasuresStreamVersion                                      uint64            // version of stream '$erasures' in the restored events
	deletionHistory                                            *deletionHistory
	foreignPositionCount, deletedStreamCount, lostPayloadCount int  // counters for the result; see Restored.Foreign, Deleted and Lost
	tokens                                                     bool // there are tokens in the restored events

	frames   uint64 // number of frames written, which is also the last frame's Raft index
	position uint64 // last position written to the new log
}

// Restore creates the data directory of a new single-node cluster from a backup's events, followed by a log-restored
// event. Other nodes join with empty directories. The data is moved into place only on success. After an
// *InterruptedError or a crash, the next call reuses the downloaded files.
func Restore(ctx context.Context, o RestoreOptions) (*Restored, error) {
	r := newRestore(o)
	if err := r.prepare(ctx); err != nil {
		return nil, err
	}
	node, err := r.create(ctx, func(d *datadir.Dir, images *snapshot.Images) (uint64, error) { return r.fill(ctx, d, images) })
	if errors.Is(err, datadir.ErrTaken) {
		return nil, fmt.Errorf("%w: a restore creates a new node, which needs an empty directory", err)
	}
	if err != nil {
		return nil, err
	}
	result := &Restored{
		NodeID: node, Log: r.id, From: r.manifest.Log, Position: r.restorePosition, Left: r.manifest.Position - r.restorePosition,
		LastTime: event.FormatTime(r.lastTime), Foreign: r.foreignPositionCount, Deleted: r.deletedStreamCount, Lost: r.lostPayloadCount, Damaged: r.damaged, VoidTokens: r.tokens && !r.KeepTokens,
		StateUnused: r.stateUnused, Revoked: r.stillRevoked, Rivals: r.rivals, HistoryLost: r.historyLost,
	}
	if until, open := r.openEnd(); open {
		result.CompleteUntil = event.FormatTime(until)
		result.EndsEarly = !o.Time.IsZero() || o.Position > 0
	}
	if r.unseen != nil {
		result.Unseen = r.unseen.Error()
	}
	if r.state != nil {
		result.State = r.state.Position
	}
	return result, nil
}

func newRestore(o RestoreOptions) *restore {
	o.setDefaults()
	r := &restore{RestoreOptions: o, id: event.NewID(), until: math.MaxInt64, wanted: o.Position, revoked: newRevocations()}
	if !o.Time.IsZero() {
		r.until = int64(o.Time.Sub(time.Unix(0, 0))) // unlike UnixNano, it does not overflow
	}
	return r
}

// prepare reads the backup's manifest, and the erasures and revocations in related logs.
func (r *restore) prepare(ctx context.Context) (err error) {
	var damage *eventlog.CorruptError
	r.manifest, damage, err = load(r.FromFS, r.From)
	if damage != nil {
		r.noteDamage(damage.File, damage)
	}
	if err != nil {
		return err
	}
	if from, archived := r.FromFS.(*archive.Dir); archived {
		if from.Damage != nil {
			r.noteDamage(from.Damage.File, from.Damage)
		}
		for _, path := range from.Stray {
			r.noteDamage(path, errors.New("it does not belong here, because another segment has these positions"))
		}
	}
	if r.PositionLog != "" && r.PositionLog != r.manifest.Log {
		return fmt.Errorf("position %d is of log %s, but this is a backup of log %s", r.Position, r.PositionLog, r.manifest.Log)
	}
	r.Position = min(r.Position, r.manifest.Position)
	return r.readKin(ctx)
}

// fill determines the restore point and writes the log and state. It copies whole files if possible, and otherwise
// rewrites the events.
func (r *restore) fill(ctx context.Context, d *datadir.Dir, images *snapshot.Images) (index uint64, err error) {
	if r.keepsFiles() {
		if index, ok, err := r.fillWithFiles(ctx, d, images); ok || err != nil {
			return index, err
		}
	}
	if err := r.FS.RemoveAll(r.copied); err != nil {
		return 0, err
	}
	r.Announce(r.planEvents())
	for _, step := range []func(context.Context) error{r.findEnd, r.loadRemovals, r.checkSpace} {
		if err := step(ctx); err != nil {
			return 0, err
		}
	}
	if err := r.write(ctx, d, images); err != nil {
		return 0, fmt.Errorf("restore %s: %w", r.From, err)
	}
	return r.frames, nil
}

func (r *restore) path(s Segment) string {
	if from, archived := r.FromFS.(*archive.Dir); archived {
		return from.SegmentPath(s.Base)
	}
	return r.FromFS.PathJoin(r.From, logName, s.Name)
}

func (o *RestoreOptions) setDefaults() {
	o.Position = cmp.Or(o.Position, math.MaxUint64)
	o.FS = eventlog.Unpacked(o.FS)
	o.FromFS = cmp.Or(o.FromFS, o.FS)
	if o.Build == nil {
		o.Build = datadir.BuildRaft
	}
	if o.SetTerm == nil {
		o.SetTerm = datadir.SetTerm
	}
	if o.Own == nil {
		o.Own = func(string) error { return nil }
	}
	if o.Announce == nil {
		o.Announce = func(Plan) {}
	}
	if o.Progress == nil {
		o.Progress = func(string, uint64, uint64) {}
	}
}

// write rewrites the events into a new log, builds the state from it, and writes the savepoint.
func (r *restore) write(ctx context.Context, d *datadir.Dir, images *snapshot.Images) error {
	if err := r.copyLog(ctx, images.LogDir()); err != nil {
		return err
	}
	folded, err := fsm.Fold(ctx, fsm.FoldOptions{
		FS: r.FS, LogDir: images.LogDir(), StateDir: images.StateDir(), Index: r.frames, Position: r.position,
		Progress: func(position uint64) { r.Progress("fold", position, r.position) },
	})
	if err != nil {
		return err
	}
	if err := snapshot.WriteSavepoint(r.FS, images.Dir(), r.frames, r.position); err != nil {
		return err
	}
	return errors.Join(d.SetLogID(r.id), d.RaiseMinVersion(folded.Version))
}
