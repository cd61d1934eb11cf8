package sim

import (
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"cairn/cluster"
	"cairn/cluster/raftdisk"
	"cairn/cluster/storage"
)

// walSegment is the size of a file of Raft's log. It is small so that a new file begins often.
const walSegment = 32 << 10

// disk is the file system of one run of a node. It has everything that the node stores, so that one
// copy is the state of the whole node at one point in time.
//
// Its syncs take time only where no other goroutine can wait for a mutex meanwhile, because that
// would stop the clock of the bubble: in writes of Raft's log, term and vote, and in syncs of the
// event log's segments.
type disk struct {
	vfs.FS
	delay func()       // blocks for the duration of a sync
	fuse  atomic.Int64 // number of changes until burn is called; 0 = never
	burn  func()
	apply func()        // blocks for the duration of a write to a segment; may be nil
	free  *atomic.Int64 // the bytes that it reports as available; may be nil

	wal          atomic.Pointer[storage.WAL] // Raft's log, once it is open
	beforeStore  func([]*raft.Log)           // is called before each write to that log
	beforeDelete func(first, last uint64)    // is called before entries are deleted from it
}

func newDisk(fs vfs.FS, delay, burn func()) *disk {
	d := &disk{delay: delay, burn: burn, beforeStore: func([]*raft.Log) {}, beforeDelete: func(_, _ uint64) {}}
	d.FS = errorfs.Wrap(fs, errorfs.InjectorFunc(d.before))
	return d
}

// Unwrap returns the file system below.
func (d *disk) Unwrap() vfs.FS { return d.FS }

// diskReserve is small, because a node fills a quarter of it with files.
const diskReserve = 256 << 10

// plentyOfSpace is the free space of a disk without a fault.
const plentyOfSpace = 1 << 40

// GetDiskUsage reports the free space that a fault has chosen. The total only determines the node's reserve.
func (d *disk) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	if d.free == nil {
		return d.FS.GetDiskUsage(path)
	}
	return vfs.DiskUsage{AvailBytes: uint64(d.free.Load()), TotalBytes: 4 * diskReserve}, nil
}

// before is called before each operation. No operation fails.
func (d *disk) before(op errorfs.Op) error {
	if op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
		return nil
	}
	if d.fuse.Load() > 0 && d.fuse.Add(-1) == 0 {
		d.burn()
	}
	if op.Kind == errorfs.OpFileSyncData && strings.HasSuffix(op.Path, ".seg") {
		d.delay()
	}
	if op.Kind == errorfs.OpFileWriteAt && strings.HasSuffix(op.Path, ".seg") && d.apply != nil {
		d.apply()
	}
	return nil
}

// raftStores are the stores of Raft on a disk, as node.Stores.
type raftStores struct{ *disk }

// Build creates the empty stores in a new data directory.
func (s raftStores) Build(dir string) error {
	_, release, err := s.Open(dir)
	if err != nil {
		return err
	}
	return release()
}

// Open opens Raft's stores.
func (s raftStores) Open(dir string) (*cluster.Stores, func() error, error) {
	d := s.disk
	wal, stable, err := raftdisk.Open(d.FS, d.PathJoin(dir, "raft"), walSegment)
	if err != nil {
		return nil, nil, err
	}
	d.wal.Store(wal)
	stores := &cluster.Stores{
		Log: &slowLog{wal, d}, Stable: slowStable{stable, d}, Probe: d.delay,
		Promise: cluster.PromiseFile{FS: d.FS, Path: d.PathJoin(dir, "raft", "pledge.json")},
	}
	stores.FS, stores.Dir = d.FS, d.PathJoin(dir, "raft")
	return stores, wal.Close, nil
}

// slowLog is Raft's log with syncs that take time.
type slowLog struct {
	*storage.WAL
	disk *disk
}

func (l *slowLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l *slowLog) StoreLogs(entries []*raft.Log) error {
	l.disk.delay()
	l.disk.beforeStore(entries)
	return l.WAL.StoreLogs(entries)
}

func (l *slowLog) DeleteRange(first, last uint64) error {
	l.disk.beforeDelete(first, last)
	return l.WAL.DeleteRange(first, last)
}

// slowStable is the store of Raft's term and vote with syncs that take time.
type slowStable struct {
	raft.StableStore
	disk *disk
}

func (s slowStable) Set(key, value []byte) error {
	s.disk.delay()
	return s.StableStore.Set(key, value)
}

func (s slowStable) SetUint64(key []byte, value uint64) error {
	s.disk.delay()
	return s.StableStore.SetUint64(key, value)
}
