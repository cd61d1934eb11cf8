package sim

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/types"

	"cairn/cluster"
	"cairn/cluster/storage"
	"cairn/jepsen-lite/final"
	"cairn/snapshot"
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
}

func newDisk(fs vfs.FS, delay, burn func()) *disk {
	d := &disk{delay: delay, burn: burn}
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

// Open opens Raft's log, which is raft-wal over this file system, and the small files that replace
// the two bbolt databases.
func (s raftStores) Open(dir string) (*cluster.Stores, func() error, error) {
	d := s.disk
	stable := &stableFile{file: file{d.FS, d.PathJoin(dir, "raft", "stable.db")}, delay: d.delay, values: map[string][]byte{}}
	if err := stable.load(&stable.values); err != nil {
		return nil, nil, err
	}
	if err := stable.save(stable.values); err != nil {
		return nil, nil, err
	}
	folder := d.PathJoin(dir, "raft", "wal")
	meta := &metaFile{file{d.FS, d.PathJoin(folder, "wal-meta.db")}}
	wal, err := storage.OpenWAL(folder, walFS{d.FS}, meta, walSegment, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, nil, fmt.Errorf("open Raft's log: %w", err)
	}
	stores := &cluster.Stores{
		Log: &slowLog{wal, d}, Stable: stable, Probe: d.delay,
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
	return l.WAL.StoreLogs(entries)
}

// file is a value in a file. Saving replaces the file durably.
type file struct {
	fs   vfs.FS
	path string
}

// load reads the value. Without a file it leaves the value unchanged.
func (f file) load(value any) error {
	b, err := final.ReadFile(f.fs, f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(b, value)
}

// save returns when the value is durable.
func (f file) save(value any) error {
	b, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return snapshot.ReplaceFile(f.fs, f.path, b)
}

// stableFile is a raft.StableStore in one file.
type stableFile struct {
	file
	delay  func() // blocks for the duration of a sync
	mu     sync.Mutex
	values map[string][]byte // under mu
}

func (s *stableFile) Set(key, value []byte) error {
	s.delay()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values[string(key)] = value
	return s.save(s.values)
}

func (s *stableFile) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	value, ok := s.values[string(key)]
	if !ok {
		return nil, errors.New("not found") // Raft compares with this text
	}
	return value, nil
}

func (s *stableFile) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (s *stableFile) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}

// metaFile is raft-wal's list of segments in one file.
type metaFile struct{ file }

func (m *metaFile) Load(string) (types.PersistentState, error) {
	var state types.PersistentState
	return state, m.load(&state)
}

func (m *metaFile) CommitState(state types.PersistentState) error { return m.save(state) }

func (m *metaFile) Close() error { return nil }

// GetStable is not used, because the stable store is another file.
func (m *metaFile) GetStable([]byte) ([]byte, error) { return nil, errors.ErrUnsupported }

// SetStable is not used either.
func (m *metaFile) SetStable(_, _ []byte) error { return errors.ErrUnsupported }

// walFS gives raft-wal this file system with the guarantees that it expects: a new file has its
// full length, and its first sync also syncs the directory.
type walFS struct{ fs vfs.FS }

func (w walFS) ListDir(dir string) ([]string, error) { return w.fs.List(dir) }

func (w walFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	path := w.fs.PathJoin(dir, name)
	if _, err := w.fs.Stat(path); err == nil {
		return nil, fmt.Errorf("create %s: %w", path, fs.ErrExist)
	}
	f, err := w.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	if _, err := f.WriteAt(make([]byte, size), 0); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &newWALFile{File: f, fs: w.fs, dir: dir}, nil
}

func (w walFS) Delete(dir, name string) error {
	if err := w.fs.Remove(w.fs.PathJoin(dir, name)); err != nil {
		return err
	}
	return snapshot.SyncDir(w.fs, dir)
}

func (w walFS) OpenReader(dir, name string) (types.ReadableFile, error) {
	return w.fs.Open(w.fs.PathJoin(dir, name))
}

func (w walFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	path := w.fs.PathJoin(dir, name)
	if _, err := w.fs.Stat(path); err != nil {
		return nil, err
	}
	return w.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
}

type newWALFile struct {
	vfs.File
	fs   vfs.FS
	dir  string
	once sync.Once
}

func (f *newWALFile) Sync() error {
	err := f.File.Sync()
	f.once.Do(func() { err = errors.Join(err, snapshot.SyncDir(f.fs, f.dir)) })
	return err
}
