package index

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// job is a running compaction.
type job struct {
	hasRows   bool        // its input may contain rows
	cancelled atomic.Bool // it must fail at its next write
	ended     atomic.Bool
	output    string // path of the table that it is writing; guarded by jobs.mu

	// isDeferrable means that Pebble has chosen it by score, and prefers it to the compactions of a purge, but not after a failure.
	// Pebble remembers a failure only for the inputs below level 0.
	isDeferrable bool
	inputBytes   int64        // size of its input, which bounds that of its output
	writtenBytes atomic.Int64 // size of its output so far
}

// jobs tracks the running compactions through Pebble's events, so that a purge can wait for some and cancel others. It is safe
// for concurrent use.
type jobs struct {
	mu   sync.Mutex
	byID map[int]*job
}

func (js *jobs) begin(info pebble.CompactionInfo) {
	j := new(job)
	for _, level := range info.Input {
		for _, t := range level.Tables {
			j.isDeferrable = j.isDeferrable || level.Level > 0 && info.Input[0].Score > 0
			j.inputBytes += int64(t.Size)
			j.hasRows = j.hasRows || rowsOfTable(&pebble.SSTableInfo{TableInfo: t}).overlaps(KeysWithPrefix(nil))
		}
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	if js.byID == nil {
		js.byID = map[int]*job{}
	}
	js.byID[info.JobID] = j
}

func (js *jobs) noteOutput(info pebble.TableCreateInfo) {
	js.mu.Lock()
	defer js.mu.Unlock()
	if j := js.byID[info.JobID]; j != nil { // flushes create tables too
		j.output = info.Path
	}
}

func (js *jobs) end(info pebble.CompactionInfo) {
	js.mu.Lock()
	defer js.mu.Unlock()
	js.byID[info.JobID].ended.Store(true)
	delete(js.byID, info.JobID)
}

func (js *jobs) all() []*job {
	js.mu.Lock()
	defer js.mu.Unlock()
	return slices.Collect(maps.Values(js.byID))
}

func (js *jobs) withRows() []*job {
	return slices.DeleteFunc(js.all(), func(j *job) bool { return !j.hasRows })
}

// writing returns the job that writes the table at path, or nil.
func (js *jobs) writing(path string) *job {
	js.mu.Lock()
	defer js.mu.Unlock()
	for _, j := range js.byID {
		if j.output == path {
			return j
		}
	}
	return nil
}

// cancelJobs makes compactions fail. Pebble starts its own ones again.
func cancelJobs(running []*job) {
	for _, j := range running {
		j.cancelled.Store(true)
	}
}
