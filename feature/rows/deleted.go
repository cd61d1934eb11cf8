package rows

import (
	"cmp"
	"context"
	"math"
	"strings"

	"cairn/event"
	"cairn/fsm/fold"
)

// rowsMayEnd reports whether rows may have been removed, by an end rule or a stream deletion.
func (r *generationReader) rowsMayEnd() bool {
	return r.gen.Ends() || r.gen.ByStream() && r.view.Deletions != nil
}

// deletedAt returns the position of the last deletion of a row's stream after one position and up to another. It returns 0 if there
// is none.
func (r *generationReader) deletedAt(key string, after, through uint64) (uint64, error) {
	if !r.gen.ByStream() || r.view.Deletions == nil {
		return 0, nil
	}
	for {
		checkpoint, at, err := r.nearest(key, through)
		switch {
		case err != nil || at <= after:
			return 0, err
		case !fold.Exists(&checkpoint) && r.view.Deletions.IsDeletion(at):
			return at, nil
		}
		through = at - 1
	}
}

// deletedSince reports whether a row may have existed at position at, but was later removed with its stream. Its state
// at that position can then no longer be read.
func (r *generationReader) deletedSince(key string, at uint64) (bool, error) {
	if !r.gen.ByStream() || r.view.Deletions == nil {
		return false, nil
	}
	last, err := r.view.Index().LastThrough(key, at)
	if err != nil || !r.view.Deletions.Deleted(last) {
		return false, err
	}
	laterDeletion, err := r.deletedAt(key, at, newestEnd)
	if err != nil || laterDeletion == 0 {
		return false, err
	}
	earlierDeletion, err := r.deletedAt(key, last, at)
	return earlierDeletion == 0, err
}

// DeletedRows summarizes the rows missing from a historical listing because their streams were later deleted.
type DeletedRows struct {
	Streams int    // number of deleted streams, capped at maxDeletedRows
	Stream  string // the first deleted stream
}

const (
	maxDeletedRows = 1000
	// maxDeletedSearched limits how many deleted streams are checked. Most of them may have begun after the position, and don't
	// count.
	maxDeletedSearched = 100_000
)

// deletedRows finds the rows with a key prefix that existed at the reader's Moment, but whose streams were later
// deleted.
func (r *generationReader) deletedRows(ctx context.Context, prefix string) (found DeletedRows, err error) {
	if r.view.Deletions == nil || r.moment.position >= r.view.Deletions.NewestPosition() {
		return found, nil
	}

	examined := 0
	var visitErr error
	err = r.streamsDeleted(r.moment.position, r.view.Position(), func(at uint64, streams []string) (more bool) {
		for _, stream := range streams {
			if !strings.HasPrefix(stream, prefix) {
				continue
			}
			examined++
			if examined > maxDeletedSearched || found.Streams == maxDeletedRows {
				return false
			}
			last, err := r.view.Index().LastThrough(stream, r.moment.position)
			earlierDeletion := uint64(0)
			if err == nil && last > 0 {
				earlierDeletion, err = r.deletedAt(stream, last, at-1)
			}
			visitErr = cmp.Or(err, ctx.Err())
			if visitErr != nil {
				return false
			}
			if last > 0 && earlierDeletion == 0 {
				found.Streams++
				if found.Streams == 1 {
					found.Stream = stream
				}
			}
		}
		visitErr = ctx.Err()
		return visitErr == nil
	})
	return found, cmp.Or(err, visitErr)
}

// streamsDeleted calls visit for each deletion in (after, through] with the streams whose rows it removed, until visit
// returns false.
func (r *generationReader) streamsDeleted(after, through uint64, visit func(at uint64, streams []string) (more bool)) error {
	if !r.gen.ByStream() {
		return nil
	}
	for at, ok := r.view.Deletions.Next(after + 1); ok && at <= through; at, ok = r.view.Deletions.Next(at + 1) {
		e, err := r.view.Stored(at)
		if err != nil {
			return err
		}
		body, err := event.DecodeDeletion(&e)
		if err != nil {
			return err
		}
		if !visit(at, fold.EndedStreams(r.gen, body)) {
			return nil
		}
	}
	return nil
}

// newestEnd is the position to pass to deletedAt for a search without an upper limit.
const newestEnd = math.MaxUint64
