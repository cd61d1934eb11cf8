package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"cairn/bench/local"
	"cairn/bench/measure"
	"cairn/client"
	"cairn/event"
	"cairn/internal/launch"
)

// saleSchemas are the schema versions of a sale. The second one replaces its cost with cents.
var saleSchemas = []string{
	`{"schema": {"type": "object", "required": ["cost"]}}`,
	`{"schema": {"type": "object", "required": ["cents"]},
 "upcast": "{'region': data.region, 'customer': data.customer, 'quantity': data.quantity, 'cents': data.cost * 100}",
 "examples": [{"old": {"region": "r", "customer": "c", "quantity": 1, "cost": 5}, "new": {"region": "r", "customer": "c", "quantity": 1, "cents": 500}}],
 "downcast": "{'region': data.region, 'customer': data.customer, 'quantity': data.quantity, 'cost': data.cents / 100}",
 "unnamed": 1}`,
}

// replayCairn is one node with default settings. It builds projections with the `cairn apply` of its own release.
type replayCairn struct {
	*agedCairn
	settings *settings

	pastPosition uint64
	built        []string // names of the projections that exist
	hasReadPast  bool     // the node may have cached past rows of those projections
	hasSchemas   bool
	hasExpired   bool
	turn         int // part of each initial state, so that the node cannot reuse what it has computed for an earlier turn
}

func startReplayCairn(ctx context.Context, s *settings, c *agedCluster, stderr io.Writer) (_ *replayCairn, err error) {
	r := &replayCairn{agedCairn: &agedCairn{agedCluster: c, scheme: "http://", http: &http.Client{}}, settings: s}
	c.server = r.agedCairn
	if s.keep {
		c.server = keptCairn{r.agedCairn}
	}
	binary := filepath.Join(c.bin, "cairn-node")
	if c.version, err = versionOf(ctx, binary); err != nil {
		return nil, err
	}
	for _, j := range allReplayJobs {
		if err := r.writeProjections(&j); err != nil {
			return nil, err
		}
	}
	if err := r.writeSchemas("schemas", saleSchemas); err != nil {
		return nil, err
	}

	node := c.nodes[0]
	if err := node.Start(binary, node.Arguments(c.nodes)...); err != nil {
		return nil, err
	}
	if s.keep {
		fmt.Fprintf(stderr, "to start this node again: %s -data %s -http %s -raft %s -gossip %s\n", binary, node.Dir, node.Client, node.Peer, node.Gossip)
	}
	r.client, _, err = dialCairn(ctx, c.nodes)
	return r, err
}

// keptCairn shuts down cleanly, so that its data directory needs no recovery.
type keptCairn struct{ *agedCairn }

func (k keptCairn) stop() {
	local.End(syscall.SIGTERM, k.nodes...)
	k.agedCairn.stop()
}

// definitions returns the path of a folder for `cairn apply`.
func (r *replayCairn) definitions(name string) string {
	return filepath.Join(r.settings.out, r.folder(), "definitions", name)
}

func writeDefinition(dir, name string, content []byte) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name+".json"), content, 0o644)
}

func (r *replayCairn) writeSchemas(folder string, versions []string) error {
	for i, schema := range versions {
		if err := writeDefinition(filepath.Join(r.definitions(folder), "schemas", cartType), strconv.Itoa(i+1), []byte(schema)); err != nil {
			return err
		}
	}
	return nil
}

func (r *replayCairn) writeProjections(j *replayJob) error {
	for _, m := range j.models {
		total := "state.total + " + m.amount.cel
		definition := map[string]any{
			"name":    m.name,
			"match":   map[string][]string{"types": {cartType}},
			"init":    map[string]int{"items": 0, "total": 0, "turn": r.turn},
			"when":    map[string]string{cartType: "{'region': event.data.region, 'items': state.items + 1, 'total': " + total + ", 'updated': event.time}"},
			"indexes": map[string][]string{"by_region": {"region", "time(updated)"}},
		}
		if m.key.cel != "" {
			definition["key"] = m.key.cel
		}
		if m.key.perShelf {
			definition["parts"] = map[string]string{cartType: "event.data.shelves"}
		}
		if m.isGuarded {
			guard := map[string]string{"rule": total + " <= " + totalLimit, "message": "over the credit limit"}
			definition["guards"] = map[string][]any{cartType: {guard}}
		}
		if j.kind == releaseBuild || j.kind == upcastBuild {
			definition["schemas"] = map[string]int{cartType: 2}
		} else if r.hasSchemas {
			definition["schemas"] = map[string]int{cartType: 1}
		}
		text, err := json.MarshalIndent(definition, "", "  ")
		if err != nil {
			return err
		}
		if err := writeDefinition(filepath.Join(r.definitions(j.name), "projections"), m.name, text); err != nil {
			return err
		}
	}
	return nil
}

// load appends the log, and returns when the node has compressed its full segments.
func (r *replayCairn) load(ctx context.Context) error {
	log := r.settings.replay.log
	for version := 1; version <= log.versions(); version++ {
		writers, writing := errgroup.WithContext(ctx)
		writers.SetLimit(4)
		for batch := range log.batches(version) {
			writers.Go(func() error { return r.append(writing, cartType, batch) })
		}
		err := writers.Wait()
		if err == nil && version == log.pastVersion() {
			r.pastPosition, _, err = r.client.Position(ctx)
		}
		if err != nil {
			return fmt.Errorf("load %s: %w", r.name, err)
		}
	}

	node := r.nodes[0]
	files, err := r.segments(ctx, node)
	if err != nil {
		return err
	}
	if _, err := r.request(ctx, "POST", node, "/v1/snapshots"); err != nil { // a node compresses only what is in its savepoint
		return err
	}
	for _, full := range files.Segments[:len(files.Segments)-1] {
		if err := r.awaitPacked(ctx, node, full.Last); err != nil {
			return err
		}
	}
	return nil
}

func (r *replayCairn) can(*replayJob) bool { return true }

func (r *replayCairn) prepare(ctx context.Context, j *replayJob) error {
	if j.kind == pastRows && !r.hasReadPast && slices.Contains(r.built, j.models[0].name) {
		return nil
	}
	for _, name := range r.built {
		if err := r.client.DeleteProjection(ctx, name); err != nil {
			return err
		}
	}
	r.built = nil
	r.hasReadPast = false
	if j.kind != releaseBuild { // its turns begin with a copy of the same data, and only the schema may change their rows
		r.turn++
	}
	if err := r.writeProjections(j); err != nil {
		return err
	}

	switch {
	case j.kind == pastRows:
		return r.build(ctx, j)
	case j.kind == releaseBuild:
		return r.prepareRelease(ctx, j)
	case j.kind == upcastBuild && !r.hasSchemas:
		r.hasSchemas = true
		return r.apply(ctx, "schemas")
	case j.kind == expiredBuild && !r.hasExpired:
		r.hasExpired = true
		return r.expireGuests(ctx)
	}
	return nil
}

// prepareRelease leaves the node with the definitions of beforeRelease. A schema cannot be removed, so each turn starts from a copy
// of the data directory that the first one has saved.
func (r *replayCairn) prepareRelease(ctx context.Context, j *replayJob) (err error) {
	node := r.nodes[0]
	from, to := node.Dir+"-"+beforeRelease.name, node.Dir
	if !r.hasSchemas {
		r.hasSchemas = true
		from, to = to, from
		err := errors.Join(r.writeSchemas(j.name, saleSchemas), r.writeSchemas(beforeRelease.name, saleSchemas[:1]), r.writeProjections(&beforeRelease))
		if err != nil {
			return err
		}
		if err := r.apply(ctx, beforeRelease.name); err != nil {
			return err
		}
	}

	keptCairn{r.agedCairn}.stop()
	r.client = nil
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		return err
	}
	if err := node.StartAgain(); err != nil {
		return err
	}
	r.client, _, err = dialCairn(ctx, r.nodes)
	return err
}

// expireGuests returns when an expiry rule has deleted all streams of guestCategory.
func (r *replayCairn) expireGuests(ctx context.Context) error {
	if _, err := r.client.Expire(ctx, guestCategory, "1s"); err != nil {
		return err
	}
	for number := 0; number < r.settings.replay.log.streams; number += 3 {
		for {
			version, err := r.client.Head(ctx, guestCategory+"-"+strconv.Itoa(number))
			if err != nil {
				return err
			}
			if version == 0 {
				break
			}
			if err := measure.Sleep(ctx, 100*time.Millisecond); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *replayCairn) run(ctx context.Context, j *replayJob, t *replayTurn) (err error) {
	switch j.kind {
	case logScan:
		for e, err := range r.client.AllEvents(ctx, event.Filter{}, client.ReadOptions{}) {
			if err != nil {
				return err
			}
			if e.Type == cartType {
				t.result.add(e.Data)
			}
		}
		return nil
	case pastRows:
		r.hasReadPast = true
		t.result, err = r.rows(ctx, j, client.StateOptions{AtPosition: r.pastPosition})
		return err
	case busyBuild:
		return r.appendDuring(ctx, &t.appendsDuring, func() error { return r.build(ctx, j) })
	default:
		return r.build(ctx, j)
	}
}

func (r *replayCairn) build(ctx context.Context, j *replayJob) error {
	for _, m := range j.models {
		r.built = append(r.built, m.name)
	}
	return r.apply(ctx, j.name)
}

// apply returns when the definitions of a folder are active.
func (r *replayCairn) apply(ctx context.Context, name string) error {
	cmd := exec.CommandContext(ctx, filepath.Join(r.bin, "cairn"), "apply", "--node", r.nodes[0].Client, "-f", r.definitions(name), "--yes")
	cmd.Env = launch.Environment()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return nil
}

func (r *replayCairn) stored(ctx context.Context, j *replayJob) (digest, error) {
	return r.rows(ctx, j, client.StateOptions{})
}

func (r *replayCairn) rows(ctx context.Context, j *replayJob, at client.StateOptions) (got digest, _ error) {
	for _, m := range j.models {
		for row, err := range r.client.Rows(ctx, m.name, client.RowsOptions{StateOptions: at}) {
			if err != nil {
				return got, err
			}
			var state modelRow
			if err := json.Unmarshal(row.State, &state); err != nil {
				return got, fmt.Errorf("decode the row %s: %w", row.Key, err)
			}
			got.addRow(m.name, row.Key, &state)
		}
	}
	return got, nil
}

// appendDuring starts appends at random times until work returns. It then waits for the pending ones, because they may be the slowest.
// No read model selects these events.
func (r *replayCairn) appendDuring(ctx context.Context, latencies *measure.Histogram, work func() error) error {
	arriving, stop := context.WithCancel(ctx)
	var worker errgroup.Group
	worker.Go(func() error {
		defer stop()
		return work()
	})

	var mu sync.Mutex // guards latencies
	now := time.Now()
	_, err := measure.Arrivals(arriving, r.settings.rate, now, now.Add(replayLimit), func(context.Context) error {
		begun := time.Now()
		_, err := r.client.Append(ctx, "account-"+strconv.Itoa(rand.IntN(streams)), []event.Event{{Type: eventType, Data: payload}})
		mu.Lock()
		defer mu.Unlock()
		latencies.Add(time.Since(begun))
		return err
	})
	if errors.Is(err, context.Canceled) {
		err = ctx.Err()
	}
	return errors.Join(err, worker.Wait())
}
