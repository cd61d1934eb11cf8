package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/raftdisk"
	"cairn/cluster/storage"
	"cairn/cluster/wire"
	"cairn/internal/testutil/crashfs"
	"cairn/snapshot"
)

// errInjected is the only error for which a node of a model may exit.
var errInjected = errors.New("injected disk error")

// modelDisk is what outlives a process.
type modelDisk struct {
	files *crashfs.MemFS
	tail  uint64 // the index of the last command whose events the event log has kept
}

// modelProcess is one process of a real node, from its start until its death. Its disk can lose power at any write.
type modelProcess struct {
	run *modelRun
	id  string

	ctx    context.Context // done once the process has died
	cancel func()
	dying  sync.Once
	// onDeath, if not nil, is called at the moment of death.
	onDeath func()

	files   *crashfs.MemFS
	fs      vfs.FS       // files, with the fuse
	fuse    atomic.Int64 // the number of writes until the power fails; 0 = never
	kept    int          // the percentage of unsynced data that survives a power failure
	remains modelDisk    // valid once ctx is done

	wal     *storage.WAL
	stable  raft.StableStore
	snaps   *memSnapshots
	machine *memMachine

	requests chan raft.RPC
	service  atomic.Pointer[wire.Service] // nil until the node accepts calls
	node     atomic.Pointer[Node]         // nil until the node has started
}

// openModelProcess opens the stores on a disk. It returns nil after a violation.
func openModelProcess(r *modelRun, id string, disk modelDisk, kept int) *modelProcess {
	p := &modelProcess{run: r, id: id, files: disk.files, kept: kept, machine: newMachine(), snaps: newSnapshots(), requests: make(chan raft.RPC)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.machine.tail = disk.tail
	p.fs = errorfs.Wrap(p.files, errorfs.InjectorFunc(p.burnFuse))

	snapshotFile := raftdisk.File{FS: p.fs, Path: "/snapshot"}
	p.snaps.machine = p.machine
	p.snaps.save = func(s *storedSnapshot) error { return snapshotFile.Save(s) }
	err := errors.Join(p.files.MkdirAll("/wal", 0o700), snapshot.SyncDir(p.files, "/"), snapshotFile.Load(&p.snaps.newest))
	if err == nil {
		p.wal, p.stable, err = raftdisk.Open(p.fs, "/", 4<<10)
	}
	if err != nil {
		r.fail("%s cannot open its stores: %v", id, err)
		return nil
	}
	return p
}

func (p *modelProcess) burnFuse(op errorfs.Op) error {
	if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && p.fuse.Add(-1) == 0 {
		p.run.countIf(p.alive(), "crashes within a write")
		p.kill(p.kept)
	}
	return nil
}

// config returns the node's configuration, which still lacks the network.
func (p *modelProcess) config(voters int, book *addressBook) Config {
	logger := slog.New(slog.NewTextHandler(modelLog{p}, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return Config{
		Members:       Members{NodeID: p.id, Expect: voters, Logger: logger},
		CommitTimeout: 100 * time.Millisecond,
		StallTimeout:  time.Hour,
		CacheBytes:    1 << 10,
		Stores:        &Stores{Log: p.wal, Stable: p.stable, FS: p.fs, Dir: "/"},
		OnFatal:       p.exit,
		members: func(cfg *membership.Config, deps membership.Deps) (memberships, error) {
			return &fixedMembers{cfg: cfg, deps: deps, list: book}, nil
		},
	}
}

// serve runs the node until the process dies.
func (p *modelProcess) serve(cfg Config, sm StateMachine) {
	defer p.wal.Close()
	n, err := Start(context.Background(), cfg, sm, p.snaps)
	if err != nil {
		if p.alive() {
			p.run.fail("%s does not start: %v", p.id, err)
		}
		return
	}
	p.run.countIf(n.replayed != nil, "starts with a replay")
	p.node.Store(n)
	<-p.ctx.Done()
	_ = n.Close(p.ctx) // a dead process has no effect, whatever its goroutines still do
}

// exit ends the process after a fatal error.
func (p *modelProcess) exit(err error) {
	if p.alive() && !errors.Is(err, errInjected) {
		p.run.fail("%s exits: %v", p.id, err)
	}
	p.run.countIf(p.alive(), "exits after a disk error")
	p.kill(100)
	if n := p.node.Load(); n != nil {
		// Unlike those of a real process, its goroutines continue for a moment. Raft would panic if it could not store a term.
		n.raft.Shutdown()
		n.fatal.ended.Store(nil)
	}
}

func (p *modelProcess) alive() bool { return p.ctx.Err() == nil }

// kill ends the process, and keeps a percentage of the data that it has not synced.
func (p *modelProcess) kill(kept int) {
	p.dying.Do(func() {
		p.run.note("%s dies, and its disk keeps %d%% of the unsynced data", p.id, kept)
		if p.onDeath != nil {
			p.onDeath()
		}
		if kept > 0 {
			p.remains.tail, _ = p.machine.Applied()
		}
		p.remains.files = p.files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: kept, RNG: rand.New(rand.NewPCG(p.run.seed, 2))})
		p.cancel()
	})
}

// snapshotEnd returns the index of the newest stored snapshot, or 0.
func (p *modelProcess) snapshotEnd() uint64 { return p.snaps.current().Meta.Index }

// termAt returns the term of an entry in the log's files, or 0.
func (p *modelProcess) termAt(index uint64) uint64 {
	var e raft.Log
	if first, _ := p.wal.FirstIndex(); index < first || p.wal.GetLog(index, &e) != nil {
		return 0
	}
	return e.Term
}

// hasOnDisk reports whether the log or the snapshot has an entry. It does not rely on the node's own judgement.
func (p *modelProcess) hasOnDisk(index, term uint64) bool {
	return index <= p.snapshotEnd() || p.termAt(index) == term
}

// receive hands a request to the node. The response never comes if the process dies first.
func (p *modelProcess) receive(command any, stream []byte) <-chan raft.RPCResponse {
	response := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{Command: command, Reader: bytes.NewReader(stream), RespChan: response}
	go func() {
		select {
		case p.requests <- rpc:
		case <-p.ctx.Done():
		}
	}()
	return response
}

// modelLog adds a node's warnings to the trace.
type modelLog struct{ p *modelProcess }

func (l modelLog) Write(line []byte) (int, error) {
	_, message, _ := bytes.Cut(bytes.TrimSpace(line), []byte("msg="))
	if l.p.alive() {
		l.p.run.note("    %s logs %s", l.p.id, string(message))
	}
	// A panic would end the test without its trace, so end the goroutine that is about to panic.
	if bytes.Contains(message, []byte("failed to get log")) && bytes.Contains(debug.Stack(), []byte("processLogs")) {
		if l.p.alive() {
			l.p.run.fail("%s cannot read a committed entry: %s", l.p.id, message)
		}
		runtime.Goexit()
	}
	return len(line), nil
}

// modelEndpoint is the wire.Transport of a process that only receives requests.
type modelEndpoint struct {
	raft.Transport // nil, because the process sends no Raft requests
	raft.WithPreVote
	p *modelProcess
}

func (e modelEndpoint) Consumer() <-chan raft.RPC                                { return e.p.requests }
func (e modelEndpoint) LocalAddr() raft.ServerAddress                            { return raft.ServerAddress(e.p.id) }
func (modelEndpoint) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte { return []byte(addr) }
func (modelEndpoint) DecodePeer(b []byte) raft.ServerAddress                     { return raft.ServerAddress(b) }
func (modelEndpoint) SetHeartbeatHandler(func(raft.RPC))                         {}
func (modelEndpoint) Close() error                                               { return nil }

// modelNetwork is the wire.Network of a process.
type modelNetwork struct {
	p         *modelProcess
	transport wire.Transport
	call      func(ctx context.Context, to, name string, body []byte) ([]byte, error) // if nil, all calls fail
}

func (n modelNetwork) Transport() wire.Transport { return n.transport }
func (n modelNetwork) Serve(s wire.Service)      { n.p.service.Store(&s) }
func (modelNetwork) Close() error                { return nil }

func (n modelNetwork) Call(ctx context.Context, to, name string, body []byte) ([]byte, error) {
	if n.call == nil {
		return nil, io.EOF
	}
	return n.call(ctx, to, name, body)
}

// cloneRequest returns a request that shares no entry with the original, as if it had crossed the network.
func cloneRequest(request *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	clone := *request
	clone.Entries = nil
	for _, e := range request.Entries {
		clone.Entries = append(clone.Entries, new(*e))
	}
	return &clone
}
