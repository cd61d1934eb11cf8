package workload

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/jepsen-lite/history"
	eventlog "cairn/log"
)

// AddDeleted adds to n.Events the deleted events that the node did not return. It reads them from the segment files,
// which the node must have closed. It omits their payloads, which may already be purged.
func AddDeleted(n *history.Node, fs vfs.FS, segments []string) error {
	missing, next := map[uint64]bool{}, uint64(1)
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
				Position: e.Position, Version: e.Version, Time: e.Time, Stream: e.Stream, Type: e.Type, ID: e.ID, Tags: slices.Clone(e.Tags),
				Schema: e.Schema, Deleted: true,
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
