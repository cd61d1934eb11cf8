//go:build linux

// Package disk simulates a disk that can lose power. It is a Linux FUSE file system mounted under one node's data
// directory. On request, it discards data that was not fsynced. It can also fail, stall and tear writes.
//
// A change is visible immediately. It is durable once it has been synced, in the strict reading of
// POSIX: fsync and fdatasync of a file cover its bytes and size, never its name. Names (create,
// rename, link, unlink, mkdir, rmdir) are covered by an fsync of their directory. If a file is
// moved to another directory, the removal from the old directory and the new name in the other one
// are each covered by an fsync of that directory. Moving a directory is a single step, since no
// journal tears that. An fsync of either parent makes it durable, with all earlier steps in both.
//
// Disk.PowerLoss puts the disk in a state that a machine could find after a reboot, and documents which unsynced
// changes may survive. The model is simplified. If a sector was overwritten several times before an fsync, only the
// durable or the newest version survives. Writes through a shared memory map count as written when the kernel writes
// them back. sync and syncfs do nothing. File modes and times are never rolled back.
//
// A process that is killed loses nothing, because its writes are in the file system. The kernel
// handles file locks. Symbolic links, devices, extended attributes and punched holes are rejected.
//
// The harness mounts one Disk for each node. All methods of Disk may be called concurrently. Disks
// share nothing.
package disk

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// unmountWait bounds how long Unmount waits for requests in flight.
const unmountWait = 10 * time.Second

// Options specifies where a Disk is mounted and where it stores its files.
type Options struct {
	// Dir is the mount point, a directory that exists.
	Dir string
	// Backing is a new directory on a real disk. While mounted it holds the
	// files' contents without their names. Unmount puts all files into its subdirectory "tree", so
	// that they can be examined after a run.
	Backing string
}

// Disk is one mounted file system.
type Disk struct {
	o      Options
	v      *volume
	server *fuse.Server
	served chan struct{} // closed when the last request has been answered
	end    func() error  // unmounts at most once
}

// Mount mounts the file system at Options.Dir. It needs the right to mount: as root of the machine,
// or as root of a user namespace that has its own mount namespace.
func Mount(o Options) (*Disk, error) {
	if o.Dir == "" || o.Backing == "" {
		return nil, errors.New("mount disk: Dir and Backing are required")
	}
	v, err := openVolume(o.Backing)
	if err != nil {
		return nil, fmt.Errorf("mount disk: %w", err)
	}
	d := &Disk{o: o, v: v, served: make(chan struct{})}
	d.end = sync.OnceValue(d.unmount)
	if err := d.attach(); err != nil {
		return nil, errors.Join(fmt.Errorf("mount disk at %s: %w", o.Dir, err), v.putBack())
	}
	return d, nil
}

// attach mounts without the help of the FUSE library. The library would leave /dev/fuse open in
// every child process, and a node that holds it would keep the mount alive after this process has
// ended.
func (d *Disk) attach() error {
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open /dev/fuse: %w", err)
	}
	const maxWrite = 128 << 10
	data := fmt.Sprintf("fd=%d,rootmode=40000,user_id=%d,group_id=%d,max_read=%d", fd, os.Geteuid(), os.Getegid(), maxWrite)
	if err := unix.Mount("cairn-disk", d.o.Dir, "fuse.cairn-disk", unix.MS_NOSUID|unix.MS_NODEV, data); err != nil {
		return errors.Join(fmt.Errorf("mount: %w", err), unix.Close(fd))
	}
	d.server, err = fuse.NewServer(d.v, fmt.Sprintf("/dev/fd/%d", fd), &fuse.MountOptions{
		MaxWrite:                 maxWrite,
		DisableXAttrs:            true,
		DisableReadDirPlus:       true,
		ExplicitDataCacheControl: true,
		Logger:                   log.New(io.Discard, "", 0),
	})
	if err != nil {
		return errors.Join(err, unix.Unmount(d.o.Dir, unix.MNT_FORCE|unix.MNT_DETACH))
	}
	d.v.server = d.server
	go func() {
		defer close(d.served)
		d.server.Serve()
	}()
	if err := refusePolling(d.o.Dir); err != nil {
		return errors.Join(err, d.detach())
	}
	return nil
}

// refusePolling triggers the kernel's one-time query for poll support, which the file system declines. Otherwise this process's Go runtime
// could trigger it, and block the last thread that could respond. The FUSE library serves this special file name.
func refusePolling(dir string) error {
	fd, err := unix.Open(filepath.Join(dir, ".go-fuse-epoll-hack"), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	_, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
	return errors.Join(err, unix.Close(fd))
}

// Unmount detaches the file system without hanging; processes that still use it get ENOTCONN. It aborts stalled operations and moves the
// files to Backing/tree, including unsynced changes. Later calls return the first result.
func (d *Disk) Unmount() error { return d.end() }

func (d *Disk) unmount() error {
	if err := d.detach(); err != nil {
		return fmt.Errorf("unmount %s: %w", d.o.Dir, err)
	}
	if err := d.v.putBack(); err != nil {
		return fmt.Errorf("put files of %s back: %w", d.o.Dir, err)
	}
	return nil
}

func (d *Disk) detach() error {
	d.v.faults.close()
	// Force the unmount, because a copy in another mount namespace would keep the connection open. EINVAL means already unmounted.
	err := unix.Unmount(d.o.Dir, unix.MNT_FORCE|unix.MNT_DETACH)
	if err != nil && !errors.Is(err, unix.EINVAL) {
		return err
	}
	select {
	case <-d.served:
		return nil
	case <-time.After(unmountWait):
		return fmt.Errorf("requests still in flight after %v", unmountWait)
	}
}

// Counters counts the effects of faults: operations that failed with EIO, that were stalled, and writes that were torn.
type Counters struct{ Failed, Stalled, Torn int64 }

// Counters returns the counts since the disk was mounted.
func (d *Disk) Counters() Counters {
	f := d.v.faults
	return Counters{Failed: f.failed.Load(), Stalled: f.stalled.Load(), Torn: f.torn.Load()}
}
