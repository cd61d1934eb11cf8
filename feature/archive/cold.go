package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"cairn/snapshot"
)

// A bucket lifecycle rule may move files to cold storage, where they are listed but unreadable. New events must still
// be uploaded, so the Archiver assumes that such a file contains the events that its name indicates. It does not
// overwrite the file, because it cannot rule out a divergent history.

// list lists this log's archived files. If the newest sealed segment is in cold storage, its last position is taken
// from the local log.
func (a *Archiver) list(ctx context.Context) (listing, error) {
	has, cold := list(ctx, a.Store, a.dir())
	if !errors.Is(cold, ErrCold) || len(has.finished) == 0 {
		return has, cold
	}
	segments, _, err := a.Log.Sealed()
	if err != nil {
		return has, err
	}
	newest := &has.finished[len(has.finished)-1]
	i := slices.IndexFunc(segments, func(s snapshot.Segment) bool { return s.Base == newest.first })
	if i < 0 {
		return has, cold
	}
	newest.last = segments[i].Last
	has.sealed, has.last = newest.last, max(has.last, newest.last)
	return has, nil
}

// readMark reads this log's BACKUP file. It reports a file in cold storage as missing, so that the file is rewritten.
func (a *Archiver) readMark(ctx context.Context) (mark, error) {
	m, err := readMark(ctx, a.Store, a.dir())
	if errors.Is(err, ErrCold) {
		err = fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	}
	return m, err
}

func (a *Archiver) noteCold(has listing) {
	n := int64(0)
	for _, f := range has.files {
		if f.Cold {
			n++
		}
	}
	a.cold.Store(n)
}

// Cold returns the number of event files that were in cold storage at the last listing. It does not block.
func (a *Archiver) Cold() int64 { return a.cold.Load() }
