// Package node assembles and runs one node of a cluster. It opens the data directory, starts the state machine, Raft,
// the background tasks and the HTTP server in that order, and stops them in reverse.
//
// There is no global state, so one process can run several nodes. After Options.OnFatal is called, the caller must stop
// the node or exit the process.
//
// Package server supplies real files and listeners, and package sim in-memory ones. Start and Stop are each called
// once. In between, the results of Cluster and Machine are safe for concurrent use.
package node

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"cairn/cluster"
	"cairn/feature/archive"
	"cairn/feature/archive/archiver"
	"cairn/feature/integrity"
	"cairn/feature/process/waker"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/feature/task"
	"cairn/feature/work"
	"cairn/fsm"
	"cairn/httpapi"
	"cairn/internal/nodeid"
	"cairn/internal/space"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// Timeouts for the steps of a clean shutdown. A service manager's stop timeout must exceed their sum.
const (
	drainTime = 3 * time.Second // for finishing in-flight requests
	leaveTime = 5 * time.Second // for transferring leadership and leaving the gossip
)

// DefaultWipeDeadline is the value of Options.WipeDeadline unless an operator sets another.
const DefaultWipeDeadline = removal.DefaultWipeDeadline

// Options configures a node.
type Options struct {
	Dir string // the data directory; it is created if it is missing
	FS  vfs.FS // file system that contains Dir; nil = the operating system's
	ID  string // node ID; "" = the one stored in Dir, or a new one

	Version        string        // release version of this binary
	SavepointBytes int64         // bytes of in-memory changes that trigger a savepoint; 0 = 40 MiB
	CacheBytes     int64         // size of the index's block cache; 0 = 128 MiB
	StreamCache    int64         // size of the stream cache in bytes; 0 or less = off
	DiskReserve    int64         // disk bytes that appends must leave free; 0 = only enough to start
	ScrubRate      int64         // bytes of sealed segments checked for corruption per second; 0 = 2 MiB, < 0 = off
	Archive        string        // location of the continuous backup: a directory or s3://BUCKET/PREFIX; "" = none
	ArchiveEvery   time.Duration // interval between uploads to the archive; 0 = 10 s
	KeepDeleted    time.Duration // how long a restore can undo a deletion; only with Archive
	WipeDeadline   time.Duration // see removal.EraserOptions
	Witnesses      string        // a C2SP witness policy: servers that also sign tree heads; "" = none

	// API holds the user-configurable options of the HTTP server. Start fills in the rest. API.Auth enables
	// authentication for the whole cluster permanently, even if nodes are later started without it.
	API httpapi.Options
	// ClientCA is a PEM file that may contain the CA of API.TLS's certificate. Only its expiry is used, and it need not exist.
	ClientCA string
	// Cluster has addresses, sizes and times. Start sets NodeID, Version, StableDB, WAL, Stores,
	// Logger, OnFatal and Registerer.
	Cluster cluster.Config
	// Stores overrides Raft's storage. If nil, raft-boltdb and raft-wal are used in Dir, which requires the operating
	// system's file system.
	Stores Stores

	Listener net.Listener // accepts client connections and is closed by Stop; nil disables HTTP
	Logger   *slog.Logger // required
	// OnFatal is called when the node must not continue, by any goroutine and perhaps more than
	// once. It must not wait for the node. Required.
	OnFatal func(error)
	// DroppedLogLines, if not nil, returns the number of lines that Logger could not write.
	DroppedLogLines func() uint64

	ArchiveStore  archive.Store    // overrides the storage backend for Archive in tests
	InterceptTask func(*task.Task) // changes background tasks in tests
}

// DivergedError is passed to OnFatal when the node's events or read models differ from those of a majority of voters.
type DivergedError = integrity.DivergedError

// ArchiveSettingError is returned by Start if the archive's bucket name or endpoint is invalid.
type ArchiveSettingError = archive.SettingError

// Node is a running node. Its fields are listed roughly in startup order.
type Node struct {
	options  *Options
	registry *prometheus.Registry // a private registry, because one process may run several nodes

	disk          *space.Disk
	dir           *datadir.Dir
	store         *snapshot.Store
	machine       *fsm.Machine
	catchUp       *catchUp
	scrubber      *integrity.Scrubber
	leases        *work.LeaseQueue
	comparer      *integrity.Comparer
	eraser        *removal.Eraser
	packer        *packer
	scheduler     *work.Scheduler
	release       func() error // closes Options.Stores
	heads         *integrity.Heads
	archiver      *archiver.Archiver                // nil without an archive
	archiving     atomic.Pointer[archiver.Archiver] // the archiver field, published for OnFatal
	unarchived    *archiver.UnarchivedError         // set by Stop if the archive may lack events
	cluster       *cluster.Node
	started       atomic.Pointer[cluster.Node]   // the cluster field, published for goroutines that start before it is set
	server        *httpapi.Server                // nil without HTTP
	answers       atomic.Pointer[httpapi.Server] // the server field, published for the handlers of peer requests
	serving       sync.WaitGroup                 // the goroutine that accepts connections
	tasks         *task.Runner
	tidying       *task.Loop             // runs tidy, the periodic housekeeping
	accessMessage string                 // the last message from logAccess; used only by tidy
	warned        sync.Once              // runs logWarnings once
	peerClient    *task.PeerClient       // sends HTTP requests to other nodes
	background    []interface{ Close() } // background tasks, in startup order

	addresses map[string]string // the peers in offline.AddressFile; used only by tidy
	repair    repair
	repairs   int // number of successful repairs during this start
}

// Start starts a node. It does not wait for other nodes. ctx limits only the start. If there is an
// error, everything that was opened is closed again.
func Start(ctx context.Context, o Options) (*Node, error) {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Stores == nil {
		o.Stores = files{rejoins: len(datadir.EarlierLogDirs(o.FS, o.Dir)) > 0}
	}

	disk := space.Open(space.Options{FS: o.FS, Dir: o.Dir, Reserve: o.DiskReserve, Logger: o.Logger})
	o.FS = eventlog.Unpacked(disk.FS())
	defer context.AfterFunc(ctx, disk.StopWaiting)()

	n := &Node{disk: disk, options: &o, registry: prometheus.NewRegistry(), release: func() error { return nil }}
	n.tasks = task.NewRunner(o.Logger)
	n.tasks.Intercept = o.InterceptTask
	onFatal := o.OnFatal
	o.OnFatal = func(err error) {
		err = n.repair.noteDamage(err)
		diverged, _ := errors.AsType[*DivergedError](err)
		if errors.As(err, new(*RestartError)) || diverged != nil && diverged.Diverged {
			n.archiving.Load().NoteRestart()
		}
		onFatal(err)
	}
	n.repair.node = n

	if err := n.start(ctx); err != nil {
		n.repair.report.releaseClientPort()
		// Log cleanup errors only at debug level, because they result from the startup error.
		if also := n.Stop(); also != nil {
			o.Logger.Debug("cleanup after a failed start", "error", also)
		}
		return nil, err
	}
	return n, nil
}

func (n *Node) start(ctx context.Context) error {
	if err := n.repairMetadata(); err != nil {
		return n.repair.afterFailure(ctx, err)
	}
	if err := n.repair.beforeOpen(ctx); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{n.openData, n.openMachine, n.startCluster, n.startHTTP} {
		if err := step(ctx); err != nil {
			return n.repair.afterFailure(ctx, err)
		}
	}
	return nil
}

// openData locks the data directory before anything in it is read.
func (n *Node) openData(context.Context) (err error) {
	o := n.options
	n.warnNoRoom(datadir.ReleaseEarlierSpace(o.FS, o.Dir))
	if n.disk.IsExhausted() {
		n.warnNoRoom(datadir.ReleasePreallocatedSpace(o.FS, o.Dir))
	}
	n.dir, err = datadir.Open(o.FS, o.Dir, datadir.Options{ID: o.ID, Version: fsm.SupportedVersion, Build: o.Stores.Build})
	if err != nil {
		return err
	}
	n.disk.Watch()
	n.dir.RepairNotes(n.repaired)
	return nil
}

func (n *Node) openMachine(context.Context) error {
	o := n.options
	// Complete or roll back an interrupted snapshot install before anything else reads the files.
	images, err := snapshot.OpenImages(o.FS, n.dir.Log(), n.dir.Snapshots())
	if err != nil {
		return err
	}
	n.store, err = snapshot.NewStore(snapshot.StoreOptions{
		FS:            o.FS,
		Dir:           n.dir.Snapshots(),
		Images:        images,
		VerifySegment: n.verifySegment,
		VerifyActive:  n.verifyActive,
		Accept:        n.acceptManifest,
		CheckStaged:   n.checkStaged,
		Suspect:       func(name string) error { return n.machine.Storage().VerifySegment(o.FS, name) },
		Sealed:        func() []snapshot.Segment { return n.machine.Storage().DurableSegments() },
		Damaged:       n.damagedRecentSegments,
		Earlier:       n.earlierLogs,
		MayReuse:      n.mayReuse,
		MakeRoom:      n.makeRoom,
		Merge:         n.mergeSealed,
		Fold:          n.foldAhead,
		OnError:       o.OnFatal,
		Logger:        o.Logger,
	})
	if err != nil {
		return err
	}

	// Open the event log and the state as of the last savepoint. cluster.Start later truncates the log to that point.
	// The data directory records its log ID (OnBirth) and rejects a different one.
	n.machine, err = fsm.Open(fsm.Options{
		FS:               o.FS,
		Images:           images,
		SavepointBytes:   o.SavepointBytes,
		CacheBytes:       o.CacheBytes,
		StreamCacheBytes: o.StreamCache,
		Logger:           o.Logger,
		OnFatal:          o.OnFatal,
		Room:             n.disk.Room,
		OpenFiles:        tables(openFiles()),
		OpenSegments:     segments(openFiles()),
		OnBirth:          n.adoptLog,
		RaiseVersion:     n.dir.RaiseMinVersion,
	})
	if err != nil {
		return err
	}
	if n.heads, err = integrity.NewHeads(n.machine, n.dir, n.dir.Server(), o.Witnesses, o.Logger); err != nil {
		return err
	}

	_, position := n.machine.Durable()
	if position == 0 && n.disk.Room().Full { // the node would reject the leader's snapshot
		n.makeRoom(0)
	}
	o.Logger.Info("cairn-node", "version", o.Version, "id", n.ID(), "server", n.dir.Server(),
		"data", o.Dir, "log", n.machine.LogID(), "position", position)
	return nil
}

// startCluster replays the entries after the last savepoint, starts Raft, and then starts the background tasks.
func (n *Node) startCluster(ctx context.Context) (err error) {
	o := n.options
	c := o.Cluster
	c.NodeID = n.dir.Server()
	c.Version = o.Version
	c.Logger = o.Logger
	c.OnFatal = o.OnFatal
	c.Registerer = n.registry
	c.Memory = n.dir
	c.Room = n.disk.Room
	c.ReleaseSpace = n.disk.Release
	c.AwaitSpace = n.disk.Await
	if c.Run, err = n.dir.Begin(); err != nil {
		return err
	}

	given, release, err := o.Stores.Open(n.dir.Path())
	if err != nil {
		return err
	}
	if given != nil {
		c.Stores, n.release = given, release
	} else {
		c.StableDB, c.WAL = n.dir.StableDB(), n.dir.WAL()
	}

	n.catchUp = newCatchUp(n.store, n.peers, n.dialPeer, o.Logger)
	n.background = append(n.background, n.catchUp) // must stop before the state machine, whose files it uses
	c.Preparer = n.catchUp
	c.DamagedSince = newRecentDamage(n.machine.Storage(), o.FS).since
	c.Requests = http.HandlerFunc(n.answerPeer)
	dispatcher := work.NewDispatcher(n.machine, n.dir.Server())
	saves := removal.NewSnapshotRequests(n.store)
	c.Calls = map[string]func(context.Context, []byte) ([]byte, error){
		integrity.CallTree: n.heads.Serve, work.CallDispatch: dispatcher.Serve, removal.CallSnapshot: saves.Serve,
	}
	c.JustRestored = n.justRestored
	c.CertificateExpires = n.certificateExpires
	c.FailingTasks = n.tasks.Failures
	c.Rivals = n.recoveredPeers

	if o.Archive != "" {
		n.archiver, err = archiver.New(archiver.Options{
			Place: o.Archive, Every: o.ArchiveEvery, Store: o.ArchiveStore,
			Machine: n.machine, Snapshots: n.store, Dir: n.dir, Logger: o.Logger, Head: n.heads.Head, OnRestorable: n.noteBackup,
		})
		if err != nil {
			return err
		}
		n.archiving.Store(n.archiver)
		c.Archive = n.archiver.Tell
		c.MayAppend = n.archiver.MayAppend
		c.MayBootstrap = n.archiver.MayBootstrap
	}

	if n.cluster, err = cluster.Start(ctx, c, watchedMachine{n.machine, n.restartIfWALIsLost}, snapshots{n.store}); err != nil {
		return err
	}
	n.started.Store(n.cluster)
	dispatcher.Connect(n.cluster)
	n.heads.Connect(n.cluster)
	if n.archiver != nil {
		n.archiver.Start(n.tasks, n.cluster)
		n.background = append(n.background, n.archiver)
	}

	n.background = append(n.background, n.tasks.Start(task.Task{Name: "compaction", Step: n.cluster.ResumeCompaction, Every: time.Second}))
	n.tidying = n.tasks.Start(task.Task{Name: "housekeeping", Step: n.tidy, Every: time.Second})
	n.comparer = integrity.StartComparer(n.tasks, n.heads, o.OnFatal)
	n.scrubber = integrity.StartScrubber(integrity.ScrubberOptions{
		Machine:  n.machine,
		FS:       o.FS,
		Dir:      o.FS.PathJoin(n.dir.Log(), "repair.tmp"),
		Peers:    n.peers,
		Dial:     n.dialPeer,
		Changed:  n.comparer.Changed,
		Busy:     n.busy,
		Tasks:    n.tasks,
		Logger:   o.Logger,
		Rate:     o.ScrubRate,
		State:    n.scrubState,
		Merge:    func(ctx context.Context, path string) error { return n.mergeSealed(ctx, path, n.dir.LogID()) },
		Archived: n.archiver.ReadSegment,
	})
	n.scrubber.CountRepairs(n.repairs + n.cluster.CorrectedFiles())

	n.peerClient = task.NewPeerClient(n.cluster.DialPeer)
	erasing := removal.EraserOptions{
		Machine:          n.machine,
		Cluster:          n.cluster,
		Snapshots:        n.store,
		Dir:              n.dir,
		SnapshotRequests: saves,
		WipeDeadline:     o.WipeDeadline,
		Server:           n.dir.Server(),
		Peers:            n.peerClient,
		Tasks:            n.tasks,
		Logger:           o.Logger,
	}
	if n.archiver != nil {
		erasing.Archive = n.archiver
		erasing.KeepDeleted = o.KeepDeleted
	}
	n.eraser = removal.StartEraser(erasing)
	n.background = append(n.background, n.tasks.Start(task.Task{Name: "moved-aside", Step: newOldData(n).step, Every: task.Grace}))
	n.background = append(n.background,
		n.tasks.Start(task.Task{Name: "build", Step: n.reportPausedBuilds, Every: time.Second}),
		n.tasks.Start(task.Task{
			Name: "old-rows", Step: (&rowReclaimer{node: n}).step, Every: time.Second, MaxBackoff: 10 * time.Second,
			StallAfter: 15 * time.Minute, // a compaction waits up to ten minutes for old views, and then names them itself
		}))

	n.leases = work.StartLeaseQueue(n.tasks, n.machine, n.cluster, dispatcher, n.dir.Server())
	n.packer = startPacker(n.tasks, &packer{machine: n.machine, cluster: n.cluster, room: n.disk.Room, hurry: n.eraser.IsOverdue, logger: o.Logger})
	n.scheduler = work.StartScheduler(n.tasks, n.machine, n.cluster, n.dir.Server(), o.Logger)
	expirer := removal.StartExpirer(n.tasks, n.machine, n.cluster, n.dir.Server(), o.Logger)
	activator := rows.StartActivator(n.tasks, n.machine, n.cluster, n.dir.Server(), n.peerClient, o.Logger)
	n.background = append(n.background,
		n.tidying, n.comparer, n.scrubber, n.peerClient, n.eraser, n.leases, n.packer, n.scheduler, expirer, activator)
	return nil
}

// startHTTP registers the metrics and starts the HTTP server. It runs last, because requests depend on all other
// components.
func (n *Node) startHTTP(context.Context) error {
	n.register()
	if n.options.Listener == nil {
		return nil
	}
	server, err := n.newServer()
	if err != nil {
		return err
	}
	n.server = server
	n.repair.report.releaseClientPort()
	n.background = append(n.background, waker.Start(n.tasks, server.Workflows, n.cluster, n.options.API.Auth))
	n.answers.Store(server)
	n.serving.Go(func() {
		if err := server.Serve(n.options.Listener); err != nil {
			n.options.OnFatal(err)
		}
	})
	return nil
}

// ID returns the node's id.
func (n *Node) ID() string { return nodeid.Of(n.dir.Server()) }

// Server returns this node's Raft server ID, which changes if its disk is replaced.
func (n *Node) Server() string { return n.dir.Server() }

// Cluster returns the part of the node that proposes appends, and makes reads linearizable.
func (n *Node) Cluster() *cluster.Node { return n.cluster }

// Machine returns the state machine, from which everything is read.
func (n *Node) Machine() *fsm.Machine { return n.machine }

// Parts exposes the components of a running node to white-box tests.
type Parts struct {
	Dir       *datadir.Dir
	Snapshots *snapshot.Store
	Server    *httpapi.Server // nil without HTTP
	Leases    *work.LeaseQueue
	Eraser    *removal.Eraser
	Heads     *integrity.Heads
	Packer    *task.Loop
	Archiver  *archiver.Archiver // nil without an archive
}

// Parts returns the node's parts.
func (n *Node) Parts() Parts {
	return Parts{
		Dir: n.dir, Snapshots: n.store, Server: n.server, Leases: n.leases, Eraser: n.eraser,
		Heads: n.heads, Packer: n.packer.Loop, Archiver: n.archiver,
	}
}

// Metrics returns the metrics of all parts.
func (n *Node) Metrics() prometheus.Gatherer { return n.registry }

// Drain makes /readyz fail while the node keeps serving, so that load balancers move traffic away before Stop closes
// the port.
func (n *Node) Drain() {
	if n.server != nil {
		n.server.Drain()
	}
}

// Stop stops the parts in reverse order. After an error it continues with the next part.
func (n *Node) Stop() error {
	var errs []error
	n.disk.StopWaiting() // fail writes that are waiting for disk space, so that they cannot block shutdown
	defer n.disk.Close()
	// Stop HTTP first, so that in-flight requests can finish while the node is still in the cluster. Slow clients are
	// disconnected after drainTime.
	if n.server != nil {
		drain, cancel := context.WithTimeout(context.Background(), drainTime)
		defer cancel()
		if err := n.server.Shutdown(drain); err != nil {
			n.options.Logger.Warn("requests were cut off", "error", err)
		}
		n.serving.Wait()
	} else if n.options.Listener != nil {
		errs = append(errs, n.options.Listener.Close())
	}
	for _, part := range slices.Backward(n.background) {
		part.Close()
	}
	// Raft cannot stop while a command is being applied, and on a lagging node that may involve building a projection
	// for hours. End interrupts it.
	if n.machine != nil {
		n.machine.End()
	}
	// Close transfers leadership, so that the other nodes need not wait for an election timeout.
	if n.cluster != nil {
		leave, cancel := context.WithTimeout(context.Background(), leaveTime)
		defer cancel()
		errs = append(errs, n.cluster.Close(leave))
	}
	n.unarchived = n.archiver.Finish()
	errs = append(errs, n.archiver.NoteStop(n.dir), n.release())
	// Raft has stopped, so the final savepoint covers everything and the next start needs no replay.
	if n.machine != nil {
		errs = append(errs, n.machine.Close())
	}
	if n.dir != nil {
		errs = append(errs, n.dir.Close())
	}
	return errors.Join(errs...)
}

// Unarchived returns an *archiver.UnarchivedError if the archive may lack events of the node after Stop, otherwise nil.
func (n *Node) Unarchived() error {
	if n.unarchived == nil {
		return nil
	}
	return n.unarchived
}
