// Package space monitors the free space on the disk with a node's data.
//
// A node needs some free space to start, to save its memory, and for the next file of Raft's log.
// So it has a reserve that appends must not use. What a node with a full disk still does, and when
// the cluster refuses appends, is decided from Room in cluster/membership/diskspace.go.
//
// Other programs may write to the same disk. Against them a quarter of the reserve is held as files
// (ballast.go). One of these is removed whenever a write of the node finds no space (patient.go).
//
// A file system may report free space although a quota leaves none. So a write that found no space
// counts more than that report, until there is space for all ballast files again.
//
// If a file system can't report its free space, there is no reserve.
//
// A node opens its Disk before its data and closes it after them. All methods may be called from
// any goroutine.
package space

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// DefaultReserve suffices for a node with default settings: 80 MiB of state in memory with the
// tables it is merged into, 32 MiB for the next file of Raft's log, the same again for entries from
// other nodes, and time until the cluster reacts.
const DefaultReserve = 512 << 20

const (
	checkPause   = 250 * time.Millisecond // between two checks of the disk, if it may be full soon
	longPause    = 2 * time.Second        // the same if that takes longer
	fastest      = 4 << 30                // bytes a second that are written at most
	warnPause    = time.Minute            // between two warnings
	refusedPause = time.Second            // after a write that found no space, until there may be some again
	smallDisk    = 4                      // the reserve is at most this fraction of the disk
	ballastPart  = 4                      // this fraction of the reserve is held as files
	pieces       = 32                     // number of these files
	startBytes   = 16 << 20               // smallest reserve, all of it held as files: it is enough for some starts
	startPart    = 16                     // but at most this fraction of the disk
)

// Room is how much a node can still write.
type Room struct {
	Free    int64 `json:"free"`           // free bytes, including the ballast files
	Reserve int64 `json:"reserve"`        // bytes; 0 = the free space is unknown
	Low     bool  `json:"low,omitempty"`  // less than the reserve is free: appends must stop if the others need this node
	Full    bool  `json:"full,omitempty"` // less than half of it is free: the node should accept nothing that other nodes can take instead
}

// seen returns the Room at the next check. Low and Full stay set until an eighth of the reserve
// more is free, because files come and go.
func (r Room) seen(free, reserve int64) Room {
	slack := func(was bool) int64 {
		if was {
			return reserve / 8
		}
		return 0
	}
	return Room{
		Free: free, Reserve: reserve,
		Low:  free < reserve+slack(r.Low),
		Full: free < reserve/2+slack(r.Full),
	}
}

// untilCheck returns when the disk is to be checked again.
func (r Room) untilCheck() time.Duration {
	if r.Low {
		return checkPause
	}
	seconds := float64(r.Free-r.Reserve) / fastest
	return max(checkPause, min(longPause, time.Duration(seconds*float64(time.Second))))
}

// Options of Open.
type Options struct {
	FS      vfs.FS
	Dir     string // directory of the node's data
	Reserve int64  // bytes, at least 16 MiB; at most a quarter of the disk
	Logger  *slog.Logger
}

// Disk is the disk of a node.
type Disk struct {
	options Options
	ballast *ballast
	room    atomic.Pointer[Room]
	refused atomic.Int64  // time of the last write that found no space, in Unix nanoseconds; 0 = there is some again
	gave    atomic.Int64  // time of the last warning that ballast is used, in Unix nanoseconds
	waited  atomic.Int64  // the same for writes that wait
	short   chan struct{} // has an element if a write has found no space since the last check
	total   int64         // size of the disk in bytes; owned by check
	held    int64         // size of the ballast files; owned by check

	warned   time.Time // time of the last warning that little space is left; owned by check
	ending   chan struct{}
	end      sync.Once
	checking sync.WaitGroup
}

// Open returns the disk. The data directory need not exist yet.
func Open(o Options) *Disk {
	d := &Disk{options: o, ending: make(chan struct{}), short: make(chan struct{}, 1), ballast: &ballast{fs: o.FS, dir: o.FS.PathJoin(o.Dir, "ballast")}}
	d.room.Store(&Room{})
	return d
}

// Watch starts monitoring. The data directory must exist.
func (d *Disk) Watch() {
	if !d.check() {
		return
	}
	d.checking.Go(func() {
		for {
			rest, short := d.room.Load().untilCheck(), d.short
			if rest == checkPause {
				short = nil
			}
			select {
			case <-time.After(rest):
			case <-short:
			case <-d.ending:
				return
			}
			d.check()
		}
	})
}

// Room returns how much the node can still write. If the reserve may have been reached since the last check, it asks the file system.
func (d *Disk) Room() Room {
	r := *d.room.Load()
	if r.Reserve > 0 && d.refused.Load() != 0 {
		return r.seen(d.ballast.held.Load(), r.Reserve)
	}
	if r.Reserve == 0 || r.untilCheck() > checkPause {
		return r
	}
	usage, err := d.options.FS.GetDiskUsage(d.options.Dir)
	if err != nil {
		return r
	}
	return r.seen(int64(usage.AvailBytes)+d.ballast.held.Load(), r.Reserve)
}

// StopWaiting makes writes that find no space fail instead of waiting, because the node is about to end.
func (d *Disk) StopWaiting() { d.end.Do(func() { close(d.ending) }) }

// Close stops monitoring.
func (d *Disk) Close() {
	d.StopWaiting()
	d.checking.Wait()
}

// check checks the free space. It returns false if the file system can't report it.
func (d *Disk) check() bool {
	o := &d.options
	usage, err := o.FS.GetDiskUsage(o.Dir)
	if err != nil {
		return false
	}
	d.total = int64(usage.TotalBytes)
	start := min(startBytes, d.total/startPart)
	reserve := max(start, min(o.Reserve, d.total/smallDisk))
	free := int64(usage.AvailBytes)
	refused := d.refused.Load()
	if refused != 0 && time.Since(time.Unix(0, refused)).Abs() < refusedPause {
		free = 0 // free space is left to the writes that wait for it
	}
	held, err := d.ballast.resize(max(start, reserve/ballastPart), free)
	if err != nil {
		o.Logger.Debug("nothing is held back of the disk", "error", err)
	}
	if refused != 0 && (free == 0 || IsFull(err) || IsFull(d.ballast.try()) || !d.refused.CompareAndSwap(refused, 0)) {
		free = 0
	} else if refused != 0 || held != d.held { // checked again after these writes
		if usage, err := o.FS.GetDiskUsage(o.Dir); err == nil {
			free = int64(usage.AvailBytes)
		}
	}
	d.held = held
	before := *d.room.Load()
	now := before.seen(free+held, reserve)
	d.room.Store(&now)
	d.warn(before, now)
	return true
}

// warn warns long before the reserve is reached, and then once a minute.
func (d *Disk) warn(before, now Room) {
	if now.Reserve == 0 {
		return
	}
	soon := max(2*now.Reserve, min(d.total/20, 16*now.Reserve))
	text := "the disk is filling up"
	switch {
	case now.Full:
		text = "the disk is full: this node takes no more than it must"
	case now.Low:
		text = "the disk is nearly full: the cluster takes no appends if that is so on too many nodes"
	case now.Free >= soon:
		if !d.warned.IsZero() {
			d.warned = time.Time{}
			d.options.Logger.Info("the disk has room again", "free", now.Free, "reserve", now.Reserve)
		}
		return
	}
	worse := now.Low && !before.Low || now.Full && !before.Full
	if worse || time.Since(d.warned) >= warnPause {
		d.warned = time.Now()
		d.options.Logger.Warn(text, "data", d.options.Dir, "free", now.Free, "reserve", now.Reserve, "hint", "make space, or give it a larger disk")
	}
}
