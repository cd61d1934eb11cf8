package backup

import (
	"runtime"
	"time"
)

// Plan is the work that a restore is about to do.
type Plan struct {
	Fetched   int64  // bytes to read from the backup
	Kept      int64  // bytes already downloaded by an interrupted restore
	Verified  uint64 // number of events to verify, in parallel
	Rewritten uint64 // number of events to re-encode
	Computed  uint64 // number of events to replay to build the state
}

// Approximate throughput per second, for events of a few hundred bytes.
const (
	fetchedBytes    = 100e6
	verifiedEvents  = 500e3 // per CPU
	rewrittenEvents = 100e3
	computedEvents  = 200e3
)

// Duration estimates how long the work takes.
func (p Plan) Duration() time.Duration {
	processors := float64(min(filesAtOnce(), runtime.GOMAXPROCS(0)))
	seconds := max(float64(p.Fetched)/fetchedBytes, float64(p.Verified)/verifiedEvents/processors) +
		float64(p.Rewritten)/rewrittenEvents + float64(p.Computed)/computedEvents
	return time.Duration(seconds * float64(time.Second))
}

// storedBytes returns how much space segments take in the backup.
func (r *restore) storedBytes(segments []Segment) (size int64) {
	for _, s := range segments {
		size += min(s.Size, storedSize(r.FromFS, r.path(s), s.Size))
	}
	return size
}

// planFiles returns the plan of a restore that copies the given segments unchanged.
func (r *restore) planFiles(segments []Segment, kept int64) Plan {
	all := r.manifest.Segments
	p := Plan{
		Fetched:  r.storedBytes(segments) + 2*r.storedBytes(all[len(segments):]) - kept,
		Kept:     kept,
		Verified: r.manifest.Position,
		Computed: r.restorePosition,
	}
	if r.state != nil {
		p.Fetched += r.state.Size()
		p.Computed = r.restorePosition - min(r.restorePosition, r.state.Position)
	}
	p.Fetched = max(p.Fetched, 0)
	return p
}

// planEvents returns the plan of a restore that rewrites events, which reads the backup three times. It ignores the
// target time, whose position is not yet known.
func (r *restore) planEvents() Plan {
	return Plan{Fetched: 3 * r.storedBytes(r.manifest.Segments), Rewritten: r.Position, Computed: r.Position}
}
