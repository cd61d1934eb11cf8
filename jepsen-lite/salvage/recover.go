package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"cairn/internal/launch"
)

// This file follows "No healthy majority" and "Gaps" in docs/recovery.md.

// The outcomes of a recovery.
const (
	recoveredWhole   = "recovered"
	recoveredFilled  = "recovered with segments of another node"
	recoveredWithGap = "recovered with a gap"
	onlyExported     = "exported"
)

var entryPattern = regexp.MustCompile(`term (\d+), index (\d+)`)

// candidate is a node, as the messages of an unconfirmed recovery describe it.
type candidate struct {
	launch.Node
	last, usable []uint64 // the term and index of its last Raft entry, and of the end of its usable log; nil if it reports none
	alone        bool     // it only needs to be started
	refused      bool     // the command advises an export instead
	gap          bool
	filled       bool // it has no gap since it got segments of another node
}

// assess runs a recovery without confirming it.
func (t *trial) assess(ctx context.Context, n launch.Node) (*candidate, error) {
	r := t.cairn(ctx, "recover", "--data", n.Data)
	_, refusal, _ := strings.Cut(r.stderr, "nothing was changed")
	c := &candidate{Node: n, alone: r.code == 0 && len(t.nodes) == 1, refused: strings.Contains(refusal, "'cairn export")}
	c.gap = c.refused || gapPattern.MatchString(r.stderr)
	if entries := entryPattern.FindAllStringSubmatch(r.stderr, -1); entries != nil {
		last, usable := entries[0], entries[len(entries)-1]
		c.last = []uint64{number(last[1]), number(last[2])}
		c.usable = []uint64{number(usable[1]), number(usable[2])}
	}
	asides := oldData(n)
	for _, old := range asides {
		if !strings.Contains(r.stderr, filepath.Base(old)) {
			t.unnamed = fmt.Errorf("%s is not named: %s", old, r)
		}
	}
	rejoining := len(asides) > 0 // a node that was stopped meanwhile has nothing to recover
	if c.last == nil && !c.alone && !c.refused && !rejoining {
		return nil, errors.New(r.String())
	}
	return c, nil
}

// choose returns the node to recover, or nil if the messages advise an export for each. first reports whether every other node
// has reported a last entry that is not newer.
func (t *trial) choose(ctx context.Context) (best *candidate, first bool, err error) {
	var all []*candidate
	for _, n := range t.left {
		c, err := t.assess(ctx, n)
		if err != nil || c.alone {
			return c, false, err
		}
		all = append(all, c)
	}
	allRanked := !slices.ContainsFunc(all, func(c *candidate) bool { return c.last == nil })
	newest := slices.MaxFunc(all, func(a, b *candidate) int { return slices.Compare(a.last, b.last) })
	if newest.gap && len(all) > 1 {
		filled, err := t.fillGaps(ctx, newest.Node)
		if err != nil || filled != nil {
			return filled, allRanked, err
		}
	}
	for _, c := range all {
		if !c.refused && c.usable != nil && (best == nil || slices.Compare(c.usable, best.usable) > 0) {
			best = c
		}
	}
	return best, best != nil && allRanked && slices.Equal(best.last, newest.last), nil
}

// damagedSegments returns the names of the segments that 'cairn check' reports.
func (t *trial) damagedSegments(ctx context.Context, n launch.Node) (names []string, err error) {
	r := t.cairn(ctx, "check", "--data", n.Data, "-o", "json")
	var checked struct{ Findings []struct{ File string } }
	if err := json.Unmarshal([]byte(r.stdout), &checked); err != nil {
		return nil, fmt.Errorf("%s: %w", r, err)
	}
	for _, f := range checked.Findings {
		if name := filepath.Base(f.File); filepath.Ext(name) == ".seg" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, nil
}

// logDir returns the directory with a node's segments, or "" if it does not have exactly one.
func logDir(n launch.Node) string {
	dirs, _ := filepath.Glob(filepath.Join(n.Data, "logs", "main", "gen-*", "log")) // the pattern is valid
	if len(dirs) != 1 {
		return ""
	}
	return dirs[0]
}

// intactCopies returns the other nodes' copies of the damaged segments of n, by their paths on n.
func (t *trial) intactCopies(ctx context.Context, n launch.Node) (map[string][]byte, error) {
	wanted, err := t.damagedSegments(ctx, n)
	if err != nil || len(wanted) == 0 || logDir(n) == "" {
		return nil, err
	}
	copies := map[string][]byte{}
	for _, other := range t.left {
		if other.ID == n.ID || logDir(other) == "" {
			continue
		}
		damaged, err := t.damagedSegments(ctx, other)
		if err != nil {
			return nil, err
		}
		for _, name := range wanted {
			b, err := os.ReadFile(filepath.Join(logDir(other), name))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, err
			}
			path := filepath.Join(logDir(n), name)
			if !slices.Contains(damaged, name) && len(b) > len(copies[path]) {
				copies[path] = b
			}
		}
	}
	return copies, nil
}

// fillGaps puts intact copies in place of a node's damaged segments. If a gap remains, it puts the damaged files back and
// returns nil.
func (t *trial) fillGaps(ctx context.Context, n launch.Node) (*candidate, error) {
	copies, err := t.intactCopies(ctx, n)
	if err != nil || len(copies) == 0 {
		return nil, err
	}
	keptDir := filepath.Join(n.Data+"-kept", "log")
	if err := os.MkdirAll(keptDir, 0o700); err != nil {
		return nil, err
	}
	kept := func(path string) string { return filepath.Join(keptDir, filepath.Base(path)) }
	move := func(from, to string) error {
		if err := os.Rename(from, to); !errors.Is(err, fs.ErrNotExist) { // the damage may be that the file is missing
			return err
		}
		return nil
	}
	for path, b := range copies {
		if err := errors.Join(move(path, kept(path)), os.WriteFile(path, b, 0o600)); err != nil {
			return nil, err
		}
	}
	c, err := t.assess(ctx, n)
	if err != nil {
		return nil, err
	}
	if !c.gap {
		c.filled = true
		return c, nil
	}
	for path := range copies {
		err = errors.Join(err, os.Remove(path), move(kept(path), path))
	}
	return nil, err
}

// confirm recovers a node, with the flags that the messages ask for.
func (t *trial) confirm(ctx context.Context, chosen *candidate) (outcome string, r result, err error) {
	outcome = recoveredWhole
	if chosen.filled {
		outcome = recoveredFilled
	}
	args := []string{"recover", "--data", chosen.Data, "--yes"}
	r = t.cairn(ctx, args...)
	if strings.Contains(r.stderr, "add --lost all") { // all nodes are stopped
		args = append(args, "--lost", "all")
		r = t.cairn(ctx, args...)
	}
	if strings.Contains(r.stderr, "add --accept-loss") {
		outcome = recoveredWithGap
		r = t.cairn(ctx, append(args, "--accept-loss")...)
	}
	if !r.usable() {
		return "", r, errors.New(r.String())
	}
	return outcome, r, nil
}

// recover recovers and starts the best node, and returns what it serves.
func (t *trial) recover(ctx context.Context) (outcome, served string, err error) {
	chosen, first, err := t.choose(ctx)
	if err != nil {
		return "", "", err
	}
	if chosen == nil {
		return onlyExported, "", t.requireAll("a cluster that cannot be recovered", t.complete, "")
	}
	n := chosen.Node
	outcome, r, err := t.confirm(ctx, chosen)
	if err != nil {
		return "", "", err
	}
	if err := t.start(n); err != nil {
		return "", "", err
	}
	defer t.stop(os.Kill, n)
	if served, err = t.serve(ctx, timeout); err != nil {
		return "", "", fmt.Errorf("%s does not serve after %s: %w", n.ID, r, err)
	}
	if r.code == 0 {
		maps.Copy(t.complete, t.disks[n.ID].had)
	}
	known := t.survived[n.ID]
	if r.code == 0 && first { // nothing has warned the operator that another node has more
		known = t.anywhere()
		maps.Copy(t.complete, known)
	}
	return outcome, served, errors.Join(t.requireAll("the recovered "+n.ID, t.complete, served), checkRemoved(known, served), t.checkOrder(served))
}
