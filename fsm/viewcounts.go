package fsm

import (
	"context"

	"cairn/event"
	"cairn/fsm/index"
)

// Count is the number of events in one time bucket of a histogram.
type Count struct {
	From   int64  // start of the bucket, in Unix nanoseconds
	After  uint64 // last position before the bucket
	Events uint64
}

// Counts divides the filter's time range into equal buckets and counts the matching events in each. The range defaults
// to the whole log. until is the end of the last bucket, or 0 if the log or the range is empty. Counts uses the index,
// and reads events only to locate the bucket boundaries.
func (v *View) Counts(ctx context.Context, f event.Filter, parts int) (counts []Count, until int64, err error) {
	from, until, err := v.span(&f)
	if err != nil || until <= from {
		return nil, 0, err
	}
	v.index.Bound(func(int) error { return ctx.Err() })
	counts = make([]Count, parts)
	positions := make([]uint64, parts+1)
	width := uint64(until - from)
	n := uint64(parts)
	for i := range positions {
		boundary := from + int64(width/n*uint64(i)+width%n*uint64(i)/n) // width*i/n could overflow
		next, err := v.image.log.SeekTime(boundary)
		if err != nil {
			return nil, 0, err
		}
		positions[i] = min(next-1, v.position)
		if i < parts {
			counts[i].From = boundary
			counts[i].After = positions[i]
		}
	}

	cumulative, err := v.index.Counts(&f, positions)
	if err != nil {
		return nil, 0, err
	}
	for i := range counts {
		counts[i].Events = cumulative[i+1] - cumulative[i]
	}
	return counts, until, nil
}

// span returns the filter's time range [from, until). Missing bounds default to those of the log.
func (v *View) span(f *event.Filter) (from, until int64, err error) {
	if v.position == 0 {
		return 0, 0, nil
	}
	from = f.FromTime
	if from == 0 {
		first, err := v.Event(1)
		if err != nil {
			return 0, 0, err
		}
		from = first.Time
	}

	until = f.ToTime
	if until == 0 {
		last, err := v.Stored(v.position)
		if err != nil {
			return 0, 0, err
		}
		until = last.Time + 1
	}
	return from, until, nil
}

// ErrManyNames is returned when a filter's prefix matches too many streams.
var ErrManyNames = index.ErrManyNames
