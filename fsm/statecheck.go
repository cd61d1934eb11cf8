package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/fsm/index"
	eventlog "cairn/log"
)

// StateCheck is the state of a stopped machine, opened to compare it with its log. Nothing is
// written to it. One goroutine uses it.
type StateCheck struct {
	fs    vfs.FS
	index *index.Index
	state state
}

// OpenState opens the state in a directory as of its savepoint.
func OpenState(fs vfs.FS, dir string) (*StateCheck, error) {
	x, saved, err := index.Open(index.Options{FS: fs, Dir: dir, ReadOnly: true})
	if err != nil {
		return nil, fmt.Errorf("open the state in %s: %w", dir, err)
	}
	st, err := decodeState(saved.Index, saved.Position, saved.Extra)
	if err == nil && st.logID != "" {
		err = supports(st.version)
	}
	if err != nil {
		return nil, errors.Join(err, x.Close())
	}
	return &StateCheck{fs: fs, index: x, state: st}, nil
}

// Savepoint returns the Raft index and event position at which the state was saved.
func (s *StateCheck) Savepoint() (index, position uint64) { return s.state.index, s.state.position }

// LogID returns the id of the log that the state belongs to, or "" if the log is not created yet.
func (s *StateCheck) LogID() string { return s.state.logID }

// Close closes the state.
func (s *StateCheck) Close() error { return s.index.Close() }

// Compare replays the log up to the savepoint and returns how the stored state differs from the result. It compares the
// members, cluster version, time, Merkle tree and every index record except projection rows, which CompareRows covers.
//
// It needs little memory regardless of the log's length: it reads the log and the index once, each in its own order,
// and compares their fingerprints (index.Digest).
//
// It returns an error if the log is corrupt or ends before the savepoint.
func (s *StateCheck) Compare(ctx context.Context, logDir string, progress func(stage string, done, total uint64)) ([]string, error) {
	log, err := eventlog.Open(eventlog.Options{FS: s.fs, Dir: logDir, Through: s.state.position})
	if err != nil {
		return nil, err
	}

	want := newState()
	digest := index.NewDigest()
	reportPosition := func(position uint64) { progress("reading the log", position, s.state.position) }
	err = foldFrames(ctx, log, &want, digest, nil, reportPosition, func() error { return nil })
	if err == nil && want.position == s.state.position && s.state.position > 0 {
		err = checkIdentity(logDir, log, &want)
	}
	if err = errors.Join(err, log.Close()); err != nil {
		return nil, err
	}
	differences := s.differences(&want)
	if err := s.index.VerifyTables(ctx); err != nil {
		return differences, err
	}
	found, err := s.index.Compare(ctx, digest, func(n uint64) { progress("reading the state", n, 0) })
	return append(differences, found...), err
}

// differences compares the stored state, excluding the index, with want, the state replayed from the log.
func (s *StateCheck) differences(want *state) (found []string) {
	differ := func(what string, got, want any) {
		found = append(found, fmt.Sprintf("%s: %v, but the log gives %v", what, got, want))
	}
	got := &s.state
	if want.index > got.index {
		differ("index of the last entry", got.index, want.index)
	}
	for _, field := range []struct {
		what      string
		got, want any
	}{
		{"position", got.position, want.position}, {"time of the last event", got.time, want.time},
		{"log id", got.logID, want.logID}, {"segment size", got.segmentSize, want.segmentSize}, {"cluster version", got.version, want.version},
		{"size of the cluster", got.size, want.size},
	} {
		if field.got != field.want {
			differ(field.what, field.got, field.want)
		}
	}
	if !slices.Equal(got.removed, want.removed) {
		differ("members that were removed", got.removed, want.removed)
	}
	if !slices.EqualFunc(got.tree.frontier(), want.tree.frontier(), bytes.Equal) {
		found = append(found, "Merkle tree: its roots differ from those of the log")
	}
	return found
}

var _ sink = (*index.Digest)(nil)
