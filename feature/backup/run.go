package backup

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"cairn/client/api"
	"cairn/internal/sleep"
	eventlog "cairn/log"
	"cairn/snapshot"
)

const (
	// defaultParallel is the number of segments copied at the same time.
	defaultParallel = 4
	// listPause is the pause before the nodes are asked again for their files.
	listPause = 250 * time.Millisecond
)

// ErrNotListed means that Run copied nothing, because no node could list the files of the log.
var ErrNotListed = errors.New("no node could list the log's files")

// Node is a source of a backup, such as *client.Files or *offline.Log.
type Node interface {
	// Log describes the files of the log. They include everything that was committed before the call.
	Log(ctx context.Context) (api.LogFiles, error)
	snapshot.SegmentSource
}

// Options are the options of Run.
type Options struct {
	FS    vfs.FS
	Dir   string // backup directory; created if missing
	Nodes []Node // one or more nodes of the same cluster, tried in order
	Now   func() time.Time
	// Progress, if not nil, tracks the bytes of all segments. Its Fetched count includes segments that the backup
	// already had.
	Progress *snapshot.Progress

	// Stopped indicates that Nodes are data directories of stopped nodes, which may lack committed events.
	Stopped bool
	// Patience is how long to keep trying while no node responds; 0 = a few attempts.
	Patience time.Duration
	// Final reports whether an error is not worth retrying because every node would return it, such as a missing
	// permission. If Final is nil, all errors are retried.
	Final func(error) bool

	parallel int // number of concurrent downloads; defaultParallel except in tests
}

// Summary is the result of Run.
type Summary struct {
	Manifest
	Copied       int    // number of segments copied in whole or in part
	CopiedBytes  int64  // received from the nodes
	Kept         int    // number of segments that were already there
	EventsBefore uint64 // last position of the previous backup
}

type run struct {
	Options
	before   *Manifest // the previous backup; empty = there is none
	incoming string    // directory for segments that are being copied
	endHash  string    // hash of the last, unsealed segment; "" from an older node

	copied      []bool // whether this run copied each segment, by index
	copiedBytes atomic.Int64
}

// Run updates the backup in o.Dir to include all committed events. It verifies the existing segments, and copies
// corrupt and missing ones again. It rejects a directory that holds a backup of another log or a divergent history.
// After an error, either the previous backup or the new one is valid, and the next run resumes from there.
func Run(ctx context.Context, o Options) (*Summary, error) {
	if len(o.Nodes) == 0 {
		return nil, errors.New("no node to copy from is given")
	}
	o.FS = eventlog.Unpacked(o.FS)
	o.Progress = cmp.Or(o.Progress, new(snapshot.Progress))
	o.parallel = cmp.Or(o.parallel, defaultParallel)
	r := &run{Options: o}

	if err := (target{o.FS, o.Dir}).check(); err != nil {
		return nil, err
	}
	if err := snapshot.MakeDir(o.FS, o.FS.PathJoin(o.Dir, logName), 0o700); err != nil {
		return nil, err
	}
	if vfs.Root(o.FS) == vfs.Default { // older releases left the directory world-readable; best effort, because some file systems have no permissions
		_ = os.Chmod(o.FS.PathJoin(o.Dir, logName), 0o700)
	}

	l, err := lock(o.FS, o.Dir)
	if err != nil {
		return nil, err
	}
	s, err := r.run(ctx)
	return s, errors.Join(err, l.Close())
}

func (r *run) run(ctx context.Context) (*Summary, error) {
	var err error
	r.before, _, err = load(r.FS, r.Dir)
	if errors.Is(err, ErrNone) {
		r.before = &Manifest{}
		err = nil
	}
	if err != nil {
		return nil, err
	}

	files, err := r.list(ctx)
	if err != nil {
		return nil, err
	}
	summary := &Summary{EventsBefore: r.before.Position, Manifest: Manifest{
		Log: files.Log, Position: files.Position, Taken: r.Now().UTC().Format(time.RFC3339),
	}}
	for _, f := range files.Segments {
		summary.Segments = append(summary.Segments, Segment(f))
		r.Progress.Total.Add(f.Size)
	}
	if err := summary.check(); err != nil {
		return nil, fmt.Errorf("the node's list of segments: %w", err)
	}
	if err := r.checkFollows(summary.Segments); err != nil {
		return nil, err
	}

	r.endHash = files.EndHash
	// The previous run may have left erased or deleted payloads if it was interrupted or made by an older release.
	_, err = r.FS.Stat(r.FS.PathJoin(r.Dir, incomingName))
	tidied := r.before.Format == packedFormat && errors.Is(err, os.ErrNotExist)
	// Use a directory per log, so that partial downloads of another log are never resumed.
	r.incoming = r.FS.PathJoin(r.Dir, incomingName, summary.Log)
	if err := snapshot.MakeDir(r.FS, r.incoming, 0o700); err != nil {
		return nil, err
	}

	if err := r.checkSpace(summary.Segments, files.Stored); err != nil {
		return nil, err
	}
	if err := r.fetchAll(ctx, summary.Segments); err != nil {
		return nil, err
	}
	if err := snapshot.SyncDir(r.FS, r.FS.PathJoin(r.Dir, logName)); err != nil {
		return nil, err
	}

	tidyFrom := uint64(1)
	if tidied {
		tidyFrom = summary.Position + 1
	}
	for i, copied := range r.copied {
		if copied {
			summary.Copied++
			tidyFrom = min(tidyFrom, summary.Segments[i].Base)
		}
	}
	summary.CopiedBytes = r.copiedBytes.Load()
	summary.Kept = len(summary.Segments) - summary.Copied

	cleanup := tidying{packs: r.before.Format == packedFormat}
	if err := cleanup.survey(ctx, r, &summary.Manifest, tidyFrom); err != nil {
		return nil, err
	}
	summary.Format, err = r.format(&summary.Manifest, cleanup.packs)
	if err != nil {
		return nil, err
	}
	if err := summary.write(r.FS, r.Dir); err != nil {
		return nil, err
	}
	if err := cleanup.apply(ctx, r, &summary.Manifest); err != nil {
		return nil, err
	}

	// The backup is complete. If this fails, the next run removes the rest.
	_ = r.FS.RemoveAll(r.FS.PathJoin(r.Dir, incomingName))
	return summary, nil
}

// format returns the oldest backup format that can describe the segments, so that older releases can read the backup if possible.
func (r *run) format(m *Manifest, packs bool) (int, error) {
	first, err := eventlog.LogOf(r.FS, r.path(m.Segments[0].Name))
	switch {
	case err != nil:
		return 0, err
	case packs:
		return packedFormat, nil
	case uuid.UUID(first).String() != m.Log:
		return successionFormat, nil
	}
	return manifestFormat, nil
}

// list asks the nodes in turn for the files of the log, and starts no further round after Patience. It refuses a log that
// can't be a continuation of the previous backup.
func (r *run) list(ctx context.Context) (api.LogFiles, error) {
	begun := time.Now()
	files, err := r.ask(ctx)
	for err != nil && !r.isFinal(err) && time.Since(begun) < r.Patience {
		if sleep.For(ctx, listPause) != nil {
			return files, err
		}
		files, err = r.ask(ctx)
	}
	if err != nil {
		return files, err
	}

	switch {
	case files.Position == 0:
		err = errors.New("the log is empty: there is nothing to back up")
	case r.before.Log != "" && r.before.Log != files.Log:
		err = fmt.Errorf("%s contains a backup of log %s, but the cluster has log %s: back up into another directory", r.Dir, r.before.Log, files.Log)
	case files.Position < r.before.Position && r.Stopped:
		err = fmt.Errorf("%s already has all events up to position %d, and this stopped node has only those up to %d: it was behind, and nothing is lost. The backup stays as it is; to add newer events, use the data of a node that has more",
			r.Dir, r.before.Position, files.Position)
	case files.Position < r.before.Position:
		err = fmt.Errorf("%s contains a backup up to position %d, but the cluster has only %d: back up into another directory, and find out what was lost", r.Dir, r.before.Position, files.Position)
	}
	return files, err
}

// ask asks each node once until one responds. Downloads then begin with that node, because those before it are down or behind.
func (r *run) ask(ctx context.Context) (api.LogFiles, error) {
	var errs error
	for i, node := range r.Nodes {
		files, err := node.Log(ctx)
		if err == nil {
			r.Nodes = slices.Concat(r.Nodes[i:], r.Nodes[:i])
			return files, nil
		}
		if r.isFinal(err) {
			return files, err
		}
		errs = errors.Join(errs, err)
	}
	return api.LogFiles{}, fmt.Errorf("%w: %w", ErrNotListed, errs)
}

func (r *run) isFinal(err error) bool { return r.Final != nil && r.Final(err) }

// checkFollows rejects a segment list that does not extend the previous backup. Sealed segments never change, and the
// log never shrinks.
func (r *run) checkFollows(now []Segment) error {
	for i, old := range r.before.Segments {
		if i >= len(now) || now[i].Name != old.Name || now[i].Last < old.Last {
			return r.diverged(old)
		}
		if old.Hash != "" && now[i] != old && r.verify(r.path(old.Name), now[i]) != nil { // if the local file matches the node's segment, only the manifest is corrupt
			return r.diverged(old)
		}
	}
	return nil
}

// diverged returns the error for a segment of the previous backup that differs from the cluster's.
func (r *run) diverged(old Segment) error {
	return fmt.Errorf("%s contains %w under the same log id: positions %d to %d differ; back up into another directory, and find out which one is right",
		r.Dir, ErrHistory, old.Base, old.Last)
}

func (r *run) path(segment string) string { return r.FS.PathJoin(r.Dir, logName, segment) }

// checkSpace checks that there is space for the new data, because the backup may share a disk with a node. stored is
// api.LogFiles.Stored, the log's compressed size; compressed segments are copied unchanged.
func (r *run) checkSpace(segments []Segment, stored int64) error {
	needed := int64(0)
	whole := int64(0)
	for _, s := range segments {
		whole += s.Size
		st, err := r.FS.Stat(r.path(s.Name))
		if err != nil || st.Size() != s.Size { // with the same size it is probably intact
			needed += snapshot.ToCome(r.FS, r.FS.PathJoin(r.incoming, s.Name+partSuffix), s.Size)
		}
	}
	return snapshot.CheckSpace(r.FS, r.Dir, snapshot.PackedSize(needed, stored, whole))
}

// fetchAll copies all missing and damaged segments.
func (r *run) fetchAll(ctx context.Context, segments []Segment) error {
	// Fetch the previous backup's last segment first, because it reveals a divergent history before any file is
	// replaced.
	end := max(len(r.before.Segments), 1) - 1
	r.copied = make([]bool, len(segments))
	if err := r.fetch(ctx, segments[end], &r.copied[end]); err != nil {
		return err
	}

	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(r.parallel)
	for i, s := range segments {
		if i != end {
			g.Go(func() error { return r.fetch(ctx, s, &r.copied[i]) })
		}
	}
	return g.Wait()
}

// fetch copies a segment that is missing or damaged, and puts it in place when it is verified.
func (r *run) fetch(ctx context.Context, s Segment, copied *bool) error {
	if err := ctx.Err(); err != nil { // another segment has failed
		return err
	}
	hashKnown := s.Hash != "" || r.endHash != ""
	if hashKnown && r.verify(r.path(s.Name), s) == nil {
		r.Progress.Fetched.Add(s.Size)
		return nil
	}

	*copied = true
	path := r.FS.PathJoin(r.incoming, s.Name)
	d := snapshot.Download{
		FS: r.FS, Path: path, Part: path + partSuffix, Size: s.Size,
		Open: func(ctx context.Context, offset int64, attempt int) (io.ReadCloser, error) {
			node := r.Nodes[attempt%len(r.Nodes)]
			received := func(n int) { r.copiedBytes.Add(int64(n)) }
			return snapshot.OpenSegment(ctx, node, s, offset, attempt/len(r.Nodes), received)
		},
		Verify:   func() error { return r.verify(path, s) },
		Patience: r.Patience,
	}

	if !hashKnown {
		if err := r.FS.RemoveAll(d.Part); err != nil {
			return fmt.Errorf("restart the copy of %s: %w", s.Name, err)
		}
	} else if err := r.seed(d.Part, s); err != nil {
		return err
	}
	if err := d.Run(ctx, r.Progress); err != nil {
		return err
	}
	if err := r.checkContinues(path, s.Name); err != nil {
		return err
	}
	if err := r.FS.Rename(d.Path, r.path(s.Name)); err != nil {
		return fmt.Errorf("put %s in place: %w", s.Name, err)
	}
	return nil
}

// verify checks that the file at path is intact and matches segment s.
func (r *run) verify(path string, s Segment) error {
	verified, err := verify(r.FS, path, s)
	if err != nil {
		return err
	}
	endHashApplies := s.Hash == "" && r.endHash != ""
	if endHashApplies && hex.EncodeToString(verified.Hash[:]) != r.endHash {
		return &eventlog.CorruptError{File: path, Reason: "it is intact, but differs from the node's segment"}
	}
	return nil
}

// checkContinues refuses a copied segment that does not start with the intact part of the segment in the
// previous backup.
func (r *run) checkContinues(path, name string) error {
	i := slices.IndexFunc(r.before.Segments, func(old Segment) bool { return old.Name == name })
	if i < 0 {
		return nil
	}
	old := r.before.Segments[i]
	oldPrefix, err := eventlog.PrefixTo(r.FS, r.path(name), old.Last)
	if err != nil && oldPrefix.Last >= old.Base {
		oldPrefix, err = eventlog.PrefixTo(r.FS, r.path(name), oldPrefix.Last)
	}
	if err != nil { // the old segment has no intact prefix to compare
		return nil
	}

	newPrefix, err := eventlog.PrefixTo(r.FS, path, oldPrefix.Last)
	if err != nil && !errors.As(err, new(*eventlog.CorruptError)) {
		return err
	}
	// The hashes also differ if the old length is not at a frame boundary of the new copy, which leaves newPrefix.Hash empty.
	if newPrefix.Hash != oldPrefix.Hash {
		return r.diverged(old)
	}
	return nil
}

// seed initializes a partial download with the intact prefix of the segment that the backup already has.
func (r *run) seed(part string, s Segment) error {
	if _, err := r.FS.Stat(part); err == nil {
		return nil // an interrupted run may have copied more
	}
	intact, _ := eventlog.PrefixTo(r.FS, r.path(s.Name), s.Last)
	if intact.Last < s.Base || intact.Size >= s.Size {
		return nil
	}
	return snapshot.CopyPrefix(r.FS, r.path(s.Name), part, intact.Size)
}

// verify verifies a whole segment of a backup, and returns its last position, time, size and hash.
func verify(fs vfs.FS, path string, s Segment) (eventlog.Prefix, error) {
	if s.Hash == "" {
		p, err := eventlog.PrefixTo(fs, path, s.Last)
		if err == nil && p.Size != s.Size {
			err = &eventlog.CorruptError{
				File:   path,
				Offset: p.Size,
				Reason: fmt.Sprintf("position %d ends here, not at %d", s.Last, s.Size),
			}
		}
		return p, err
	}

	info, err := eventlog.VerifySegment(fs, path)
	if err == nil && hex.EncodeToString(info.Hash[:]) != s.Hash {
		err = &eventlog.CorruptError{File: path, Reason: "it does not have the hash in the list"}
	}
	return eventlog.Prefix{Last: info.Last, Time: info.LastTime, Size: info.Size, Hash: info.Hash}, err
}
