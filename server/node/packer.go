package node

import (
	"context"
	"fmt"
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
	// packEvery is the interval between checks for segments to compress. packRetry limits the backoff after errors.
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
	hurry   func() bool // reports whether overdue work waits for the running compression
	logger  *slog.Logger

	*task.Loop
}

func startPacker(tasks *task.Runner, p *packer) *packer {
	p.Loop = tasks.Start(task.Task{
		Name:       "compression",
		Every:      packEvery,
		MaxBackoff: packRetry,
		Step: func(ctx context.Context) (err error) {
			for more := true; more && p.may(); {
				more, err = p.pack(ctx)
			}
			return err
		},
	})
	return p
}

// may reports whether segments may be compressed now. Older releases cannot read compressed segments, so compression
// waits until the cluster version rules out a downgrade.
func (p *packer) may() bool {
	if p.machine.ClusterVersion() < event.ClusterVersionPacked {
		return false
	}
	return !p.room().Full && p.cluster.Ready() == nil
}

// pack compresses one segment and reports whether there may be more.
func (p *packer) pack(ctx context.Context) (more bool, err error) {
	pace := task.YieldToAppends(p.cluster.Writes, p.hurry)
	name, freed, err := p.machine.Storage().Pack(ctx, pace)
	if name == "" && err == nil {
		name, freed, err = p.machine.Storage().Repack(ctx, pace, spare(p.room()))
	}
	switch {
	case name == "" && err == nil || ctx.Err() != nil:
		return false, nil
	case err != nil:
		return false, fmt.Errorf("compress segment %s: %w", name, err)
	}
	p.logger.Debug("segment compressed", "segment", name, "freed_bytes", freed)
	return true, nil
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
			func() int64 { saved, _ := p.machine.Storage().Packed(); return saved }),
		gauge("cairn_log_unpacked_segments", "Event log segments waiting to be compressed, or recompressed after an upgrade.",
			func() int64 { _, left := p.machine.Storage().Packed(); return int64(left) }),
	}
}
