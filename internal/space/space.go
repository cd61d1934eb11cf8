// Package space monitors the free space on a node's data disk.
//
// A node needs free space to start, to flush its in-memory state, and to create the next Raft log file, so it keeps a
// reserve that appends must not use. cluster/membership/diskspace.go uses Room to decide what a node with a full disk
// still does, and when the cluster rejects appends.
//
// Other programs may write to the same disk, so a quarter of the reserve is preallocated as ballast files (ballast.go).
// One of them is deleted whenever a write fails because the disk is full (patient.go).
//
// A file system may report free space although a quota is exhausted. A failed write therefore overrides the reported
// free space until there is room for all ballast files again.
//
// If a file system cannot report its free space, there is no reserve.
//
// A node opens its Disk before its data and closes it afterwards. All methods are safe for concurrent use.
package space

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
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
	checkPause   = 250 * time.Millisecond // interval between checks when the disk could fill soon
	longPause    = 2 * time.Second        // maximum interval between checks
	fastest      = 4 << 30                // assumed maximum write rate, in bytes per second
	warnPause    = time.Minute            // interval between repeated warnings
	refusedPause = time.Second            // how long the disk is assumed full after a failed write
	smallDisk    = 4                      // the reserve is at most 1/smallDisk of the disk
	ballastPart  = 4                      // 1/ballastPart of the reserve is held as ballast files
	pieces       = 32                     // number of ballast files
	startBytes   = 16 << 20               // minimum reserve and ballast, enough for a few startups
	startPart    = 16                     // caps startBytes at 1/startPart of the disk
)

// Room describes a node's free disk space.
type Room struct {
	Free    int64  `json:"free"`            // free bytes, including the ballast files
	Reserve int64  `json:"reserve"`         // bytes; 0 = the free space is unknown
	Low     bool   `json:"low,omitempty"`   // less than the reserve is free: appends must stop if the quorum depends on this node
	Full    bool   `json:"full,omitempty"`  // less than half the reserve is free: the node should take no work that other nodes can do
	Cause   string `json:"cause,omitempty"` // why writes fail although the file system reports free bytes
}

// seen returns r updated with a new measurement. As hysteresis, Low and Full stay set until the free space exceeds
// their threshold by an eighth of the reserve.
func (r Room) seen(free, reserve int64) Room {
	slack := func(was bool) int64 {
		if was {
			return reserve / 8
		}
		return 0
	}
	return Room{
		Free: free, Reserve: reserve, Cause: r.Cause,
		Low:  free < reserve+slack(r.Low),
		Full: free < reserve/2+slack(r.Full),
	}
}

// TightBelow returns the free space below which background work must not add to the node's data. It exceeds the reserve, at which
// appends stop, by more than the work that is already running may write.
func (r Room) TightBelow() int64 { return r.Reserve + r.Reserve/2 }

// IsTight reports whether less than TightBelow is free.
func (r Room) IsTight() bool { return r.Free < r.TightBelow() }

// Spare returns how much a temporary file may take without stopping appends. It is negative if they have stopped.
func (r Room) Spare() int64 {
	if r.Reserve == 0 { // the free space is unknown
		return math.MaxInt64
	}
	return r.Free - r.Reserve - r.Reserve/8
}

// untilCheck returns the delay until the next check, based on how soon the reserve could be reached.
func (r Room) untilCheck() time.Duration {
	if r.Low {
		return checkPause
	}
	seconds := float64(r.Free-r.Reserve) / fastest
	return max(checkPause, min(longPause, time.Duration(seconds*float64(time.Second))))
}

// Options configures Open.
type Options struct {
	FS      vfs.FS
	Dir     string // directory of the node's data
	Reserve int64  // bytes, at least 16 MiB; at most a quarter of the disk
	Logger  *slog.Logger
}

// Disk monitors a node's data disk and manages its reserve.
type Disk struct {
	options Options
	ballast *ballast
	room    atomic.Pointer[Room]
	refused atomic.Int64  // time of the last disk-full error, in Unix nanoseconds; 0 once space is available again
	gave    atomic.Int64  // when the release of ballast was last logged, in Unix nanoseconds
	waited  atomic.Int64  // when a blocked write was last logged, in Unix nanoseconds
	short   chan struct{} // wakes the monitor after a disk-full error
	total   int64         // size of the disk in bytes; owned by check
	held    int64         // size of the ballast files; owned by check

	warned   time.Time // time of the last warning that little space is left; owned by check
	ending   chan struct{}
	end      sync.Once
	checking sync.WaitGroup
}

// Open returns the disk. The data directory need not exist yet.
func Open(o Options) *Disk {
	d := &Disk{
		options: o,
		ending:  make(chan struct{}),
		short:   make(chan struct{}, 1),
		ballast: &ballast{fs: o.FS, dir: o.FS.PathJoin(o.Dir, "ballast")},
	}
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
			pause := d.room.Load().untilCheck()
			diskFull := d.short
			if pause == checkPause {
				diskFull = nil // checks already run at the highest rate
			}
			select {
			case <-time.After(pause):
			case <-diskFull:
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

// IsExhausted reports whether too little is left for a start, even with the ballast. It may be called before Watch.
func (d *Disk) IsExhausted() bool {
	usage, err := d.options.FS.GetDiskUsage(d.options.Dir)
	return err == nil && int64(usage.AvailBytes)+d.ballast.size() < min(startBytes, int64(usage.TotalBytes)/startPart)/2
}

// StopWaiting makes writes to a full disk fail rather than block. Call it at shutdown.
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
	minReserve := min(startBytes, d.total/startPart)
	reserve := max(minReserve, min(o.Reserve, d.total/smallDisk))
	free := int64(usage.AvailBytes)
	refusedAt := d.refused.Load()
	if refusedAt != 0 && time.Since(time.Unix(0, refusedAt)).Abs() < refusedPause {
		free = 0 // leave any free space to blocked writes rather than recreating ballast
	}

	ballastSize, err := d.ballast.resize(max(minReserve, reserve/ballastPart), free)
	if err != nil {
		o.Logger.Debug("cannot reserve disk space", "error", err)
	}
	cause := ""
	if refusedAt != 0 && !d.clearRefusal(refusedAt, free, err) {
		free = 0
		cause = causeOfRefusal(o.Dir, int64(usage.AvailBytes), reserve)
	} else if refusedAt != 0 || ballastSize != d.held { // measure again, because the ballast or test write changed the free space
		if usage, err := o.FS.GetDiskUsage(o.Dir); err == nil {
			free = int64(usage.AvailBytes)
		}
	}

	d.held = ballastSize
	before := *d.room.Load()
	now := before.seen(free+ballastSize, reserve)
	now.Cause = cause
	d.room.Store(&now)
	d.warn(before, now)
	return true
}

// clearRefusal forgets the disk-full error at refusedAt if writes succeed again, and reports whether it did. resizeErr
// is the result of recreating the ballast.
func (d *Disk) clearRefusal(refusedAt, free int64, resizeErr error) bool {
	if free == 0 || IsFull(resizeErr) {
		return false
	}
	if IsFull(d.ballast.try()) {
		return false
	}
	return d.refused.CompareAndSwap(refusedAt, 0) // fails if another write has failed in the meantime
}

// causeOfRefusal explains why a write failed for lack of space, unless the free bytes explain that.
func causeOfRefusal(dir string, free, reserve int64) string {
	switch {
	case lacksInodes(dir):
		return fmt.Sprintf("the file system has %d MiB free but has run out of inodes, so delete other programs' files", free>>20)
	case free > reserve:
		return fmt.Sprintf("a write failed although the file system has %d MiB free, so check its quotas", free>>20)
	}
	return ""
}

// warn warns long before the reserve is reached, and then once a minute.
func (d *Disk) warn(before, now Room) {
	if now.Reserve == 0 {
		return
	}
	warnBelow := max(2*now.Reserve, min(d.total/20, 16*now.Reserve))
	text := "the disk is filling up"
	switch {
	case now.Full:
		text = "the disk is full: this node accepts only essential writes"
	case now.Low:
		text = "the disk is nearly full: the cluster rejects appends if too many nodes are low on space"
	case now.Free >= warnBelow:
		if !d.warned.IsZero() {
			d.warned = time.Time{}
			d.options.Logger.Info("the disk has room again", "free", now.Free, "reserve", now.Reserve)
		}
		return
	}

	worse := now.Low && !before.Low || now.Full && !before.Full
	if worse || time.Since(d.warned) >= warnPause {
		d.warned = time.Now()
		d.options.Logger.Warn(text, "data", d.options.Dir, "free", now.Free, "reserve", now.Reserve, "hint", cmp.Or(now.Cause, "free some space, or give the node a larger disk"))
	}
}
