package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/feature/archive"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// The directory of a backup:
//
//	BACKUP            the manifest: one line of JSON, written last
//	LOCK              locked by a running backup
//	log/<base>.seg    the segments; the last one is incomplete if it is not sealed
//	incoming/<log>/   segments that are being copied
const (
	manifestName = "BACKUP"
	lockName     = "LOCK"
	logName      = "log"
	incomingName = "incoming"
	partSuffix   = ".part"
	tempSuffix   = ".tmp"

	manifestFormat = 1
	// successionFormat is the format for a recovered log, whose segments have different log IDs. Older releases would
	// report such a backup as corrupt.
	successionFormat = 2
	// packedFormat is the format for a backup with compressed segments. Format 3 is used by archives.
	packedFormat = 4
	maxManifest  = 64 << 20
)

// Paths returns the path of a backup's lock file, which persists from the first run, and the paths that later runs
// write to. The directory may contain other files too.
func Paths(dir string) (lock string, written []string) {
	for _, name := range []string{manifestName, archive.HeadFile, logName, incomingName} {
		written = append(written, filepath.Join(dir, name))
	}
	return filepath.Join(dir, lockName), written
}

// LogDir is the directory with the segments of a backup.
const LogDir = logName

// ErrNone means that a directory holds no complete backup.
var ErrNone = errors.New("there is no complete backup")

// ErrHistory means that the cluster's log differs from the backup although the log id is the same:
// a disk was rolled back, and other events replaced the lost ones.
var ErrHistory = errors.New("another history than the cluster")

var errArchive = errors.New("is an archive that running nodes keep (-archive): use another directory")

// Manifest is the contents of the BACKUP file.
type Manifest struct {
	Format   int       `json:"format"`   // 1, 2 or 4
	Log      string    `json:"log"`      // log id
	Position uint64    `json:"position"` // position of the last event
	Taken    string    `json:"taken"`    // time of the backup, RFC 3339, by the clock of the machine that made it
	Segments []Segment `json:"segments"` // ascending, without gaps
}

// Segment describes one file of a backup. If the last segment is unsealed, it has no hash, and Size covers the events
// through Last.
type Segment = snapshot.Segment

// Read returns the manifest of the backup in dir. It returns ErrNone if there is none, and an *eventlog.CorruptError if
// it is corrupt.
func Read(fs vfs.FS, dir string) (*Manifest, error) {
	path := fs.PathJoin(dir, manifestName)
	f, err := fs.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", dir, ErrNone)
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxManifest))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	// Decode the format number first, because a newer format may have different fields.
	var form struct {
		Format int `json:"format"`
	}
	if err := json.Unmarshal(b, &form); err != nil {
		return nil, &eventlog.CorruptError{File: path, Reason: err.Error()}
	}
	if form.Format == archive.Format {
		return nil, fmt.Errorf("%s %w", dir, errArchive)
	}
	if form.Format != manifestFormat && form.Format != successionFormat && form.Format != packedFormat {
		return nil, fmt.Errorf("%s has format %d, but this program supports formats up to %d: use a newer cairn", path, form.Format, packedFormat)
	}
	m := new(Manifest)
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.DisallowUnknownFields()
	if err := dec.Decode(m); err != nil {
		return nil, &eventlog.CorruptError{File: path, Reason: err.Error()}
	}
	if err := m.check(); err != nil {
		return nil, &eventlog.CorruptError{File: path, Reason: err.Error()}
	}
	return m, nil
}

// check rejects a manifest that is inconsistent or refers to a file outside the directory.
func (m *Manifest) check() error {
	if err := uuid.Validate(m.Log); err != nil {
		return fmt.Errorf("%q is not the id of a log", m.Log)
	}
	last := uint64(0)
	for i, s := range m.Segments {
		switch {
		case s.Name != eventlog.SegmentName(s.Base):
			return fmt.Errorf("%q is not the segment of position %d", s.Name, s.Base)
		case s.Base != last+1 || s.Last < s.Base || s.Size <= 0:
			return fmt.Errorf("segment %s does not follow the previous one", s.Name)
		case s.Hash == "" && i < len(m.Segments)-1:
			return fmt.Errorf("segment %s is not sealed and not the last one", s.Name)
		}
		last = s.Last
	}
	if last != m.Position || last == 0 {
		return fmt.Errorf("its segments end at position %d, not %d", last, m.Position)
	}
	return nil
}

// write durably writes the manifest of the directory.
func (m *Manifest) write(fs vfs.FS, dir string) error {
	b, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode %s: %w", manifestName, err)
	}
	return snapshot.ReplaceFile(fs, fs.PathJoin(dir, manifestName), append(b, '\n'))
}

// lock acquires the backup directory's file lock, and fails if another process holds it.
func lock(fs vfs.FS, dir string) (io.Closer, error) {
	l, inUse, err := datadir.Lock(fs, fs.PathJoin(dir, lockName))
	if inUse {
		err = fmt.Errorf("%s is in use by another backup or restore: %w", dir, err)
	}
	return l, err
}
