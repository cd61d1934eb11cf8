package final

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/jepsen-lite/history"
	eventlog "cairn/log"
)

// ReadSegments adds the segments in a stopped node's data directory to n, with the deleted events in them. It returns the path
// of the last segment. fs must present compressed segments in their original form.
func ReadSegments(n *history.Node, fs vfs.FS, data string) (last string, err error) {
	dir, err := SegmentDir(fs, data)
	if err != nil {
		return "", err
	}
	names, err := fs.List(dir)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".seg") })
	if err != nil || len(names) == 0 {
		return "", errors.Join(fmt.Errorf("%s has no segments", n.Name), err)
	}
	slices.Sort(names)
	var paths []string
	for _, name := range names {
		last = fs.PathJoin(dir, name)
		segment, err := HashSegment(fs, last, math.MaxInt64)
		if err != nil {
			return "", err
		}
		n.Segments = append(n.Segments, segment)
		paths = append(paths, last)
	}
	return last, addDeleted(n, fs, paths)
}

// SegmentDir returns the directory of the current segments in a data directory.
func SegmentDir(fs vfs.FS, data string) (string, error) {
	current, err := ReadFile(fs, data, "logs", "main", "CURRENT")
	generation, _, _ := strings.Cut(strings.TrimSpace(string(current)), " ")
	return fs.PathJoin(data, "logs", "main", generation, "log"), err
}

// MatchesArchived reports whether the archived segment at path has the bytes of own, which is the copy of a node with the
// given events. The archive removes deleted data only once a day, so it may still have the intact payload of a deleted event.
func MatchesArchived(archive vfs.FS, path string, own []byte, events []history.Event) (bool, error) {
	archived, err := ReadFile(archive, path)
	if err != nil || len(archived) != len(own) {
		return false, err
	}
	err = eventlog.Dump(archive, path, func(p eventlog.Piece) error {
		if p.Record == nil || p.Record.Payload != nil || p.Record.Event.Erased {
			return nil
		}
		i, found := slices.BinarySearchFunc(events, p.Record.Event.Position, func(e history.Event, at uint64) int { return cmp.Compare(e.Position, at) })
		record := own[p.Offset:][:p.Size]
		if found && events[i].Deleted && bytes.Contains(record, p.Record.Header) {
			copy(archived[p.Offset:], record)
		}
		return nil
	})
	return bytes.Equal(archived, own), err
}

// HashSegment describes up to limit bytes of a segment.
func HashSegment(fs vfs.FS, path string, limit int64) (history.Segment, error) {
	b, err := ReadFile(fs, path)
	size := min(int64(len(b)), limit)
	return history.Segment{Name: fs.PathBase(path), Size: size, Sum: fmt.Sprintf("%x", sha256.Sum256(b[:size]))}, err
}

// ReadFile returns the content of the file with these path elements.
func ReadFile(fs vfs.FS, path ...string) ([]byte, error) {
	f, err := fs.Open(fs.PathJoin(path...))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// addDeleted adds to n.Events the deleted events that the node did not return. It reads them from the segment files,
// which the node must have closed. It omits their payloads, which may already be purged.
func addDeleted(n *history.Node, fs vfs.FS, segments []string) error {
	missing := map[uint64]bool{}
	next := uint64(1)
	for i := range n.Events {
		for ; next < n.Events[i].Position; next++ {
			missing[next] = true
		}
		next++
	}

	for _, path := range segments {
		if len(missing) == 0 {
			break
		}
		err := eventlog.Dump(fs, path, func(p eventlog.Piece) error {
			if p.Record == nil || !missing[p.Record.Event.Position] {
				return nil
			}
			e := p.Record.Event
			delete(missing, e.Position)
			n.Events = append(n.Events, history.Event{
				Position: e.Position,
				Version:  e.Version,
				Time:     e.Time,
				Stream:   e.Stream,
				Type:     e.Type,
				ID:       e.ID,
				Tags:     slices.Clone(e.Tags),
				Schema:   e.Schema,
				Deleted:  true,
			})
			return nil
		})
		if err != nil {
			return fmt.Errorf("read the deleted events of %s: %w", n.Name, err)
		}
	}

	slices.SortFunc(n.Events, func(a, b history.Event) int { return cmp.Compare(a.Position, b.Position) })
	if len(missing) > 0 {
		return errors.New(n.Name + " omitted events that are also missing from its segment files")
	}
	return nil
}
