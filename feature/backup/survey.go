package backup

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/event"
	"cairn/feature/archive"
	eventlog "cairn/log"
)

// load is like Read, but rebuilds a corrupt manifest from the segments. In that case, damage describes the manifest's
// corruption.
func load(fs vfs.FS, dir string) (m *Manifest, damage *eventlog.CorruptError, err error) {
	m, err = Read(fs, dir)
	if err == nil {
		err = m.checkLog(fs, dir)
	}
	if !errors.As(err, &damage) {
		return m, nil, err
	}
	m, err = survey(fs, dir)
	return m, damage, err
}

// checkLog compares the log id with that of the last segment, if that can be read.
func (m *Manifest) checkLog(fs vfs.FS, dir string) error {
	id, err := eventlog.LogOf(fs, fs.PathJoin(dir, logName, m.Segments[len(m.Segments)-1].Name))
	if err != nil {
		return nil
	}
	log := uuid.UUID(id).String()
	if log != m.Log && !mayEndInherited(fs, log) {
		return &eventlog.CorruptError{File: fs.PathJoin(dir, manifestName), Reason: fmt.Sprintf("it names log %s, but its segments belong to log %s", m.Log, log)}
	}
	return nil
}

// mayEndInherited reports whether the last segment in fs may legitimately belong to another log, whose ID is log. A restored or
// recovered log starts with segments that it inherited, and these keep the ID of the earlier log. If its own segments are corrupt or
// not yet uploaded, its archive ends with an inherited one.
func mayEndInherited(fs vfs.FS, log string) bool {
	d, archived := fs.(*archive.Dir)
	if !archived {
		return false
	}
	if d.Ancestors == nil { // older releases did not record ancestors
		return d.Damage != nil
	}
	return slices.ContainsFunc(d.Ancestors, func(a event.Ancestor) bool { return a.Log == log })
}

// survey rebuilds a manifest from a backup's segments, up to and including the first unsealed or corrupt one.
//
// That segment may have unreadable data after its last intact event. If the manifest ended at that event, a full restore would silently
// omit the rest. The manifest therefore claims one more event, which the restore fails to read and reports as corruption.
func survey(fs vfs.FS, dir string) (*Manifest, error) {
	m := &Manifest{Format: successionFormat}
	for {
		s := Segment{Name: eventlog.SegmentName(m.Position + 1), Base: m.Position + 1}
		path := fs.PathJoin(dir, logName, s.Name)
		file, err := fs.Stat(path)
		if errors.Is(err, os.ErrNotExist) {
			return m, m.check()
		}
		if err != nil {
			return nil, err
		}

		if id, err := eventlog.LogOf(fs, path); err == nil {
			m.Log = uuid.UUID(id).String()
		}
		s.Size = file.Size()
		info, damage := eventlog.VerifySegment(fs, path)
		s.Last = info.Last
		s.Hash = hex.EncodeToString(info.Hash[:])
		if damage != nil {
			whole, _ := eventlog.PrefixTo(fs, path, math.MaxUint64)
			s.Last = max(whole.Last, m.Position)
			s.Hash = ""
			if whole.Size < s.Size {
				s.Last++
			}
		}

		m.Position = s.Last
		m.Segments = append(m.Segments, s)
		if damage != nil {
			return m, m.check()
		}
	}
}
