package eventlog

import (
	"cmp"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
)

// EachOf calls visit, in log order, for each event in a segment that belongs to one of the streams. It stops if visit
// returns an error or a frame is corrupt. It reads the first size bytes, which must end on a frame boundary; a size of
// 0 reads all frames of a sealed segment. Events of other streams are not decoded.
func EachOf(fs vfs.FS, path string, size int64, streams []string, visit func(*event.Event) error) error {
	f, err := openSegment(fs, path)
	if err != nil {
		return err
	}
	defer f.Close()
	if size == 0 {
		t, err := f.trailer()
		if err != nil {
			return err
		}
		size = t.footer
	}
	reader := f.frames(size)
	defer reader.release()
	var d decoder
	var e event.Event
	for reader.off < reader.limit {
		if reader.left == 0 {
			if err := reader.enter(); err != nil {
				return err
			}
		}
		offset := reader.off
		record, err := reader.record()
		if err != nil {
			return err
		}
		peeked, err := peekHeader(record.header())
		if err != nil {
			return corrupt(reader.path, offset, err)
		}
		wanted := slices.ContainsFunc(streams, func(s string) bool { return s == string(peeked.stream) })
		if !wanted {
			continue
		}

		err = d.record(record, &e)
		if err != nil {
			return corrupt(reader.path, offset, err)
		}
		if err := visit(&e); err != nil {
			return err
		}
	}
	return nil
}

// EachOf calls visit, in log order, for each event of the given streams. It must not run concurrently with Append. On
// corruption it continues with the next segment and returns the first *CorruptError at the end.
func (l *Log) EachOf(streams []string, visit func(*event.Event) error) error {
	l.mu.RLock()
	sizes := make(map[uint64]int64, len(l.segments))
	bases := make([]uint64, 0, len(l.segments))
	for _, s := range l.segments {
		bases = append(bases, s.base)
		sizes[s.base] = s.end
	}
	l.mu.RUnlock()
	var damage error
	for _, base := range bases {
		err := EachOf(l.dir.fs, l.path(base), sizes[base], streams, visit)
		if isCorrupt(err) {
			damage = cmp.Or(damage, err)
		} else if err != nil {
			return err
		}
	}
	return damage
}
