package integrity

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"cairn/client"
	"cairn/feature/task"
	"cairn/internal/watchdog"
	eventlog "cairn/log"
	"cairn/snapshot"
)

const (
	repairEvery = 500 * time.Millisecond
	// repairBackoff limits the pause between attempts to repair a segment. It is long, because each attempt reads the
	// segment and may download unusable copies.
	repairBackoff = 5 * time.Minute
)

// damage describes a segment that could not be repaired yet.
type damage struct {
	since, retry time.Time
	err          error
}

// repairAll repairs the segments in which any reader has found corruption. It fails for as long as one remains.
func (s *Scrubber) repairAll(ctx context.Context) (errs error) {
	names := s.machine.Storage().Suspects()
	maps.DeleteFunc(s.broken, func(name string, _ *damage) bool { return !slices.Contains(names, name) })
	for _, name := range names {
		if err := s.repair(ctx, name); err != nil {
			errs = errors.Join(errs, fmt.Errorf("repair corrupt segment %s: %w", name, err))
		} else {
			delete(s.broken, name)
		}
		watchdog.NoteProgress(ctx)
	}
	return errs
}

// repair confirms that a segment is corrupt. It then corrects a flipped bit, or else fetches a copy.
func (s *Scrubber) repair(ctx context.Context, name string) error {
	storage := s.machine.Storage()
	record := s.broken[name]
	if record != nil && time.Now().Before(record.retry) {
		return record.err
	}

	err := storage.VerifySegment(s.fs, name)
	if !eventlog.Lost(err) {
		return err
	}
	if record == nil {
		record = &damage{since: time.Now()}
		s.broken[name] = record
		s.damaged.Add(1)
		s.logger.Error("segment is damaged", "segment", name, "error", err)
	}

	correctionErr := storage.CorrectSegment(s.fs, name)
	if correctionErr != nil {
		if err := s.fetch(ctx, name); err != nil {
			record.err = errors.Join(err, correctionErr)
			record.retry = time.Now().Add(min(time.Since(record.since), repairBackoff)) // the pause grows with the age of the damage
			return record.err
		}
	}
	s.logger.Info("segment repaired", "segment", name, "fetched", correctionErr != nil)
	s.repaired.Add(1)
	return nil
}

// fetch replaces a sealed segment with a copy from another node or the archive, or else with the intact parts of all nodes' copies.
func (s *Scrubber) fetch(ctx context.Context, name string) (errs error) {
	segment, err := s.find(name)
	if err != nil {
		return fmt.Errorf("%w: if other nodes are running, restart this node to fetch it now", err)
	}
	sources := []func(context.Context, snapshot.Segment) error{s.fromPeers}
	if s.archived != nil {
		sources = append(sources, s.fromArchive)
	}
	if s.merge != nil {
		sources = append(sources, s.fromParts)
	}
	for _, source := range sources {
		err := source(ctx, segment)
		if err == nil {
			return nil
		}
		errs = errors.Join(errs, err)
	}
	return errs
}

func (s *Scrubber) fromPeers(ctx context.Context, segment snapshot.Segment) error {
	urls := slices.Sorted(maps.Values(s.peers()))
	if len(urls) == 0 {
		return task.ErrNoPeers
	}
	return s.download(ctx, segment, func(ctx context.Context, offset int64, attempt int) (io.ReadCloser, error) {
		files, err := client.NewFiles(urls[attempt%len(urls)], s.http)
		if err != nil {
			return nil, err
		}
		return snapshot.OpenSegment(ctx, files, segment, offset, attempt, func(int) { watchdog.NoteProgress(ctx) })
	})
}

func (s *Scrubber) fromArchive(ctx context.Context, segment snapshot.Segment) error {
	b, err := s.archived(ctx, segment.Name)
	if err != nil {
		return err
	}
	return s.download(ctx, segment, func(context.Context, int64, int) (io.ReadCloser, error) {
		return snapshot.Packed{ReadCloser: io.NopCloser(bytes.NewReader(b))}, nil // a whole file, compressed or not
	})
}

func (s *Scrubber) fromParts(ctx context.Context, segment snapshot.Segment) error {
	return s.inScratch(segment.Name, func(path string) error {
		if err := s.merge(ctx, path); err != nil {
			return err
		}
		return s.machine.Storage().ReplaceSegment(segment.Name, path)
	})
}

func (s *Scrubber) download(ctx context.Context, segment snapshot.Segment, open func(context.Context, int64, int) (io.ReadCloser, error)) error {
	return s.inScratch(segment.Name, func(path string) error {
		d := snapshot.Download{
			FS: s.fs, Path: path, Part: path + ".part", Size: segment.Size, Open: open,
			Verify: func() error { return s.machine.Storage().ReplaceSegment(segment.Name, path) },
		}
		return d.Run(ctx, new(snapshot.Progress))
	})
}

// inScratch calls use with a path in an empty directory, which it then removes.
func (s *Scrubber) inScratch(name string, use func(path string) error) error {
	if err := errors.Join(s.fs.RemoveAll(s.dir), snapshot.MakeDir(s.fs, s.dir, 0o700)); err != nil {
		return err
	}
	err := use(s.fs.PathJoin(s.dir, name))
	return errors.Join(err, snapshot.RemoveDurably(s.fs, s.dir))
}
