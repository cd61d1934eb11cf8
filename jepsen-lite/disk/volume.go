//go:build linux

package disk

import (
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// volume is the file system without its mount. Names are in memory. The bytes of a file are in its
// object, a file of the backing directory that is named after the node's id. So renames and unlinks
// don't touch the object, and can be undone.
//
// A directory operation is visible at once, but stays in the pending list of its directory until it is committed, for
// example by an fsync of that directory. Until then, a simulated power loss can undo it.
type volume struct {
	fuse.RawFileSystem // refuses all operations that volume does not have
	backing            string
	server             *fuse.Server
	faults             *faults

	// Directory operations and power losses hold mu.Lock. Reads and writes hold mu.RLock and the file's own lock.
	mu      sync.RWMutex
	root    *node
	nodes   map[uint64]*node   // nodes referenced by the kernel, a name, a handle or an undo record
	last    uint64             // highest node ID
	seq     uint64             // number of the latest directory operation
	lists   map[uint64][]entry // open directories
	listing uint64
}

// node is a file or directory. volume.mu guards its fields unless noted otherwise.
type node struct {
	id      uint64
	mode    uint32
	lookups atomic.Int64 // references of the kernel; decreases only under Lock
	links   int          // names that are visible
	undo    int          // names that it gets back if unsynced steps are undone
	handles int          // open files
	gone    bool         // its content was freed; only handles and references of the kernel are left
	torn    atomic.Bool  // a write was torn since the last open; newer kernels cache all of a failed write
	revived uint64       // removals of this directory that power losses undid

	// One of its names.
	parent *node
	name   string

	*file // nil for a directory

	entries map[string]*node // of a directory
	pending []*op            // of a directory, not synced, oldest first
	changed time.Time        // of a directory
}

func (n *node) dir() bool { return n.file == nil }

// path returns the path relative to the mount, for globs and messages.
func (n *node) path() string {
	if n.parent == nil {
		return n.name
	}
	return filepath.Join(n.parent.path(), n.name)
}

func newVolume(backing string) *volume {
	v := &volume{
		RawFileSystem: fuse.NewDefaultRawFileSystem(),
		backing:       backing,
		faults:        newFaults(),
		nodes:         map[uint64]*node{},
		lists:         map[uint64][]entry{},
	}
	v.root = v.newDirLocked(unix.S_IFDIR | 0o755)
	v.root.links = 1
	return v
}

func (v *volume) newDirLocked(mode uint32) *node {
	v.last++
	n := &node{id: v.last, mode: mode, entries: map[string]*node{}, changed: time.Now()}
	v.nodes[n.id] = n
	return n
}

// newFileLocked creates the node of a file. Its object must exist before the node is used.
func (v *volume) newFileLocked(mode uint32) *node {
	v.last++
	n := &node{id: v.last, mode: mode, file: newFile(v.object(v.last))}
	v.nodes[n.id] = n
	return n
}

func (v *volume) object(id uint64) string {
	return filepath.Join(v.backing, objectsName, strconv.FormatUint(id, 10))
}

// dropLocked frees a node if nothing refers to it any more and no undo can bring it back.
func (v *volume) dropLocked(n *node) {
	if n.links == 0 && n.undo == 0 && n.handles == 0 {
		v.vanishLocked(n)
	}
}

// vanishLocked frees the content of a node. It deletes the node once no handle and no reference of
// the kernel is left.
func (v *volume) vanishLocked(n *node) {
	if !n.gone {
		n.gone = true
		if n.dir() {
			v.commitLocked(n, v.seq)
		} else {
			n.discard()
		}
	}
	if n.handles == 0 && n.lookups.Load() == 0 {
		delete(v.nodes, n.id)
	}
}

// op is a directory operation, which is kept or reverted atomically.
type op struct {
	seq     uint64
	changes []change
	done    bool
}

// change records a name's target before and after an operation. Nil means that the name does not exist.
type change struct {
	dir           *node
	name          string
	before, after *node
}

// applyLocked makes the changes visible and records how to undo them.
func (v *volume) applyLocked(changes ...change) {
	v.seq++
	o := &op{seq: v.seq, changes: changes}
	now := time.Now()
	for i, c := range changes {
		c.dir.set(c.name, c.before, c.after)
		if c.before != nil {
			c.before.undo++
		}
		c.dir.changed = now
		if i == 0 || changes[i-1].dir != c.dir {
			c.dir.pending = append(c.dir.pending, o)
		}
	}
}

// set makes a name refer to after instead of before.
func (n *node) set(name string, before, after *node) {
	if before != nil {
		before.links--
	}
	if after == nil {
		delete(n.entries, name)
		return
	}
	n.entries[name] = after
	after.links++
	after.parent, after.name = n, name
}

// commitLocked makes the names of dir durable up to operation seq. If one of these steps also
// changed another directory, that directory becomes durable up to the same step.
func (v *volume) commitLocked(dir *node, seq uint64) {
	for len(dir.pending) > 0 && dir.pending[0].seq <= seq {
		o := dir.pending[0]
		dir.pending = dir.pending[1:]
		if o.done {
			continue
		}
		o.done = true
		for _, c := range o.changes {
			if c.dir != dir {
				v.commitLocked(c.dir, o.seq)
			}
			if c.before != nil {
				c.before.undo--
				v.dropLocked(c.before)
			}
		}
	}
}

// undoLocked undoes an operation. All later operations on the same names must have been undone
// already.
func (v *volume) undoLocked(o *op) {
	for i := len(o.changes) - 1; i >= 0; i-- {
		c := o.changes[i]
		c.dir.set(c.name, c.after, c.before)
		if c.before != nil {
			c.before.undo--
		}
	}
	o.done = true
}

// makeObject creates the empty object of a new file.
func (n *node) makeObject() error {
	f, err := os.OpenFile(n.object, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	n.f = f
	return nil
}
