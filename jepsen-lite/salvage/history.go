package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"cairn/event"
	"cairn/internal/launch"
)

// Each payload and each removal contains a mark by which it is found in files and in output.
var markPattern = regexp.MustCompile(`mark-[a-z0-9]+-|` + markDeletion)

const (
	markRejected = "mark-rejected-"
	markErased   = "mark-erased-"
	markErasure  = "mark-erasure-"
	markDeleted  = "mark-deleted-"
	markDeletion = event.TypeStreamsDeleted
)

// marks is a set of marks.
type marks map[string]bool

func marksIn(text string) marks {
	found := marks{}
	for _, mark := range markPattern.FindAllString(text, -1) {
		found[mark] = true
	}
	return found
}

// acknowledged is an event that must survive.
type acknowledged struct {
	mark     string
	position uint64
}

// history is a workload and the files that it left.
type history struct {
	events         []acknowledged
	beforeRemovals int // the number of events before the erasure and the deletion
	killed         bool
	stale          string           // the ID of a node that was killed before the last events, or ""
	disks          map[string]*disk // by node ID
}

// record runs a workload on one node or three, and stops or kills them. Every second cluster has a stale node, and so has
// each one for sequences.
func record(ctx context.Context, c *cluster, seed uint64, forSequences bool) (*history, error) {
	rng := rand.New(rand.NewPCG(seed, 1))
	c.nodes = c.available[:1+2*(seed%2)]
	h := &history{killed: rng.IntN(3) > 0, disks: map[string]*disk{}}
	defer c.stop(os.Kill, c.nodes...)
	if err := errors.Join(c.reset(), c.start(c.nodes...)); err != nil {
		return nil, err
	}
	w := workload{c, h, rng, map[string]int{}}
	steps := []func(context.Context) error{w.appendSome, w.appendSecrets, w.remove, w.appendSome, w.snapshot, w.appendSome}
	switch rng.IntN(3) {
	case 0: // the removed payloads are still in the files
		steps = []func(context.Context) error{w.appendSome, w.appendSecrets, w.snapshot, w.appendSome, w.remove}
	case 1: // Raft's log no longer has the first events
		steps[2] = w.removeAndWait
	}
	steps = append(steps, w.awaitAddresses, w.rememberFiles, w.leaveOneBehind, w.appendSome)
	if seed%4 == 3 {
		steps = []func(context.Context) error{
			w.appendSome, w.appendSecrets, w.appendSome, w.appendSome, w.snapshot, w.awaitAddresses, w.rememberFiles,
			w.leaveOneStale, w.appendSome, w.remove, w.awaitCompaction, w.appendSome,
		}
	}
	if forSequences { // the stale node lacks only events that the others have not synced in their segments
		h.killed = true
		steps = []func(context.Context) error{w.appendSome, w.snapshot, w.awaitAddresses, w.rememberFiles, w.leaveOneStale, w.appendSome}
		if rng.IntN(2) == 0 {
			steps = append([]func(context.Context) error{w.appendSome, w.appendSecrets, w.removeAndWait}, steps...)
		}
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	signal := syscall.SIGTERM
	if h.killed {
		signal = syscall.SIGKILL
	}
	c.stop(signal, c.nodes...)
	for _, d := range h.disks {
		if err := d.record(); err != nil {
			return nil, err
		}
	}
	for _, e := range h.events {
		if copies := h.copies(e.mark); copies <= len(h.disks)/2 {
			return nil, fmt.Errorf("position %d was acknowledged, but only %d of %d nodes have a durable copy", e.position, copies, len(h.disks))
		}
	}
	return h, nil
}

// copies counts the nodes that have a mark in a segment, or in an entry up to their watermark.
func (h *history) copies(mark string) (n int) {
	for _, d := range h.disks {
		if d.had[mark] {
			n++
		}
	}
	return n
}

type workload struct {
	*cluster
	*history
	rng      *rand.Rand
	appended map[string]int // the number of events sent to each stream
}

// append appends one event for each mark, and returns the first position. Each stream uses the same event IDs.
func (w workload) append(ctx context.Context, stream, conditions string, marks ...string) (first uint64, err error) {
	var events []string
	for _, mark := range marks {
		w.appended[stream]++
		events = append(events, fmt.Sprintf(`{"stream":%q,"type":"Marked","id":"event-%d","data":{"mark":%q,"pad":%q}}`,
			stream, w.appended[stream], mark, strings.Repeat("x", w.rng.IntN(200))))
	}
	body := fmt.Sprintf(`{"events":[%s],"conditions":[%s]}`, strings.Join(events, ","), conditions)
	var appended struct {
		First uint64 `json:"first_position"`
	}
	err = w.retry(ctx, timeout, func(ctx context.Context, n launch.Node) error {
		response, err := call(ctx, n, "/v1/append", body)
		if conditions != "" && errors.Is(err, errConflict) {
			return nil
		}
		return errors.Join(err, json.Unmarshal([]byte(response), &appended))
	})
	return appended.First, err
}

// appendSome makes one append that is rejected, and several that are acknowledged.
func (w workload) appendSome(ctx context.Context) error {
	if _, err := w.append(ctx, "empty", `{"stream":"empty","version":7}`, markRejected); err != nil {
		return err
	}
	for range 5 + w.rng.IntN(15) {
		var batch []string
		for i := range 1 + w.rng.IntN(5) {
			batch = append(batch, fmt.Sprintf("mark-%d-", len(w.events)+i))
		}
		first, err := w.append(ctx, fmt.Sprint("kept-", w.rng.IntN(4)), "", batch...)
		if err != nil {
			return err
		}
		for i, mark := range batch {
			w.events = append(w.events, acknowledged{mark, first + uint64(i)})
		}
	}
	return nil
}

func (w workload) appendSecrets(ctx context.Context) error {
	if _, err := w.append(ctx, "person-1", "", markErased); err != nil {
		return err
	}
	_, err := w.append(ctx, "session-1", "", markDeleted)
	return err
}

func (w workload) remove(ctx context.Context) error        { return w.removeWith(ctx, "--wait=false") }
func (w workload) removeAndWait(ctx context.Context) error { return w.removeWith(ctx, "--wait") }

func (w workload) removeWith(ctx context.Context, wait string) error {
	w.beforeRemovals = len(w.events)
	for _, args := range [][]string{
		{"delete", "session-1", "--yes"},
		{"erase", "--stream", "person-1", "--yes", "--reason", markErasure, wait},
	} {
		if r := w.cairn(ctx, args...); r.code != 0 {
			return errors.New(r.String())
		}
	}
	return nil
}

func (w workload) snapshot(ctx context.Context) error { return w.cluster.snapshot(ctx, w.nodes) }

// awaitAddresses waits until each node has recorded its peers, which it does within a second of becoming ready.
func (w workload) awaitAddresses(ctx context.Context) error {
	return w.retry(ctx, timeout, func(context.Context, launch.Node) error {
		for _, n := range w.nodes {
			b, err := os.ReadFile(filepath.Join(n.Data, "raft", "addresses.json"))
			if strings.Count(string(b), "~") < len(w.nodes)-1 {
				return errors.Join(fmt.Errorf("%s has not recorded its peers", n.ID), err)
			}
		}
		return nil
	})
}

// rememberFiles keeps the contents to which a file can be rolled back.
func (w workload) rememberFiles(context.Context) error {
	for _, n := range w.nodes {
		earlier, err := readFiles(n.Data)
		if err != nil {
			return err
		}
		w.disks[n.ID] = &disk{dir: n.Data, earlier: earlier}
	}
	return nil
}

// leaveOneBehind sometimes kills one of three nodes, so that it matters which node is recovered.
func (w workload) leaveOneBehind(context.Context) error {
	if len(w.nodes) > 1 && w.rng.IntN(2) == 0 {
		w.stop(os.Kill, w.nodes[w.rng.IntN(len(w.nodes))])
	}
	return nil
}

// leaveOneStale kills a node, which then misses the acknowledged events and removals that follow.
func (w workload) leaveOneStale(context.Context) error {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	w.stale = n.ID
	w.stop(os.Kill, n)
	return nil
}

// awaitCompaction waits until the erasure has purged the Raft logs of the running nodes, so that those cannot fill a gap in an
// old segment.
func (w workload) awaitCompaction(ctx context.Context) error {
	return w.retry(ctx, timeout, func(context.Context, launch.Node) error {
		for _, n := range w.nodes {
			if n.ID == w.stale {
				continue
			}
			files, err := readFiles(filepath.Join(n.Data, "raft", "wal"))
			if err != nil {
				return err
			}
			for path, f := range files {
				if bytes.Contains(f.used, []byte(markErased)) {
					return fmt.Errorf("%s still has the erased payload", path)
				}
			}
		}
		return nil
	})
}
