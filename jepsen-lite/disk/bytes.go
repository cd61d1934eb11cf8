//go:build linux

package disk

import (
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Open files have no handle numbers: the id of the node is enough. The kernel may cache pages, and
// writes go through its cache. So a file that is mapped into memory shows the same bytes as reads.

// held returns the file of a request, with mu locked for reading. The caller unlocks mu, unless
// there is an error.
func (v *volume) held(id uint64) (*node, fuse.Status) {
	v.mu.RLock()
	n := v.nodes[id]
	switch {
	case n == nil || n.gone:
		v.mu.RUnlock()
		return nil, fuse.Status(unix.ESTALE)
	case n.dir():
		v.mu.RUnlock()
		return nil, fuse.Status(unix.EISDIR)
	}
	return n, fuse.OK
}

func (v *volume) Open(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	v.mu.Lock()
	defer v.mu.Unlock()
	n := v.nodes[in.NodeId]
	if n == nil || n.gone || n.dir() {
		return fuse.Status(unix.ESTALE)
	}
	if err := n.open(); err != nil {
		return fuse.ToStatus(err)
	}
	n.handles++
	if !n.torn.Swap(false) {
		out.OpenFlags = fuse.FOPEN_KEEP_CACHE
	}
	return fuse.OK
}

func (v *volume) Release(_ <-chan struct{}, in *fuse.ReleaseIn) {
	v.mu.Lock()
	defer v.mu.Unlock()
	n := v.nodes[in.NodeId]
	if n == nil {
		return
	}
	n.handles--
	if n.handles == 0 {
		n.close()
		v.dropLocked(n)
	}
}

func (v *volume) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	n, code := v.held(in.NodeId)
	if !code.Ok() {
		return nil, code
	}
	defer v.mu.RUnlock()
	got, err := n.read(buf[:min(len(buf), int(in.Size))], int64(in.Offset))
	if err != nil {
		return nil, fuse.ToStatus(err)
	}
	return fuse.ReadResultData(buf[:got]), fuse.OK
}

func (v *volume) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	name := ""
	if n, code := v.held(in.NodeId); code.Ok() {
		name = n.name
		v.mu.RUnlock()
	}
	torn, errno := v.faults.meetFile(Write, in.Pid, name)
	if errno != 0 {
		return 0, fuse.Status(errno)
	}
	n, code := v.held(in.NodeId)
	if !code.Ok() {
		return 0, code
	}
	defer v.mu.RUnlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.openLocked(); err != nil { // a page of a mapped file may come after the last close
		return 0, fuse.ToStatus(err)
	}
	off := int64(in.Offset)
	if torn {
		v.faults.torn.Add(1)
		n.torn.Store(true)
		half := (off + int64(len(data))/2) &^ (sectorSize - 1)
		data = data[:max(0, half-off)]
	}
	written, err := n.writeLocked(data, off)
	switch {
	case err != nil:
		return 0, fuse.ToStatus(err)
	case torn:
		return 0, fuse.EIO
	}
	return uint32(written), fuse.OK
}

// Flush is called at every close. There is nothing to do.
func (v *volume) Flush(<-chan struct{}, *fuse.FlushIn) fuse.Status { return fuse.ENOSYS }

// Fsync also serves fdatasync: both make the bytes and the size durable.
func (v *volume) Fsync(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	_, errno := v.faults.meet(Sync, in.Pid)
	n, code := v.held(in.NodeId)
	if !code.Ok() {
		return code
	}
	defer v.mu.RUnlock()
	if errno != 0 {
		if errno == unix.EIO {
			n.doom()
		}
		return fuse.Status(errno)
	}
	if err := n.sync(); err != nil {
		return fuse.ToStatus(err)
	}
	return fuse.OK
}

func (v *volume) SetAttr(_ <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	if size, ok := in.GetSize(); ok {
		if _, errno := v.faults.meet(Write, in.Pid); errno != 0 {
			return fuse.Status(errno)
		}
		if code := v.truncate(in.NodeId, int64(size)); !code.Ok() {
			return code
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	n := v.nodes[in.NodeId]
	if n == nil || n.gone {
		return fuse.Status(unix.ESTALE)
	}
	if mode, ok := in.GetMode(); ok {
		n.mode = n.mode&unix.S_IFMT | mode&0o7777
	}
	if t, ok := in.GetMTime(); ok {
		n.setTimes(t)
	}
	v.attrLocked(n, &out.Attr)
	return fuse.OK
}

func (v *volume) truncate(id uint64, size int64) fuse.Status {
	n, code := v.held(id)
	if !code.Ok() {
		return code
	}
	defer v.mu.RUnlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.f == nil {
		defer n.closeLocked()
		if err := n.openLocked(); err != nil {
			return fuse.ToStatus(err)
		}
	}
	return fuse.ToStatus(n.truncateLocked(size))
}

func (v *volume) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	if in.Mode&^unix.FALLOC_FL_KEEP_SIZE != 0 {
		return fuse.Status(unix.EOPNOTSUPP)
	}
	if _, errno := v.faults.meet(Write, in.Pid); errno != 0 {
		return fuse.Status(errno)
	}
	n, code := v.held(in.NodeId)
	if !code.Ok() {
		return code
	}
	defer v.mu.RUnlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	end := int64(in.Offset + in.Length)
	if in.Mode == 0 && end > n.size {
		if err := n.openLocked(); err != nil {
			return fuse.ToStatus(err)
		}
		if err := n.truncateLocked(end); err != nil {
			return fuse.ToStatus(err)
		}
	}
	n.modified = time.Now()
	return fuse.OK
}

func (v *volume) StatFs(_ <-chan struct{}, _ *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	var s unix.Statfs_t
	if err := unix.Statfs(v.backing, &s); err != nil {
		return fuse.ToStatus(err)
	}
	out.Bsize = pageSize
	out.Frsize = pageSize
	out.NameLen = 255
	scale := uint64(s.Bsize)
	out.Blocks = s.Blocks * scale / pageSize
	out.Bfree = s.Bfree * scale / pageSize
	out.Bavail = s.Bavail * scale / pageSize
	if free := v.faults.free.Load(); free != nil {
		v.faults.reportedFull.Add(1)
		out.Bfree = *free / pageSize
		out.Bavail = out.Bfree
	}
	out.Files, out.Ffree = s.Files, s.Ffree
	return fuse.OK
}
