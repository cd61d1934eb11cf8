package history

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// Recorder collects what happens in a run, in memory. With a directory it also writes each line to
// history.ndjson there at once, so that the record survives a crash of the harness. All methods may
// be called by any number of goroutines.
type Recorder struct {
	dir   string
	began time.Time

	mu   sync.Mutex // guards what follows
	h    History
	file *os.File // nil without a directory, and after Finish
	err  error    // the first error of a write to file
}

// InMemory begins a record that writes no file.
func InMemory() *Recorder { return &Recorder{began: time.Now()} }

// NewRecorder begins a record now. It creates dir and replaces history.ndjson there.
func NewRecorder(dir string) (*Recorder, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("history: %w", err)
	}
	f, err := os.Create(filepath.Join(dir, linesName))
	if err != nil {
		return nil, fmt.Errorf("history: %w", err)
	}
	return &Recorder{dir: dir, began: time.Now(), file: f}, nil
}

// Now returns the time since the record began, on a monotonic clock.
func (r *Recorder) Now() time.Duration { return time.Since(r.began) }

// Op adds an operation that has ended. Finish numbers operations again, in the order of Start.
func (r *Recorder) Op(op Op) {
	r.mu.Lock()
	defer r.mu.Unlock()
	op.ID = len(r.h.Ops) + 1
	r.h.Ops = append(r.h.Ops, op)
	r.writeLocked(line{Op: &op})
}

// Delivery records an event that a subscriber received. Each subscriber's deliveries must be added in order.
func (r *Recorder) Delivery(d Delivery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.h.Deliveries = append(r.h.Deliveries, d)
	r.writeLocked(line{Delivery: &d})
}

// Fault adds a fault that has been healed.
func (r *Recorder) Fault(f Fault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.h.Faults = append(r.h.Faults, f)
	r.writeLocked(line{Fault: &f})
}

// Episode adds an episode that has ended. It is not written before Finish.
func (r *Recorder) Episode(e Episode) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.h.Episodes = append(r.h.Episodes, e)
}

func (r *Recorder) writeLocked(l line) {
	if r.file == nil || r.err != nil {
		return
	}
	b, err := json.Marshal(l)
	if err == nil {
		_, err = r.file.Write(append(b, '\n'))
	}
	r.err = err
}

// Finish ends the record. It adds the recorded operations, deliveries and faults to h, with the
// operations in the order of Start and the IDs 1, 2, 3, …, and saves h if there is a directory. The
// history that it returns is complete even if it could not be saved. Nothing may be added after
// that.
func (r *Recorder) Finish(h History) (*History, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h.Ops = r.h.Ops
	h.Deliveries = r.h.Deliveries
	h.Faults = r.h.Faults
	h.Episodes = r.h.Episodes
	h.order()
	if r.dir == "" {
		return &h, nil
	}
	err := r.err
	if r.file != nil {
		err = cmp.Or(err, r.file.Close())
		r.file = nil
	}
	if err != nil {
		return &h, fmt.Errorf("history: write %s: %w", linesName, err)
	}
	return &h, h.Save(r.dir)
}

// order sorts operations and faults by Start and numbers the operations. Deliveries keep their
// order, because the checkers need it.
func (h *History) order() {
	slices.SortStableFunc(h.Ops, func(a, b Op) int { return cmp.Compare(a.Start, b.Start) })
	for i := range h.Ops {
		h.Ops[i].ID = i + 1
	}
	slices.SortStableFunc(h.Faults, func(a, b Fault) int { return cmp.Compare(a.Start, b.Start) })
}

// Sum returns the Event.Sum of data.
func Sum(data []byte) string {
	s := sha256.Sum256(data)
	return hex.EncodeToString(s[:len(s)/2])
}
