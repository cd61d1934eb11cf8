package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/archive"
	eventlog "cairn/log"
)

// eachEvent calls visit for each event of a backup, in order, skipping corrupt events. visit must not retain the event.
func eachEvent(ctx context.Context, fs vfs.FS, dir string, m *Manifest, visit func(*event.Event) error) error {
	if d, archived := fs.(*archive.Dir); archived {
		return d.Each(1, func(e *event.Event) error { return errors.Join(visit(e), ctx.Err()) })
	}
	for _, s := range m.Segments {
		err := eventlog.Dump(fs, fs.PathJoin(dir, logName, s.Name), func(p eventlog.Piece) error {
			if p.Record == nil || p.Record.Payload != nil || p.Record.Event.Position > m.Position { // events beyond the manifest come from an interrupted run
				return ctx.Err()
			}
			return errors.Join(visit(&p.Record.Event), ctx.Err())
		})
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("read the system streams: %w", err)
		}
	}
	return nil
}

// eachChange calls visit for the events of an intact segment that affect what a copy of the log may contain: those of
// $log, $erasures, $deletions and $access. It decodes no others. visit must not retain the event.
func eachChange(fs vfs.FS, path string, s Segment, visit func(*event.Event) error) error {
	size := s.Size
	if s.Hash != "" {
		size = 0 // read a sealed segment up to its footer
	}
	return eventlog.EachOf(fs, path, size, []string{event.StreamLog, event.StreamErasures, event.StreamDeletions, event.StreamAccess}, visit)
}

// readSystemEvents returns a backup's events in the given system streams, in order.
func readSystemEvents(ctx context.Context, fs vfs.FS, dir string, m *Manifest, streams ...string) (own []event.Event, err error) {
	err = eachEvent(ctx, fs, dir, m, func(e *event.Event) error {
		if slices.Contains(streams, e.Stream) {
			own = append(own, ownCopy(e))
		}
		return nil
	})
	return own, err
}

// ownCopy returns a deep copy of the fields of a system event that this package uses.
func ownCopy(e *event.Event) event.Event {
	return event.Event{
		Stream:   e.Stream,
		Type:     e.Type,
		Position: e.Position,
		Version:  e.Version,
		Time:     e.Time,
		Erased:   e.Erased,
		Data:     bytes.Clone(e.Data),
	}
}

// identity returns the log ID and cluster version that result from the given $log events.
func identity(events []event.Event) (log string, version uint32, err error) {
	for _, e := range events {
		var body struct {
			LogID          string `json:"log_id"`
			ClusterVersion uint32 `json:"cluster_version"`
			Version        uint32 `json:"version"`
		}
		if err := json.Unmarshal(e.Data, &body); err != nil {
			return "", 0, fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
		}
		switch e.Type {
		case event.TypeLogCreated:
			log, version = body.LogID, body.ClusterVersion
		case event.TypeLogRestored:
			log = body.LogID
		case event.TypeClusterVersion:
			version = body.Version
		}
	}
	return log, version, nil
}
