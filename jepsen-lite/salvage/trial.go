package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cairn/internal/launch"
)

// trial checks one seed.
type trial struct {
	*cluster
	*history
	faults   []string
	left     []launch.Node    // the nodes that still have a disk
	mustHeal bool             // the cluster has lost no information, and must not need an operator
	mustFill bool             // the nodes together have every segment, so the manual's recovery must end without a gap
	survived map[string]marks // by node ID: what is intact after the damage
	complete marks            // the events of the nodes whose backup was complete
	unnamed  error            // 'cairn recover' has not named old data; the trial continues, to show whether that data is lost
}

func (t *trial) run(ctx context.Context, seed uint64) (outcome string, err error) {
	defer t.stop(os.Kill, t.nodes...)
	defer func() { err = errors.Join(err, t.unnamed) }()
	if isSequence(seed) {
		return t.runSequence(ctx, seed)
	}
	if err := t.inflict(rand.New(rand.NewPCG(seed, 2))); err != nil {
		return "", err
	}
	for _, n := range t.left {
		if err := t.checkReaders(ctx, n); err != nil {
			return "", fmt.Errorf("%s: %w", n.ID, err)
		}
	}
	if err := t.start(t.left...); err != nil {
		return "", err
	}
	patience := t.patience
	if t.mustHeal {
		patience = timeout
	}
	served, err := t.serve(ctx, patience)
	var invalid error
	if err == nil && t.mustHeal {
		invalid = t.checkEveryNode(ctx)
	} else if err != nil && !t.mustHeal {
		invalid = t.checkWaiting(ctx)
	}
	t.stop(os.Kill, t.nodes...)
	switch {
	case invalid != nil:
		return "", invalid
	case err == nil:
		return "healed", t.checkHealed(served)
	case t.mustHeal:
		return "", fmt.Errorf("the nodes need an operator, although no information was lost: %w", err)
	}
	if outcome, served, err = t.recover(ctx); err != nil {
		return "", err
	}
	if t.mustFill && outcome != recoveredWhole && outcome != recoveredFilled {
		return "", fmt.Errorf("the nodes together have every segment, but the outcome is %q", outcome)
	}
	return outcome, t.checkNothingDestroyed(ctx, served)
}

// restore writes the recorded files.
func (t *trial) restore() error {
	err := t.reset()
	t.survived, t.complete = map[string]marks{}, marks{}
	t.left = t.nodes
	for _, d := range t.disks {
		err = errors.Join(err, d.restore())
	}
	return err
}

// inflict restores and damages the files.
func (t *trial) inflict(rng *rand.Rand) error {
	err := t.restore()
	aimed := false
	if err == nil && t.stale != "" && rng.IntN(2) == 0 {
		aimed, err = t.temptWithStale(rng)
	}
	if err == nil && !aimed && rng.IntN(4) == 0 {
		aimed, err = t.aim(rng)
	}
	if err == nil && !aimed {
		err = t.damageAtRandom(rng)
	}
	for id, d := range t.disks {
		survived := surviving(d.entries)
		for _, e := range t.events[:t.beforeRemovals] {
			delete(survived, e.mark) // an entry has no positions, so it may be withheld in case a later removal refers to it
		}
		maps.Copy(survived, surviving(d.records))
		t.survived[id] = survived
	}
	return err
}

func (t *trial) damageAtRandom(rng *rand.Rand) (err error) {
	t.mustHeal = rng.IntN(6) == 0
	patterns := allFiles
	if t.mustHeal {
		patterns = smallFiles
	}
	powerFails := t.killed && rng.IntN(3) > 0
	if powerFails {
		t.faults = append(t.faults, "a power failure")
	}
	spared := rng.IntN(2 * len(t.nodes))
	for i, n := range t.nodes {
		d := t.disks[n.ID]
		if powerFails {
			err = errors.Join(err, d.losePower(rng))
		}
		files := 1 + rng.IntN(4)
		if len(t.nodes) > 1 && i == spared {
			files = 0
		}
		for range files {
			fault, failed := d.damage(patterns, rng)
			err = errors.Join(err, failed)
			if fault != "" {
				t.faults = append(t.faults, fault)
			}
		}
	}
	return err
}

// missing returns the positions of the acknowledged events that are in want, but not in the output.
func (t *trial) missing(want marks, output string) (positions []uint64) {
	got := marksIn(output)
	for _, e := range t.events {
		if want[e.mark] && !got[e.mark] {
			positions = append(positions, e.position)
		}
	}
	return positions
}

func (t *trial) requireAll(what string, want marks, output string) error {
	if lost := t.missing(want, output); len(lost) > 0 {
		return fmt.Errorf("%s lacks positions %v", what, lost)
	}
	return nil
}

// checkOrder fails if the output has a rejected event, or acknowledged ones twice or out of order.
func (t *trial) checkOrder(output string) error {
	last := -1
	for _, mark := range markPattern.FindAllString(output, -1) {
		i := slices.IndexFunc(t.events, func(e acknowledged) bool { return e.mark == mark })
		if mark == markRejected || i >= 0 && i <= last {
			return fmt.Errorf("%s was rejected, is repeated or is out of order", mark)
		}
		last = max(last, i)
	}
	return nil
}

// checkRemoved fails if the output has data whose removal is known.
func checkRemoved(known marks, output string) error {
	for removal, data := range map[string]string{markErasure: markErased, markDeletion: markDeleted} {
		if known[removal] && strings.Contains(output, data) {
			return fmt.Errorf("%s has returned", data)
		}
	}
	return nil
}

var gapPattern = regexp.MustCompile(`positions (\d+) to (\d+) are missing|from position (\d+) on may be missing`)

func number(digits string) uint64 {
	n, _ := strconv.ParseUint(digits, 10, 64) // a group that did not match is 0
	return n
}

// checkGaps fails unless an export names each missing position and exits with 4.
func checkGaps(export result, missing []uint64) error {
	gaps := gapPattern.FindAllStringSubmatch(export.stderr, -1)
	for _, position := range missing {
		named := slices.ContainsFunc(gaps, func(gap []string) bool {
			if gap[3] != "" {
				return number(gap[3]) <= position
			}
			return number(gap[1]) <= position && position <= number(gap[2])
		})
		if !named || export.code == 0 {
			return fmt.Errorf("position %d is missing, but %s", position, export)
		}
	}
	return nil
}

// export returns the result of an export and, if that mentions them, the undecided events.
func (t *trial) export(ctx context.Context, dir string) (r result, undecided string) {
	r = t.cairn(ctx, "export", "--data", dir)
	if strings.Contains(r.stderr, "--undecided") {
		undecided = t.cairn(ctx, "export", "--undecided", "--data", dir).stdout
	}
	return r, undecided
}

// checkReaders checks the commands that must not change a node.
func (t *trial) checkReaders(ctx context.Context, n launch.Node) error {
	before, err := readFiles(n.Data)
	if err != nil {
		return err
	}
	had := t.disks[n.ID].had
	export, undecided := t.export(ctx, n.Data)
	if !export.usable() {
		return errors.New(export.String())
	}
	err = errors.Join(
		t.requireAll("the export", t.survived[n.ID], export.stdout+undecided),
		checkGaps(export, t.missing(had, export.stdout)),
		checkRemoved(t.survived[n.ID], export.stdout+undecided),
		t.checkOrder(export.stdout),
		t.checkBackup(ctx, n),
	)
	if err != nil {
		return err
	}
	if check := t.cairn(ctx, "check", "--data", n.Data); check.code != 0 && check.code != 1 {
		return errors.New(check.String())
	}
	after, err := readFiles(n.Data)
	if err == nil && !maps.EqualFunc(before, after, file.equal) {
		return errors.New("reading has changed the directory")
	}
	return err
}

func (t *trial) checkBackup(ctx context.Context, n launch.Node) error {
	r := t.cairn(ctx, "backup", n.Data+".backup", "--data", n.Data, "-o", "json")
	if !r.usable() && !strings.Contains(r.stderr, "save the events with 'cairn export") {
		return errors.New(r.String())
	}
	if r.code != 0 {
		return nil
	}
	var saved struct{ Position uint64 }
	if err := json.Unmarshal([]byte(r.stdout), &saved); err != nil {
		return err
	}
	had := t.disks[n.ID].had
	if all := t.missing(had, ""); len(all) > 0 && slices.Max(all) > saved.Position {
		return fmt.Errorf("the backup ends at position %d of %d, but exits with 0", saved.Position, slices.Max(all))
	}
	maps.Copy(t.complete, had)
	return nil
}

// anywhere returns what has survived on any disk.
func (t *trial) anywhere() marks {
	all := marks{}
	for _, survived := range t.survived {
		maps.Copy(all, survived)
	}
	return all
}

// checkHealed checks a cluster that has continued without an operator, and so must have lost nothing.
func (t *trial) checkHealed(served string) error {
	all := marks{}
	for _, d := range t.disks {
		maps.Copy(all, d.had)
	}
	return errors.Join(t.requireAll("the healed cluster", all, served), checkRemoved(all, served), t.checkOrder(served))
}

// checkNothingDestroyed checks that the surviving events which are not served can still be exported from some directory.
func (t *trial) checkNothingDestroyed(ctx context.Context, output string) error {
	want := t.anywhere()
	for _, pattern := range []string{"n?/.old-*", "n?.diverged*", "n?"} {
		dirs, _ := filepath.Glob(filepath.Join(t.dir, pattern)) // the patterns are valid
		for _, dir := range dirs {
			if len(t.missing(want, output)) == 0 {
				return nil
			}
			r, undecided := t.export(ctx, dir)
			output += r.stdout + undecided
		}
	}
	return t.requireAll("everything that is served or exported at the end", want, output)
}
