package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"cairn/event"
	eventlog "cairn/log"
)

// Summary describes the archive of one log.
type Summary struct {
	// Ancestors are nil, and not empty, if only earlier versions have stored this archive: they didn't note
	// them.
	event.History
	Place    string    // of this log alone, as OpenPlace and the commands take it
	Position uint64    // of the last event that can be read
	Time     time.Time // of that event
}

// Logs returns the logs that have an archive at a place, the one with the latest event first. The place is the
// directory of a log, or the one above. If there is none, the error is ErrNone.
func Logs(ctx context.Context, place string) ([]Summary, error) {
	store, found, err := find(ctx, place)
	if err != nil {
		return nil, err
	}
	var all []Summary
	for _, one := range found {
		s, err := summarize(ctx, store, one)
		if err != nil {
			return nil, fmt.Errorf("look at the archive %s: %w", store.String(one.dir), err)
		}
		all = append(all, s)
	}
	slices.SortStableFunc(all, func(a, b Summary) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Position, a.Position)) })
	return all, nil
}

// archived is a directory of a store with the archive of a log.
type archived struct {
	dir string
	mark
}

// find returns the archives at a place. There is at least one.
func find(ctx context.Context, place string) (store Store, found []archived, err error) {
	place = strings.TrimRight(place, "/")
	if above, last, ok := cutLast(place); ok {
		if store, err = NewStore(above); err != nil {
			return nil, nil, err
		}
		m, err := findMark(ctx, store, last)
		if err == nil && m.Format != Format {
			err = fmt.Errorf("%s: %w", place, ErrNone)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return store, []archived{{last, m}}, err
		}
	}
	if store, err = NewStore(place); err != nil {
		return nil, nil, err
	}
	found, err = archives(ctx, store)
	if len(found) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist)) {
		err = fmt.Errorf("%s: %w", place, ErrNone)
	}
	return store, found, err
}

// archives returns the archives in a store.
func archives(ctx context.Context, store Store) (found []archived, err error) {
	names, err := store.List(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, f := range names {
		dir := strings.TrimSuffix(f.Name, "/")
		if uuid.Validate(dir) != nil {
			continue
		}
		m, err := findMark(ctx, store, dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if err == nil && m.Format == Format {
			found = append(found, archived{dir, m})
		}
	}
	return found, nil
}

func summarize(ctx context.Context, store Store, a archived) (Summary, error) {
	s := Summary{History: event.History{Log: a.Log, Ancestors: a.Ancestors}, Place: store.String(a.dir)}
	has, err := listBorrowed(ctx, store, a.dir, a.mark)
	if err != nil {
		return s, err
	}
	for _, p := range slices.Backward(chain(has.recent, has.sealed)) {
		f := has.files[p.name()]
		end, err := eventlog.CheckExcerpt(store.String(f.Name), newReader(ctx, store, f), f.Size, false)
		if err == nil {
			s.Position, s.Time = end.Last, time.Unix(0, end.Time)
			return s, nil
		}
		if damage := (*eventlog.CorruptError)(nil); !errors.As(err, &damage) {
			return s, err
		}
	}
	if has.sealed > 0 {
		s.Position, s.Time = has.sealed, time.Unix(0, has.sealedTime)
	}
	return s, nil
}

// log opens the log of the archive for reading.
func (d *Dir) log() (*eventlog.Log, error) {
	return eventlog.Open(eventlog.Options{FS: d, Dir: d.PathJoin(d.path, strings.TrimSuffix(finishedDir, "/")), Through: max(d.Sealed, d.Last)})
}

// headers has the events of a log. Two events with the same header are the same: it has their time and a salted
// digest of their data, also if these were erased.
type headers interface {
	Header(position uint64) ([]byte, error)
}

// common returns the last position, up to one that both logs have, at which they have the same event. They
// have all events before it in common, too. It reads few events.
func common(a, b headers, position uint64) (uint64, error) {
	low, high := uint64(0), position
	for try := high; low < high; try = high - (high-low)/2 { // first the end, because logs rarely part
		own, err := a.Header(try)
		if err != nil {
			return 0, err
		}
		other, err := b.Header(try)
		if err != nil {
			return 0, err
		}
		if bytes.Equal(own, other) {
			low = try
		} else {
			high = try - 1
		}
	}
	return low, nil
}
