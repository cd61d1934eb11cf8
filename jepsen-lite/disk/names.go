//go:build linux

package disk

import (
	"maps"
	"slices"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// The kernel must not cache names or attributes, because a power loss can undo them. Each request
// is answered from memory, which is cheap.

// dirLocked returns the directory with an id.
func (v *volume) dirLocked(id uint64) (*node, fuse.Status) {
	n := v.nodes[id]
	switch {
	case n == nil || n.gone:
		return nil, fuse.Status(unix.ESTALE)
	case !n.dir():
		return nil, fuse.ENOTDIR
	}
	return n, fuse.OK
}

// entryLocked fills in a lookup response and counts the kernel's new reference to n.
func (v *volume) entryLocked(n *node, out *fuse.EntryOut) {
	n.lookups.Add(1)
	// A power loss may bring back a directory whose removal the kernel has seen. The kernel may
	// still have it in memory as removed, since RELEASEDIR comes after close, and would find
	// nothing in it. With another generation number the kernel takes it for a new directory.
	out.NodeId = n.id
	out.Generation = 1 + n.revived
	v.attrLocked(n, &out.Attr)
}

func (v *volume) attrLocked(n *node, out *fuse.Attr) {
	changed := n.changed
	out.Ino = n.id
	out.Mode = n.mode
	out.Nlink = uint32(n.links)
	out.Blksize = pageSize
	out.Owner = *fuse.CurrentOwner()
	if n.dir() {
		out.Nlink++
	} else {
		n.mu.RLock()
		out.Size, out.Blocks = uint64(n.size), uint64(n.size+sectorSize-1)/sectorSize
		changed = n.modified
		n.mu.RUnlock()
	}
	out.SetTimes(&changed, &changed, &changed)
}

func (v *volume) Lookup(_ <-chan struct{}, h *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	v.mu.RLock()
	defer v.mu.RUnlock()
	dir, code := v.dirLocked(h.NodeId)
	if !code.Ok() {
		return code
	}
	n := dir.entries[name]
	if n == nil {
		return fuse.ENOENT
	}
	v.entryLocked(n, out)
	return fuse.OK
}

func (v *volume) Forget(id, lookups uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if n := v.nodes[id]; n != nil && n.lookups.Add(-int64(lookups)) == 0 {
		v.dropLocked(n)
	}
}

func (v *volume) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	v.mu.RLock()
	defer v.mu.RUnlock()
	n := v.nodes[in.NodeId]
	if n == nil || n.gone {
		return fuse.Status(unix.ESTALE)
	}
	v.attrLocked(n, &out.Attr)
	return fuse.OK
}

// addName gives a directory another entry. target returns what the entry refers to, and is called with the
// lock held.
func (v *volume) addName(h *fuse.InHeader, name string, out *fuse.EntryOut, target func() (*node, fuse.Status)) fuse.Status {
	v.mu.Lock()
	defer v.mu.Unlock()
	dir, code := v.dirLocked(h.NodeId)
	switch {
	case !code.Ok():
		return code
	case dir.links == 0:
		return fuse.ENOENT
	case dir.entries[name] != nil:
		return fuse.Status(unix.EEXIST)
	}
	n, code := target()
	if !code.Ok() {
		return code
	}
	v.applyLocked(change{dir: dir, name: name, after: n})
	v.entryLocked(n, out)
	return code
}

func (v *volume) Mkdir(_ <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	return v.addName(&in.InHeader, name, out, func() (*node, fuse.Status) {
		return v.newDirLocked(unix.S_IFDIR | in.Mode&0o7777), fuse.OK
	})
}

func (v *volume) Create(_ <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	out.OpenFlags = fuse.FOPEN_KEEP_CACHE
	return v.addName(&in.InHeader, name, &out.EntryOut, func() (*node, fuse.Status) {
		n, code := v.createLocked(in.Mode)
		if code.Ok() {
			n.handles++
		}
		return n, code
	})
}

func (v *volume) Mknod(_ <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	if in.Mode&unix.S_IFMT != unix.S_IFREG {
		return fuse.EPERM
	}
	return v.addName(&in.InHeader, name, out, func() (*node, fuse.Status) {
		n, code := v.createLocked(in.Mode)
		if code.Ok() {
			n.close()
		}
		return n, code
	})
}

// createLocked creates a file without a name, and leaves its object open.
func (v *volume) createLocked(mode uint32) (*node, fuse.Status) {
	n := v.newFileLocked(unix.S_IFREG | mode&0o7777)
	if err := n.makeObject(); err != nil {
		delete(v.nodes, n.id)
		return nil, fuse.ToStatus(err)
	}
	return n, fuse.OK
}

func (v *volume) Link(_ <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	return v.addName(&in.InHeader, name, out, func() (*node, fuse.Status) {
		n := v.nodes[in.Oldnodeid]
		switch {
		case n == nil || n.gone || n.links == 0:
			return nil, fuse.ENOENT
		case n.dir():
			return nil, fuse.EPERM
		}
		return n, fuse.OK
	})
}

func (v *volume) Unlink(_ <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	return v.remove(h, name, func(n *node) fuse.Status {
		if n.dir() {
			return fuse.Status(unix.EISDIR)
		}
		return fuse.OK
	})
}

func (v *volume) Rmdir(_ <-chan struct{}, h *fuse.InHeader, name string) fuse.Status {
	return v.remove(h, name, func(n *node) fuse.Status {
		if !n.dir() {
			return fuse.ENOTDIR
		}
		if len(n.entries) > 0 {
			return fuse.Status(unix.ENOTEMPTY)
		}
		return fuse.OK
	})
}

func (v *volume) remove(h *fuse.InHeader, name string, checkRemovable func(*node) fuse.Status) fuse.Status {
	v.mu.Lock()
	defer v.mu.Unlock()
	dir, code := v.dirLocked(h.NodeId)
	if !code.Ok() {
		return code
	}
	n := dir.entries[name]
	if n == nil {
		return fuse.ENOENT
	}
	if code := checkRemovable(n); !code.Ok() {
		return code
	}
	v.applyLocked(change{dir: dir, name: name, before: n})
	return fuse.OK
}

func (v *volume) Rename(_ <-chan struct{}, in *fuse.RenameIn, oldName, newName string) fuse.Status {
	if in.Flags&^unix.RENAME_NOREPLACE != 0 {
		return fuse.EINVAL
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	from, code := v.dirLocked(in.NodeId)
	if !code.Ok() {
		return code
	}
	to, code := v.dirLocked(in.Newdir)
	if !code.Ok() {
		return code
	}
	moved := from.entries[oldName]
	replaced := to.entries[newName]
	switch {
	case moved == nil || to.links == 0:
		return fuse.ENOENT
	case replaced == moved:
		return fuse.OK
	case replaced == nil:
	case in.Flags&unix.RENAME_NOREPLACE != 0:
		return fuse.Status(unix.EEXIST)
	case replaced.dir() && !moved.dir():
		return fuse.Status(unix.EISDIR)
	case !replaced.dir() && moved.dir():
		return fuse.ENOTDIR
	case replaced.dir() && len(replaced.entries) > 0:
		return fuse.Status(unix.ENOTEMPTY)
	}
	put := change{dir: to, name: newName, before: replaced, after: moved}
	take := change{dir: from, name: oldName, before: moved}
	if from == to || moved.dir() {
		v.applyLocked(take, put)
	} else {
		v.applyLocked(put)
		v.applyLocked(take)
	}
	moved.parent, moved.name = to, newName
	return fuse.OK
}

// entry is one line of a directory listing. A listing shows the directory as it was when the
// listing began.
type entry struct {
	name string
	id   uint64
	mode uint32
}

func (v *volume) OpenDir(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	v.mu.Lock()
	defer v.mu.Unlock()
	if _, code := v.dirLocked(in.NodeId); !code.Ok() {
		return code
	}
	v.listing++
	out.Fh = v.listing
	v.lists[out.Fh] = nil
	return fuse.OK
}

func (v *volume) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	v.mu.Lock()
	defer v.mu.Unlock()
	dir, code := v.dirLocked(in.NodeId)
	if !code.Ok() {
		return code
	}
	if in.Offset == 0 {
		list := []entry{{".", dir.id, dir.mode}, {"..", dir.id, dir.mode}}
		for _, name := range slices.Sorted(maps.Keys(dir.entries)) {
			n := dir.entries[name]
			list = append(list, entry{name, n.id, n.mode})
		}
		v.lists[in.Fh] = list
	}
	list := v.lists[in.Fh]
	for i := min(int(in.Offset), len(list)); i < len(list); i++ {
		if !out.AddDirEntry(fuse.DirEntry{Name: list[i].name, Ino: list[i].id, Mode: list[i].mode, Off: uint64(i + 1)}) {
			break
		}
	}
	return fuse.OK
}

func (v *volume) ReleaseDir(in *fuse.ReleaseIn) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.lists, in.Fh)
}

func (v *volume) FsyncDir(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	if _, errno := v.faults.meet(Sync, in.Pid); errno != 0 {
		return fuse.Status(errno)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	dir, code := v.dirLocked(in.NodeId)
	if !code.Ok() {
		return code
	}
	v.commitLocked(dir, v.seq)
	return fuse.OK
}

func (n *node) setTimes(t time.Time) {
	if n.dir() {
		n.changed = t
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.modified = t
}
