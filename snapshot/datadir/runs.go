package datadir

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"cairn/internal/jsonsum"
	"cairn/internal/nodeid"
	"cairn/snapshot"
)

// runs.json lists the runs of the node in this directory, one per process start. A run ID consists of a sequence number
// and a random tag, which distinguishes it from runs on a copy of the directory:
//
//	{"last":12,"runs":["5f3a01bc","77e10a9d", …]}
//
// The newest run is last. Runs that have aged out of the list count as known. Peers remember the last run ID that they
// saw for this node. If the directory does not know that ID, it has been rolled back, and the node has lost Raft votes
// and entries.
const (
	runsFile = "runs.json"
	maxRuns  = 4096
)

type runs struct {
	Last uint64   `json:"last"` // sequence number of the newest run
	Runs []string `json:"runs"` // random tag of each run, newest last
}

// Begin durably records a new run (process start) and returns its ID.
func (d *Dir) Begin() (string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var tag [6]byte
	_, _ = rand.Read(tag[:]) // crypto/rand.Read never returns an error
	next := runs{Last: d.runs.Last + 1, Runs: append(slices.Clone(d.runs.Runs), hex.EncodeToString(tag[:]))}
	if extra := len(next.Runs) - maxRuns; extra > 0 {
		next.Runs = next.Runs[extra:]
	}
	if err := d.writeLocked(runsFile, next); err != nil {
		return "", err
	}
	d.runs = next
	return d.runs.name(next.Last), nil
}

// Knows reports whether a run ID from Begin is part of this directory's history. An unknown ID indicates that the
// directory was rolled back.
func (d *Dir) Knows(run string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	text, _, _ := strings.Cut(run, "-")
	number, err := strconv.ParseUint(text, 10, 64)
	if err != nil || number == 0 || number > d.runs.Last {
		return false
	}
	return number+uint64(len(d.runs.Runs)) <= d.runs.Last || d.runs.name(number) == run
}

// name returns the ID of the run with the given sequence number, which must still be in the list.
func (r *runs) name(number uint64) string {
	return fmt.Sprintf("%d-%s", number, r.Runs[uint64(len(r.Runs))-1-(r.Last-number)])
}

// met.json stores the last run ID that this node has seen for each peer, which is used to detect rolled-back disks:
//
//	{"node-2~77e10a9d":{"run":"12-5f3a01bc0d2e","reached":4711}}
const metFile = "met.json"

// Met returns the run ID and progress last recorded for a peer, or the zero value if there is no record.
func (d *Dir) Met(server string) nodeid.Meeting {
	return (*d.met.Load())[server]
}

// Meet durably records the latest run ID and progress seen for the given peers.
func (d *Dir) Meet(met map[string]nodeid.Meeting) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := maps.Clone(*d.met.Load())
	maps.Copy(next, met)
	if maps.Equal(next, *d.met.Load()) {
		return nil
	}
	if err := d.writeLocked(metFile, next); err != nil {
		return err
	}
	d.met.Store(&next)
	return nil
}

// Renew durably assigns a new Raft server ID, which takes effect at the next startup. It is needed after the directory
// was rolled back, because the old server has lost its votes.
func (d *Dir) Renew(server string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.node
	n.NodeID = server
	return d.replaceLocked(n)
}

func (d *Dir) writeLocked(name string, v any) error {
	if d.closed {
		return errors.New("data directory is closed")
	}
	b, err := json.Marshal(v)
	if err == nil {
		err = snapshot.ReplaceFile(d.fs, d.fs.PathJoin(d.path, name), jsonsum.Add(b))
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// readRuns loads runs.json and met.json. Missing or corrupt files are treated as empty. If that loses the run history,
// peers treat this directory as rolled back.
func (d *Dir) readRuns() error {
	met := map[string]nodeid.Meeting{}
	d.met.Store(&met)
	for name, into := range map[string]any{runsFile: &d.runs, metFile: &met} {
		b, err := d.readOptional(name, maxMemory)
		if err != nil {
			return err
		}
		if json.Unmarshal(b, into) != nil {
			reflect.ValueOf(into).Elem().SetZero()
		}
	}
	delete(met, jsonsum.Key)
	if met == nil {
		met = map[string]nodeid.Meeting{}
	}
	if uint64(len(d.runs.Runs)) > d.runs.Last {
		d.runs = runs{}
	}
	return nil
}

// maxMemory is the size limit in bytes for each of runs.json and met.json.
const maxMemory = 4 << 20
