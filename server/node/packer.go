package node

import (
	"context"
	"log/slog"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/cluster"
	"cairn/event"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/space"
)

const (
	// packEvery is the interval between checks for segments to compress. packRetry is the delay after an error.
	packEvery = time.Second
	packRetry = time.Minute
)

// packer compresses ("packs") sealed segments in the background, one at a time, if that saves at least a quarter of
// their size (see eventlog.Log.Pack). It then recompresses segments that earlier releases compressed. It yields to
// appends.
type packer struct {
	machine *fsm.Machine
	cluster *cluster.Node
	room    func() space.Room
	logger  *slog.Logger

	retry time.Time // earliest time of the next attempt after an error; owned by the loop goroutine
	*task.Loop
}

func startPacker(p *packer) *packer {
	p.Loop = task.StartLoop(packEvery, func(ctx context.Context) bool {
		for p.may() && p.pack(ctx) {
		}
		return true
	})
	return p
}

// may reports whether segments may be compressed now. Older releases cannot read compressed segments, so compression
// waits until the cluster version rules out a downgrade.
func (p *packer) may() bool {
	if p.machine.ClusterVersion() < event.ClusterVersionPacked {
		return false
	}
	pausesAfterFailure := !time.Now().After(p.retry)
	return !p.room().Full && !pausesAfterFailure && p.cluster.Ready() == nil
}

// pack compresses one segment and reports whether there may be more.
func (p *packer) pack(ctx context.Context) (more bool) {
	pace := task.YieldToAppends(p.cluster.Writes, nil)
	name, freed, err := p.machine.Pack(ctx, pace)
	if name == "" && err == nil {
		name, freed, err = p.machine.Repack(ctx, pace, spare(p.room()))
	}
	switch {
	case name == "" && err == nil || ctx.Err() != nil:
		return false
	case err != nil:
		p.logger.Warn("could not compress a segment", "segment", name, "error", err)
		p.retry = time.Now().Add(packRetry)
		return false
	}
	p.logger.Debug("segment compressed", "segment", name, "freed_bytes", freed)
	return true
}

// spare returns how much disk space recompression may spend to make reads faster. It leaves twice the reserve free,
// because appends stop at the reserve.
func spare(r space.Room) int64 {
	if r.Reserve == 0 { // the free space is unknown
		return math.MaxInt64
	}
	return r.Free - 2*r.Reserve
}

// collectors returns the metrics of the packer.
func (p *packer) collectors() []prometheus.Collector {
	gauge := func(name, help string, value func() int64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	return []prometheus.Collector{
		gauge("cairn_log_saved_bytes", "Bytes of disk space saved by compressing event log segments.",
			func() int64 { saved, _ := p.machine.Packed(); return saved }),
		gauge("cairn_log_unpacked_segments", "Event log segments waiting to be compressed, or recompressed after an upgrade.",
			func() int64 { _, left := p.machine.Packed(); return int64(left) }),
	}
}
